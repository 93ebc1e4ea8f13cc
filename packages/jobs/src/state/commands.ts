// The commands that BullMQ's adapter sends: `[name, queueKey, now, …arguments]`. Each entry checks all arguments before
// anything changes, and returns a function that runs the command. A negative result says why it had no effect: see
// refusal.ts.
import {
  BadCommand,
  type Check,
  flag,
  list,
  type Millis,
  object,
  oneOf,
  or,
  text,
  WrittenResult,
  whole,
} from 'paxmesh/feature';
import { add } from './adding.js';
import { atLeastZero, countUpTo, id, json, key, number, queueKey, texts } from './checks.js';
import { releaseIfReady } from './families.js';
import { type Finished, isLocked, keyOf, type Log, logged, type Parent, STATES, type State, type Work } from './job.js';
import { WrittenJob } from './job-json.js';
import { change, delay, emit, type Moment, move, promoteDue, retryFinished, route, workOf } from './moves.js';
import { ALONE, type NewJob } from './new-job.js';
import { type Keep, optionsOf } from './options.js';
import { afterJob, type Job, type Queue } from './queue.js';
import { Refusal } from './refusal.js';
import { clear, removeFamily, removeUnprocessed } from './removal.js';
import { advance, putScheduler, removeScheduler } from './schedulers.js';
import {
  emitIfDrained,
  extendLock,
  failedAttempt,
  finish,
  giveBack,
  heldBy,
  heldWith,
  type Next,
  postpone,
  recoverStalled,
  type Taker,
  takeNext,
  waitForChildren,
} from './working.js';

/** Runs a command with valid arguments. */
export type Run = (at: Moment, queue: Queue) => unknown;

export interface Command {
  readonly name: string;
  readonly queueKey: string;
  /** By the clock of the app, or null for that of the node that has proposed the command. */
  readonly now: number | null;
  readonly run: Run;
}

/** Maximum number of jobs in a command, and of jobs that a command moves or removes. */
export const JOBS_MAX = 10_000;
/** All options of a command are parsed in one turn. */
export const OPTIONS_CHARACTERS_MAX = 1024 * 1024;
const PIECE = 1000;
/** Maximum number of jobs that a command inspects. */
const SEEN_MAX = 100_000;
/** The oldest rows of a longer log are removed. */
const LOG_BYTES_MAX = 4 * 1024 * 1024;
const START = [0, Number.MIN_SAFE_INTEGER, 0];
const META_MAX = 1000;
/** Limits the length of all settings of a queue together, because each change writes them all. */
const META_CHARACTERS_MAX = 64 * 1024;
const METRICS_MAX = 50_000;
const DURATION_MAX = 10 * 365 * 24 * 3_600_000;
const FINISHED: readonly Finished[] = ['completed', 'failed'];

const duration = countUpTo(DURATION_MAX);
const finishedState = oneOf(FINISHED);
const state = oneOf(STATES.filter((each) => each !== 'held'));

const parentKeys: Check<Parent> = object<Parent>({
  id: key,
  queueKey: key,
  fpof: or(false, flag),
  cpof: or(false, flag),
  idof: or(false, flag),
  rdof: or(false, flag),
});

const limiter = object({ max: atLeastZero, duration });

const taker: Check<Taker> = object<Taker>({
  token: text,
  name: or(null, text),
  lockDuration: or(0, duration),
  limiter: or(null, limiter),
  stalledMax: or(null, atLeastZero),
});

type Failure = { readonly [name in 'failedReason' | 'stacktrace']?: string };
/** `tm` is the worker's telemetry, which is not used here. */
const failure = object({ failedReason: or(null, text), stacktrace: or(null, text), tm: or(null, text) });
const fields: Check<Failure> = (value, name) => {
  if (value === undefined || value === null) return {};
  const { failedReason, stacktrace } = failure(value, name);
  return { ...(failedReason !== null && { failedReason }), ...(stacktrace !== null && { stacktrace }) };
};

const keepJobs = object({ count: or(null, number), age: or(null, atLeastZero), limit: or(null, number) });
const keep: Check<Keep> = (value, name) => {
  const { count, age } = keepJobs(value, name);
  return { count: count === null || count < 0 ? null : count, age };
};

const finishing = object({
  token: text,
  keep,
  attempts: or(0, number),
  metricsMax: or(0, countUpTo(METRICS_MAX)),
  fields,
  next: or(null, taker),
});

const postponing = or(
  { token: '0', skipAttempt: false, fields: {}, next: null },
  object({ token: text, skipAttempt: or(false, flag), fields, next: or(null, taker) }),
);

const moreOfJob = object({
  parent: or(null, parentKeys),
  parentKey: or(null, key),
  repeatJobKey: or(null, id),
  waitsForChildren: or(false, flag),
});

/** Reads the jobs of a command. Their options are in a separate list, because most jobs have the same ones. */
function newJobs(
  options: unknown,
  jobs: unknown,
  isFlow: boolean,
): readonly (NewJob & { readonly queueKey: string })[] {
  const texts = list(text, JOBS_MAX)(options, 'options');
  if (texts.reduce((sum, { length }) => sum + length, 0) > OPTIONS_CHARACTERS_MAX) {
    throw new BadCommand('the options of the jobs are longer than 1 MiB; add fewer jobs at a time');
  }
  for (const each of texts) optionsOf(each);
  const newJob: Check<NewJob & { readonly queueKey: string }> = (given, name) => {
    if (!Array.isArray(given)) throw new BadCommand(`${name} must hold lists`);
    const [queue, jobId, jobName, data, place, timestamp, more] = isFlow ? given : ['', ...given];
    const opts = texts[place as number];
    if (opts === undefined) throw new BadCommand(`${name} must name their options`);
    return {
      queueKey: isFlow ? queueKey(queue, 'queue') : '',
      id: jobId ? id(jobId, 'id') : null,
      name: text(jobName, 'name'),
      data: text(data, 'data'),
      opts,
      timestamp: atLeastZero(timestamp, 'timestamp'),
      ...(more == null ? ALONE : moreOfJob(more, 'more')),
    };
  };
  return list(newJob, JOBS_MAX)(jobs, 'jobs');
}

/** The answer to a worker that takes a job. */
export class Taken extends WrittenResult {
  readonly next: Next;

  constructor(next: Next) {
    super();
    this.next = next;
  }

  json(): string {
    const { job, limitedMs, dueAt } = this.next;
    if (job === null) return `[null,"",${limitedMs},${dueAt}]`;
    return `[${new WrittenJob(job).json()},${JSON.stringify(job.id)},0,0]`;
  }
}

const NO_JOB: Next = { job: null, limitedMs: 0, dueAt: 0 };

function jobIn(queue: Queue, jobId: string, inState?: State): Job | number {
  const job = queue.jobs.get(jobId);
  if (job === undefined) return Refusal.JobNotExist;
  return inState === undefined || job.state === inState ? job : Refusal.JobNotInState;
}

/** Runs a function on an existing job. */
function withJob(jobId: string, run: (at: Moment, job: Job) => unknown, inState?: State): Run {
  return (at, queue) => {
    const job = jobIn(queue, jobId, inState);
    return typeof job === 'number' ? job : (run(at, job) ?? 0);
  };
}

/** Runs a function on a job that this worker holds. */
function withHeld(jobId: string, token: string, run: (at: Moment, job: Job) => unknown): Run {
  return (at, queue) => {
    const job = heldBy(queue, jobId, token, at.timeMs);
    return typeof job === 'number' ? job : (run(at, job) ?? 0);
  };
}

/** Returns whether a scheduler continues from this job. Without it, there would be no next one. */
function isScheduled({ queue, id: jobId, origin }: Job): boolean {
  const scheduler = queue.schedulers.get(origin?.repeatJobKey ?? '');
  return scheduler?.jobId === jobId;
}

/** Returns the log with at most `shown` rows that it shows, and the oldest rows removed if it is too long. */
function kept(log: Log | null, shown: number): Pick<Work, 'log' | 'logCount'> {
  if (log === null || shown === 0) return { log: null, logCount: 0 };
  if (log.length <= 2 * shown + PIECE && log.bytes <= LOG_BYTES_MAX) return { log, logCount: shown };
  const rows: string[] = [];
  for (let each: Log | null = log; each !== null && rows.length < shown; each = each.before) {
    const bytes = log.bytes - (each.before?.bytes ?? 0);
    if (rows.length > 0 && bytes > LOG_BYTES_MAX / 2) break;
    rows.push(each.row);
  }
  return { log: rows.reduceRight<Log | null>(logged, null), logCount: rows.length };
}

export const COMMANDS: Readonly<Record<string, (...given: readonly unknown[]) => Run>> = {
  addJobs: (options, jobs) => {
    const added = newJobs(options, jobs, false);
    return (at, queue) => added.map((each) => add(at, queue, each));
  },

  addFlow: (options, jobs) => {
    const added = newJobs(options, jobs, true);
    return (at) => {
      const refused = new Set<string | null>();
      const answers = added.map((each) => {
        const answer = add(at, at.queues.add(each.queueKey), each, true);
        if (answer === Refusal.ParentJobCannotBeReplaced) refused.add(each.parentKey);
        return answer;
      });
      for (const parentKey of new Set(added.map((each) => each.parentKey))) {
        const parent = parentKey === null || refused.has(parentKey) ? undefined : at.queues.find(parentKey);
        if (parent !== undefined) releaseIfReady(at, parent);
      }
      return answers;
    };
  },

  // Working

  /** If an earlier command with this token may have taken a job, `isRepeated` returns the same one. */
  moveToActive: (options, isRepeated) => {
    const [worker, mayHaveJob] = [taker(options, 'options'), or(false, flag)(isRepeated, 'isRepeated')];
    return (at, queue) => {
      const held = mayHaveJob ? heldWith(queue, worker.token) : undefined;
      if (held === undefined) return new Taken(takeNext(at, queue, worker) ?? NO_JOB);
      return new Taken({ ...NO_JOB, job: extendLock(held, at.timeMs + worker.lockDuration) });
    };
  },

  finish: (jobId, target, value, options) => {
    const checked = finishing(options, 'options');
    const { token, next } = checked;
    const [known, into, result] = [id(jobId, 'id'), finishedState(target, 'target'), text(value, 'value')];
    return (at, queue) => {
      const job = queue.jobs.get(known);
      if (job !== undefined && into === 'completed' && job.family !== 0) {
        if (at.queues.childrenOf(job, 'unprocessed').size > 0) return Refusal.JobPendingChildren;
        if (at.queues.childrenOf(job, 'failed').size > 0) return Refusal.JobHasFailedChildren;
      }
      const held = heldBy(queue, known, token, at.timeMs);
      if (typeof held === 'number') return held;
      finish(at, held, into, result, checked);
      const taken = next && takeNext(at, queue, next);
      if (taken) return new Taken(taken);
      emitIfDrained(at, queue);
      return 0;
    };
  },

  moveToDelayed: (jobId, from, delayMs, options) => {
    const { token, skipAttempt, fields: changes, next } = postponing(options, 'options');
    const [since, ms] = [atLeastZero(from, 'from'), atLeastZero(delayMs, 'delay')];
    return withHeld(id(jobId, 'id'), token, (at, job) => {
      postpone(at, job, since + ms, ms, skipAttempt ? changes : { ...changes, ...failedAttempt(job) });
      const taken = next && takeNext(at, job.queue, next);
      return taken?.job ? new Taken(taken) : 0;
    });
  },

  retryJob: (jobId, isFirst, token, changes) => {
    const [first, updated] = [or(false, flag)(isFirst, 'first'), fields(changes, 'fields')];
    return withHeld(id(jobId, 'id'), text(token, 'token'), (at, job) => {
      // Jobs that are already due go first.
      promoteDue(at, job.queue);
      giveBack(at, job, first, { ...updated, ...failedAttempt(job) });
    });
  },

  moveJobFromActiveToWait: (jobId, token) =>
    withHeld(id(jobId, 'id'), text(token, 'token'), (at, job) => {
      giveBack(at, job, true);
      return Math.max((job.queue.head.limiter?.endsAt ?? 0) - at.timeMs, 0);
    }),

  /** Returns 1 if there is nothing to wait for. */
  moveToWaitingChildren: (jobId, token, child) => {
    const [known, worker, childKey] = [id(jobId, 'id'), text(token, 'token'), child ? key(child, 'child') : null];
    return (at, queue) => {
      const job = queue.jobs.get(known);
      if (job === undefined) return Refusal.JobNotExist;
      if (at.queues.childrenOf(job, 'failed').size > 0) return Refusal.JobHasFailedChildren;
      const isUnprocessed =
        childKey === null
          ? at.queues.childrenOf(job, 'unprocessed').size > 0
          : at.queues.child(job, childKey)?.kind === 'unprocessed';
      if (!isUnprocessed) return 1;
      const held = heldBy(queue, known, worker, at.timeMs);
      if (typeof held === 'number') return held;
      waitForChildren(at, held);
      return 0;
    };
  },

  /** Returns the ids of the jobs that the workers no longer hold. */
  extendLocks: (ids, tokens, ms) => {
    const [jobIds, workers] = [list(id, JOBS_MAX)(ids, 'ids'), list(text, JOBS_MAX)(tokens, 'tokens')];
    const lockDuration = duration(ms, 'duration');
    return (at, queue) =>
      jobIds.filter((jobId, place) => {
        const job = queue.jobs.get(jobId);
        if (job === undefined || !isLocked(job, at.timeMs) || job.work?.token !== workers[place]) return true;
        extendLock(job, at.timeMs + lockDuration);
        return false;
      });
  },

  moveStalledJobsToWait: (max) => {
    const stalledMax = atLeastZero(max, 'max');
    return (at, queue) => recoverStalled(at, queue, stalledMax);
  },

  // Jobs without a worker

  retryFinishedJob: (jobId, from, isFirst, made, started) => {
    const former = finishedState(from, 'state');
    const first = or(false, flag)(isFirst, 'first');
    const reset = { ...(made === true && { attemptsMade: 0 }), ...(started === true && { attemptsStarted: 0 }) };
    return withJob(id(jobId, 'id'), (at, job) => retryFinished(at, job, former, first, reset), former);
  },

  /** Restarts the first ones, or those in `ids`. `isAnew` also resets their counters. Returns how many there were. */
  retryFinishedJobs: (from, count, before, ids, isAnew) => {
    const [former, max] = [finishedState(from, 'state'), countUpTo(PIECE)(count, 'count')];
    const until = or(Number.POSITIVE_INFINITY, number)(before, 'before');
    const named = or(null, list(id, JOBS_MAX))(ids, 'ids');
    const reset = or(false, flag)(isAnew, 'isAnew') ? { attemptsMade: 0, attemptsStarted: 0, stalledCounter: 0 } : {};
    return (at, queue) => {
      const some =
        named === null
          ? queue.lines[former].range(0, PIECE).slice(0, max)
          : [...new Set(named)].flatMap((each) => queue.jobs.get(each) ?? []);
      const jobs = some.filter((job) => job.state === former && job.score <= until);
      for (const job of jobs) retryFinished(at, job, former, false, reset);
      return jobs.length;
    };
  },

  promoteJobs: (count) => {
    const max = countUpTo(PIECE)(count, 'count');
    return (at, queue) => {
      const jobs = max > 0 ? queue.lines.delayed.range(0, max - 1) : [];
      for (const job of jobs) route(at, job, 0, { prev: 'delayed' });
      return max > 0 && jobs.length === max ? 1 : 0;
    };
  },

  promote: (jobId) => {
    const known = id(jobId, 'id');
    return (at, queue) => {
      const job = queue.jobs.get(known);
      if (job?.state !== 'delayed') return Refusal.JobNotInState;
      route(at, job, 0, { prev: 'delayed' });
      return 0;
    };
  },

  changeDelay: (jobId, ms) => {
    const delayMs = atLeastZero(ms, 'delay');
    return withJob(id(jobId, 'id'), (at, job) => void delay(at, job, at.now + delayMs, { delay: delayMs }), 'delayed');
  },

  changePriority: (jobId, to, isFirst) => {
    const [priority, first] = [countUpTo(2 ** 21)(to, 'priority'), or(false, flag)(isFirst, 'first')];
    return withJob(id(jobId, 'id'), (at, job) => {
      if (job.state !== 'wait' && job.state !== 'prioritized') change(job, { priority });
      else move(at, job, priority > 0 ? 'prioritized' : 'wait', priority, { priority }, first);
    });
  },

  removeChildDependency: (jobId, parentKey) => {
    const parents = key(parentKey, 'parent');
    return withJob(id(jobId, 'id'), (at, job) => {
      const parent = at.queues.find(parents);
      if (parent === undefined) return Refusal.ParentJobNotExist;
      const child = at.queues.child(parent, keyOf(job));
      if (child?.kind !== 'unprocessed') return 1;
      at.queues.removeChild(child);
      releaseIfReady(at, parent);
      const present = job.queue.jobs.get(job.id);
      if (present?.origin) change(present, { origin: { ...present.origin, parentKey: null, parent: null } });
      return 0;
    });
  },

  /** Returns 1 while some are left. */
  removeUnprocessedChildren: (jobId) => {
    const known = id(jobId, 'id');
    return (at, queue) => {
      const job = queue.jobs.get(known);
      return job !== undefined && removeUnprocessed(at, job) ? 1 : 0;
    };
  },

  /** Returns 0 if a worker holds the job. `isForced` takes it from that worker, and then 0 means that there is none. */
  remove: (jobId, withChildren, isForced) => {
    const [known, family] = [id(jobId, 'id'), or(false, flag)(withChildren, 'withChildren')];
    const forced = or(false, flag)(isForced, 'isForced');
    return (at, queue) => {
      const job = queue.jobs.get(known);
      if (job === undefined) return forced ? 0 : 1;
      if (isScheduled(job)) {
        if (!forced) return Refusal.JobBelongsToJobScheduler;
        throw new BadCommand(`job ${known} is the next one of a scheduler; remove the scheduler instead`);
      }
      return removeFamily(at, job, family, forced) ? 1 : 0;
    };
  },

  // The queue

  /**
   * Returns the argument `through` for the next call, or null at the end. Keeps jobs that are added between the calls.
   */
  drain: (withDelayed, through) => {
    const states: readonly State[] = or(false, flag)(withDelayed, 'delayed')
      ? ['wait', 'held', 'prioritized', 'delayed']
      : ['wait', 'held', 'prioritized'];
    const until = or(null, whole)(through, 'through');
    return (at, queue) => {
      const last = until ?? at.queues.lastNumber;
      const drained: Job[] = [];
      for (const each of states) {
        for (const job of queue.lines[each]) {
          at.queues.tables.work.spend();
          if (drained.length === PIECE) break;
          if (job.number <= last && !isScheduled(job)) drained.push(job);
        }
      }
      clear(at, drained);
      return drained.length < PIECE ? null : last;
    };
  },

  /**
   * Returns the ids and the `position` for the next call, or null at the end. Unless `keepsParents` is true, also removes
   * parents in the same queue that only waited for these jobs.
   */
  clean: (from, before, limit, position, keepsParents) => {
    const [former, until] = [state(from, 'state'), number(before, 'before')];
    const max = countUpTo(PIECE)(limit, 'limit') || PIECE;
    const states: readonly State[] = former === 'wait' ? ['wait', 'held'] : [former];
    const [index, score, place] = or(START, list(number, 3))(position, 'position');
    const how = or(false, flag)(keepsParents, 'keepsParents') ? 'remove' : 'clear';
    return (at, queue) => {
      const old: Job[] = [];
      let seen = 0;
      let next: readonly number[] | null = null;
      for (let line = index ?? 0; line < states.length && next === null; line++) {
        const sorted = queue.lines[states[line] as State];
        for (const job of line === index ? sorted.from(afterJob(score ?? 0, place ?? 0)) : sorted) {
          at.queues.tables.work.spend();
          if (isOld(job, former, until, at.timeMs)) old.push(job);
          seen += 1;
          if (old.length < max && seen < SEEN_MAX) continue;
          next = [line, job.score, job.place];
          break;
        }
      }
      const ids = clear(at, old, how);
      if (next === null || ids.length > 0) emit(at, queue, 'cleaned', 'count', String(ids.length));
      return [ids, next];
    };
  },

  /** Returns 1 while something is left. */
  obliterate: (force, count) => {
    const [isForced, max] = [or(false, flag)(force, 'force'), countUpTo(PIECE)(count, 'count')];
    return (at, queue) => {
      if (!queue.isPaused) return -1;
      if (queue.lines.active.size > 0 && !isForced) return -2;
      let left = max;
      for (const line of Object.values(queue.lines)) {
        const jobs = left > 0 ? line.range(0, left - 1) : [];
        clear(at, jobs);
        left -= jobs.length;
      }
      // Removing a job can make the next one with its ordering key available, in a line that was already cleared.
      if (queue.jobs.size > 0) return 1;
      queue.events.trimTo(Math.max(queue.events.size - max, 0));
      for (const rows of [queue.deduplications, queue.schedulers]) rows.removeSome(max);
      if (!queue.isEmpty) return 1;
      at.queues.remove(queue);
      return 0;
    };
  },

  pause: (isPaused) => {
    const paused = flag(isPaused, 'paused');
    return (at, queue) => {
      setMeta(queue, paused ? [['paused', '1']] : [], paused ? [] : ['paused']);
      emit(at, queue, paused ? 'paused' : 'resumed');
      return null;
    };
  },

  setMeta: (values) => {
    const given = texts(META_MAX)(values, 'values');
    return (_, queue) => {
      const count = setMeta(queue, given, []);
      let characters = 0;
      for (const [name, value] of queue.head.meta) characters += name.length + value.length;
      if (characters <= META_CHARACTERS_MAX) return count;
      throw new BadCommand(`the settings of a queue can have at most ${META_CHARACTERS_MAX} characters`);
    };
  },

  removeMeta: (names) => {
    const given = list(key, META_MAX)(names, 'fields');
    return (_, queue) => setMeta(queue, [], given);
  },

  /** Starts no jobs for this time. Without `ms`, removes the limit. */
  setRateLimit: (ms) => {
    const limitedMs = or(null, duration)(ms, 'duration');
    return (at, queue) => {
      const wasSet = queue.head.limiter !== null;
      const count = Number.MAX_SAFE_INTEGER;
      queue.change({ limiter: limitedMs === null ? null : { count, endsAt: at.timeMs + limitedMs } });
      return wasSet ? 1 : 0;
    };
  },

  removeDeduplication: (deduplicationId, jobId) => {
    const [known, holder] = [id(deduplicationId, 'id'), jobId ? id(jobId, 'jobId') : null];
    return (_, queue) => {
      const held = queue.deduplications.get(known);
      if (held === undefined || (holder !== null && held.jobId !== holder)) return 0;
      queue.deduplications.set(known, undefined);
      return 1;
    };
  },

  // Job schedulers

  addJobScheduler: (schedulerId, next, data, template, rule, opts) => {
    const [known, nextMillis] = [id(schedulerId, 'id'), or(0, atLeastZero)(next, 'next')];
    const { every, offset, startDate, name, ...others } = schedulerRule(rule, 'rule');
    const shown = { data: text(data, 'data'), opts: optionsOf(text(template, 'template')).text };
    const options = optionsOf(text(opts, 'options')).text;
    const checked = { name, every, offset, startDate, fields: Object.entries(others).filter(hasValue) };
    return (at, queue) => putScheduler(at, queue, known, nextMillis, shown, checked, options);
  },

  updateJobScheduler: (schedulerId, next, opts, producerId) => {
    const [known, nextMillis] = [id(schedulerId, 'id'), or(0, atLeastZero)(next, 'next')];
    const options = optionsOf(text(opts, 'options')).text;
    const producer = producerId ? key(producerId, 'producer') : null;
    return (at, queue) => advance(at, queue, known, nextMillis, options, producer);
  },

  removeJobScheduler: (schedulerId) => {
    const known = id(schedulerId, 'id');
    return (at, queue) => (removeScheduler(at, queue, known) ? 0 : 1);
  },

  // Details of a job

  updateData: (jobId, data) => {
    const given = text(data, 'data');
    return withJob(id(jobId, 'id'), (_, job) => void change(job, { data: given }));
  },

  updateProgress: (jobId, progress) => {
    const given = json(progress, 'progress');
    return withJob(id(jobId, 'id'), (at, job) => {
      change(job, { work: { ...workOf(job), progress: given } });
      emit(at, job.queue, 'progress', 'jobId', job.id, 'data', given);
    });
  },

  /** Returns how many rows the log shows. */
  addLog: (jobId, row, max) => {
    const [given, rows] = [text(row, 'row'), or(null, atLeastZero)(max, 'keep')];
    return withJob(id(jobId, 'id'), (_, job) => {
      const work = workOf(job);
      const shown = rows ? Math.min(work.logCount + 1, Math.floor(rows)) : work.logCount + 1;
      const changes = kept(logged(work.log, given), shown);
      change(job, { work: { ...work, ...changes } });
      return changes.logCount;
    });
  },

  clearLogs: (jobId, max) => {
    const [known, rows] = [id(jobId, 'id'), or(0, atLeastZero)(max, 'keep')];
    return (_, queue) => {
      const job = queue.jobs.get(known);
      if (job === undefined || job.work === null) return null;
      const { work } = job;
      change(job, { work: { ...work, ...kept(work.log, Math.min(work.logCount, Math.floor(rows))) } });
      return null;
    };
  },

  // Events

  publishEvent: (facts) => {
    const given = texts(META_MAX)(facts, 'fields');
    const event = given.find(([name]) => name === 'event')?.[1] ?? '';
    const others = given.filter(([name]) => name !== 'event').flat();
    return (at, queue) => {
      emit(at, queue, event, ...others);
      return queue.events.last;
    };
  },

  trimEvents: (max) => {
    const kept = atLeastZero(max, 'max');
    return (_, queue) => queue.events.trimTo(kept);
  },
};

const interval: Check<number> = (value, name) => {
  const ms = duration(value, name);
  if (ms >= 1) return ms;
  throw new BadCommand(`${name} must be at least 1 ms`);
};

const schedulerRule = object({
  name: text,
  every: or(null, interval),
  offset: or(null, atLeastZero),
  startDate: or(null, atLeastZero),
  endDate: or(null, atLeastZero),
  tz: or(null, text),
  pattern: or(null, text),
  limit: or(null, atLeastZero),
});

function hasValue(entry: readonly [string, unknown]): entry is [string, string] {
  return entry[1] !== null;
}

/** Returns how many names were added or removed. */
function setMeta(queue: Queue, values: readonly (readonly [string, string])[], removed: readonly string[]): number {
  const meta = new Map(queue.head.meta);
  let count = 0;
  for (const [name, value] of values) {
    if (!meta.has(name)) count += 1;
    meta.set(name, value);
  }
  for (const name of removed) if (meta.delete(name)) count += 1;
  queue.change({ meta });
  return count;
}

function isOld(job: Job, from: State, until: number, timeMs: Millis): boolean {
  if (from === 'completed' || from === 'failed') return job.score <= until;
  if (isScheduled(job) || (from === 'active' && isLocked(job, timeMs))) return false;
  const { finishedOn, processedOn } = workOf(job);
  return (finishedOn ?? processedOn ?? job.timestamp) <= until;
}

/** Throws BadCommand. */
export function readCommand(given: unknown): Command {
  if (!Array.isArray(given)) throw new BadCommand('a command is [name, queue, now, …]');
  const [name, queue, now, ...others] = given as unknown[];
  if (typeof name !== 'string') throw new BadCommand('a command must begin with its name');
  if (!Object.hasOwn(COMMANDS, name)) throw new BadCommand(`unknown command ${name.slice(0, 64)}`);
  const read = COMMANDS[name] as (...given: readonly unknown[]) => Run;
  return {
    name,
    queueKey: queueKey(queue, 'queue'),
    now: now === null ? null : atLeastZero(now, 'now'),
    run: read(...others),
  };
}
