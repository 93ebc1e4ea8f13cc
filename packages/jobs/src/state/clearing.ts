// Removes many jobs of a queue, one portion with each command.

import { DONE, ObliterateRefusal, PORTION, UNFINISHED } from './codes.js';
import { isFinished, isLocked, type State } from './job.js';
import { emit, type Moment, workOf } from './moves.js';
import { afterJob, type Job, type Queue } from './queue.js';
import { clear } from './removal.js';
import { isScheduled } from './schedulers.js';

/** Maximum number of jobs that a command inspects. */
const SEEN_MAX = 100_000;
const WAITING: readonly State[] = ['wait', 'held', 'prioritized'];

interface Draining {
  readonly delayed: boolean;
  /** Number of the last job to remove, so that jobs stay that are added between the commands. Null in the first. */
  readonly through: number | null;
}

/** Removes jobs that haven't begun. Returns `through` for the next command, or null at the end. */
export function drain({ delayed, through }: Draining, at: Moment, queue: Queue): number | null {
  const last = through ?? at.queues.lastNumber;
  const drained: Job[] = [];
  for (const state of delayed ? [...WAITING, 'delayed' as const] : WAITING) {
    for (const job of queue.lines[state]) {
      at.queues.tables.work.spend();
      if (drained.length === PORTION) break;
      if (job.number <= last && !isScheduled(job)) drained.push(job);
    }
  }
  clear(at, drained);
  return drained.length < PORTION ? null : last;
}

/** The last job that `clean` has inspected: the index of its line among those of the state, its score and its sequence number. */
type Position = readonly number[];

interface Cleaning {
  readonly state: State;
  /** Milliseconds since 1970. */
  readonly before: number;
  /** 0: a whole portion. */
  readonly limit: number;
  /** Null in the first command. */
  readonly position: Position | null;
  /** If false, also removes parents in the same queue that only waited for these jobs. */
  readonly keepsParents: boolean;
}

/** Removes old jobs. Returns their ids, and the `position` for the next command, or null at the end. */
export function clean(cleaning: Cleaning, at: Moment, queue: Queue): [readonly string[], Position | null] {
  const { old, next } = findOld(cleaning, at, queue);
  const ids = clear(at, old, cleaning.keepsParents ? 'remove' : 'clear');
  if (next === null || ids.length > 0) emit(at, queue, 'cleaned', 'count', String(ids.length));
  return [ids, next];
}

function findOld(cleaning: Cleaning, at: Moment, { lines }: Queue): { old: Job[]; next: Position | null } {
  const { state, before, limit, position } = cleaning;
  const [firstLine = 0, score = 0, sequence = 0] = position ?? [];
  const old: Job[] = [];
  let seen = 0;
  for (const [line, jobs] of (state === 'wait' ? [lines.wait, lines.held] : [lines[state]]).entries()) {
    if (line < firstLine) continue;
    for (const job of position !== null && line === firstLine ? jobs.from(afterJob(score, sequence)) : jobs) {
      at.queues.tables.work.spend();
      if (isOld(job, before, at)) old.push(job);
      seen += 1;
      if (old.length === (limit || PORTION) || seen === SEEN_MAX) return { old, next: [line, job.score, job.place] };
    }
  }
  return { old, next: null };
}

function isOld(job: Job, before: number, { timeMs }: Moment): boolean {
  if (isFinished(job)) return job.score <= before;
  if (isScheduled(job) || (job.state === 'active' && isLocked(job, timeMs))) return false;
  const { finishedOn, processedOn } = workOf(job);
  return (finishedOn ?? processedOn ?? job.timestamp) <= before;
}

interface Obliterating {
  /** Also removes active jobs. */
  readonly force: boolean;
  /** Maximum number of rows of each kind. */
  readonly count: number;
}

/** Removes a paused queue with all that it has. Returns DONE, UNFINISHED or an ObliterateRefusal. */
export function obliterate({ force, count }: Obliterating, at: Moment, queue: Queue): number {
  if (!queue.isPaused) return ObliterateRefusal.NotPaused;
  if (queue.lines.active.size > 0 && !force) return ObliterateRefusal.HasActiveJobs;
  let left = count;
  for (const line of Object.values(queue.lines)) {
    const jobs = left > 0 ? line.range(0, left - 1) : [];
    clear(at, jobs);
    left -= jobs.length;
  }
  // Removing a job can make the next one with its ordering key available, in a line that was already cleared.
  if (queue.jobs.size > 0) return UNFINISHED;
  queue.events.trimTo(Math.max(queue.events.size - count, 0));
  for (const rows of [queue.deduplications, queue.schedulers]) rows.removeSome(count);
  if (!queue.isEmpty) return UNFINISHED;
  at.queues.remove(queue);
  return DONE;
}
