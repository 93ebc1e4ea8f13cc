// Queries about queues: `[name, queueKey, …arguments]`. They never change anything.
import {
  BadCommand,
  type Check,
  type Checks,
  flag,
  list,
  type Millis,
  oneOf,
  or,
  parseJson,
  type SortedList,
  text,
} from 'paxmesh/feature';
import { finishedState } from './arguments.js';
import { byPosition, id, key, number, queueKey } from './checks.js';
import { Ending, NO_RATE_LIMIT, type Part, Refusal } from './codes.js';
import { isLocked, type Log, type State } from './job.js';
import { WrittenJob } from './job-json.js';
import type { Moment } from './moves.js';
import type { Job, Queue } from './queue.js';
import { KINDS, type Queues } from './queues.js';

type Asked = Pick<Moment, 'queues' | 'timeMs'>;
type Answer = (queue: Queue, at: Asked) => unknown;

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
/** Both are included. Negative numbers count from the end, as in Redis. */
const RANGE = { start: position, end: position };

/** Checks the arguments of a query. Throws BadCommand. */
type Read = (given: readonly unknown[]) => Answer;

function defineQuery<Args>(checks: Checks<Args>, answer: (args: Args, queue: Queue, at: Asked) => unknown): Read {
  const read = byPosition(checks);
  return (given) => {
    const args = read(given);
    return (queue, at) => answer(args, queue, at);
  };
}

const QUERIES: Readonly<Record<string, Read>> = {
  /**
   * Returns when an idle worker can get a job, with 0 for now. Returns null if that is not before `before`, when the
   * worker looks again anyway. packages/jobs/src/http/queue-waits.ts makes sure that a new job wakes only one worker.
   */
  ready: defineQuery({ before: or(Number.POSITIVE_INFINITY, number) }, ({ before }, queue) => {
    if (queue.ready > 0) return 0;
    const dueAt = queue.isPaused ? undefined : queue.lines.delayed.first?.score;
    return dueAt !== undefined && dueAt < before ? dueAt : null;
  }),

  /** Returns whether an active job's worker has failed to renew its lock. */
  hasStalled: defineQuery({}, (_, { locks: { first } }, { timeMs }) => first !== undefined && !isLocked(first, timeMs)),

  // Events

  lastEvent: defineQuery({}, (_, queue) => queue.events.last),

  events: defineQuery({ after: text }, ({ after }, queue) => {
    const events = queue.events.after(after, EVENTS_MAX);
    return events.length > 0 ? events : null;
  }),

  // Jobs

  job: defineQuery({ id }, ({ id }, queue) => writtenOf(queue.jobs.get(id))),

  state: defineQuery({ id }, ({ id }, queue) => stateOf(queue.jobs.get(id))),

  isFinished: defineQuery({ id }, ({ id }, queue) => {
    const job = queue.jobs.get(id);
    if (job === undefined) return [Refusal.JobNotExist, `Missing key for job ${queue.key}:${id}. isFinished`];
    if (job.state === 'completed') return [Ending.Completed, job.work?.returnvalue];
    return job.state === 'failed' ? [Ending.Failed, job.work?.failedReason] : [Ending.NotYet];
  }),

  /** With `before`, only counts the delayed jobs that are due by then. */
  counts: defineQuery({ states, before: or(null, number) }, ({ states, before }, queue) => {
    return states.map((state) => {
      if (state === 'delayed' && before) return queue.lines.delayed.countBefore(({ score }) => score - before);
      return linesOf(queue, state).reduce((sum, { size }) => sum + size, 0);
    });
  }),

  countsPerPriority: defineQuery({ priorities: list(number, NAMES_MAX) }, ({ priorities }, { lines }) => {
    const countBelow = (end: number) => lines.prioritized.countBefore(({ score }) => score - end);
    return priorities.map((each) => (each === 0 ? lines.wait.size : countBelow(each + 1) - countBelow(each)));
  }),

  /** Returns the ids of the jobs in some states. */
  range: defineQuery({ states, ...RANGE, ascending: flag }, ({ states, start, end, ascending }, queue) => {
    return states.map((state): Part<string> => {
      const lines = linesOf(queue, state);
      const total = lines.reduce((sum, { size }) => sum + size, 0);
      const ids = rangeOf(lines, start, end, ascending).map((job) => job.id);
      return partOf(total, ids, ({ length }) => length);
    });
  }),

  logs: defineQuery({ id, ...RANGE, ascending: flag }, ({ id, start, end, ascending }, queue) => {
    const { log = null, logCount = 0 } = queue.jobs.get(id)?.work ?? {};
    const first = Math.max(start < 0 ? logCount + start : start, 0);
    const last = Math.min(end < 0 ? logCount + end : end, logCount - 1, first + PAGE - 1);
    const [oldest, newest] = ascending ? [first, last] : [logCount - 1 - last, logCount - 1 - first];
    const rows = rowsOf(log, logCount, oldest, newest);
    return partOf(logCount, ascending ? rows : rows.reverse(), ({ length }) => length);
  }),

  // Flows

  childCounts: defineQuery({ id, kinds: list(kind, NAMES_MAX) }, ({ id, kinds }, queue, { queues }) => {
    const job = queue.jobs.get(id);
    return kinds.map((each) => (job === undefined ? 0 : queues.childrenOf(job, each).size));
  }),

  /** Returns each child with its result, or with the reason why it failed. */
  children: defineQuery({ id, kind, ...RANGE }, ({ id, kind, start, end }, queue, { queues }) => {
    const job = queue.jobs.get(id);
    if (job === undefined) return { total: 0, rows: [] };
    const children = queues.childrenOf(job, kind);
    const page = children.range(start, end).slice(0, PAGE);
    const { total, rows } = partOf(children.size, page, (child) => child.key.length + child.value.length);
    return { total, rows: rows.map((child) => [child.key, child.value]) };
  }),

  jobsOf: defineQuery({ keys: list(key, PAGE) }, ({ keys }, _, { queues }) => {
    const jobs = keys.map((each) => queues.find(each));
    const { total, rows } = partOf(jobs.length, jobs, (job) =>
      job === undefined ? 0 : job.data.length + (job.work?.returnvalue?.length ?? 0),
    );
    return { total, rows: rows.map(writtenOf) };
  }),

  // The queue

  meta: defineQuery({}, (_, queue) => Object.fromEntries(queue.head.meta)),
  isMaxed: defineQuery({}, (_, queue) => queue.isMaxed),

  rateLimitTtl: defineQuery({ max: or(null, number) }, ({ max }, queue, { timeMs }) => {
    const limit = max ?? queue.limitOf('max');
    if (limit) return queue.limitedMs(limit, timeMs);
    const leftMs = (queue.head.limiter?.endsAt ?? 0) - timeMs;
    return leftMs > 0 ? leftMs : NO_RATE_LIMIT;
  }),

  deduplicationJob: defineQuery({ id }, ({ id }, queue, { timeMs }) => {
    const held = queue.deduplications.get(id);
    return held === undefined || (held.endsAt > 0 && held.endsAt <= timeMs) ? null : held.jobId;
  }),

  metrics: defineQuery({ type: finishedState, ...RANGE }, ({ type, start, end }, queue) => {
    const { count = 0, minuteMs = 0, countBefore = 0, points = [] } = queue.head.metrics[type] ?? {};
    const shown = points.slice(start, end < 0 ? points.length + end + 1 : end + 1);
    return [[count, minuteMs, countBefore].map(String), shown.map(String), points.length];
  }),

  // Job schedulers

  scheduler: defineQuery({ id }, ({ id }, queue) => {
    const scheduler = queue.schedulers.get(id);
    if (scheduler === undefined) return null;
    const { fields, count, nextMillis } = scheduler;
    // BullMQ stores the count as `ic`.
    return { fields: { ...Object.fromEntries(fields), ic: String(count) }, nextMillis };
  }),

  schedulerCount: defineQuery({}, (_, queue) => queue.schedulers.size),

  schedulers: defineQuery({ ...RANGE, ascending: flag }, ({ start, end, ascending }, queue) => {
    return rangeOf([queue.schedulerTimes], start, end, ascending).map(({ id, nextMillis }) => [id, nextMillis]);
  }),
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
  const end = rows.findIndex((row, index) => {
    length += lengthOf(row);
    return index > 0 && length > ANSWER_BYTES_MAX;
  });
  return { total, rows: end < 0 ? rows : rows.slice(0, end) };
}

/** Returns the rows of a log from `oldest` to `newest`, inclusive. `shown` is the number of visible rows. */
function rowsOf(log: Log | null, shown: number, oldest: number, newest: number): string[] {
  const rows: string[] = [];
  let index = shown - 1;
  for (let each = log; each !== null && index >= Math.max(oldest, 0); each = each.before) {
    if (index <= newest) rows.push(each.row);
    index -= 1;
  }
  return rows.reverse();
}

/** Answers a query from BullMQ's adapter. Throws BadCommand. */
export function answer(queues: Queues, query: string, timeMs: Millis): unknown {
  const given: unknown = parsed(query);
  if (!Array.isArray(given)) throw new BadCommand('a query is [name, queue, …]');
  const [name, queue, ...args]: readonly unknown[] = given;
  const read = typeof name === 'string' && Object.hasOwn(QUERIES, name) ? QUERIES[name] : undefined;
  if (read === undefined) throw new BadCommand('unknown query');
  const asked = queueKey(queue, 'queue');
  return read(args)(queues.get(asked) ?? queues.empty(asked), { queues, timeMs });
}

function parsed(query: string): unknown {
  try {
    return parseJson(query);
  } catch {
    throw new BadCommand('a query is JSON text');
  }
}
