// Parents wait for their children, and get their results.
import { type Finished, keyOf, type Parent } from './job.js';
import { change, type Moment, route, workOf } from './moves.js';
import type { Job } from './queue.js';

/** Adds an unprocessed child to the parent. */
export function adopt({ queues }: Moment, parent: Job, childKey: string): void {
  const family = parent.family || queues.numbers.next('family');
  queues.setChild(family, childKey, 'unprocessed');
  if (parent.family === 0) change(parent, { family });
}

/**
 * `value` is the result of a completed job, or the reason why it failed. `inFlow` means that more children will follow,
 * so the parent must wait.
 */
export function notifyParent(at: Moment, job: Job, target: Finished, value: string, inFlow = false): void {
  const { queues } = at;
  const parent = queues.parentOf(job);
  const key = keyOf(job);
  const child = parent === undefined ? undefined : queues.child(parent, key);
  if (parent === undefined || child?.kind !== 'unprocessed') return;
  if (target === 'completed') {
    queues.setChild(parent.family, key, 'processed', value);
    if (!inFlow) releaseIfReady(at, parent);
    return;
  }
  const { fpof, cpof, idof, rdof } = job.origin?.parent ?? NO_RULES;
  if (fpof) {
    queues.setChild(parent.family, key, 'failed', value);
    failParent(at, parent, `child ${key} failed`);
  } else if (cpof) {
    queues.setChild(parent.family, key, 'ignored', value);
    if (parent.state === 'waiting-children') releaseParent(at, parent);
  } else if (idof || rdof) {
    if (idof) queues.setChild(parent.family, key, 'ignored', value);
    else queues.removeChild(child);
    if (!inFlow) releaseIfReady(at, parent);
  }
}

const NO_RULES: Pick<Parent, 'fpof' | 'cpof' | 'idof' | 'rdof'> = {
  fpof: false,
  cpof: false,
  idof: false,
  rdof: false,
};

/** Marks the parent, so that it fails as soon as a worker takes it. */
function failParent(at: Moment, parent: Job, deferredFailure: string): void {
  if (parent.state === 'failed') return;
  const isDelayed = parent.state === 'delayed';
  const failing = change(parent, { work: { ...workOf(parent), deferredFailure }, ...(isDelayed && { delay: 0 }) });
  if (isDelayed || parent.state === 'waiting-children') releaseParent(at, failing);
}

export function releaseIfReady(at: Moment, parent: Job): void {
  const isReady = parent.state === 'waiting-children' && at.queues.childrenOf(parent, 'unprocessed').size === 0;
  if (isReady) releaseParent(at, parent);
}

export function releaseParent(at: Moment, parent: Job): void {
  const { delay, priority } = parent;
  route(at, parent, delay > 0 ? at.now + delay : 0, { prev: 'waiting-children', isFirst: priority === 0 });
}
