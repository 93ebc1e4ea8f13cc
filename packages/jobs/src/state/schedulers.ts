// Job schedulers. Each has one upcoming job, and the worker that takes it adds the next one.
import { store } from './adding.js';
import { Refusal } from './codes.js';
import { isFinished } from './job.js';
import { emit, type Moment } from './moves.js';
import { optionsOf, withMembers } from './options.js';
import type { Job, Queue, Scheduler } from './queue.js';
import { forget } from './removal.js';

export interface Rule {
  readonly name: string;
  readonly every: number | null;
  readonly offset: number | null;
  readonly startDate: number | null;
  /** Other fields that BullMQ reads back. */
  readonly fields: readonly (readonly [string, string])[];
}

export interface Template {
  /** JSON text. */
  readonly data: string;
  /** JSON text of the options that the scheduler shows. */
  readonly opts: string;
}

const SLOTS_MAX = 32;

/** Returns whether a scheduler continues from this job. Without it, there would be no next one. */
export function isScheduled({ queue, id: jobId, origin }: Job): boolean {
  const scheduler = queue.schedulers.get(origin?.repeatJobKey ?? '');
  return scheduler?.jobId === jobId;
}

/** `opts` is the JSON text of the next job's options. Returns the job's id and delay, or a refusal. */
export function putScheduler(
  at: Moment,
  queue: Queue,
  id: string,
  next: number,
  template: Template,
  rule: Rule,
  opts: string,
): readonly [string, number] | number {
  const { every, startDate } = rule;
  const present = queue.schedulers.get(id);
  const isSameEvery = every !== null && present !== undefined && fieldOf(present, 'every') === String(every);
  const offset = rule.offset ?? repeatIn(opts).offset;
  // A wrong clock may have set a time far in the future, for which the scheduler must not wait.
  const isAhead = present !== undefined && every !== null && present.nextMillis > at.now + every;
  let nextMillis = next;
  let slot = { nextMillis, offset };
  if (every !== null) {
    slot = nextSlot(isSameEvery && !isAhead ? present.nextMillis : null, every, at.now, offset, startDate);
    nextMillis = slot.nextMillis;
  }
  const former = present && queue.jobs.get(present.jobId);
  const isReplaced = former !== undefined && ['delayed', 'prioritized', 'wait', 'held'].includes(former.state);
  if (isReplaced && isSameEvery && !isAhead) nextMillis = present?.nextMillis as number;
  const isTaken = (jobId: string) => {
    const job = queue.jobs.get(jobId);
    return job !== undefined && !(isReplaced && job === former);
  };
  let jobId = jobIdOf(id, nextMillis);
  // The job of this time was promoted and still exists, so the next one needs another id.
  if (every === null && isReplaced && isTaken(jobId)) jobId += `:${queue.head.lastId + 1}`;
  if (every === null && isTaken(jobId)) return Refusal.SchedulerJobIdCollision;
  for (let slots = 0; isTaken(jobId); slots++) {
    if (slots === SLOTS_MAX) return Refusal.SchedulerJobSlotsBusy;
    nextMillis += every as number;
    jobId = jobIdOf(id, nextMillis);
  }
  if (isReplaced) forget(at, former, 'clear');
  const kept = isReplaced ? (rule.offset ?? fieldOf(present, 'offset')) : slot.offset;
  const fields: [string, string][] = [['name', rule.name]];
  const put = (name: string, value: unknown) => {
    if (value !== null && value !== undefined) fields.push([name, String(value)]);
  };
  for (const [name, value] of rule.fields) put(name, value);
  put('startDate', startDate);
  put('every', every);
  put('offset', kept);
  put('opts', template.opts === '{}' ? null : template.opts);
  put('data', template.data === '{}' ? null : template.data);
  const since = present?.since ?? at.queues.lastNumber;
  const count = present?.count ?? 1;
  const scheduler = { id, nextMillis, jobId, since, count, fields, place: at.queues.nextSequence() };
  return [jobId, addScheduled(at, queue, scheduler, opts)];
}

/** Adds the job after `producerId`, unless another worker already has. Returns its id. */
export function advance(
  at: Moment,
  queue: Queue,
  id: string,
  next: number,
  opts: string,
  producerId: string | null,
): string | null {
  const scheduler = queue.schedulers.get(id);
  if (scheduler === undefined || producerId !== scheduler.jobId) return null;
  const repeat = repeatIn(opts);
  const every = Number(fieldOf(scheduler, 'every') ?? repeat.every);
  const offset = Number(fieldOf(scheduler, 'offset') ?? repeat.offset);
  const former = scheduler.nextMillis;
  const nextMillis = every > 0 ? nextSlot(former, every, at.now, offset, null).nextMillis : next;
  let jobId = jobIdOf(id, nextMillis);
  // The clock was set back, and reaches the time of the last job once more.
  if (jobId === producerId) jobId += `:${queue.head.lastId + 1}`;
  const present = queue.jobs.get(jobId);
  // A job with this id has finished, because a clock was ahead. It is replaced, because the scheduler would stop
  // without a next job.
  if (present !== undefined && isFinished(present) && present.number > scheduler.since) forget(at, present, 'trim');
  else if (present !== undefined) {
    emit(at, queue, 'duplicated', 'jobId', jobId);
    return null;
  }
  const count = scheduler.count + 1;
  addScheduled(at, queue, { ...scheduler, nextMillis, jobId, count, place: at.queues.nextSequence() }, opts);
  return jobId;
}

/** Returns whether the scheduler existed. */
export function removeScheduler(at: Moment, queue: Queue, id: string): boolean {
  const scheduler = queue.schedulers.get(id);
  if (scheduler === undefined) return false;
  const job = queue.jobs.get(scheduler.jobId);
  if (job?.state === 'delayed') {
    forget(at, job);
    emit(at, queue, 'removed', 'jobId', job.id, 'prev', 'delayed');
  }
  queue.schedulers.set(id, undefined);
  return true;
}

/** Returns the delay of the scheduler's next job. */
function addScheduled(at: Moment, queue: Queue, scheduler: Scheduler, opts: string): number {
  const { id, nextMillis, jobId } = scheduler;
  queue.schedulers.set(id, scheduler);
  const delay = Math.max(nextMillis - at.now, 0);
  const text = withMembers(opts, { delay, jobId });
  queue.change({ lastId: queue.head.lastId + 1 });
  const name = fieldOf(scheduler, 'name') ?? '';
  const data = fieldOf(scheduler, 'data') ?? '{}';
  const origin = { parentKey: null, parent: null, repeatJobKey: id };
  const job = { id: jobId, name, data, opts: text, timestamp: at.now, waitsForChildren: false, ...origin };
  store(at, queue, jobId, job, optionsOf(text));
  return delay;
}

function jobIdOf(id: string, nextMillis: number): string {
  return `repeat:${id}:${nextMillis}`;
}

export function fieldOf(scheduler: Scheduler | undefined, name: string): string | undefined {
  return scheduler?.fields.find(([each]) => each === name)?.[1];
}

/** Returns the scheduler's interval and offset from the options of a job. */
function repeatIn(opts: string): { readonly every: number; readonly offset: number } {
  const { repeat } = JSON.parse(opts) as { readonly repeat?: { readonly every?: unknown; readonly offset?: unknown } };
  const { every, offset } = repeat ?? {};
  return { every: numberOf(every), offset: numberOf(offset) };
}

function numberOf(value: unknown): number {
  const number = Math.floor(Number(value ?? 0));
  return Number.isSafeInteger(number) ? number : 0;
}

/**
 * Returns the next time of a job that repeats every `every` milliseconds. `offset` is the distance from multiples of
 * `every`.
 */
function nextSlot(
  former: number | null,
  every: number,
  now: number,
  offset: number,
  startDate: number | null,
): { readonly nextMillis: number; readonly offset: number } {
  const aligned = Math.floor(now / every) * every + offset;
  const afterNow = aligned <= now ? aligned + every : aligned;
  let nextMillis = now;
  if (former !== null) nextMillis = former + every < now || former > now + every ? afterNow : former + every;
  else if (startDate !== null) nextMillis = Math.max(startDate, now);
  else if (offset > 0) nextMillis = afterNow;
  return { nextMillis: Math.floor(nextMillis), offset: Math.floor(offset || nextMillis % every) };
}
