// Moves jobs between the states of a queue, and records events for that.
import type { Millis } from 'paxmesh/feature';
import { changed, type Finished, type Job as JobOf, keyOf, movedTo, NO_WORK, type State, type Work } from './job.js';
import type { Job, Queue } from './queue.js';
import type { Queues } from './queues.js';

/** The time at which a command is applied. */
export interface Moment {
  readonly queues: Queues;
  /** The app's clock, for delays, schedules and timestamps. */
  readonly now: number;
  /** The group's time, for locks and limits. */
  readonly timeMs: Millis;
}

type Changes = Partial<Omit<JobOf, 'queue' | 'id' | 'number'>>;

/** Maximum number of delays that one command ends. */
const PROMOTED_MAX = 1000;
/** Default of BullMQ's `maxLen`, and its highest value. The memory for events is limited for all queues together. */
export const EVENTS_MAX = 10_000;
/** Share of the state that the events of all queues can use. */
export const EVENTS_SHARE = 1 / 8;
/** The limit is checked after this many new events. */
const EVENTS_SPARE = 64;

/** Records an event. `fields` alternates names and values. */
export function emit({ now }: Moment, queue: Queue, event: string, ...fields: string[]): void {
  const { events, head } = queue;
  fields.unshift('event', event);
  events.add(now, fields);
  if (events.size % EVENTS_SPARE === 0) events.trim(countIn(head.meta.get('opts.maxLenEvents'), EVENTS_MAX));
}

function countIn(text: string | undefined, otherwise: number): number {
  const count = text === undefined ? Number.NaN : Number(text);
  return count >= 0 && count < otherwise ? count : otherwise;
}

/** Changes the job and returns its new version. */
export function change(job: Job, changes: Changes): Job {
  const next = changed(job, changes);
  job.queue.jobs.set(job.id, next);
  return next;
}

export function workOf({ work }: Job): Work {
  return work ?? NO_WORK;
}

/** `isFirst` puts the job before all others with the same score. */
export function move(at: Moment, job: Job, state: State, score: number, changes?: Changes, isFirst = false): Job {
  const sequence = at.queues.nextSequence();
  const next = movedTo(
    changes === undefined ? job : changed(job, changes),
    state,
    score,
    isFirst ? -sequence : sequence,
  );
  job.queue.jobs.set(job.id, next);
  return next;
}

interface Routing {
  readonly isFirst?: boolean;
  /** The state before this move. */
  readonly prev?: State | 'waiting';
  readonly changes?: Changes;
}

/** Makes the job available to workers, now or when it is due. */
export function route(at: Moment, job: Job, dueAt: number, { isFirst = false, prev, changes }: Routing = {}): Job {
  const { queue, id, origin } = job;
  const orderingKey = origin?.orderingKey ?? null;
  if (orderingKey !== null && queue.isTaken(orderingKey, id)) return move(at, job, 'held', dueAt, changes);
  if (dueAt > 0) return delay(at, job, dueAt, changes);
  const priority = changes?.priority ?? job.priority;
  const waits = changes === undefined && job.delay === 0 ? undefined : { ...changes, delay: 0 };
  const waiting = move(at, job, priority > 0 ? 'prioritized' : 'wait', priority, waits, isFirst);
  if (prev === undefined) emit(at, queue, 'waiting', 'jobId', id);
  else emit(at, queue, 'waiting', 'jobId', id, 'prev', prev);
  return waiting;
}

/**
 * `dueAt` is by the app's clock. The group's time can also end the delay, because that clock may be wrong for a while.
 */
export function delay(at: Moment, job: Job, dueAt: number, changes: Changes = {}): Job {
  const dueMs = at.timeMs + Math.max(Math.ceil(dueAt - at.now), 0);
  const delayed = move(at, job, 'delayed', dueAt, { ...changes, dueMs });
  emit(at, job.queue, 'delayed', 'jobId', job.id, 'delay', String(dueAt));
  return delayed;
}

/** Called when a job with an ordering key has ended. Makes the next job with that key available. */
export function releaseNext(at: Moment, { queue, origin }: Job): void {
  const next = origin?.orderingKey == null ? undefined : queue.nextOf(origin.orderingKey);
  if (next !== undefined) route(at, next, next.score > at.now ? next.score : 0);
}

/** Ends the delays that are over by the app's clock or by the group's time. */
export function promoteDue(at: Moment, { lines, due }: Queue, isOver = () => false): void {
  for (let count = 0; count < PROMOTED_MAX && !isOver(); count++) {
    const { first } = lines.delayed;
    const isDue = first !== undefined && first.score <= at.now;
    const job = isDue ? first : due.first;
    if (job === undefined || !(isDue || job.dueMs <= at.timeMs)) return;
    route(at, job, 0, { prev: 'delayed' });
  }
}

/** Restarts a finished job. `reset` says which of its counters begin again. */
export function retryFinished(at: Moment, job: Job, from: Finished, isFirst: boolean, reset: Partial<Work> = {}): void {
  const outcome = from === 'failed' ? { failedReason: null } : { returnvalue: null };
  const work = { ...workOf(job), finishedOn: null, processedOn: null, ...outcome, ...reset };
  route(at, job, 0, { prev: from, isFirst, changes: { work } });
  const parent = at.queues.parentOf(job);
  const child = parent && at.queues.child(parent, keyOf(job));
  if (child !== undefined && child.kind !== 'unprocessed') at.queues.setChild(child.family, child.key, 'unprocessed');
}
