// A job in the state. It is never modified, only replaced. Its data and options stay JSON text.
import { crc32 } from 'node:zlib';
import { bytesOfText, type MemberFormat, type Millis, RowFormat } from 'paxmesh/feature';
import { sharedText } from './options.js';

/** `held` means that another job with the same ordering key goes first. BullMQ sees such a job as waiting. */
export const STATES = [
  ...(['wait', 'prioritized', 'delayed', 'active', 'waiting-children', 'completed', 'failed'] as const),
  'held',
] as const;
export type State = (typeof STATES)[number];
export type Finished = 'completed' | 'failed';

/** Where the parent is, and what happens to it if this child fails. */
export interface Parent {
  readonly id: string;
  readonly queueKey: string;
  /** Fails the parent. */
  readonly fpof: boolean;
  /** Starts the parent immediately. */
  readonly cpof: boolean;
  /** Counts this child as ended. `idof` also keeps the reason. */
  readonly idof: boolean;
  readonly rdof: boolean;
}

/** Where a job comes from. Null for most jobs. */
export interface Origin {
  readonly parentKey: string | null;
  readonly parent: Parent | null;
  /** Id of its job scheduler. */
  readonly repeatJobKey: string | null;
  readonly deduplicationId: string | null;
  readonly orderingKey: string | null;
}

/** The last row of a log, with a link to those before it. A log can keep more rows than it shows. */
export interface Log {
  readonly row: string;
  readonly before: Log | null;
  readonly length: number;
  /** Size and checksum of all its rows. */
  readonly bytes: number;
  readonly checksum: number;
}

/** What has happened to a job since it was added. Null before that. */
export interface Work {
  readonly attemptsMade: number;
  readonly attemptsStarted: number;
  readonly stalledCounter: number;
  readonly processedOn: number | null;
  readonly processedBy: string | null;
  readonly finishedOn: number | null;
  /** JSON text. */
  readonly progress: string;
  /** JSON text. */
  readonly returnvalue: string | null;
  readonly failedReason: string | null;
  /** JSON text. */
  readonly stacktrace: string | null;
  /** If set, the job fails with this reason as soon as a worker takes it. */
  readonly deferredFailure: string | null;
  /** Identifies the worker that holds the job. */
  readonly token: string | null;
  /** When the lock ends, in the group's time, or 0 without a lock. */
  readonly lockedUntil: Millis;
  /** How often the job can begin again because its worker died, or null without a limit. */
  readonly stalledMax: number | null;
  readonly log: Log | null;
  /** How many rows the log shows. */
  readonly logCount: number;
}

export const NO_WORK: Work = {
  attemptsMade: 0,
  attemptsStarted: 0,
  stalledCounter: 0,
  processedOn: null,
  processedBy: null,
  finishedOn: null,
  progress: '0',
  returnvalue: null,
  failedReason: null,
  stacktrace: null,
  deferredFailure: null,
  token: null,
  lockedUntil: 0,
  stalledMax: null,
  log: null,
  logCount: 0,
};

export interface Job<Queue = { readonly key: string }> {
  readonly queue: Queue;
  readonly id: string;
  readonly name: string;
  /** JSON text. */
  readonly data: string;
  /** JSON text of an object. */
  readonly opts: string;
  /** When the job was added, by the app's clock. */
  readonly timestamp: number;
  readonly delay: number;
  readonly priority: number;
  readonly state: State;
  /** Sorts the jobs in a state: the due time, the priority, or the time when the job finished. */
  readonly score: number;
  /** Sequence number that sorts jobs with the same score. Unique in the group. */
  readonly place: number;
  /** Increases with each added job. */
  readonly number: number;
  /** The latest time at which a delayed job is due, in the group's time, because the app's clock may be wrong. */
  readonly dueMs: Millis;
  readonly origin: Origin | null;
  readonly work: Work | null;
  /** Number of the family with its children, or 0. */
  readonly family: number;
}

/** Returns a changed copy of the job. Lists all members, because spreading an object is several times slower. */
export function changed<Queue>(
  job: Job<Queue>,
  { name, data, opts, timestamp, delay, priority, state, score, place, dueMs, origin, work, family }: Partial<Job>,
): Job<Queue> {
  return {
    queue: job.queue,
    id: job.id,
    name: name ?? job.name,
    data: data ?? job.data,
    opts: opts ?? job.opts,
    timestamp: timestamp ?? job.timestamp,
    delay: delay ?? job.delay,
    priority: priority ?? job.priority,
    state: state ?? job.state,
    score: score ?? job.score,
    place: place ?? job.place,
    number: job.number,
    dueMs: dueMs ?? job.dueMs,
    origin: origin === undefined ? job.origin : origin,
    work: work === undefined ? job.work : work,
    family: family ?? job.family,
  };
}

/** Returns the job with another state and position. Most jobs change nothing else. */
export function movedTo<Queue>(job: Job<Queue>, state: State, score: number, sequence: number): Job<Queue> {
  const { queue, id, name, data, opts, timestamp, delay, priority, number, dueMs, origin, work, family } = job;
  return {
    queue,
    id,
    name,
    data,
    opts,
    timestamp,
    delay,
    priority,
    state,
    score,
    place: sequence,
    number,
    dueMs,
    origin,
    work,
    family,
  };
}

/** Returns the log with another row. */
export function logged(log: Log | null, row: string): Log {
  return {
    row,
    before: log,
    length: (log?.length ?? 0) + 1,
    bytes: (log?.bytes ?? 0) + LOG_ROW_BYTES + bytesOfText(row),
    checksum: (Math.imul(log?.checksum ?? 0, 31) + crc32(row)) | 0,
  };
}

export function keyOf({ queue, id }: Pick<Job, 'queue' | 'id'>): string {
  return `${queue.key}:${id}`;
}

export function isLocked({ work }: Job, timeMs: Millis): boolean {
  return work !== null && work.lockedUntil > timeMs;
}

export function isFinished({ state }: Job): boolean {
  return state === 'completed' || state === 'failed';
}

/** Written as the rows that were added, or all rows if others have changed. */
const logFormat: MemberFormat<Log | null> = {
  write: (former, next) => {
    const rows: string[] = [];
    let each = next;
    for (; each !== null && each !== former; each = each.before) rows.push(each.row);
    return [each === null ? 0 : 1, ...rows.reverse()];
  },
  read: (former, written) => {
    const [isAdded, ...rows] = written as [number, ...string[]];
    return rows.reduce<Log | null>(logged, isAdded === 1 ? former : null);
  },
  measure: (log, size) => {
    size.bytes += log?.bytes ?? 0;
    size.number(log?.checksum ?? 0);
  },
  show: (written) => (written as readonly unknown[]).slice(1),
};

const WORK_FORMAT = new RowFormat<Work>({
  attemptsMade: null,
  attemptsStarted: null,
  token: null,
  lockedUntil: null,
  processedOn: null,
  processedBy: null,
  finishedOn: null,
  returnvalue: null,
  failedReason: null,
  stacktrace: null,
  progress: null,
  stalledCounter: null,
  deferredFailure: null,
  log: logFormat,
  logCount: null,
  stalledMax: null,
});

const workFormat: MemberFormat<Work | null> = {
  write: (former, next, level) => (next === null ? 0 : WORK_FORMAT.changes(former ?? NO_WORK, next, null, level)),
  read: (former, written) => {
    return written === 0 ? null : WORK_FORMAT.change({ ...(former ?? NO_WORK) }, written as readonly unknown[]);
  },
  measure: (work, size) => {
    if (work === null) return;
    size.bytes += WORK_BYTES;
    WORK_FORMAT.measure(work, size);
  },
  show: (written) => (written === 0 ? null : WORK_FORMAT.named(written as readonly unknown[])),
};

/** Jobs with the same options share one text in memory. */
const optionsFormat: MemberFormat<string> = {
  write: (_, next) => next,
  read: (_, written) => sharedText(written as string),
  measure: (opts, size) => size.text(opts),
};

const stateFormat: MemberFormat<State> = {
  write: (_, next) => STATES.indexOf(next),
  read: (former, written) => STATES[written as number] ?? former,
  measure: (state, size) => size.number(STATES.indexOf(state)),
  show: (written) => STATES[written as number],
};

/** Memory for what has happened to a job, without its texts. */
const WORK_BYTES = 200;
const LOG_ROW_BYTES = 80;

export const JOB_FORMAT = new RowFormat<Job>({
  state: stateFormat,
  score: null,
  place: null,
  work: workFormat,
  name: null,
  data: null,
  opts: optionsFormat,
  timestamp: null,
  delay: null,
  priority: null,
  number: null,
  dueMs: null,
  origin: null,
  family: null,
});

/** What a new job is compared with in the log. */
export const NEW_JOB: Omit<Job, 'queue'> = {
  id: '',
  name: '',
  data: '',
  opts: '{}',
  timestamp: 0,
  delay: 0,
  priority: 0,
  state: 'wait',
  score: 0,
  place: 0,
  number: 0,
  dueMs: 0,
  origin: null,
  work: null,
  family: 0,
};
