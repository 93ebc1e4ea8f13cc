// Reads what this node's store has, and knows what it lacks. A record that can't be read is tried again with every read, and nothing
// is written in its place but its own value, so it's back as soon as the disk returns it.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId } from '../../../core/ids.js';
import { TEACH_BYTES_MAX, TEACH_ENTRIES_MAX } from '../../../core/limits.js';
import { clipRanges, type InstanceRange, type StoredGroup, type StoreWrite } from '../../log-store.js';
import type { LogReply } from '../../messages.js';
import { END_OF_LOG, rangeAt, rangesOf, unionOf, without } from '../../ranges.js';
import type { GroupComponents } from '../group-components.js';
import { countBeforeHole, holesIn, holesVariable } from '../log/holes.js';
import { RecordLost } from '../log/log-cache.js';
import type { DetachedLog } from './detached-log.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'logCache' | 'loop'>;

export type Holding = Pick<LogReply, 'entries' | 'lacks'>;

/** Records that are tried on each side of a damaged one. A longer run is found in several steps. */
const PROBES_MAX = 1000;

export class OwnLog {
  readonly #group: Uses;
  readonly #detached: DetachedLog;
  /** See log/holes.ts. */
  #holes: readonly InstanceRange[] = [];
  /** Records whose last read failed. */
  #damaged: readonly InstanceRange[] = [];

  constructor(group: Uses, detached: DetachedLog) {
    this.#group = group;
    this.#detached = detached;
  }

  /** Called each time the store was opened. */
  loaded(stored: StoredGroup): void {
    this.#detached.loaded(stored);
    const first = stored.detached?.[0]?.first ?? stored.firstKept;
    this.#holes = clipRanges(holesIn(stored.variables), { first, end: END_OF_LOG });
  }

  /** The parts of the log and of its detached ranges that this node knows it can't read. */
  get unreadable(): readonly InstanceRange[] {
    const all = unionOf(this.#holes, this.#damaged);
    return all.length === 0 ? all : this.#stored.flatMap((range) => clipRanges(all, range));
  }

  /** Oldest first. The last one is the log, which may be empty. */
  get #stored(): readonly InstanceRange[] {
    const { firstKept, lastChosen } = this.#group.logCache;
    return [...this.#detached.ranges, { first: firstKept, end: lastChosen + 1 }];
  }

  /** Like LogCache.read, but also reads detached ranges, and returns nothing for a hole or a damaged record. */
  async read(from: InstanceId, limit: number, bytesMax: number): Promise<readonly Entry[]> {
    const { logCache } = this.#group;
    const log = from < logCache.firstKept ? this.#detached : logCache;
    try {
      const entries = await log.read(from, countBeforeHole(this.#holes, from, limit), bytesMax);
      if (this.#damaged.length > 0) this.#damaged = without(this.#damaged, rangesOf(entries));
      return entries;
    } catch (error) {
      if (!(error instanceof RecordLost)) throw error;
      this.#damaged = unionOf(this.#damaged, [{ first: from, end: from + 1 }]);
      return [];
    }
  }

  /** Returns the entries from `from` on, or else what this store lacks around it. Throws if the store fails. */
  async holding(from: InstanceId, limit: number): Promise<Holding> {
    const absent = this.#absentAround(from);
    if (absent !== undefined) return { entries: [], lacks: absent };
    const entries = await this.read(from, Math.min(limit, TEACH_ENTRIES_MAX), TEACH_BYTES_MAX);
    // A read is also empty if the beginning of the log has moved in the meantime.
    if (entries.length > 0 || rangeAt(this.#damaged, from) === undefined) return { entries, lacks: null };
    let [first, end] = [from, from + 1];
    while (from - first < PROBES_MAX && first > 0 && (await this.#isDamaged(first - 1))) first--;
    while (end - from < PROBES_MAX && (await this.#isDamaged(end))) end++;
    return { entries, lacks: { first, end } };
  }

  async #isDamaged(instance: InstanceId): Promise<boolean> {
    if (this.#absentAround(instance) !== undefined) return false;
    return (await this.read(instance, 1, 1)).length === 0 && rangeAt(this.#damaged, instance) !== undefined;
  }

  /** Returns undefined if the store should have this instance, and null if it has it, but must replay its log before it can read it. */
  #absentAround(instance: InstanceId): InstanceRange | null | undefined {
    const stored = this.#stored;
    if (rangeAt(stored, instance) !== undefined) return rangeAt(this.#holes, instance);
    const next = stored.find(({ first }) => instance < first);
    const { chosenEnd } = this.#detached;
    if (next === undefined) return instance < chosenEnd ? null : { first: chosenEnd, end: END_OF_LOG };
    return { first: stored.findLast(({ end }) => end <= instance)?.end ?? 0, end: next.first };
  }

  /** Stores entries and new holes, in one flush with the other writes. Must not be called again before it has settled. */
  async write(entries: readonly Entry[], newHoles: readonly InstanceRange[], ...others: StoreWrite[]): Promise<void> {
    const written = rangesOf(entries);
    // A hole must be known before the log includes it, and stays one until its records are on disk.
    this.#holes = unionOf(this.#holes, newHoles);
    const holes = without(this.#holes, written);
    const writes = [...others, ...entries.map(recordOf), ...(this.#holes.length > 0 ? [holesVariable(holes)] : [])];
    await Promise.all(writes.map((write) => this.#group.loop.writeDurably(write)));
    this.#holes = holes;
    this.#damaged = without(this.#damaged, written);
  }
}

function recordOf({ instance, ballot, checksum, value }: Entry): StoreWrite {
  return { type: 'record', instance, ballot, chosen: true, checksum, value };
}
