// The commands that BullMQ's adapter sends: `[name, queueKey, now, …arguments]`. Each lists its arguments in that order.
// They are all checked before anything changes. codes.ts has the numbers with which commands answer.
import { BadCommand, type Checks, flag, list, or, text, whole } from 'paxmesh/feature';
import { add } from './adding.js';
import {
  duration,
  type FlowJob,
  failure,
  finishedState,
  finishing,
  flowJobs,
  JOBS_MAX,
  jobOptions,
  newJobs,
  optionalFlag,
  postponing,
  schedulerRule,
  shownState,
  taker,
} from './arguments.js';
import { atLeastZero, byPosition, countUpTo, id, json, key, number, orNone, queueKey, texts } from './checks.js';
import { clean, drain, obliterate } from './clearing.js';
import { DONE, NOTHING_TO_DO, PORTION, Refusal, Removal, UNFINISHED } from './codes.js';
import { releaseIfReady } from './families.js';
import { isLocked, keyOf, type Log, logged, type State, type Work } from './job.js';
import { Taken } from './job-json.js';
import { change, delay, emit, type Moment, move, promoteDue, retryFinished, route, workOf } from './moves.js';
import type { Job, Queue } from './queue.js';
import { removeFamily, removeUnprocessed } from './removal.js';
import { advance, isScheduled, putScheduler, removeScheduler } from './schedulers.js';
import {
  emitIfDrained,
  extendLock,
  failedAttempt,
  finish,
  giveBack,
  heldBy,
  heldWith,
  NO_JOB,
  postpone,
  recoverStalled,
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

/** Checks the arguments of a command. Throws BadCommand. */
type Read = (given: readonly unknown[]) => Run;

/** The oldest rows of a longer log are removed. */
const LOG_BYTES_MAX = 4 * 1024 * 1024;
/** A log keeps this many hidden rows, and as many as it shows, so that it's rarely copied. */
const HIDDEN_ROWS_MAX = 1000;
const META_MAX = 1000;
/** Limits the length of all settings of a queue together, because each change writes them all. */
const META_CHARACTERS_MAX = 64 * 1024;
const PRIORITY_MAX = 2 ** 21;

const portion = countUpTo(PORTION);

function command<Args>(checks: Checks<Args>, run: (args: Args, at: Moment, queue: Queue) => unknown): Read {
  const read = byPosition(checks);
  return (given) => {
    const args = read(given);
    return (at, queue) => run(args, at, queue);
  };
}

/** Returns the job, or a Refusal. */
function jobIn(queue: Queue, jobId: string, state?: State): Job | number {
  const job = queue.jobs.get(jobId);
  if (job === undefined) return Refusal.JobNotExist;
  return state === undefined || job.state === state ? job : Refusal.JobNotInState;
}

/** Returns the Refusal, or what `run` returns for the job, or else DONE. */
function unlessRefused(job: Job | number, run: (job: Job) => unknown): unknown {
  return typeof job === 'number' ? job : (run(job) ?? DONE);
}

export const COMMANDS: Readonly<Record<string, Read>> = {
  addJobs: (given) => {
    const jobs = newJobs(given);
    return (at, queue) => jobs.map((job) => add(at, queue, job));
  },

  addFlow: (given) => {
    const jobs = flowJobs(given);
    return (at) => addFlow(at, jobs);
  },

  // Working

  /** If an earlier command with this token may have taken a job, `isRepeated` returns the same one. */
  moveToActive: command({ options: taker, isRepeated: optionalFlag }, ({ options, isRepeated }, at, queue) => {
    const held = isRepeated ? heldWith(queue, options.token) : undefined;
    if (held === undefined) return new Taken(takeNext(at, queue, options) ?? NO_JOB);
    return new Taken({ ...NO_JOB, job: extendLock(held, at.timeMs + options.lockDuration) });
  }),

  finish: command({ id, target: finishedState, value: text, options: finishing }, (args, at, queue) => {
    const { id, target, value, options } = args;
    const job = queue.jobs.get(id);
    if (job !== undefined && target === 'completed' && job.family !== 0) {
      if (at.queues.childrenOf(job, 'unprocessed').size > 0) return Refusal.JobPendingChildren;
      if (at.queues.childrenOf(job, 'failed').size > 0) return Refusal.JobHasFailedChildren;
    }
    return unlessRefused(heldBy(queue, id, options.token, at.timeMs), (held) => {
      finish(at, held, target, value, options);
      const next = options.next && takeNext(at, queue, options.next);
      if (next) return new Taken(next);
      emitIfDrained(at, queue);
      return DONE;
    });
  }),

  moveToDelayed: command({ id, from: atLeastZero, delay: atLeastZero, options: postponing }, (args, at, queue) => {
    const { token, skipAttempt, fields, next: worker } = args.options;
    return unlessRefused(heldBy(queue, args.id, token, at.timeMs), (job) => {
      postpone(
        at,
        job,
        args.from + args.delay,
        args.delay,
        skipAttempt ? fields : { ...fields, ...failedAttempt(job) },
      );
      const next = worker && takeNext(at, queue, worker);
      return next?.job ? new Taken(next) : DONE;
    });
  }),

  retryJob: command({ id, first: optionalFlag, token: text, fields: failure }, (args, at, queue) => {
    return unlessRefused(heldBy(queue, args.id, args.token, at.timeMs), (job) => {
      // Jobs that are already due go first.
      promoteDue(at, queue);
      giveBack(at, job, args.first, { ...args.fields, ...failedAttempt(job) });
    });
  }),

  /** Returns how many milliseconds the rate limit still lasts. */
  moveJobFromActiveToWait: command({ id, token: text }, ({ id, token }, at, queue) => {
    return unlessRefused(heldBy(queue, id, token, at.timeMs), (job) => {
      giveBack(at, job, true);
      return Math.max((queue.head.limiter?.endsAt ?? 0) - at.timeMs, 0);
    });
  }),

  moveToWaitingChildren: command({ id, token: text, child: orNone(key) }, ({ id, token, child }, at, queue) => {
    const job = queue.jobs.get(id);
    if (job === undefined) return Refusal.JobNotExist;
    if (at.queues.childrenOf(job, 'failed').size > 0) return Refusal.JobHasFailedChildren;
    const mustWait =
      child === null
        ? at.queues.childrenOf(job, 'unprocessed').size > 0
        : at.queues.child(job, child)?.kind === 'unprocessed';
    if (!mustWait) return NOTHING_TO_DO;
    return unlessRefused(heldBy(queue, id, token, at.timeMs), (held) => void waitForChildren(at, held));
  }),

  /** Returns the ids of the jobs that the workers no longer hold. */
  extendLocks: command({ ids: list(id, JOBS_MAX), tokens: list(text, JOBS_MAX), duration }, (args, at, queue) => {
    const lost: string[] = [];
    for (const [index, id] of args.ids.entries()) {
      const job = queue.jobs.get(id);
      if (job === undefined || !isLocked(job, at.timeMs) || job.work?.token !== args.tokens[index]) lost.push(id);
      else extendLock(job, at.timeMs + args.duration);
    }
    return lost;
  }),

  /** Returns the ids of at most PORTION jobs. `max`: how often a job can stall before it fails. */
  moveStalledJobsToWait: command({ max: atLeastZero }, ({ max }, at, queue) => recoverStalled(at, queue, max)),

  // Jobs without a worker

  retryFinishedJob: command(
    { id, state: finishedState, first: optionalFlag, resetsMade: optionalFlag, resetsStarted: optionalFlag },
    ({ id, state, first, resetsMade, resetsStarted }, at, queue) => {
      const reset = { ...(resetsMade && { attemptsMade: 0 }), ...(resetsStarted && { attemptsStarted: 0 }) };
      return unlessRefused(jobIn(queue, id, state), (job) => retryFinished(at, job, state, first, reset));
    },
  ),

  /** Restarts the first ones, or those in `ids`. `isAnew` also resets their counters. Returns how many there were. */
  retryFinishedJobs: command(
    {
      state: finishedState,
      count: portion,
      before: or(Number.POSITIVE_INFINITY, number),
      ids: or(null, list(id, JOBS_MAX)),
      isAnew: optionalFlag,
    },
    ({ state, count, before, ids, isAnew }, at, queue) => {
      const reset = isAnew ? { attemptsMade: 0, attemptsStarted: 0, stalledCounter: 0 } : {};
      const asked =
        ids === null ? firstIn(queue, state, count) : [...new Set(ids)].flatMap((each) => queue.jobs.get(each) ?? []);
      const jobs = asked.filter((job) => job.state === state && job.score <= before);
      for (const job of jobs) retryFinished(at, job, state, false, reset);
      return jobs.length;
    },
  ),

  promoteJobs: command({ count: portion }, ({ count }, at, queue) => {
    const jobs = firstIn(queue, 'delayed', count);
    for (const job of jobs) route(at, job, 0, { prev: 'delayed' });
    return count > 0 && jobs.length === count ? UNFINISHED : DONE;
  }),

  promote: command({ id }, ({ id }, at, queue) => {
    const job = queue.jobs.get(id);
    if (job?.state !== 'delayed') return Refusal.JobNotInState;
    route(at, job, 0, { prev: 'delayed' });
    return DONE;
  }),

  changeDelay: command({ id, delay: atLeastZero }, ({ id, delay: ms }, at, queue) => {
    return unlessRefused(jobIn(queue, id, 'delayed'), (job) => void delay(at, job, at.now + ms, { delay: ms }));
  }),

  changePriority: command({ id, priority: countUpTo(PRIORITY_MAX), first: optionalFlag }, (args, at, queue) => {
    const { id, priority, first } = args;
    return unlessRefused(jobIn(queue, id), (job) => {
      if (job.state !== 'wait' && job.state !== 'prioritized') change(job, { priority });
      else move(at, job, priority > 0 ? 'prioritized' : 'wait', priority, { priority }, first);
    });
  }),

  removeChildDependency: command({ id, parent: key }, ({ id, parent: parentKey }, at, queue) => {
    return unlessRefused(jobIn(queue, id), (job) => {
      const parent = at.queues.find(parentKey);
      if (parent === undefined) return Refusal.ParentJobNotExist;
      const child = at.queues.child(parent, keyOf(job));
      if (child?.kind !== 'unprocessed') return NOTHING_TO_DO;
      at.queues.removeChild(child);
      releaseIfReady(at, parent);
      const present = queue.jobs.get(id);
      if (present?.origin) change(present, { origin: { ...present.origin, parentKey: null, parent: null } });
      return DONE;
    });
  }),

  removeUnprocessedChildren: command({ id }, ({ id }, at, queue) => {
    const job = queue.jobs.get(id);
    return job !== undefined && removeUnprocessed(at, job) ? UNFINISHED : DONE;
  }),

  /**
   * For BullMQ, a missing job counts as removed, and one that a worker holds stays. With `isForced`, the worker loses
   * it, and NotRemoved means that there is no such job.
   */
  remove: command({ id, withChildren: optionalFlag, isForced: optionalFlag }, (args, at, queue) => {
    const { id, withChildren, isForced } = args;
    const job = queue.jobs.get(id);
    if (job === undefined) return isForced ? Removal.NotRemoved : Removal.Removed;
    if (isScheduled(job)) {
      if (!isForced) return Refusal.JobBelongsToJobScheduler;
      throw new BadCommand(`job ${id} is the next one of a scheduler; remove the scheduler instead`);
    }
    return removeFamily(at, job, withChildren, isForced) ? Removal.Removed : Removal.NotRemoved;
  }),

  // The queue

  drain: command({ delayed: optionalFlag, through: or(null, whole) }, drain),

  clean: command(
    {
      state: shownState,
      before: number,
      limit: portion,
      position: or(null, list(number, 3)),
      keepsParents: optionalFlag,
    },
    clean,
  ),

  obliterate: command({ force: optionalFlag, count: portion }, obliterate),

  pause: command({ paused: flag }, ({ paused }, at, queue) => {
    if (paused) setMeta(queue, [['paused', '1']]);
    else removeMeta(queue, ['paused']);
    emit(at, queue, paused ? 'paused' : 'resumed');
    return null;
  }),

  setMeta: command({ values: texts(META_MAX) }, ({ values }, _, queue) => {
    const added = setMeta(queue, values);
    let characters = 0;
    for (const [name, value] of queue.head.meta) characters += name.length + value.length;
    if (characters <= META_CHARACTERS_MAX) return added;
    throw new BadCommand(`the settings of a queue can have at most ${META_CHARACTERS_MAX} characters`);
  }),

  removeMeta: command({ fields: list(key, META_MAX) }, ({ fields }, _, queue) => removeMeta(queue, fields)),

  /** Starts no jobs for this many milliseconds, or removes the limit. Says whether a former limit was removed. */
  setRateLimit: command({ duration: or(null, duration) }, ({ duration }, at, queue) => {
    const former = queue.head.limiter;
    const count = Number.MAX_SAFE_INTEGER;
    queue.change({ limiter: duration === null ? null : { count, endsAt: at.timeMs + duration } });
    return former === null ? Removal.NotRemoved : Removal.Removed;
  }),

  /** With `jobId`, only if the deduplication belongs to that job. */
  removeDeduplication: command({ id, jobId: orNone(id) }, ({ id, jobId }, _, queue) => {
    const held = queue.deduplications.get(id);
    if (held === undefined || (jobId !== null && held.jobId !== jobId)) return Removal.NotRemoved;
    queue.deduplications.set(id, undefined);
    return Removal.Removed;
  }),

  // Job schedulers

  addJobScheduler: command(
    { id, next: or(0, atLeastZero), data: text, template: jobOptions, rule: schedulerRule, options: jobOptions },
    ({ id, next, data, template, rule, options }, at, queue) => {
      return putScheduler(at, queue, id, next, { data, opts: template }, rule, options);
    },
  ),

  updateJobScheduler: command(
    { id, next: or(0, atLeastZero), options: jobOptions, producer: orNone(key) },
    ({ id, next, options, producer }, at, queue) => advance(at, queue, id, next, options, producer),
  ),

  removeJobScheduler: command({ id }, ({ id }, at, queue) => (removeScheduler(at, queue, id) ? DONE : NOTHING_TO_DO)),

  // Details of a job

  updateData: command({ id, data: text }, ({ id, data }, _, queue) => {
    return unlessRefused(jobIn(queue, id), (job) => void change(job, { data }));
  }),

  updateProgress: command({ id, progress: json }, ({ id, progress }, at, queue) => {
    return unlessRefused(jobIn(queue, id), (job) => {
      change(job, { work: { ...workOf(job), progress } });
      emit(at, queue, 'progress', 'jobId', id, 'data', progress);
    });
  }),

  /** Returns how many rows the log shows. */
  addLog: command({ id, row: text, keep: or(null, atLeastZero) }, ({ id, row, keep }, _, queue) => {
    return unlessRefused(jobIn(queue, id), (job) => {
      const work = workOf(job);
      const shown = keep ? Math.min(work.logCount + 1, Math.floor(keep)) : work.logCount + 1;
      const changes = trimmed(logged(work.log, row), shown);
      change(job, { work: { ...work, ...changes } });
      return changes.logCount;
    });
  }),

  clearLogs: command({ id, keep: or(0, atLeastZero) }, ({ id, keep }, _, queue) => {
    const job = queue.jobs.get(id);
    if (job === undefined || job.work === null) return null;
    const { work } = job;
    change(job, { work: { ...work, ...trimmed(work.log, Math.min(work.logCount, Math.floor(keep))) } });
    return null;
  }),

  // Events

  /** Returns the id of the event. */
  publishEvent: command({ fields: texts(META_MAX) }, ({ fields }, at, queue) => {
    const event = fields.find(([name]) => name === 'event')?.[1] ?? '';
    emit(at, queue, event, ...fields.filter(([name]) => name !== 'event').flat());
    return queue.events.last;
  }),

  trimEvents: command({ max: atLeastZero }, ({ max }, _, queue) => queue.events.trimTo(max)),
};

/** Throws BadCommand. */
export function readCommand(given: unknown): Command {
  if (!Array.isArray(given)) throw new BadCommand('a command is [name, queue, now, …]');
  const [name, queue, now, ...args]: readonly unknown[] = given;
  if (typeof name !== 'string') throw new BadCommand('a command must begin with its name');
  const read = Object.hasOwn(COMMANDS, name) ? COMMANDS[name] : undefined;
  if (read === undefined) throw new BadCommand(`unknown command ${name.slice(0, 64)}`);
  return {
    name,
    queueKey: queueKey(queue, 'queue'),
    now: now === null ? null : atLeastZero(now, 'now'),
    run: read(args),
  };
}

/** Returns the id of each job, or a Refusal. */
function addFlow(at: Moment, jobs: readonly FlowJob[]): readonly unknown[] {
  const refused = new Set<string | null>();
  const answers = jobs.map((job) => {
    const answer = add(at, at.queues.add(job.queueKey), job, true);
    if (answer === Refusal.ParentJobCannotBeReplaced) refused.add(job.parentKey);
    return answer;
  });
  for (const parentKey of new Set(jobs.map((job) => job.parentKey))) {
    const parent = parentKey === null || refused.has(parentKey) ? undefined : at.queues.find(parentKey);
    if (parent !== undefined) releaseIfReady(at, parent);
  }
  return answers;
}

function firstIn({ lines }: Queue, state: State, count: number): readonly Job[] {
  return count > 0 ? lines[state].range(0, count - 1) : [];
}

/** Returns how many names are new. */
function setMeta(queue: Queue, values: readonly (readonly [string, string])[]): number {
  const former = queue.head.meta;
  const meta = new Map([...former, ...values]);
  queue.change({ meta });
  return meta.size - former.size;
}

/** Returns how many names were removed. */
function removeMeta(queue: Queue, names: readonly string[]): number {
  const meta = new Map(queue.head.meta);
  const removed = names.filter((name) => meta.delete(name));
  queue.change({ meta });
  return removed.length;
}

/** Returns a log that shows at most `shown` rows. Removes the oldest rows if it's too long. */
function trimmed(log: Log | null, shown: number): Pick<Work, 'log' | 'logCount'> {
  if (log === null || shown === 0) return { log: null, logCount: 0 };
  if (log.length <= 2 * shown + HIDDEN_ROWS_MAX && log.bytes <= LOG_BYTES_MAX) return { log, logCount: shown };
  const rows: string[] = [];
  for (let each: Log | null = log; each !== null && rows.length < shown; each = each.before) {
    const bytes = log.bytes - (each.before?.bytes ?? 0);
    if (rows.length > 0 && bytes > LOG_BYTES_MAX / 2) break;
    rows.push(each.row);
  }
  return { log: rows.reduceRight<Log | null>(logged, null), logCount: rows.length };
}
