// A BullMQ queue: its jobs, sorted by state.
import {
  type MemberFormat,
  type Millis,
  type Position,
  RowFormat,
  SortedList,
  Table,
  type Tables,
} from 'paxmesh/feature';
import type { JobCounters } from './counters.js';
import { type AllEvents, Events } from './events.js';
import {
  changed,
  type Finished,
  isFinished,
  JOB_FORMAT,
  type Job as JobOf,
  NEW_JOB,
  STATES,
  type State,
} from './job.js';
import type { NewJob } from './new-job.js';

export type Job = JobOf<Queue>;

/** While this exists, it replaces new jobs with the same deduplication id. */
export interface Deduplication {
  readonly id: string;
  readonly jobId: string;
  /** In the group's time, or 0 if it lasts until the job is finished. */
  readonly endsAt: Millis;
  /**
   * When it ends by the app's clock. The group's time is a little slower, and would swallow tomorrow's job if `ttl` is a
   * day.
   */
  readonly endsAtNow: number;
  /** Added when the job is finished. */
  readonly next: NewJob | null;
  readonly place: number;
}

/** Adds jobs at certain times. Whenever a worker takes one, it adds the next. */
export interface Scheduler {
  readonly id: string;
  readonly nextMillis: number;
  /** Id of the next job, or of the last one. */
  readonly jobId: string;
  /** Its jobs have higher numbers than this. */
  readonly since: number;
  /** How many jobs it has added. */
  readonly count: number;
  /** Names and values. */
  readonly fields: readonly (readonly [string, string])[];
  readonly place: number;
}

/** Finished jobs per minute, newest first. */
export interface Metrics {
  readonly count: number;
  readonly countBefore: number;
  readonly minuteMs: number;
  readonly points: readonly number[];
}

/** Everything about the queue except its jobs. Never modified, only replaced. */
export interface Head {
  readonly lastId: number;
  readonly meta: ReadonlyMap<string, string>;
  /** How many jobs were started in the current window. */
  readonly limiter: { readonly count: number; readonly endsAt: Millis } | null;
  readonly metrics: Readonly<Record<Finished, Metrics | null>>;
  /** How many jobs were taken, and how many attempts ended in each way. */
  readonly taken: number;
  readonly done: number;
  readonly failed: number;
  readonly lost: number;
}

export const NO_HEAD: Head = {
  lastId: 0,
  meta: new Map(),
  limiter: null,
  metrics: { completed: null, failed: null },
  taken: 0,
  done: 0,
  failed: 0,
  lost: 0,
};

/** Stored as a list of names and values. */
const metaFormat: MemberFormat<Head['meta']> = {
  write: (_, next) => [...next],
  read: (_, written) => new Map(written as [string, string][]),
  measure: (meta, size) => {
    for (const [name, value] of meta) {
      size.text(name);
      size.text(value);
    }
  },
  show: (written) => Object.fromEntries(written as readonly [string, string][]),
};

type WrittenMetrics = Readonly<Record<Finished, (Omit<Metrics, 'points'> & Partial<Metrics>) | null>>;

/** Written without the points if they stay the same, because each finished job is counted. */
const metricsFormat: MemberFormat<Head['metrics']> = {
  write: (former, next) => {
    const written = (state: Finished) => {
      const metrics = next[state];
      return metrics !== null && metrics.points === former[state]?.points ? { ...metrics, points: undefined } : metrics;
    };
    return { completed: written('completed'), failed: written('failed') };
  },
  read: (former, written) => {
    const read = (state: Finished) => {
      const metrics = (written as WrittenMetrics)[state];
      return metrics && { ...metrics, points: metrics.points ?? former[state]?.points ?? [] };
    };
    return { completed: read('completed'), failed: read('failed') };
  },
  measure: (metrics, size) => size.add(metrics),
};

export const HEAD_FORMAT = new RowFormat<Head>({
  lastId: null,
  meta: metaFormat,
  limiter: null,
  metrics: metricsFormat,
  taken: null,
  done: null,
  failed: null,
  lost: null,
});

const NO_DEDUPLICATION: Deduplication = { id: '', jobId: '', endsAt: 0, endsAtNow: 0, next: null, place: 0 };
export const DEDUPLICATION_FORMAT = new RowFormat<Deduplication>({
  jobId: null,
  endsAt: null,
  endsAtNow: null,
  next: null,
  place: null,
});

const NO_SCHEDULER: Scheduler = { id: '', nextMillis: 0, jobId: '', since: 0, count: 0, fields: [], place: 0 };
export const SCHEDULER_FORMAT = new RowFormat<Scheduler>({
  nextMillis: null,
  jobId: null,
  since: null,
  count: null,
  fields: null,
  place: null,
});

/** Jobs with the same ordering key. */
interface Order {
  /** Ids of the jobs that can run, usually one. The others are held. */
  readonly current: Set<string>;
  readonly held: SortedList<Job>;
}

/** What a queue tells the others. */
export interface QueueListener {
  readonly heads: Table<Head>;
  readonly events: AllEvents;
  /** Called when the queue may have something to do earlier than before. */
  woken(queue: Queue): void;
  /** Called after each change that is final, because callers may be waiting for it. */
  touched(queue: Queue): void;
}

/**
 * How long after the end of a lock the group takes back the job. Before that, another worker can do so, because each
 * looks every 30 seconds.
 */
export const STALLED_CHECK_MS = 90_000;

export class Queue {
  /** PREFIX:NAME */
  readonly key: string;
  readonly #listener: QueueListener;
  head = NO_HEAD;
  /** Whether the queue is part of the state, which means that its head is stored. */
  exists = false;
  readonly events: Events;
  readonly jobs: Table<Job>;
  readonly lines = Object.fromEntries(STATES.map((state) => [state, sorted(scoreOf)])) as Record<
    State,
    SortedList<Job>
  >;
  /** Delayed jobs, by the group's time. */
  readonly due = sorted<Job>(({ dueMs }) => dueMs);
  /** Active jobs, by the end of their locks. */
  readonly locks = sorted<Job>(({ work }) => work?.lockedUntil ?? 0);
  readonly #orders = new Map<string, Order>();
  readonly deduplications: Table<Deduplication>;
  /** Deduplications that expire, by time. */
  readonly deduplicationEnds = sorted<Deduplication>(({ endsAt }) => endsAt);
  readonly schedulers: Table<Scheduler>;
  readonly schedulerTimes = sorted<Scheduler>(({ nextMillis }) => nextMillis);

  constructor(key: string, tables: Tables, numbers: JobCounters, listener: QueueListener) {
    this.key = key;
    this.#listener = listener;
    const touched = () => listener.touched(this);
    this.events = new Events(tables, numbers, key, listener.events, touched);
    this.jobs = new Table<Job>(tables, {
      kind: 'job',
      owner: key,
      format: JOB_FORMAT as unknown as RowFormat<Job>,
      blank: { ...NEW_JOB, queue: this },
      nameIn: 'id',
      copy: (job) => changed(job, {}),
      sortedNames: () => this.#sortedIds(),
      moved: (former, next) => this.#jobMoved(former, next),
      rowSet: touched,
    });
    this.deduplications = new Table<Deduplication>(tables, {
      kind: 'deduplication',
      owner: key,
      format: DEDUPLICATION_FORMAT,
      blank: NO_DEDUPLICATION,
      nameIn: 'id',
      moved: (former, next) => {
        this.deduplicationEnds.replace(former?.endsAt ? former : undefined, next?.endsAt ? next : undefined);
      },
    });
    this.schedulers = new Table<Scheduler>(tables, {
      kind: 'scheduler',
      owner: key,
      format: SCHEDULER_FORMAT,
      blank: NO_SCHEDULER,
      nameIn: 'id',
      moved: (former, next) => this.schedulerTimes.replace(former, next),
    });
  }

  /** All tables of the queue, for snapshots. */
  get tables() {
    return [this.events.table, this.jobs, this.deduplications, this.schedulers] as const;
  }

  /** Approximate memory for the queue with everything in it. */
  get bytes(): number {
    return this.tables.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get isEmpty(): boolean {
    return this.tables.every(({ size }) => size === 0);
  }

  change(changes: Partial<Head>): void {
    this.#listener.heads.change(this.key, changes);
  }

  get isPaused(): boolean {
    return this.head.meta.has('paused');
  }

  get isMaxed(): boolean {
    return this.lines.active.size >= this.#concurrency;
  }

  get #concurrency(): number {
    return this.limitOf('concurrency') ?? Number.POSITIVE_INFINITY;
  }

  /** Returns a limit that applies to the whole queue, or null. */
  limitOf(name: 'concurrency' | 'max' | 'duration'): number | null {
    const text = this.head.meta.get(name);
    const limit = text === undefined ? Number.NaN : Number(text);
    return Number.isFinite(limit) ? limit : null;
  }

  /** How many jobs workers could take now. */
  get ready(): number {
    if (this.isPaused) return 0;
    const { wait, prioritized, active } = this.lines;
    return Math.max(Math.min(wait.size + prioritized.size, this.#concurrency - active.size), 0);
  }

  /** When the next delay ends, or the group takes back the next job, in the group's time, or Infinity. */
  get wakeAtMs(): Millis {
    const delayedMs = this.due.first?.dueMs ?? Number.POSITIVE_INFINITY;
    const lockMs = this.locks.first?.work?.lockedUntil ?? Number.POSITIVE_INFINITY;
    return Math.min(delayedMs, lockMs + STALLED_CHECK_MS);
  }

  /** How long the rate limit blocks new jobs. 0 if it does not. */
  limitedMs(max: number | null, timeMs: Millis): number {
    const { limiter } = this.head;
    return limiter === null || max === null || limiter.count < max ? 0 : Math.max(limiter.endsAt - timeMs, 0);
  }

  /** Counts a started job for the rate limit. */
  countStart(timeMs: Millis, windowMs: Millis): void {
    const { limiter } = this.head;
    const isNew = limiter === null || limiter.endsAt <= timeMs;
    this.change({
      limiter: isNew
        ? { count: 1, endsAt: timeMs + Math.floor(Math.abs(windowMs)) }
        : { ...limiter, count: limiter.count + 1 },
    });
  }

  /** Returns whether another job with this ordering key goes first. */
  isTaken(orderingKey: string, id: string): boolean {
    const current = this.#orders.get(orderingKey)?.current;
    return current !== undefined && current.size > (current.has(id) ? 1 : 0);
  }

  /** Returns the next job with this ordering key, unless another one can already run. */
  nextOf(orderingKey: string): Job | undefined {
    const order = this.#orders.get(orderingKey);
    return order?.current.size === 0 ? order.held.first : undefined;
  }

  *#sortedIds(): Generator<string, void> {
    for (const state of STATES) for (const { id } of this.lines[state]) yield id;
  }

  #jobMoved(former: Job | undefined, next: Job | undefined): void {
    const [from, to] = [former?.state, next?.state];
    if (from === to && from !== undefined) this.lines[from].replace(former, next);
    else {
      if (from !== undefined) this.lines[from].replace(former, undefined);
      if (to !== undefined) this.lines[to].replace(undefined, next);
    }
    const isTimed = from === 'delayed' || to === 'delayed' || from === 'active' || to === 'active';
    if (isTimed) {
      this.due.replace(inState(former, 'delayed'), inState(next, 'delayed'));
      this.locks.replace(inState(former, 'active'), inState(next, 'active'));
      this.#listener.woken(this);
    }
    // The job may have been replaced by another one with the same id.
    if (former?.origin?.orderingKey != null) this.#leaveOrder(former.origin.orderingKey, former);
    if (next?.origin?.orderingKey != null) this.#joinOrder(next.origin.orderingKey, next);
  }

  #leaveOrder(orderingKey: string, job: Job): void {
    const order = this.#orders.get(orderingKey);
    if (order === undefined) return;
    order.held.replace(inState(job, 'held'), undefined);
    order.current.delete(job.id);
    if (order.current.size === 0 && order.held.size === 0) this.#orders.delete(orderingKey);
  }

  #joinOrder(orderingKey: string, job: Job): void {
    if (!isInOrder(job) && job.state !== 'held') return;
    let order = this.#orders.get(orderingKey);
    if (order === undefined) {
      order = { current: new Set(), held: sorted<Job>(({ number }) => number) };
      this.#orders.set(orderingKey, order);
    }
    if (job.state === 'held') order.held.add(job);
    else order.current.add(job.id);
  }
}

/** Returns the position right after a job with this score and sequence number. */
export function afterJob(score: number, sequence: number): Position<Job> {
  return (job) => job.score - score || job.place - sequence || -1;
}

/** Returns a list that is sorted by rank, and by sequence number within a rank. */
function sorted<Row extends { readonly place: number }>(rankOf: (row: Row) => number): SortedList<Row> {
  return new SortedList((one, other) => rankOf(one) - rankOf(other) || one.place - other.place);
}

function scoreOf({ score }: Job): number {
  return score;
}

function inState(job: Job | undefined, state: State): Job | undefined {
  return job?.state === state ? job : undefined;
}

/**
 * Returns whether other jobs with its ordering key must wait for it. Not while it waits for its children, because they
 * may be among those jobs.
 */
function isInOrder(job: Job): boolean {
  return !isFinished(job) && job.state !== 'held' && job.state !== 'waiting-children';
}
