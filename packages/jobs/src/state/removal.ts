// Removes jobs, and updates their parents, children and everything else that refers to them.
import { BadCommand } from 'paxmesh/feature';
import { releaseParent } from './families.js';
import { isLocked, keyOf } from './job.js';
import { emit, type Moment, releaseNext } from './moves.js';
import type { Job } from './queue.js';

/**
 * `trim` keeps the job's deduplication. `clear` also removes a parent in the same queue that was only waiting for this
 * job.
 */
type How = 'remove' | 'trim' | 'clear';

/** Maximum number of ancestors that one removal includes. */
const ANCESTORS_MAX = 1000;
const FAMILY_MAX = 20_000;
/** Maximum number of unprocessed descendants to inspect at a time. */
const PIECE = 2000;

export function forget(at: Moment, job: Job, how: How = 'remove'): void {
  let next: Job | null = job;
  for (let count = 0; next !== null; count++) next = forgetOne(at, next, count < ANCESTORS_MAX ? how : 'remove');
}

/** Returns the parent if it must be removed, too. */
function forgetOne(at: Moment, job: Job, how: How): Job | null {
  const { queues } = at;
  const { queue, id, origin, family } = job;
  queue.jobs.set(id, undefined);
  if (family !== 0) queues.abandon(family);
  if (origin === null) return null;
  releaseNext(at, job);
  const held = how === 'trim' ? undefined : queue.deduplications.get(origin.deduplicationId ?? '');
  if (held?.jobId === id) queue.deduplications.set(held.id, undefined);
  const parent = queues.parentOf(job);
  const child = parent === undefined ? undefined : queues.child(parent, keyOf(job));
  if (parent === undefined || child?.kind !== 'unprocessed') return null;
  queues.removeChild(child);
  if (parent.state !== 'waiting-children' || queues.childrenOf(parent, 'unprocessed').size > 0) return null;
  if (how === 'clear' && parent.queue === queue) return parent;
  releaseParent(at, parent);
  return null;
}

/** Returns the ids. */
export function clear(at: Moment, jobs: readonly Job[], how: How = 'clear'): string[] {
  for (const { queue, id } of jobs) {
    // The job may have been removed together with an earlier one.
    const job = queue.jobs.get(id);
    if (job !== undefined) forget(at, job, how);
  }
  return jobs.map(({ id }) => id);
}

function removeAndTell(at: Moment, job: Job): void {
  forget(at, job);
  emit(at, job.queue, 'removed', 'jobId', job.id, 'prev', job.state === 'held' ? 'wait' : job.state);
}

/** Returns false if a worker holds one of the jobs. `isForced` removes them anyway. */
export function removeFamily(at: Moment, job: Job, withChildren: boolean, isForced: boolean): boolean {
  const family = new Set([job]);
  if (withChildren) {
    for (const each of family) {
      for (const child of childrenOf(at, each)) family.add(child);
      if (family.size > FAMILY_MAX)
        throw new BadCommand(`the job has more than ${FAMILY_MAX} descendants; remove its children first`);
    }
  }
  for (const each of family) if (!isForced && isLocked(each, at.timeMs)) return false;
  for (const each of family) {
    const present = each.queue.jobs.get(each.id);
    if (present !== undefined) removeAndTell(at, present);
  }
  return true;
}

function* childrenOf({ queues }: Moment, job: Job): Generator<Job> {
  for (const kind of ['unprocessed', 'processed', 'ignored', 'failed'] as const) {
    for (const { key } of queues.childrenOf(job, kind)) {
      const child = queues.find(key);
      if (child !== undefined) yield child;
    }
  }
}

interface Descendant {
  readonly job: Job;
  readonly above: Descendant | null;
}

/** Removes descendants that no worker has started. Returns whether some may be left. */
export function removeUnprocessed(at: Moment, job: Job): boolean {
  const found: Descendant[] = [];
  const seen = new Set<Job>([job]);
  const open: Descendant[] = [{ job, above: null }];
  for (let next = open.pop(); next !== undefined && found.length < PIECE; next = open.pop()) {
    if (next.job !== job) found.push(next);
    for (const { key } of at.queues.childrenOf(next.job, 'unprocessed')) {
      const child = at.queues.find(key);
      if (child === undefined || seen.has(child) || isLocked(child, at.timeMs) || child.state === 'failed') continue;
      seen.add(child);
      open.push({ job: child, above: next });
      if (open.length > PIECE) break;
    }
  }
  const isWhole = found.length < PIECE && open.length === 0;
  // Keeps the ancestors of descendants that were not inspected, because those could not be found otherwise.
  const kept = new Set<Job>();
  if (!isWhole)
    for (const { above } of open) for (let each = above; each !== null; each = each.above) kept.add(each.job);
  const removed = found.reverse().filter(({ job: each }) => !kept.has(each));
  for (const { job: each } of removed.length > 0 ? removed : found.slice(0, 1)) {
    const present = each.queue.jobs.get(each.id);
    if (present !== undefined) removeAndTell(at, present);
  }
  return !isWhole;
}
