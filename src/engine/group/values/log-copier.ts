// Decides which part of the log this node stores. It copies the older log from the others, newest first, while the node votes, and
// replaces holes and damaged records. The stored log stays one range, so a restart continues where it ends, and a source that trims
// needs to keep nothing for it.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId } from '../../../core/ids.js';
import { InvariantBroken } from '../../../core/invariant.js';
import { TEACH_BYTES_MAX } from '../../../core/limits.js';
import type { InstanceRange } from '../../log-store.js';
import { END_OF_LOG, rangeAt } from '../../ranges.js';
import { ReadAhead } from '../copying/read-ahead.js';
import type { GroupComponents } from '../group-components.js';
import type { GroupHealth } from '../guards/group-health.js';
import type { ProgressReports } from '../guards/progress-reports.js';
import { isChain } from '../log/checksum.js';
import type { DetachedLog } from './detached-log.js';
import type { KeptValues } from './kept-values.js';
import type { OwnLog } from './own-log.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'capacity' | 'clock' | 'fatal' | 'id' | 'logCache' | 'loop' | 'self' | 'store' | 'trace' | 'tracker'
>;

/** Pause after an attempt that copied nothing. Doubles up to the maximum, which is longer if only holes are left. */
const RETRY_MS = 100;
const RETRY_MS_MAX = 2000;
const HOLES_RETRY_MS_MAX = 60_000;
const NOT_CUT = -1;

export class LogCopier {
  readonly #group: Uses;
  readonly #health: GroupHealth;
  readonly #values: KeptValues;
  readonly #own: OwnLog;
  readonly #detached: DetachedLog;
  readonly #progress: ProgressReports;
  /** Returns the first instance that this node is about to copy, or that a restart, a backup or a transfer needs. */
  readonly #firstNeeded: () => InstanceId;
  #isCopying = false;
  #pauseMs = RETRY_MS;
  /** Set during a pause. */
  #endPause: (() => void) | null = null;
  /** The highest instance that the log was trimmed to during the current attempt, or END_OF_LOG if a checkpoint replaced it. */
  #cutAt: InstanceId = NOT_CUT;
  /** Trims that may not have reached the store. They aren't ordered with commits. */
  #trims = 0;
  #isClosed = false;

  constructor(
    group: Uses,
    health: GroupHealth,
    values: KeptValues,
    own: OwnLog,
    detached: DetachedLog,
    progress: ProgressReports,
    firstNeeded: () => InstanceId,
  ) {
    this.#group = group;
    this.#health = health;
    this.#values = values;
    this.#own = own;
    this.#detached = detached;
    this.#progress = progress;
    this.#firstNeeded = firstNeeded;
  }

  close(): void {
    this.#isClosed = true;
    this.#endPause?.();
  }

  /** Moves the beginning of the stored log behind a checkpoint whose state was just installed. Resolves when that is on disk. */
  beginAt(instance: InstanceId): Promise<void> {
    if (this.#values.firstValue < this.#detached.chosenEnd) return this.#detached.detach(instance);
    this.#detached.forgetBelow(instance);
    return this.#group.loop.writeDurably({ type: 'begin', instance });
  }

  /** Called when a checkpoint has replaced the log. */
  installed(): void {
    this.#cutAt = END_OF_LOG;
    this.#values.forgetBelow(this.#values.firstKept);
    this.retry();
  }

  /** Deletes the log below this instance. Values that the retention keeps can still be read, and are copied again when they fit. */
  trim(before: InstanceId): Promise<void> {
    this.#group.logCache.beginsAt(before);
    this.#values.forgetBelow(Math.min(before, this.#values.firstValue));
    this.retry();
    return this.freeSpace(before);
  }

  /** Lets the store delete what this node has no use for. */
  async freeSpace(before = this.#firstNeeded()): Promise<void> {
    const { id, store } = this.#group;
    this.#detached.forgetBelow(before);
    this.#cutAt = Math.max(this.#cutAt, before);
    this.#trims++;
    try {
      await store.trim(id, before);
    } finally {
      this.#trims--;
    }
  }

  /** Begins to copy what this node lacks. */
  consider(): void {
    if (this.#isCopying || this.#isDone) return;
    this.#isCopying = true;
    void this.#copy();
  }

  /** Like `consider`, but also ends a pause. Called when another member might have what this node lacks. */
  retry(): void {
    this.#pauseMs = RETRY_MS;
    this.#endPause?.();
    this.consider();
  }

  get #isDone(): boolean {
    return this.#isClosed || (this.#values.isComplete && this.#values.unreadable.length === 0);
  }

  /** If the store failed during the installation of a checkpoint, its log ends before the one in memory begins. */
  get #mayWrite(): boolean {
    const { logCache, loop } = this.#group;
    return !this.#isClosed && (loop.replica?.open ?? -1) >= logCache.firstKept && !this.#health.isCorrupt;
  }

  async #copy(): Promise<void> {
    const { clock, fatal, trace } = this.#group;
    const source = new ReadAhead(async (from, limit) => {
      const found = await this.#values.find(from, limit, TEACH_BYTES_MAX);
      return 'isLost' in found ? [] : found;
    }, clock);
    while (!this.#isDone) {
      this.#report();
      const hasAdvanced = await this.#advance(source).catch((error: unknown) => {
        if (error instanceof InvariantBroken) fatal(error);
        if (!this.#isClosed) trace({ name: 'fetch-failed', level: 'warn', fields: { reason: String(error) } });
        return false;
      });
      if (hasAdvanced) this.#pauseMs = RETRY_MS;
      else if (!this.#isDone) await this.#pause();
      await this.#freeDetached();
    }
    this.#isCopying = false;
    if (!this.#isClosed) this.#report();
  }

  #pause(): Promise<void> {
    const ms = this.#pauseMs;
    this.#pauseMs = Math.min(2 * ms, this.#values.isComplete ? HOLES_RETRY_MS_MAX : RETRY_MS_MAX);
    this.#report();
    return new Promise((resolve) => {
      const timer = this.#group.clock.after(ms, () => this.#endPause?.());
      this.#endPause = () => {
        this.#endPause = null;
        timer.cancel();
        resolve();
      };
    });
  }

  #report(): void {
    const { clock, self, tracker } = this.#group;
    const { missingBytes } = this.#values;
    if (missingBytes === 0 && tracker.missingBytesAt(self) === 0) return;
    tracker.lacks(self, missingBytes);
    this.#progress.advanced(clock.now());
  }

  /** Deletes detached entries that the retention has ended. */
  async #freeDetached(): Promise<void> {
    const { logCache, trace } = this.#group;
    const before = Math.min(this.#firstNeeded(), logCache.firstKept);
    if (!this.#mayWrite || (this.#detached.ranges[0]?.first ?? before) >= before) return;
    await this.freeSpace(before).catch((error: unknown) => {
      trace({ name: 'trim-failed', level: 'warn', fields: { before, reason: String(error) } });
    });
  }

  /** Returns false if the next attempt should wait. */
  async #advance(source: ReadAhead): Promise<boolean> {
    const values = this.#values;
    if (!this.#mayWrite) return false;
    if (!values.isComplete && ((await this.#joinDetached()) || (await this.#extend(source)))) {
      // A longer retention must not bring back what this node didn't copy.
      if (values.isComplete) values.forgetBelow(values.firstKept);
      return true;
    }
    let hasFilled = false;
    for (const range of values.unreadable.toReversed()) hasFilled = (await this.#fill(range, source)) || hasFilled;
    return hasFilled;
  }

  /** Returns whether a detached range ended where the log began, and is now a part of it. */
  async #joinDetached(): Promise<boolean> {
    const end = this.#group.logCache.firstInStore;
    this.#cutAt = NOT_CUT;
    const range = rangeAt(this.#detached.ranges, end - 1);
    if (range === undefined) return false;
    const { entries, lacks } = await this.#own.holding(end - 1, 1);
    await this.#mustLeadTo(end, entries);
    // The last readable entry is written again, because a store's log ends with its newest record, and may not have one yet.
    const last = lacks !== null && lacks.first > range.first ? await this.#own.read(lacks.first - 1, 1, 1) : entries;
    return this.#beginEarlier({ first: range.first, end }, last, []);
  }

  /** Stores the entries before the log, or passes a hole there. Returns whether the log now begins earlier. */
  async #extend(source: ReadAhead): Promise<boolean> {
    const { capacity, logCache } = this.#group;
    const values = this.#values;
    const [before, end] = [logCache.firstKept, logCache.firstInStore];
    this.#cutAt = NOT_CUT;
    // Copying only a part would make the disk short of space, so that it would be deleted again.
    if (!capacity.hasSpare(values.missingBytes) || end > logCache.lastChosen + 1) return false;
    const page = [...(await source.before(values.firstKept, before))];
    const holes = page.length === 0 ? await this.#holeBefore(before) : [];
    const first = page[0]?.instance ?? holes[0]?.first;
    if (first === undefined) return false;
    // These were learned again, and are only in memory.
    if (end > before) page.push(...(await logCache.read(before, end - before, Number.POSITIVE_INFINITY)));
    await this.#mustLeadTo(end, page);
    return this.#beginEarlier({ first, end }, page, holes);
  }

  /** Doesn't wait for a member that is down if there are older entries to copy, because a hole can be filled later. */
  async #holeBefore(end: InstanceId): Promise<readonly InstanceRange[]> {
    const found = await this.#values.find(end - 1, 1, 1);
    if (!('isLost' in found) || found.first >= end) return [];
    return found.isLost || found.first > this.#values.firstKept ? [{ first: found.first, end }] : [];
  }

  /** Adds this range to the log, unless the log was cut earlier in this attempt. */
  async #beginEarlier(
    { first, end }: InstanceRange,
    entries: readonly Entry[],
    holes: readonly InstanceRange[],
  ): Promise<boolean> {
    const { logCache } = this.#group;
    if (this.#cutAt !== NOT_CUT || this.#trims > 0 || !this.#mayWrite) return false;
    await this.#own.write(entries, holes, { type: 'extend', instance: first, before: end });
    // A trim may have started during the write. The part of the range that it spares is in the store, whichever got there first.
    const begin = Math.max(first, this.#cutAt);
    if (begin < logCache.firstKept) logCache.extended(begin);
    // If the trim got there first, the write has undone it.
    if (first < begin && begin <= end) await this.freeSpace(begin);
    return true;
  }

  /** Stores what any member has of this unreadable range. Returns whether there was anything. */
  async #fill(range: InstanceRange, source: ReadAhead): Promise<boolean> {
    const { capacity } = this.#group;
    const values = this.#values;
    // This finds the damaged neighbours of a damaged record.
    const { lacks } = await this.#own.holding(range.first, 1);
    const first = Math.max(values.firstKept, Math.min(range.first, lacks?.first ?? range.first));
    let hasFilled = false;
    // A store that is short of space is repaired, too, because its copy may be needed.
    for (
      let { end } = range;
      end > first && this.#mayWrite && capacity.hasRoomFor(values.bytesOf([{ first, end }]));
    ) {
      const page = await source.before(first, end);
      const found = page.length > 0 ? page : await values.find(end - 1, 1, 1);
      if ('isLost' in found) {
        end = Math.min(found.first, end - 1);
        continue;
      }
      await this.#mustLeadTo(end, found);
      end -= found.length;
      // The disk may have returned them in the meantime.
      if (!this.#mayWrite || !found.some(({ instance }) => rangeAt(this.#own.unreadable, instance))) continue;
      await this.#own.write(found, []);
      hasFilled = true;
    }
    return hasFilled;
  }

  /** Throws unless the checksums show that these are the entries before `end`. Before a hole, they only have to fit each other. */
  async #mustLeadTo(end: InstanceId, page: readonly Entry[]): Promise<void> {
    const { replica } = this.#group.loop;
    const last = page.at(-1);
    if (last === undefined) return;
    const fits =
      replica?.open === end
        ? isChain(page) && last.checksum === replica.checksum
        : isChain([...page, ...(await this.#own.read(end, 1, 1))]);
    if (!fits) throw new Error(`the instances before ${end} do not match the log of this node`);
  }
}
