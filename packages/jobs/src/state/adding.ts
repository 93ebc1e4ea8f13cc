// Adds jobs: once for each id, and according to their deduplication.

import { Refusal } from './codes.js';
import { adopt, notifyParent } from './families.js';
import { type Job as JobOf, keyOf, type Origin } from './job.js';
import { change, delay, emit, type Moment, move, route, workOf } from './moves.js';
import type { NewJob } from './new-job.js';
import { type Options, optionsOf } from './options.js';
import type { Deduplication, Job, Queue } from './queue.js';
import { forget } from './removal.js';

const UNTIMED = { endsAt: 0, endsAtNow: 0 } as const;
/** Number of expired deduplications that one addition removes. */
const ENDED_MAX = 10;

/**
 * Returns the id, or a refusal. `inFlow` means that more children of its parent will follow, so the parent must wait.
 */
export function add(at: Moment, queue: Queue, added: NewJob, inFlow = false): string | number {
  const { parentKey } = added;
  const parent = parentKey === null ? undefined : at.queues.find(parentKey);
  if (parentKey !== null && parent === undefined) return Refusal.ParentJobNotExist;
  const id = idOf(queue, added);
  let present = added.id === null ? undefined : queue.jobs.get(id);
  if (present !== undefined && isOver(at, present)) {
    forget(at, present, 'trim');
    present = undefined;
  }
  if (present !== undefined) return addAgain(at, present, added, parent, inFlow);
  // The flow is added again, and this child was removed after it had ended.
  if (inFlow && parent !== undefined && at.queues.child(parent, keyOf({ queue, id })) !== undefined) return id;
  const options = optionsOf(added.opts);
  const twin = deduplicate(at, queue, { ...added, id }, options);
  if (twin !== null) return twin;
  const job = store(at, queue, id, added, options);
  // The parent may have changed, or it was the job that this one replaces.
  const current = parentKey === null ? undefined : at.queues.find(parentKey);
  if (current !== undefined) adopt(at, current, keyOf(job));
  return id;
}

/** Returns whether a finished job has been kept for as long as its options say. */
function isOver({ now }: Moment, { state, score, opts }: Job): boolean {
  if (state !== 'completed' && state !== 'failed') return false;
  const { removeOnComplete, removeOnFail } = optionsOf(opts);
  const age = (state === 'completed' ? removeOnComplete : removeOnFail)?.age ?? null;
  return age !== null && score + age * 1000 <= now;
}

function idOf(queue: Queue, { id }: NewJob): string {
  let { lastId } = queue.head;
  do lastId += 1;
  while (id === null && queue.jobs.get(String(lastId)) !== undefined);
  queue.change({ lastId });
  return id ?? String(lastId);
}

/** Called if a job with this id exists. It can get a parent, unless it has another one. */
function addAgain(at: Moment, present: Job, added: NewJob, parent: Job | undefined, inFlow: boolean): string | number {
  const { queue, id, origin, state } = present;
  const { parentKey } = added;
  if (parent !== undefined) {
    const former = origin?.parentKey ?? null;
    if (former !== null && former !== parentKey && at.queues.find(former) !== undefined) {
      return Refusal.ParentJobCannotBeReplaced;
    }
    const child = change(present, { origin: { ...(origin ?? NO_ORIGIN), parentKey, parent: added.parent } });
    adopt(at, parent, keyOf(child));
    const { returnvalue, failedReason } = workOf(child);
    if (state === 'completed') notifyParent(at, child, state, returnvalue ?? 'null', inFlow);
    // Otherwise the parent would wait forever if its flow was added twice.
    if (state === 'failed') notifyParent(at, child, state, failedReason ?? '', inFlow);
  }
  emit(at, queue, 'duplicated', 'jobId', id);
  return id;
}

const NO_ORIGIN: Origin = {
  parentKey: null,
  parent: null,
  repeatJobKey: null,
  deduplicationId: null,
  orderingKey: null,
};

export function store(at: Moment, queue: Queue, id: string, added: NewJob, options: Options): Job {
  const { name, data, timestamp, parentKey, parent, repeatJobKey, waitsForChildren } = added;
  const { text, delay, priority, lifo, deduplication, orderingKey } = options;
  const deduplicationId = deduplication?.id ?? null;
  const hasOrigin = parentKey !== null || repeatJobKey !== null || deduplicationId !== null || orderingKey !== null;
  const draft: JobOf<Queue> = {
    queue,
    id,
    name,
    data,
    opts: text,
    timestamp,
    delay,
    priority,
    state: 'wait',
    score: 0,
    place: 0,
    number: at.queues.numbers.next('job'),
    dueMs: 0,
    origin: hasOrigin ? { parentKey, parent, repeatJobKey, deduplicationId, orderingKey } : null,
    work: null,
    family: 0,
  };
  emit(at, queue, 'added', 'jobId', id, 'name', name);
  if (!waitsForChildren) return route(at, draft, delay > 0 ? timestamp + delay : 0, { isFirst: lifo });
  const job = move(at, draft, 'waiting-children', timestamp);
  emit(at, queue, 'waiting-children', 'jobId', id);
  return job;
}

/** Returns the id of the existing job that replaces this one, or null. */
function deduplicate(
  at: Moment,
  queue: Queue,
  added: NewJob & { readonly id: string },
  options: Options,
): string | null {
  const rule = options.deduplication;
  if (rule === null) return null;
  const { id: jobId, waitsForChildren } = added;
  endDeduplications(at, queue);
  const held = queue.deduplications.get(rule.id);
  const twin = held && queue.jobs.get(held.jobId);
  const isTimed = rule.ttl > 0 && !rule.keepLastIfActive;
  const ends = isTimed ? { endsAt: at.timeMs + rule.ttl, endsAtNow: at.now + rule.ttl } : UNTIMED;
  if (held === undefined || hasEnded(at, held) || (held.endsAt === 0 && twin === undefined)) {
    hold(at, queue, { id: rule.id, jobId, ...ends, next: null });
    return null;
  }
  if (rule.replace && twin?.state === 'delayed' && !waitsForChildren) {
    forget(at, twin);
    emit(at, queue, 'removed', 'jobId', held.jobId, 'prev', 'delayed');
    emitDeduplicated(at, queue, rule.id, jobId, held.jobId);
    hold(at, queue, { ...held, jobId, ...(rule.extend ? ends : {}), next: null });
    return null;
  }
  if (rule.keepLastIfActive && twin?.state === 'active') {
    hold(at, queue, { ...held, ...UNTIMED, next: added });
  } else if (rule.replace) return held.jobId;
  else if (rule.extend && rule.ttl > 0) hold(at, queue, { ...held, ...ends });
  emitDeduplicated(at, queue, rule.id, held.jobId, jobId);
  if (rule.reschedule && twin?.state === 'delayed') {
    delay(at, twin, added.timestamp + options.delay, { delay: options.delay });
  }
  return held.jobId;
}

function hasEnded({ timeMs, now }: Moment, { endsAt, endsAtNow }: Deduplication): boolean {
  return endsAt > 0 && (endsAt <= timeMs || endsAtNow <= now);
}

function emitDeduplicated(at: Moment, queue: Queue, id: string, jobId: string, former: string): void {
  emit(at, queue, 'deduplicated', 'jobId', jobId, 'deduplicationId', id, 'deduplicatedJobId', former);
}

function hold({ queues }: Moment, queue: Queue, held: Omit<Deduplication, 'place'>): void {
  queue.deduplications.set(held.id, { ...held, place: queues.nextSequence() });
}

function endDeduplications({ timeMs }: Moment, { deduplications, deduplicationEnds }: Queue): void {
  for (let count = 0; count < ENDED_MAX; count++) {
    const { first } = deduplicationEnds;
    if (first === undefined || first.endsAt > timeMs) return;
    deduplications.set(first.id, undefined);
  }
}

/** Called when the job has finished. Adds the job that was postponed while it ran. */
export function endDeduplication(at: Moment, { queue, id, origin }: Job): void {
  const held = origin?.deduplicationId == null ? undefined : queue.deduplications.get(origin.deduplicationId);
  if (held === undefined) return;
  if (held.endsAt === 0 ? held.jobId === id : hasEnded(at, held)) queue.deduplications.set(held.id, undefined);
  if (held.next !== null) add(at, queue, { ...held.next, timestamp: at.now });
}
