// The FIFO wait queues of locks and semaphores. Waiters are rows of the replicated state, so requests are served in the same
// order whichever nodes they wait on. The queues themselves are an index of those rows, which each node maintains for itself.
//
// A waiter is in one of three states:
//
// - queued: `key` is set and `offered` is null. It can get an offer until its wait ends.
// - offered: a lock is reserved for it, which the second command of its request accepts.
// - parked: `key` is null, because its request has ended. It's skipped, but keeps its `number` for WAITER_KEPT_MS, so that a
//   client can wait for longer than one request lasts without losing its position.
//
// Each lock has a queue, and so has each semaphore. A slot such as `gpu/0` is wanted by both its own queue and that of `gpu`, so
// `waiting` merges the two by number.
import type { InstanceId, Millis } from '../../core/ids.js';
import { compareKeys } from '../../state/tables/compare-keys.js';
import type { Counters } from '../../state/tables/counters.js';
import { Entries, type Entry } from '../../state/tables/entries.js';
import { RowFormat } from '../../state/tables/row-format.js';
import { SortedList } from '../../state/tables/sorted-list.js';
import type { Tables } from '../../state/tables/tables.js';
import type { LockHolder } from './lock-command.js';

export interface Waiter extends Entry {
  /** The lowest number is served first. */
  readonly number: number;
  readonly lock: string;
  /** Number of slots of a semaphore, any of which will do, or null for the lock itself. */
  readonly slots: number | null;
  /** A later request with the same name inherits this position in the queue. */
  readonly waiter: string;
  readonly owner: string;
  /** Idempotency key of the request that waits, or null if the position is kept for a later request. */
  readonly key: string | null;
  /** The instance in which the current request was queued. */
  readonly since: InstanceId;
  /** The lock that was offered when this waiter's turn came. */
  readonly offered: Pick<LockHolder, 'name' | 'fence'> | null;
  /** When the waiter expires, which is `WAITER_KEPT_MS` after its wait ends. */
  readonly expiresAtMs: Millis;
}

/** Maximum number of waiters for all locks of a group together. Further requests are refused. */
export const WAITERS_MAX = 100_000;
/** How long a waiter keeps its position after its wait has ended or its connection was cut. */
export const WAITER_KEPT_MS = 10_000;
/** Maximum number of waiters to inspect when a lock has expired. */
const MOVED_MAX = 1000;

const BLANK: Waiter = {
  number: 0,
  lock: '',
  slots: null,
  waiter: '',
  owner: '',
  key: null,
  since: 0,
  offered: null,
  expiresAtMs: 0,
};

const WAITER_FORMAT = new RowFormat<Waiter>({
  number: null,
  lock: null,
  slots: null,
  waiter: null,
  owner: null,
  key: null,
  since: null,
  offered: null,
  expiresAtMs: null,
});

/** A waiter's idempotency key, and the name of its row. */
interface KeyedName {
  readonly key: string;
  readonly name: string;
}

export class WaitQueues {
  readonly entries: Entries<Waiter>;
  /**
   * Incremented when a change or the removal of an existing waiter is applied. While it stays the same, no waiter has received an
   * offer or lost its request, so waiting requests needn't look theirs up. It isn't replicated, and differs between nodes.
   */
  changeCount = 0;
  readonly #numbers: Counters;
  /** Waiters by lock or semaphore. See `queueKeyOf` for the keys. */
  readonly #queues = new Map<string, SortedList<Waiter>>();
  /**
   * A client can misuse one idempotency key for several waiters. This must list all of them, or the answer of `ofKey` would depend
   * on the order in which a node got the rows, and the nodes would disagree on whether the key is decided.
   */
  readonly #byKey = new SortedList<KeyedName>(
    (one, other) => compareKeys(one.key, other.key) || compareKeys(one.name, other.name),
  );

  constructor(tables: Tables, numbers: Counters) {
    this.#numbers = numbers;
    this.entries = new Entries<Waiter>(tables, {
      kind: 'place',
      format: WAITER_FORMAT,
      blank: BLANK,
      onChange: (former, next, name) => this.#onChange(former, next, name),
      onCommit: (former) => {
        if (former !== undefined) this.changeCount += 1;
      },
    });
  }

  #onChange(former: Waiter | undefined, next: Waiter | undefined, name: string): void {
    if (former?.key != null) this.#byKey.remove({ key: former.key, name });
    if (next?.key != null) this.#byKey.add({ key: next.key, name });
    const [left, joined] = [former && queueKeyOf(former), next && queueKeyOf(next)];
    if (left !== joined && left !== undefined) this.#replace(left, former, undefined);
    if (joined !== undefined) this.#replace(joined, left === joined ? former : undefined, next);
  }

  #replace(key: string, former: Waiter | undefined, next: Waiter | undefined): void {
    let waiters = this.#queues.get(key);
    if (waiters === undefined) {
      waiters = new SortedList<Waiter>((one, other) => one.number - other.number);
      this.#queues.set(key, waiters);
    }
    waiters.replace(former && isQueued(former) ? former : undefined, next && isQueued(next) ? next : undefined);
    if (waiters.size === 0) this.#queues.delete(key);
  }

  get isFull(): boolean {
    return this.entries.table.size >= WAITERS_MAX;
  }

  /** Returns the waiter with this name, even if its wait has ended. */
  find(lock: string, waiter: string, timeMs: Millis): Waiter | undefined {
    return this.entries.get(nameOf({ lock, waiter }), timeMs);
  }

  /** Returns the waiter for the request with this idempotency key. */
  ofKey(key: string, timeMs: Millis): Waiter | undefined {
    for (const each of this.#byKey.from((other) => compareKeys(other.key, key))) {
      if (each.key !== key) break;
      const waiter = this.entries.get(each.name, timeMs);
      if (waiter !== undefined) return waiter;
    }
    return undefined;
  }

  /** Yields the waiters to which this lock can be offered, in queue order. */
  *waiting(lock: string, timeMs: Millis): Generator<Waiter, void> {
    const [name, slot] = semaphoreOf(lock);
    const own = this.#queues.get(queueKeyOf({ lock, slots: null }));
    const shared = name === null ? undefined : this.#queues.get(queueKeyOf({ lock: name, slots: slot + 1 }));
    const ofSemaphore = shared === undefined ? [] : waitersForSlot(shared, slot);
    for (const each of own === undefined ? ofSemaphore : merged(own, ofSemaphore)) {
      if (isWaiting(each, timeMs)) yield each;
    }
  }

  first(lock: string, timeMs: Millis): Waiter | undefined {
    for (const waiter of this.waiting(lock, timeMs)) return waiter;
    return undefined;
  }

  /** Returns the owners of a lock's first waiters, in queue order. */
  ownersOf(lock: string, timeMs: Millis, ownersMax: number): readonly string[] {
    const owners: string[] = [];
    for (const { owner } of this.waiting(lock, timeMs)) {
      if (owners.length === ownersMax) break;
      owners.push(owner);
    }
    return owners;
  }

  /** Adds or updates a waiter. */
  set(waiter: Waiter): void {
    this.entries.set(nameOf(waiter), waiter);
  }

  remove(waiter: Pick<Waiter, 'lock' | 'waiter'>): void {
    this.entries.set(nameOf(waiter), undefined);
  }

  /** Moves an owner's waiters to the end of the queue, unless no other owner waits behind them. */
  moveBack(lock: string, owner: string, timeMs: Millis): void {
    const own: Waiter[] = [];
    let isAhead = false;
    let count = 0;
    for (const waiter of this.waiting(lock, timeMs)) {
      if (waiter.owner === owner) own.push(waiter);
      else isAhead ||= own.length > 0;
      count += 1;
      if (count === MOVED_MAX) break;
    }
    if (isAhead) for (const waiter of own) this.set({ ...waiter, number: this.#numbers.next('place') });
  }
}

/** Returns whether the waiter is queued and its wait hasn't timed out. */
export function isWaiting(waiter: Waiter, timeMs: Millis): boolean {
  return isQueued(waiter) && waiter.expiresAtMs - WAITER_KEPT_MS > timeMs;
}

function isQueued({ key, offered }: Waiter): boolean {
  return key !== null && offered === null;
}

/** Both kinds of keys have a prefix, so that no name of a lock can select the waiters of a semaphore. */
function queueKeyOf({ lock, slots }: Pick<Waiter, 'lock' | 'slots'>): string {
  return slots === null ? `lock ${lock}` : `semaphore ${lock}`;
}

/** Splits a name such as `gpu/2` into semaphore and slot. The semaphore is null for a name that `locksOf` can't produce. */
function semaphoreOf(lock: string): [name: string | null, slot: number] {
  const suffix = /\/(0|[1-9]\d*)$/.exec(lock);
  return suffix === null ? [null, 0] : [lock.slice(0, suffix.index), Number(suffix[1])];
}

/** Requests for the same semaphore can ask for different numbers of slots. */
function* waitersForSlot(queue: Iterable<Waiter>, slot: number): Generator<Waiter, void> {
  for (const each of queue) if ((each.slots ?? 0) > slot) yield each;
}

/** Merges two sequences that are sorted by number. */
function* merged(one: Iterable<Waiter>, other: Iterable<Waiter>): Generator<Waiter, void> {
  const others = other[Symbol.iterator]();
  let next = others.next();
  for (const waiter of one) {
    for (; next.done !== true && next.value.number < waiter.number; next = others.next()) yield next.value;
    yield waiter;
  }
  for (; next.done !== true; next = others.next()) yield next.value;
}

function nameOf({ lock, waiter }: Pick<Waiter, 'lock' | 'waiter'>): string {
  return JSON.stringify([lock, waiter]);
}

/** Returns the lock, or the locks that are the slots of a semaphore. */
export function locksOf({ lock, slots }: Pick<Waiter, 'lock' | 'slots'>): readonly string[] {
  return slots === null ? [lock] : Array.from({ length: slots }, (_, slot) => `${lock}/${slot}`);
}
