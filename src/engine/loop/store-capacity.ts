// One budget for the store that all groups of a node share. Only a checkpoint allows trimming, so the next one of each group must
// always fit. When space is short, all logs give back what has no kept values. group/admission.ts decides what
// the rest is used for.
import type { Millis } from '../../core/ids.js';
import { sizeOf } from '../../state/retention-advice.js';
import { RESERVED_BYTES_MAX, RESERVED_SHARE, SHORT_BYTES_MAX, SHORT_SHARE } from '../limits.js';
import type { LogStore, Space } from '../log-store.js';
import type { Clock, Timer } from '../ports.js';

const MEGABYTE = 1024 * 1024;
/** A checkpoint is larger than the commands that created its state. */
const CHECKPOINT_FACTOR = 1.1;
/** The status warns when this share of the store is used, unless kept values are a negligible part of it. */
const WARNING_SHARE = 0.8;
const NEGLIGIBLE_SHARE = 0.01;
const NAMED_GROUPS_MAX = 3;
/** How often idle groups are asked to trim while space is short. */
const REVIEW_MS = 1000;
/** The logs of all groups are measured at most this often. */
const MEASURED_MS = 100;

/** With less than this share of the reserve free, a process only writes a few more portions. */
const LOW_SHARE = 3 / 4;
/** Moves of streams' values can use the reserve down to this share without counting as spent, because the trims after them give it back. */
const LENT_DOWN_TO_SHARE = 1 / 4;
/** See `pageBytesMax`. That's 16 KB in a store of 64 MB. */
const SHORT_PAGE_SHARE = 1 / 4096;
const PORTION_SHARE = 1 / 16;
const PORTION_BYTES_MAX = 4 * MEGABYTE;
/** What an entry costs in a store besides its value, at most. */
const ENTRY_BYTES = 512;
/** With ENTRY_BYTES, a log counts as at most this many times its size on disk. */
const LOG_FACTOR = 2;

/**
 * What a store still has room for. Each level includes those below it: changes of the retention, of members and of groups; removals
 * of streams and moves of their values; the lease; commands that don't add to the state; and all others.
 */
export const ROOM = { none: 0, settings: 1, removals: 2, lease: 3, deletes: 4, all: 5 };
export type Room = number;
/** Where the levels end, in portions, from `deletes` down to `settings`. */
const ENDS = [2, 3, 4, 5] as const;

type CapacityStore = Pick<LogStore, 'kind' | 'space'>;

/** The log of a group on this node. */
export interface LogUse {
  readonly group: string;
  readonly logBytes: number;
  /** The part from the first kept value on, or all of it while trimming is paused. */
  readonly keptBytes: number;
  /** Whether following the advice would free space on this node. It deletes values on all members, so it is only given if it helps. */
  readonly canShrink: boolean;
  /** Returns the commands that shorten this log: see retentionAdvice. */
  advice(isOwn: boolean): string;
}

/** A group that uses the store. */
export interface StoreUser {
  readonly use: LogUse;
  /** When the oldest record was written, in milliseconds since 1970, if only a move can free it. Otherwise Infinity. */
  readonly heldSinceMs: Millis;
  /** Takes a checkpoint and trims the log, if that frees space. */
  giveBack(): void;
}

interface Measured {
  readonly at: Millis;
  readonly uses: ReadonlyMap<StoreUser, LogUse>;
  readonly logBytes: number;
  readonly keptBytes: number;
  /** The largest logs that can shrink, the largest first. */
  readonly largest: readonly LogUse[];
}

export class StoreCapacity {
  readonly #store: CapacityStore;
  readonly #clock: Pick<Clock, 'after' | 'now'>;
  /** Each group, with an upper bound for the size of its next checkpoint. */
  readonly #users = new Map<StoreUser, number>();
  #checkpointBytes = 0;
  /**
   * How much the logs have grown since the reserve ran low. It's counted, not read from the store, which can have more than it shows:
   * a file in reserve, and segments that are prepared. So deletes also work after another program has taken all free space.
   */
  #spentBytes = 0;
  /** The part of that for moves that came while this store had nothing to lend. Their proposer only waits for its own trims. */
  #overdrawnBytes = 0;
  #lastMeasured: Measured | null = null;
  #review: Timer | null = null;

  constructor(store: CapacityStore, clock: Pick<Clock, 'after' | 'now'>) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Reserves space for the next checkpoint of a group, instead of what it has reserved before. */
  reserve(user: StoreUser, checkpointBytes: number): void {
    this.#checkpointBytes += checkpointBytes - (this.#users.get(user) ?? 0);
    this.#users.set(user, checkpointBytes);
  }

  remove(user: StoreUser): void {
    this.reserve(user, 0);
    this.#users.delete(user);
    this.#lastMeasured = null;
    if (this.#users.size === 0) this.#review?.cancel();
  }

  /** Called when a group has written or refused something. If space is short, all groups give some back until it no longer is. */
  consider(): void {
    if (this.#review !== null || this.#users.size === 0 || !this.isShort) return;
    this.#review = this.#clock.after(REVIEW_MS, () => {
      for (const user of this.#users.keys()) user.giveBack();
      this.#review = null;
      this.consider();
    });
  }

  /** Free space in bytes, without the reserved part. */
  get free(): number {
    return this.#freeIn(this.#store.space);
  }

  #freeIn({ total, free }: Space): number {
    return free - reservedOf(total) - CHECKPOINT_FACTOR * this.#checkpointBytes;
  }

  /** If true, the logs give back space. */
  get isShort(): boolean {
    return this.#missing > 0;
  }

  /** Returns whether the store could take this much more without being short of space. */
  hasSpare(bytes: number): boolean {
    return this.#missing + bytes <= 0;
  }

  get #missing(): number {
    const { space } = this.#store;
    return Math.min(space.total * SHORT_SHARE, SHORT_BYTES_MAX) - this.#freeIn(space);
  }

  /**
   * Returns how many bytes of its log a group has space for. The groups give back what's missing in proportion to their sizes, and
   * their copies of kept values only count when nothing else is left in any of them.
   *
   * The last part of all logs stays, because the store reuses the files of so little, so deleting it would free nothing. The
   * exception is a small store that is full: after restarts, a few entries can keep several files there that are much larger.
   */
  logBytesMax(user: StoreUser): number {
    const missing = this.#missing;
    if (missing <= 0) return Number.POSITIVE_INFINITY;
    const { space } = this.#store;
    const reserved = reservedOf(space.total);
    const bytesMin = reserved < RESERVED_BYTES_MAX && this.#freeIn(space) <= 0 ? 0 : reserved;
    const all = this.#measured;
    const own = user.use;
    const before = all.uses.get(user);
    const logBytes = all.logBytes - (before?.logBytes ?? 0) + own.logBytes;
    const keptBytes = all.keptBytes - (before?.keptBytes ?? 0) + own.keptBytes;
    const wanted = Math.min(missing, logBytes - bytesMin);
    if (wanted <= 0) return Number.POSITIVE_INFINITY;
    const spare = logBytes - keptBytes;
    if (wanted <= spare) return own.logBytes - ((own.logBytes - own.keptBytes) * wanted) / spare;
    return own.keptBytes * (1 - (wanted - spare) / keptBytes);
  }

  get #measured(): Measured {
    const at = this.#clock.now();
    if (this.#lastMeasured !== null && at < this.#lastMeasured.at + MEASURED_MS) return this.#lastMeasured;
    const uses = new Map(Array.from(this.#users.keys(), (user) => [user, user.use]));
    const all = [...uses.values()].sort((one, other) => other.keptBytes - one.keptBytes);
    this.#lastMeasured = {
      at,
      uses,
      logBytes: all.reduce((sum, { logBytes }) => sum + logBytes, 0),
      keptBytes: all.reduce((sum, { keptBytes }) => sum + keptBytes, 0),
      largest: all.filter(({ canShrink }) => canShrink).slice(0, NAMED_GROUPS_MAX),
    };
    return this.#lastMeasured;
  }

  /**
   * Returns whether there is space for all waiting commands. Each byte is written twice: to the log and to a
   * checkpoint.
   */
  hasRoomFor(bytes: number): boolean {
    return this.free > 2 * bytes;
  }

  /** Returns which kinds of commands still fit after `bytes` more are written. */
  roomFor(bytes: number): Room {
    if (this.hasRoomFor(bytes)) return ROOM.all;
    this.#repayMoves();
    const above = this.#aboveLow;
    // Whatever was trimmed since doesn't count.
    const spent = above > 0 ? -above : Math.min(this.#spentBytes, LOG_FACTOR * this.#measured.logBytes);
    return ENDS.filter((end) => spent + bytes < end * this.#portionBytes).length;
  }

  /** Called with what an earlier process had spent. Only deletes and renewals stay refused, so a restart never leaves the operator stuck. */
  continueFrom(spentBytes: number): void {
    this.#spentBytes = Math.max(this.#spentBytes, Math.min(spentBytes, ENDS[0] * this.#portionBytes));
  }

  get spentBytes(): number {
    return this.#spentBytes;
  }

  /**
   * The size of pages in a store that's short of space. Each of a store's files begins with a copy of every group's last record, and a small
   * store has small files. So large pages would take noticeably more space than the records that they replace.
   */
  get pageBytesMax(): number {
    return this.isShort ? this.#store.space.total * SHORT_PAGE_SHARE : Number.POSITIVE_INFINITY;
  }

  /** Returns whether a page of this size can borrow its space from the reserve. */
  canLend(bytes: number): boolean {
    const { total, free } = this.#store.space;
    return free - bytes > LENT_DOWN_TO_SHARE * reservedOf(total);
  }

  /**
   * Returns whether no other group has older records that wait to be moved. Groups share the files of a store, so a file only becomes free
   * when all of them have passed it. A group that ran ahead would borrow the space that the others need to catch up.
   */
  isNextToMove(user: StoreUser): boolean {
    const own = user.heldSinceMs;
    return own === Infinity || [...this.#users.keys()].every(({ heldSinceMs }) => heldSinceMs >= own);
  }

  /** Called for each entry of any group. `isMove`: it has a page of streams, and little else. */
  wrote(valueBytes: number, isMove = false): void {
    this.#repayMoves();
    if (this.#aboveLow > 0) {
      this.#spentBytes = 0;
      return;
    }
    if (isMove && this.canLend(0)) return;
    const portion = this.#portionBytes;
    const spent = this.#spentBytes;
    // The first value was admitted before the shortage. Later ones can be under way before their proposer knows the level here, so a
    // large one only uses up the present level, and never the last.
    const end = portion * (ENDS.find((each) => spent < each * portion) ?? 0);
    const next = spent === 0 || end === this.lastReserveBytes ? spent : spent + valueBytes;
    this.#spentBytes = Math.max(spent, Math.min(next + ENTRY_BYTES, end));
    if (isMove) this.#overdrawnBytes += this.#spentBytes - spent;
  }

  /** Without this, a node that trims later than the proposer would refuse the rest of the round, and stay full forever. */
  #repayMoves(): void {
    if (this.#overdrawnBytes === 0 || !this.canLend(0)) return;
    this.#spentBytes -= this.#overdrawnBytes;
    this.#overdrawnBytes = 0;
  }

  /** How much a process writes after the reserve has run low. */
  get lastReserveBytes(): number {
    return ENDS[3] * this.#portionBytes;
  }

  get #portionBytes(): number {
    return Math.min(reservedOf(this.#store.space.total) * PORTION_SHARE, PORTION_BYTES_MAX);
  }

  get #aboveLow(): number {
    const { total, free } = this.#store.space;
    return free - LOW_SHARE * reservedOf(total);
  }

  get #isNearlyFull(): boolean {
    const { total, free } = this.#store.space;
    return this.isShort || free < (1 - WARNING_SHARE) * total;
  }

  /** Returns whether the store is nearly full, and a log of this size is a noticeable part of it. */
  isFilledBy(logBytes: number): boolean {
    return this.#isNearlyFull && logBytes >= NEGLIGIBLE_SHARE * this.#store.space.total;
  }

  /** Returns what the operator must know about the space, or null. Only streams of `group` are named. */
  warning(group?: string): string | null {
    const { total, free } = this.#store.space;
    const { isShort } = this;
    if (!this.#isNearlyFull) return null;
    if (this.free <= 0) return this.explain(group);
    if (this.#measured.keptBytes >= NEGLIGIBLE_SHARE * total) {
      const percent = Math.floor(100 * (1 - free / total));
      return `the store is nearly full (${percent} %): only ${this.#left} are left, and kept values aren't deleted to make space; ${this.remedies(group)}`;
    }
    if (!isShort) return null;
    return `the store is nearly full: only ${this.#left} are left, so old changes of keys, locks and other state are deleted early; ${this.#moreSpace}`;
  }

  /** Says what the store still has room for, and what helps. */
  explain(group?: string): string {
    const room = this.roomFor(0);
    if (room >= ROOM.deletes)
      return `the store is full: only ${this.#left} are left, for operations that free space; ${this.remedies(group)}`;
    if (room === ROOM.none)
      return `the store is full, and has used up its last reserve; ${this.#moreSpace}, or restart this node and shorten the retention`;
    const accepted = `changes of the retention and of members, and removals of groups${room >= ROOM.removals ? ' and streams' : ''}`;
    return `the store is full, and its last reserve is only for ${accepted}; ${this.remedies(group, 'remove a group')}`;
  }

  remedies(asking: string | undefined, removal = 'delete data'): string {
    const { largest } = this.#measured;
    const [first] = largest;
    if (first === undefined) return `${removal}, or ${this.#moreSpace}`;
    const sizes = largest.map(({ group, keptBytes }) => `group ${group} keeps ${sizeOf(keptBytes)}`).join(', ');
    return `${removal}, ${this.#moreSpace}, or shorten the retention (${sizes}): ${first.advice(first.group === asking)}`;
  }

  get #left(): string {
    const { total, free } = this.#store.space;
    const [left, all] = [free, total].map((bytes) => Math.max(0, Math.floor(bytes / MEGABYTE)));
    return `${left} of ${all} MB`;
  }

  get #moreSpace(): string {
    return this.#store.kind === 'redis' ? 'raise maxmemory (CONFIG SET maxmemory, and in redis.conf)' : 'add space';
  }
}

function reservedOf(total: number): number {
  return Math.min(total * RESERVED_SHARE, RESERVED_BYTES_MAX);
}
