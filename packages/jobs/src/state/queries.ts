// Questions about queues: `[query, queueKey, …arguments]`. They never change anything.
import {
  BadCommand,
  type Check,
  flag,
  list,
  type Millis,
  oneOf,
  or,
  parseJson,
  type SortedList,
  text,
} from 'paxmesh/feature';
import { id, key, number, queueKey } from './checks.js';
import { Taken } from './commands.js';
import { isLocked, type Log, type State } from './job.js';
import { WrittenJob } from './job-json.js';
import type { Job, Queue } from './queue.js';
import { KINDS, type Queues } from './queues.js';
import { Refusal } from './refusal.js';
import { heldWith } from './working.js';

type Answer = (queues: Queues, queue: Queue, timeMs: Millis) => unknown;

/** The first of the requested rows. `total` is the size of the whole list. */
interface Part<Row> {
  readonly total: number;
  readonly rows: readonly Row[];
}

/** Maximum number of jobs, children or rows in one answer. */
const PAGE = 10_000;
const EVENTS_MAX = 1000;
const NAMES_MAX = 100;
const STATES_MAX = 16;
/** Size limit for the texts in one answer. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;

const states = list(
  oneOf(['wait', 'prioritized', 'delayed', 'active', 'waiting-children', 'completed', 'failed', 'paused']),
  STATES_MAX,
);
const kind = oneOf(KINDS);
const position: Check<number> = (value, name) => Math.trunc(number(value, name));

const QUESTIONS: Readonly<Record<string, (...given: readonly unknown[]) => Answer>> = {
  /**
   * Returns when an idle worker can get a job, with 0 for now. Returns null if that is not before `before`, when the
   * worker looks again anyway. packages/jobs/src/http/queue-waits.ts makes sure that a new job wakes only one worker.
   */
  ready: (before) => {
    const comesBackAt = or(Number.POSITIVE_INFINITY, number)(before, 'before');
    return (_, queue) => {
      if (queue.ready > 0) return 0;
      const dueAt = queue.isPaused ? undefined : queue.lines.delayed.first?.score;
      return dueAt !== undefined && dueAt < comesBackAt ? dueAt : null;
    };
  },

  /** Returns the job that was taken with this token, as the answer to a worker. */
  taken: (token) => {
    const known = text(token, 'token');
    return (_, queue) => new Taken({ job: heldWith(queue, known) ?? null, limitedMs: 0, dueAt: 0 });
  },

  /** Returns whether an active job's worker has failed to renew its lock. */
  hasStalled: () => (_, queue, timeMs) => {
    const { first } = queue.locks;
    return first !== undefined && !isLocked(first, timeMs);
  },

  // Events

  lastEvent: () => (_, queue) => queue.events.last,
  events: (after) => {
    const since = text(after, 'after');
    return (_, queue) => {
      const events = queue.events.after(since, EVENTS_MAX);
      return events.length > 0 ? events : null;
    };
  },

  // Jobs

  job: (jobId) => {
    const known = id(jobId, 'id');
    return (_, queue) => writtenOf(queue.jobs.get(known));
  },

  /** Returns the name and the result of each finished step, as JSON text. */
  steps: (jobId) => {
    const known = id(jobId, 'id');
    return (_, queue) => {
      const rows: string[] = [];
      for (let each = queue.jobs.get(known)?.work?.steps ?? null; each !== null; each = each.before)
        rows.push(each.row);
      return rows;
    };
  },

  state: (jobId) => {
    const known = id(jobId, 'id');
    return (_, queue) => stateOf(queue.jobs.get(known));
  },

  isFinished: (jobId) => {
    const known = id(jobId, 'id');
    return (_, queue) => {
      const job = queue.jobs.get(known);
      if (job === undefined) return [Refusal.JobNotExist, `Missing key for job ${queue.key}:${known}. isFinished`];
      if (job.state === 'completed') return [1, job.work?.returnvalue];
      return job.state === 'failed' ? [2, job.work?.failedReason] : [0];
    };
  },

  counts: (names, dueBefore) => {
    const [asked, before] = [states(names, 'states'), or(null, number)(dueBefore, 'before')];
    return (_, queue) =>
      asked.map((state) => {
        if (state === 'delayed' && before) return queue.lines.delayed.countBefore(({ score }) => score - before);
        return linesOf(queue, state).reduce((sum, { size }) => sum + size, 0);
      });
  },

  countsPerPriority: (priorities) => {
    const asked = list(number, NAMES_MAX)(priorities, 'priorities');
    return (_, { lines }) =>
      asked.map((priority) => {
        if (priority === 0) return lines.wait.size;
        const countBelow = (end: number) => lines.prioritized.countBefore(({ score }) => score - end);
        return countBelow(priority + 1) - countBelow(priority);
      });
  },

  /** Returns the ids of the jobs in some states. */
  range: (names, start, end, isAscending) => {
    const asked = states(names, 'states');
    const [from, to, ascending] = [position(start, 'start'), position(end, 'end'), flag(isAscending, 'ascending')];
    return (_, queue) =>
      asked.map((state): Part<string> => {
        const lines = linesOf(queue, state);
        const total = lines.reduce((sum, { size }) => sum + size, 0);
        const ids = rangeOf(lines, from, to, ascending).map(({ id: each }) => each);
        return partOf(total, ids, ({ length }) => length);
      });
  },

  logs: (jobId, start, end, isAscending) => {
    const known = id(jobId, 'id');
    const [from, to, ascending] = [position(start, 'start'), position(end, 'end'), flag(isAscending, 'ascending')];
    return (_, queue) => {
      const { log = null, logCount = 0 } = queue.jobs.get(known)?.work ?? {};
      const first = Math.max(from < 0 ? logCount + from : from, 0);
      const last = Math.min(to < 0 ? logCount + to : to, logCount - 1, first + PAGE - 1);
      const [oldest, newest] = ascending ? [first, last] : [logCount - 1 - last, logCount - 1 - first];
      const rows = rowsOf(log, logCount, oldest, newest);
      return partOf(logCount, ascending ? rows : rows.reverse(), ({ length }) => length);
    };
  },

  // Flows

  childCounts: (jobId, kinds) => {
    const [known, asked] = [id(jobId, 'id'), list(kind, NAMES_MAX)(kinds, 'kinds')];
    return (queues, queue) => {
      const job = queue.jobs.get(known);
      return asked.map((each) => (job === undefined ? 0 : queues.childrenOf(job, each).size));
    };
  },

  /** Returns each child with its result, or with the reason why it failed. */
  children: (jobId, of, start, end) => {
    const [known, asked] = [id(jobId, 'id'), kind(of, 'kind')];
    const [from, to] = [position(start, 'start'), position(end, 'end')];
    return (queues, queue) => {
      const job = queue.jobs.get(known);
      if (job === undefined) return { total: 0, rows: [] };
      const children = queues.childrenOf(job, asked);
      const rows = children.range(from, to).slice(0, PAGE);
      const { rows: some, total } = partOf(children.size, rows, (child) => child.key.length + child.value.length);
      return { total, rows: some.map(({ key: each, value }) => [each, value]) };
    };
  },

  jobsOf: (keys) => {
    const asked = list(key, PAGE)(keys, 'keys');
    return (queues) => {
      const jobs = asked.map((each) => queues.find(each));
      const { total, rows } = partOf(jobs.length, jobs, (job) =>
        job === undefined ? 0 : job.data.length + (job.work?.returnvalue?.length ?? 0),
      );
      return { total, rows: rows.map(writtenOf) };
    };
  },

  // The queue

  meta: () => (_, queue) => Object.fromEntries(queue.head.meta),
  isMaxed: () => (_, queue) => queue.isMaxed,

  /** Like Redis, returns -2 if there is no limit. */
  rateLimitTtl: (max) => {
    const given = or(null, number)(max, 'max');
    return (_, queue, timeMs) => {
      const known = given ?? queue.limitOf('max');
      if (known) return queue.limitedMs(known, timeMs);
      const leftMs = (queue.head.limiter?.endsAt ?? 0) - timeMs;
      return leftMs > 0 ? leftMs : -2;
    };
  },

  deduplicationJob: (deduplicationId) => {
    const known = id(deduplicationId, 'id');
    return (_, queue, timeMs) => {
      const held = queue.deduplications.get(known);
      return held === undefined || (held.endsAt > 0 && held.endsAt <= timeMs) ? null : held.jobId;
    };
  },

  metrics: (type, start, end) => {
    const asked = oneOf(['completed', 'failed'])(type, 'type');
    const [from, to] = [position(start, 'start'), position(end, 'end')];
    return (_, queue) => {
      const { count = 0, minuteMs = 0, countBefore = 0, points = [] } = queue.head.metrics[asked] ?? {};
      const shown = points.slice(from, to < 0 ? points.length + to + 1 : to + 1);
      return [[count, minuteMs, countBefore].map(String), shown.map(String), points.length];
    };
  },

  // Job schedulers

  scheduler: (schedulerId) => {
    const known = id(schedulerId, 'id');
    return (_, queue) => {
      const scheduler = queue.schedulers.get(known);
      if (scheduler === undefined) return null;
      const { fields, count, nextMillis } = scheduler;
      // BullMQ stores the count as `ic`.
      return { fields: { ...Object.fromEntries(fields), ic: String(count) }, nextMillis };
    };
  },

  schedulerCount: () => (_, queue) => queue.schedulers.size,

  schedulers: (start, end, isAscending) => {
    const [from, to, ascending] = [position(start, 'start'), position(end, 'end'), flag(isAscending, 'ascending')];
    return (_, queue) =>
      rangeOf([queue.schedulerTimes], from, to, ascending).map(({ id: each, nextMillis }) => [each, nextMillis]);
  },
};

function writtenOf(job: Job | undefined): WrittenJob | null {
  return job === undefined ? null : new WrittenJob(job);
}

function stateOf(job: Job | undefined): State | 'unknown' {
  return job?.state === 'held' ? 'wait' : (job?.state ?? 'unknown');
}

/**
 * Jobs held back by another one with the same ordering key count as waiting. A paused queue keeps its jobs in their
 * usual states.
 */
function linesOf({ lines }: Queue, state: Exclude<State, 'held'> | 'paused'): readonly SortedList<Job>[] {
  if (state === 'paused') return [];
  return state === 'wait' ? [lines.wait, lines.held] : [lines[state]];
}

/** Returns a range over several lines, as if they were one. */
function rangeOf<Row extends { readonly place: number }>(
  lines: readonly SortedList<Row>[],
  start: number,
  end: number,
  isAscending: boolean,
): Row[] {
  const size = lines.reduce((sum, line) => sum + line.size, 0);
  let from = Math.max(start < 0 ? size + start : start, 0);
  let left = Math.min((end < 0 ? size + end : Math.min(end, size - 1)) - from + 1, PAGE);
  const rows: Row[] = [];
  for (const line of isAscending ? lines : lines.toReversed()) {
    const part = left > 0 && from < line.size ? line.range(from, from + left - 1, isAscending) : [];
    for (const row of part) rows.push(row);
    left -= part.length;
    from = Math.max(from - line.size, 0);
  }
  return rows;
}

/** Returns as many rows as a node always has the memory to send, but at least one. */
function partOf<Row>(total: number, rows: readonly Row[], lengthOf: (row: Row) => number): Part<Row> {
  let length = 0;
  const end = rows.findIndex((row, place) => {
    length += lengthOf(row);
    return place > 0 && length > ANSWER_BYTES_MAX;
  });
  return { total, rows: end < 0 ? rows : rows.slice(0, end) };
}

/** Returns the rows of a log from `oldest` to `newest`, inclusive. `shown` is the number of visible rows. */
function rowsOf(log: Log | null, shown: number, oldest: number, newest: number): string[] {
  const rows: string[] = [];
  let place = shown - 1;
  for (let each = log; each !== null && place >= Math.max(oldest, 0); each = each.before) {
    if (place <= newest) rows.push(each.row);
    place -= 1;
  }
  return rows.reverse();
}

/** Answers a query from BullMQ's adapter. Throws BadCommand. */
export function answer(queues: Queues, query: string, timeMs: Millis): unknown {
  const given: unknown = parsed(query);
  if (!Array.isArray(given)) throw new BadCommand('a query is [name, queue, …]');
  const [name, queue, ...others] = given as unknown[];
  if (typeof name !== 'string' || !Object.hasOwn(QUESTIONS, name)) throw new BadCommand('unknown query');
  const asked = queueKey(queue, 'queue');
  const read = QUESTIONS[name] as (...given: readonly unknown[]) => Answer;
  return read(...others)(queues, queues.get(asked) ?? queues.empty(asked), timeMs);
}

function parsed(query: string): unknown {
  try {
    return parseJson(query);
  } catch {
    throw new BadCommand('a query is JSON text');
  }
}
