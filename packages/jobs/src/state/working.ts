// What BullMQ workers do: take jobs, and report their results.
import type { Millis } from 'paxmesh/feature';
import { endDeduplication } from './adding.js';
import { NO_LOCK, PORTION, Refusal } from './codes.js';
import { notifyParent } from './families.js';
import { changed, type Finished, isLocked, type Work } from './job.js';
import { change, delay, emit, type Moment, move, promoteDue, releaseNext, route, workOf } from './moves.js';
import { type Keep, withMembers } from './options.js';
import { type Job, type Metrics, type Queue, STALLED_CHECK_MS } from './queue.js';
import { forget } from './removal.js';

export interface Taker {
  /** Can be NO_LOCK. */
  readonly token: string;
  readonly name: string | null;
  readonly lockDuration: Millis;
  readonly limiter: { readonly max: number; readonly duration: Millis } | null;
  /** See Work. */
  readonly stalledMax: number | null;
}

/** The job, how long the rate limit lasts, and when the next delayed job is due. */
export interface Next {
  readonly job: Job | null;
  readonly limitedMs: Millis;
  readonly dueAt: number;
}

export const NO_JOB: Next = { job: null, limitedMs: 0, dueAt: 0 };
const MINUTE_MS = 60_000;
/** Maximum expected clock skew between servers. */
const CLOCK_DIFFERENCE_MS = 10_000;
/** Maximum number of old jobs to remove when a job finishes. */
const TRIMMED_MAX = 1000;

/** Returns null if there is no job at all, not even a delayed one. */
export function takeNext(at: Moment, queue: Queue, taker: Taker): Next | null {
  const { lines } = queue;
  promoteDue(at, queue);
  const max = queue.limitOf('max') ?? taker.limiter?.max ?? null;
  const limitedMs = queue.limitedMs(max, at.timeMs);
  if (limitedMs > 0) return { ...NO_JOB, limitedMs };
  if (queue.isPaused || queue.isMaxed) return NO_JOB;
  const job = lines.wait.first ?? lines.prioritized.first;
  if (job === undefined) {
    const { first } = lines.delayed;
    return first === undefined ? null : { ...NO_JOB, dueAt: first.score };
  }
  if (max !== null && workOf(job).deferredFailure === null) {
    queue.countStart(at.timeMs, taker.limiter?.duration ?? queue.limitOf('duration') ?? 0);
  }
  return { ...NO_JOB, job: begin(at, byClockOf(at, job), taker) };
}

/**
 * The worker that takes a scheduler's job computes the next time, from `prevMillis` if that is ahead of its clock. Returns
 * the job with a time from that clock if the scheduler would otherwise stop until the clock has caught up.
 */
function byClockOf({ now }: Moment, job: Job): Job {
  const isAhead = job.origin?.repeatJobKey != null && now < job.timestamp - CLOCK_DIFFERENCE_MS;
  return isAhead ? changed(job, { opts: withMembers(job.opts, { prevMillis: now }) }) : job;
}

function begin(at: Moment, job: Job, { token, lockDuration, name, stalledMax }: Taker): Job {
  const { queue } = job;
  const work = workOf(job);
  const begun = move(at, job, 'active', 0, {
    work: {
      ...work,
      token,
      lockedUntil: token === NO_LOCK ? 0 : at.timeMs + lockDuration,
      stalledMax,
      processedOn: at.now,
      processedBy: name ?? work.processedBy,
      attemptsStarted: work.attemptsStarted + 1,
    },
  });
  queue.change({ taken: queue.head.taken + 1 });
  emit(at, queue, 'active', 'jobId', job.id, 'prev', 'waiting');
  return begun;
}

/** Returns the job if this worker holds it, or a refusal. */
export function heldBy(queue: Queue, id: string, token: string, timeMs: Millis): Job | number {
  const job = queue.jobs.get(id);
  if (job === undefined) return Refusal.JobNotExist;
  if (token !== NO_LOCK) {
    if (!isLocked(job, timeMs)) return Refusal.JobLockNotExist;
    if (workOf(job).token !== token) return Refusal.JobLockMismatch;
  }
  return job.state === 'active' ? job : Refusal.JobNotInState;
}

/** Returns the job that was taken with this token. */
export function heldWith({ lines }: Queue, token: string): Job | undefined {
  for (const job of lines.active) if (workOf(job).token === token) return job;
  return undefined;
}

const RELEASED = { token: null, lockedUntil: 0 } as const;

export interface Finishing {
  readonly keep: Keep;
  readonly attempts: number;
  readonly metricsMax: number;
  readonly fields: Partial<Work>;
}

/** Ends a job. `value` is its result, or the reason why it failed. */
export function finish(at: Moment, job: Job, target: Finished, value: string, finishing: Finishing): void {
  const { queue, id } = job;
  const { keep, attempts, metricsMax, fields } = finishing;
  const former = workOf(job);
  const attemptsMade = former.attemptsMade + 1;
  const ended = { ...former, ...RELEASED, ...fields, attemptsMade, finishedOn: at.now };
  const work: Work =
    target === 'completed'
      ? { ...ended, returnvalue: value }
      : { ...ended, failedReason: value, deferredFailure: null };
  const isKept = keep.count !== 0;
  const finished = isKept ? move(at, job, target, at.now, { work }) : job;
  endDeduplication(at, finished);
  notifyParent(at, finished, target, value);
  if (isKept) {
    releaseNext(at, finished);
    trim(at, queue, target, keep);
  } else forget(at, queue.jobs.get(id) as Job, 'trim');
  const { done, failed } = queue.head;
  queue.change(target === 'completed' ? { done: done + 1 } : { failed: failed + 1 });
  emit(
    at,
    queue,
    target,
    'jobId',
    id,
    target === 'completed' ? 'returnvalue' : 'failedReason',
    value,
    'prev',
    'active',
  );
  if (target === 'failed' && attemptsMade >= attempts) {
    emit(at, queue, 'retries-exhausted', 'jobId', id, 'attemptsMade', String(attemptsMade));
  }
  if (metricsMax > 0) count(at, queue, target, metricsMax);
}

export function emitIfDrained(at: Moment, queue: Queue): void {
  const { wait, active, prioritized, held } = queue.lines;
  if (wait.size + active.size + prioritized.size + held.size === 0) emit(at, queue, 'drained');
}

/** Removes finished jobs that are too many or too old. If there are very many, later calls remove the rest. */
function trim(at: Moment, queue: Queue, target: Finished, { count, age }: Keep): void {
  const line = queue.lines[target];
  for (let removed = 0; removed < TRIMMED_MAX; removed++) {
    const { first } = line;
    if (first === undefined) return;
    const isOld = age !== null && first.score <= at.now - age * 1000;
    if (!isOld && (count === null || line.size <= count)) return;
    forget(at, first, 'trim');
  }
}

/** Counts finished jobs per minute. */
function count({ now }: Moment, queue: Queue, target: Finished, metricsMax: number): void {
  const present = queue.head.metrics[target];
  const setTo = (metrics: Metrics) => queue.change({ metrics: { ...queue.head.metrics, [target]: metrics } });
  if (present === null) {
    setTo({ count: 1, countBefore: 0, minuteMs: now, points: [] });
    return;
  }
  const { count: before, countBefore, minuteMs, points } = present;
  const minutes = Math.floor(now / MINUTE_MS) - Math.floor(minuteMs / MINUTE_MS);
  // The clock was ahead before, and counting must not stop until it reaches that time.
  const isAhead = minutes < -1;
  const passed = isAhead ? 1 : Math.min(minutes, metricsMax);
  if (passed <= 0) {
    setTo({ ...present, count: before + 1 });
    return;
  }
  const zeros = new Array<number>(passed - 1).fill(0);
  const all = [...zeros, before - countBefore, ...points].slice(0, metricsMax);
  setTo({ count: before + 1, countBefore: before, minuteMs: now, points: all });
}

/** Counts a failed attempt after which the job is tried again. Returns what changes in the job. */
export function failedAttempt({ queue, work }: Job): Partial<Work> {
  queue.change({ failed: queue.head.failed + 1 });
  return { attemptsMade: (work?.attemptsMade ?? 0) + 1 };
}

/** Returns the job to the queue with a delay. */
export function postpone(at: Moment, job: Job, dueAt: number, delayMs: number, changes: Partial<Work>): void {
  delay(at, job, dueAt, { delay: delayMs, work: { ...workOf(job), ...RELEASED, ...changes } });
}

export function giveBack(at: Moment, job: Job, isFirst: boolean, changes: Partial<Work> = {}): Job {
  return route(at, job, 0, {
    prev: 'active',
    isFirst,
    changes: { work: { ...workOf(job), ...RELEASED, ...changes } },
  });
}

export function waitForChildren(at: Moment, job: Job): void {
  const waiting = move(at, job, 'waiting-children', at.now, { work: { ...workOf(job), ...RELEASED } });
  emit(at, job.queue, 'waiting-children', 'jobId', job.id, 'prev', 'active');
  releaseNext(at, waiting);
}

export function extendLock(job: Job, lockedUntil: Millis): Job {
  return change(job, { work: { ...workOf(job), lockedUntil } });
}

/** Takes back the jobs whose locks ended before `timeMs`. Returns their ids. */
export function recoverStalled(
  at: Moment,
  queue: Queue,
  stalledMax?: number,
  timeMs = at.timeMs,
  isOver = () => false,
): string[] {
  const ids: string[] = [];
  while (ids.length < PORTION && !isOver()) {
    const job = queue.locks.first;
    if (job === undefined || isLocked(job, timeMs)) break;
    takeBack(at, job, stalledMax);
    ids.push(job.id);
  }
  return ids;
}

/** Takes a job from a dead worker. If that happens too often, the next worker only reports the failure. */
function takeBack(at: Moment, job: Job, stalledMax = workOf(job).stalledMax): void {
  const { queue, id, origin } = job;
  const stalledCounter = workOf(job).stalledCounter + 1;
  const isScheduled = queue.schedulers.get(origin?.repeatJobKey ?? '') !== undefined;
  const isHopeless = stalledMax !== null && stalledCounter > stalledMax && !isScheduled;
  const deferredFailure = isHopeless ? 'job stalled more than allowable limit' : workOf(job).deferredFailure;
  giveBack(at, job, true, { stalledCounter, deferredFailure });
  emit(at, queue, 'stalled', 'jobId', id);
  queue.change({ lost: queue.head.lost + 1 });
}

/** Ends the delays that are over, and takes jobs back from dead workers, until `isOver` returns true. */
export function passTime(at: Moment, isOver: () => boolean): void {
  const { queues, timeMs } = at;
  queues.sweep(isOver);
  while (!isOver()) {
    const { next } = queues;
    if (next === null || next.atMs > timeMs) return;
    promoteDue(at, next.queue, isOver);
    // Workers look for stalled jobs, too, but there may be none left.
    recoverStalled(at, next.queue, undefined, timeMs - STALLED_CHECK_MS, isOver);
  }
}
