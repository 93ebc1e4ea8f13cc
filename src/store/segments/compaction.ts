// Frees disk space while commits continue. A segment is deleted once the log needs none of its records. If a few records keep
// many segments, such as those of an idle group, they are copied to the current segment.
import { messageOf } from '../../base/message-of.js';
import type { GroupId, InstanceId } from '../../core/ids.js';
import type { InstanceRange, Space } from '../../engine/log-store.js';
import { type Disk, isMissing } from './disk.js';
import type { CopiedRecord, GroupStates } from './group-states.js';
import type { LogReader } from './log-reader.js';
import { type LogWriter, SEGMENTS_KEPT } from './log-writer.js';
import { Mutex } from './mutex.js';
import type { Quota } from './quota.js';
import { positionsFile, type Segment, segmentFile } from './segment.js';
import type { SegmentFiles } from './segment-files.js';
import type { SegmentMap } from './segment-map.js';
import type { SegmentSizes } from './segment-sizes.js';

const COPY_BYTES = 1024 * 1024;
/** Groups share segments, so what one has trimmed only becomes free when the records of the others are copied. */
const WASTE_FACTOR = 2;
const TIGHT_WASTE_FACTOR = 1.2;
const TIGHT_SHARE = 1 / 4;
const TIGHT_BYTES_MAX = 2 * 1024 ** 3;
/** While space is short, a segment is copied if the log needs less than this share of it. Each start leaves such a segment. */
const SPARSE_SHARE = 1 / 2;
/** A start adds one segment, so it's enough if it waits for this many to go. */
const SEGMENTS_AT_START = 3;
/** Under a quota or on a full disk, copies may use this share of the free space. Deletes and checkpoints need the rest. */
const COPY_SHARE = 1 / 2;

/** The log of one opening of the store. */
export interface OpenLog {
  readonly state: GroupStates;
  /** Ascending. The writer adds segments, and compaction removes them. */
  readonly segments: Segment[];
  readonly map: SegmentMap;
  readonly reader: LogReader;
  readonly writer: LogWriter;
  readonly files: SegmentFiles;
  readonly sizes: SegmentSizes;
}

/** What compaction needs from its store. */
export interface CompactedStore {
  readonly disk: Disk;
  readonly quota: Quota;
  space(): Space;
  refreshSpace(): Promise<void>;
  /** Runs a write between two commits. If it fails, the store must be reopened. */
  write(work: () => Promise<void>): Promise<void>;
}

export class Compaction {
  readonly #log: OpenLog;
  readonly #store: CompactedStore;
  /** Held by a pass, and by each step of `rewriteAll`, so that a trim only waits for one step. */
  readonly #mutex = new Mutex();
  /** Caches `keptBytes` for closed segments that the log needs, so that a pass only examines those that have changed. */
  readonly #needed = new Map<Segment, number>();
  /** The first instance of each group when that cache was last updated. */
  readonly #firsts = new Map<GroupId, InstanceId>();
  /** What the last two trims of each group have deleted. */
  readonly #trims = new Map<GroupId, readonly InstanceRange[]>();
  /** The files of segments with lower numbers aren't reused, because their bytes must leave the disk. */
  #reusedFrom = 0;
  #running: Promise<void> | null = null;
  #failure: string | null = null;
  #wasTight = false;
  #isStopped = false;

  constructor(log: OpenLog, store: CompactedStore) {
    this.#log = log;
    this.#store = store;
  }

  /** Why the last pass failed, or null. */
  get failure(): string | null {
    return this.#failure;
  }

  /** Starts a pass in the background, unless one is running. */
  start(segmentsMax = Number.POSITIVE_INFINITY): void {
    if (this.#isStopped) return;
    this.#running ??= this.#mutex
      .run(() => this.#pass(segmentsMax))
      .then(
        () => this.#ended(null),
        (error: unknown) => this.#ended(messageOf(error)),
      );
  }

  /** Called at each opening. On a full disk, it waits for some space, because a process that keeps crashing might never finish a pass. */
  async opened(): Promise<void> {
    if (this.#isShort()) {
      this.start(SEGMENTS_AT_START);
      await this.#running;
    }
    this.start();
  }

  /** Called after each commit, because the unused ends of large segments may be all the space there is. */
  startIfShortOfSpace(): void {
    const isTight = this.#isTight();
    if (this.#store.quota.isReached || (isTight && !this.#wasTight)) this.start();
    this.#wasTight = isTight;
  }

  /** Resolves after a pass that began after this call, because a running one may have missed what was just trimmed. */
  async run(): Promise<void> {
    await this.#running;
    this.start();
    await this.#running;
  }

  /** Resolves when the running pass has ended. No other one begins, because the next opening owns the files. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    await this.#mutex.idle;
  }

  /**
   * Replaces all files that the log has used so far with new ones, which only get the records that it needs. Throws if a segment
   * must stay. Only one call may run at a time.
   */
  async rewriteAll(): Promise<void> {
    const { files, segments, writer } = this.#log;
    await this.#store.write(async () => {
      this.#reusedFrom = (segments.at(-1)?.number ?? 0) + 1;
      await files.removeSpares();
    });
    const damaged = new Set<Segment>();
    while (await this.#mutex.run(() => this.#rewriteOldest(damaged)));
    // Otherwise damage in the last copies would look like an interrupted write.
    await this.#store.write(() => writer.mark('flush'));
    const stayed = segments.filter(({ number }) => number < this.#reusedFrom);
    if (stayed.length > 0) throw this.#unreadableIn(stayed);
  }

  /** Takes one step of `rewriteAll`. Returns false if none is left. */
  async #rewriteOldest(damaged: Set<Segment>): Promise<boolean> {
    const { segments, sizes, writer } = this.#log;
    if (this.#isStopped) throw new Error('the store was closed or reopened');
    await writer.saved;
    this.#forgetChanged();
    // Without an index its end is checked against the segment that follows.
    const oldest = segments.find((segment) => !damaged.has(segment) || !segment.isIndexed);
    if (oldest === undefined || oldest.number >= this.#reusedFrom || damaged.has(oldest)) return false;
    const isRecent = segments.slice(-SEGMENTS_KEPT).includes(oldest);
    if (isRecent || this.#neededIn(oldest).next().done !== true) {
      const copiedBytes = isRecent ? 0 : this.#keptBytes(oldest);
      await this.#store.refreshSpace();
      // Either can begin a segment.
      const bytes = copiedBytes + sizes.segmentBytes;
      if (this.#store.space().free < bytes || !(await this.#hasRoomFor(copiedBytes))) {
        const needed = `the store needs ${Math.ceil(bytes / 1024 ** 2)} MB of free space to copy the values that it keeps`;
        throw new Error(
          `${segmentFile(oldest.number)} and later files stay, because ${needed}; add space, or shorten the retention`,
        );
      }
    }
    if (isRecent) await this.#store.write(() => writer.beginNext());
    else await this.#rewrite(oldest, damaged);
    return true;
  }

  #unreadableIn(stayed: readonly Segment[]): Error {
    const [oldest] = stayed as [Segment];
    const [record] = this.#neededIn(oldest);
    const files = `${segmentFile(oldest.number)}${stayed.length > 1 ? ` and ${stayed.length - 1} more files stay` : ' stays'}`;
    const what =
      record === undefined ? 'a record' : `the record of instance ${record[1]} of group ${record[0].split('.', 1)[0]}`;
    const remedy =
      'if another member has it, take a checkpoint of that group here, restart this node, and read the log through it with paxmesh feed --from earliest; otherwise wait until the retention ends that instance';
    return new Error(`${files}, because ${what} is still kept but can't be read, so it can't be copied; ${remedy}`);
  }

  #ended(failure: string | null): void {
    this.#failure = failure;
    this.#running = null;
  }

  async #pass(segmentsMax: number): Promise<void> {
    const { segments, writer } = this.#log;
    // Later segments hold the copies of this pass. Large records may need as many segments as before, so it would never end.
    const lastNumber = segments.at(-1)?.number ?? 0;
    /** These stay until their damaged records are trimmed or repaired, because the disk might return them after all. */
    const damaged = new Set<Segment>();
    for (let count = 0; count < segmentsMax; count++) {
      await writer.saved;
      this.#forgetChanged();
      const unneeded = this.#findUnneeded();
      if (unneeded !== null) {
        await this.#remove(unneeded);
        continue;
      }
      const sparse = this.#isShort() ? await this.#findSparse(lastNumber, damaged) : null;
      if (sparse !== null) {
        await this.#rewrite(sparse, damaged);
        continue;
      }
      const oldest = segments.slice(0, -SEGMENTS_KEPT).find((segment) => !damaged.has(segment));
      if (oldest === undefined || oldest.number > lastNumber || !this.#isWasteful()) return;
      if (!(await this.#hasRoomFor(this.#keptBytes(oldest)))) return;
      await this.#rewrite(oldest, damaged);
    }
  }

  /** Copies what the log needs of a segment, and removes it. Adds it to `damaged` instead if a record can't be read. */
  async #rewrite(oldest: Segment, damaged: Set<Segment>): Promise<void> {
    await this.#copyRecordsOf(oldest);
    if (this.#neededIn(oldest).next().done === true) await this.#remove(oldest);
    else damaged.add(oldest);
  }

  #forgetChanged(): void {
    const { map, state } = this.#log;
    for (const group of state.groups.keys()) {
      const [former, first] = [this.#firsts.get(group) ?? 0, this.#firstOf(group)];
      if (first === former) continue;
      this.#firsts.set(group, first);
      const range = { first: Math.min(former, first), end: Math.max(former, first) };
      // The sizes include replaced records, which the map doesn't list.
      for (const segment of this.#needed.keys())
        if (segment.positions.overlaps(group, range)) this.#needed.delete(segment);
      this.#trims.set(group, [...(this.#trims.get(group) ?? []).slice(-1), range]);
    }
    for (const segment of map.changed) this.#needed.delete(segment);
    map.changed.clear();
  }

  /** Returns the oldest segment whose records were all trimmed or written again later, or null. */
  #findUnneeded(): Segment | null {
    for (const segment of this.#log.segments.slice(0, -SEGMENTS_KEPT)) {
      if (!this.#needed.has(segment)) {
        if (this.#neededIn(segment).next().done === true) return segment;
        this.#needed.set(segment, this.#keptBytes(segment));
      }
      // Without an index its end is checked against the segment that follows.
      if (!segment.isIndexed) return null;
    }
    return null;
  }

  /** Returns the oldest segment that is mostly unused, and whose records fit into the free space, or null. */
  async #findSparse(lastNumber: number, damaged: ReadonlySet<Segment>): Promise<Segment | null> {
    // This includes what the reserve lacks, which can only return after these segments have gone.
    const { free } = await this.#store.quota.space();
    for (const segment of this.#log.segments.slice(0, -SEGMENTS_KEPT)) {
      if (segment.number > lastNumber) break;
      const keptBytes = this.#keptBytes(segment);
      const isSparse = keptBytes < SPARSE_SHARE * segment.size && !damaged.has(segment) && !this.#isShrinking(segment);
      if (isSparse && keptBytes <= COPY_SHARE * free && (await this.#hasRoomFor(keptBytes))) return segment;
      if (!segment.isIndexed) break;
    }
    return null;
  }

  /**
   * Returns whether some group is being trimmed through this segment in small steps, as it is while a full store moves its values. The next
   * trims will probably empty the segment then. Copies of its records would become waste among the new pages, until no space is left.
   */
  #isShrinking({ positions }: Segment): boolean {
    for (const [group, trims] of this.#trims)
      if (trims.length === 2 && trims.every((range) => positions.overlaps(group, range))) return true;
    return false;
  }

  /** Returns whether closed segments use much more than their remaining records, plus the segments that always stay. */
  #isWasteful(): boolean {
    const { segments, sizes } = this.#log;
    const closed = segments.slice(0, -1);
    const usedBytes = closed.reduce((sum, { size }) => sum + size, 0);
    const keptBytes = closed.reduce((sum, segment) => sum + this.#keptBytes(segment), 0);
    const slackBytes = SEGMENTS_KEPT * sizes.segmentBytes;
    if (segments.length <= SEGMENTS_KEPT) return false;
    if (usedBytes > WASTE_FACTOR * keptBytes + slackBytes) return true;
    if (!this.#isTight()) return false;
    // Large records leave the end of each segment unused, and would do so again if they were copied. That would only use up the space.
    const writtenBytes = closed.reduce((sum, segment) => sum + this.#filledBytes(segment), 0);
    return writtenBytes > TIGHT_WASTE_FACTOR * keptBytes + slackBytes;
  }

  /** Estimates the size of all records in a segment. If it's from a time when segments were larger, all of it counts. */
  #filledBytes({ positions, size }: Segment): number {
    if (size > 2 * this.#log.sizes.segmentBytes) return size;
    let bytes = 0;
    for (const group of positions.groups) bytes += positions.bytesFrom(group, 0);
    return bytes;
  }

  /** Returns whether space is worth more than the time to copy records, and still suffices for the copies. */
  #isTight(): boolean {
    return this.#isShort() && this.#store.space().free > SEGMENTS_KEPT * this.#log.sizes.segmentBytes;
  }

  #isShort(): boolean {
    const { total, free } = this.#store.space();
    return free < Math.min(total * TIGHT_SHARE, TIGHT_BYTES_MAX);
  }

  async #hasRoomFor(copiedBytes: number): Promise<boolean> {
    const { quota } = this.#store;
    // After the quota was lifted, nothing says how much is free.
    if (!quota.isReached) return !quota.isSmall || copiedBytes <= this.#log.sizes.segmentBytes;
    // The last known value may be from before the quota was reached.
    const { free } = await quota.space();
    return quota.isReached && copiedBytes <= COPY_SHARE * free;
  }

  /** Copies the records that only this segment has. Leaves out damaged ones. */
  async #copyRecordsOf(segment: Segment): Promise<void> {
    let portion: CopiedRecord[] = [];
    let bytes = 0;
    for await (const record of this.#log.reader.records(this.#neededIn(segment))) {
      if (record === null) continue;
      portion.push({ ...record.entry, content: record.content });
      bytes += record.content.length;
      if (bytes < COPY_BYTES) continue;
      await this.#copy(portion, segment);
      portion = [];
      bytes = 0;
    }
    await this.#copy(portion, segment);
  }

  #copy(records: readonly CopiedRecord[], source: Segment): Promise<void> {
    const { reader, writer } = this.#log;
    // They may have been trimmed or written again since they were read.
    const isNeeded = ({ group, instance }: CopiedRecord) =>
      instance >= this.#firstOf(group) && reader.segmentOf(group, instance) === source;
    return this.#store.write(() => writer.copy(records.filter(isNeeded)));
  }

  #remove(segment: Segment): Promise<void> {
    const { segments, map, reader, files, writer } = this.#log;
    return this.#store.write(async () => {
      // Its index may just be written again.
      await writer.saved;
      segments.splice(segments.indexOf(segment), 1);
      map.remove(segment);
      this.#needed.delete(segment);
      await reader.files.close(segment);
      // A spare file doesn't count as free, so it wouldn't repay the space that a full store has borrowed for its moves.
      const isReused = segment.number >= this.#reusedFrom && !(this.#isShort() && this.#isShrinking(segment));
      // Without its index the segment would need the one that follows, which may be gone.
      try {
        if (!isReused) await this.#store.disk.remove(segmentFile(segment.number));
        else await files.recycle(segment.number);
      } catch (error) {
        if (!isMissing(error)) throw error;
      }
      if (segment.isIndexed) await this.#store.disk.remove(positionsFile(segment.number));
      await this.#store.refreshSpace();
    });
  }

  /** Estimates the size of the records in a segment that are not trimmed. */
  #keptBytes(segment: Segment): number {
    const cached = this.#needed.get(segment);
    if (cached !== undefined) return cached;
    const { positions } = segment;
    let bytes = 0;
    for (const group of positions.groups) bytes += positions.bytesFrom(group, this.#firstOf(group));
    return bytes;
  }

  *#neededIn(segment: Segment): Generator<readonly [GroupId, InstanceId]> {
    for (const [group, { first, end }] of segment.positions.ranges()) {
      for (const extent of this.#log.map.within(group, Math.max(first, this.#firstOf(group)), end)) {
        if (extent.segment !== segment) continue;
        for (let instance = extent.first; instance < extent.end; instance++) yield [group, instance];
      }
    }
  }

  /** Returns the first instance whose record must stay. */
  #firstOf(name: GroupId): InstanceId {
    const group = this.#log.state.groups.get(name);
    return group?.detached[0]?.first ?? group?.first ?? 0;
  }
}
