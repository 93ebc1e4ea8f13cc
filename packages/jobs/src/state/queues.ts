// All queues of a group, and the families of their jobs.
import { compareKeys, type Millis, RowFormat, SortedList, Table, Tables } from 'paxmesh/feature';
import { JobCounters } from './counters.js';
import { AllEvents } from './events.js';
import { HEAD_FORMAT, type Head, type Job, NO_HEAD, Queue, type QueueListener } from './queue.js';

/** What has happened to a child. */
export const KINDS = ['unprocessed', 'processed', 'ignored', 'failed'] as const;
export type Kind = (typeof KINDS)[number];

/** A child of a job. */
export interface Child {
  /** Number of the family. */
  readonly family: number;
  readonly key: string;
  readonly kind: Kind;
  /** Its result, or the reason why it failed. */
  readonly value: string;
  readonly place: number;
}

/** The queues that have changed. */
export interface ChangedQueues {
  /** Null if there are too many to know. */
  readonly keys: ReadonlySet<string> | null;
  readonly last: number;
}

/** When a queue has something to do. */
interface Wake {
  readonly key: string;
  readonly atMs: Millis;
}

interface Touch {
  readonly key: string;
  at: number;
}

type Family = Record<Kind, SortedList<Child>>;

/** PREFIX:NAME, where the prefix can contain colons. */
const COLONS_MAX = 8;
/** Memory for a queue without its rows. */
const QUEUE_BYTES = 6000;
const TOUCHED_MAX = 10_000;
/** Maximum number of children that are deleted together with their parent. Commands of the engine delete the others. */
const SWEPT_MAX = 1000;

const NO_CHILD: Child = { family: 0, key: '', kind: 'unprocessed', value: '', place: 0 };
export const CHILD_FORMAT = new RowFormat<Child>({ family: null, key: null, kind: null, value: null, place: null });

/** A family whose parent was removed. */
interface Abandoned {
  readonly family: number;
}

const NOT_ABANDONED: Abandoned = { family: 0 };
export const ABANDONED_FORMAT = new RowFormat<Abandoned>({ family: null });

export class Queues implements QueueListener {
  readonly tables: Tables;
  readonly numbers: JobCounters;
  /** The queues that exist, by key. */
  readonly heads: Table<Head>;
  readonly events = new AllEvents();
  /** Also has queues that are being created or removed. */
  readonly #queues = new Map<string, Queue>();
  readonly #removed = new Set<Queue>();
  readonly children: Table<Child>;
  readonly #families = new Map<number, Family>();
  /** Families whose parent was removed. */
  readonly abandoned: Table<Abandoned>;
  readonly #abandoned = new Set<number>();
  /** By queue. May be too early. */
  readonly #wakes = new Map<string, Wake>();
  readonly #nextWakes = new SortedList<Wake>((one, other) => one.atMs - other.atMs || compareKeys(one.key, other.key));
  /** The most recent changes, by queue. Each node has its own list, which is not part of the state. */
  readonly #touched: Touch[] = [];
  /** How many changes there were, and the last one that is no longer in the list. */
  #changeCount = 0;
  #forgotten = 0;

  constructor(tables: Tables, numbers: JobCounters) {
    this.tables = tables;
    this.numbers = numbers;
    this.heads = new Table<Head>(tables, {
      kind: 'queue',
      format: HEAD_FORMAT,
      blank: NO_HEAD,
      rowBytes: QUEUE_BYTES,
      moved: (_, next, key) => {
        const queue = this.at(key);
        queue.head = next ?? NO_HEAD;
        queue.exists = next !== undefined;
        if (next === undefined) this.#removed.add(queue);
      },
      rowSet: (_, __, key) => this.touched(this.at(key)),
    });
    this.children = new Table<Child>(tables, {
      kind: 'child',
      format: CHILD_FORMAT,
      blank: NO_CHILD,
      moved: (former, next) => this.#childMoved(former, next),
    });
    this.abandoned = new Table<Abandoned>(tables, {
      kind: 'abandoned',
      format: ABANDONED_FORMAT,
      blank: NOT_ABANDONED,
      moved: (former, next) => {
        if (former !== undefined) this.#abandoned.delete(former.family);
        if (next !== undefined) this.#abandoned.add(next.family);
      },
    });
  }

  /** Number of the last added job. */
  get lastNumber(): number {
    return this.numbers.row.job;
  }

  nextSequence(): number {
    return this.numbers.next('place');
  }

  // Queues

  *[Symbol.iterator](): Generator<Queue, void> {
    for (const queue of this.#queues.values()) if (queue.exists) yield queue;
  }

  get(key: string): Queue | undefined {
    const queue = this.#queues.get(key);
    return queue?.exists === true ? queue : undefined;
  }

  /** Returns the queue, and creates it if necessary. */
  add(key: string): Queue {
    const present = this.get(key);
    if (present !== undefined) return present;
    this.heads.set(key, { ...NO_HEAD });
    return this.at(key);
  }

  /** Returns the tables of a queue, which need not exist. */
  at(key: string): Queue {
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = new Queue(key, this.tables, this.numbers, this);
      this.#queues.set(key, queue);
      this.#removed.add(queue);
    }
    return queue;
  }

  /**
   * Returns an empty queue that is not part of the state, for queries and commands about a queue that does not exist.
   */
  empty(key: string): Queue {
    const tables: Tables = new Tables(() => undefined);
    return new Queues(tables, new JobCounters(tables)).at(key);
  }

  /** Removes an empty queue. */
  remove({ key }: Queue): void {
    this.heads.set(key, undefined);
  }

  /** Called after the changes of an instance. */
  forgetRemoved(): void {
    if (this.#removed.size === 0) return;
    for (const queue of this.#removed) if (!queue.exists && queue.isEmpty) this.#queues.delete(queue.key);
    this.#removed.clear();
  }

  // Waiting callers

  touched({ key }: Queue): void {
    this.#changeCount += 1;
    const last = this.#touched.at(-1);
    if (last?.key === key) last.at = this.#changeCount;
    else this.#touched.push({ key, at: this.#changeCount });
    if (this.#touched.length > TOUCHED_MAX) this.#forgotten = this.#touched.splice(0, TOUCHED_MAX / 2).at(-1)?.at ?? 0;
  }

  changedAfter(after: number): ChangedQueues {
    const last = this.#changeCount;
    const keys = new Set<string>();
    if (after === last) return { keys, last };
    if (after < this.#forgotten || after > last) return { keys: null, last };
    for (let index = this.#touched.length - 1; (this.#touched[index]?.at ?? 0) > after; index--) {
      keys.add((this.#touched[index] as Touch).key);
    }
    return { keys, last };
  }

  // Time

  woken({ key, wakeAtMs }: Queue): void {
    if (wakeAtMs < (this.#wakes.get(key)?.atMs ?? Number.POSITIVE_INFINITY)) this.#setWake(key, wakeAtMs);
  }

  #setWake(key: string, atMs: Millis): void {
    const next = atMs === Number.POSITIVE_INFINITY ? undefined : { key, atMs };
    this.#nextWakes.replace(this.#wakes.get(key), next);
    if (next === undefined) this.#wakes.delete(key);
    else this.#wakes.set(key, next);
  }

  /** Returns the next queue that has something to do, and when, in the group's time. */
  get next(): { readonly queue: Queue; readonly atMs: Millis } | null {
    for (;;) {
      const { first } = this.#nextWakes;
      if (first === undefined) return null;
      const queue = this.#queues.get(first.key);
      const atMs = queue?.wakeAtMs ?? Number.POSITIVE_INFINITY;
      if (queue !== undefined && atMs === first.atMs) return { queue, atMs };
      this.#setWake(first.key, atMs);
    }
  }

  // Jobs and their families

  /** Returns the job with this key: PREFIX:NAME:ID, where each part can contain colons. */
  find(key: string): Job | undefined {
    let colon = key.indexOf(':');
    for (let count = 0; colon >= 0 && count < COLONS_MAX; count++) {
      const job = this.#queues.get(key.slice(0, colon))?.jobs.get(key.slice(colon + 1));
      if (job !== undefined) return job;
      colon = key.indexOf(':', colon + 1);
    }
    return undefined;
  }

  parentOf({ origin }: Job): Job | undefined {
    return origin?.parentKey == null ? undefined : this.find(origin.parentKey);
  }

  childrenOf({ family }: Job, kind: Kind): SortedList<Child> {
    return this.#families.get(family)?.[kind] ?? NO_CHILDREN;
  }

  child({ family }: Job, key: string): Child | undefined {
    return family === 0 ? undefined : this.children.get(`${family} ${key}`);
  }

  setChild(family: number, key: string, kind: Kind, value = ''): void {
    this.children.set(`${family} ${key}`, { family, key, kind, value, place: this.nextSequence() });
  }

  removeChild({ family, key }: Child): void {
    this.children.set(`${family} ${key}`, undefined);
  }

  /** Deletes the children of a removed job. If there are many, commands of the engine delete the rest. */
  abandon(family: number): void {
    if (!this.#families.has(family)) return;
    this.abandoned.set(String(family), { family });
    let left = SWEPT_MAX;
    this.#sweep(family, () => left-- <= 0);
  }

  get hasAbandoned(): boolean {
    return this.#abandoned.size > 0;
  }

  /** Deletes children of removed jobs, until `isOver` returns true. */
  sweep(isOver: () => boolean): void {
    for (const family of this.#abandoned) {
      if (isOver()) return;
      this.#sweep(family, isOver);
    }
  }

  #sweep(number: number, isOver: () => boolean): void {
    for (;;) {
      const family = this.#families.get(number);
      if (family === undefined) break;
      if (isOver()) return;
      const child = KINDS.map((kind) => family[kind].first).find((first) => first !== undefined);
      if (child !== undefined) this.removeChild(child);
    }
    this.abandoned.set(String(number), undefined);
  }

  #childMoved(former: Child | undefined, next: Child | undefined): void {
    if (former !== undefined) {
      const family = this.#families.get(former.family);
      family?.[former.kind].remove(former);
      if (family !== undefined && next === undefined && KINDS.every((kind) => family[kind].size === 0)) {
        this.#families.delete(former.family);
      }
    }
    if (next === undefined) return;
    let family = this.#families.get(next.family);
    if (family === undefined) {
      family = Object.fromEntries(KINDS.map((kind) => [kind, new SortedList<Child>(bySequence)])) as Family;
      this.#families.set(next.family, family);
    }
    family[next.kind].add(next);
  }
}

function bySequence(one: Child, other: Child): number {
  return one.place - other.place;
}

const NO_CHILDREN = new SortedList<Child>(bySequence);
