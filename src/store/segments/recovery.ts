// Rebuilds the state of a store from its files. It writes nothing, so an inspection can use it too.
//
// The small state comes from the newest segment with an intact state frame, by replaying the frames from there on. Older segments
// only contribute the positions of their records, from their index or else from a scan.
//
// The hard part is to tell an interrupted write, which is harmless because it was never acknowledged, from lost data:
//
//   41  42  4#              The last frame is damaged, and nothing follows. It counts as torn, and is discarded.
//   41  4#  43              Frame 43 was written after 42 was synced, so 42 was damaged later.
//   41  42    watermark 43  The log looks complete, but it once reached 43, so its end is missing.
//   41  42  ????            The log ends at a bad sector, which might have several acknowledged frames, so that counts as a loss.
//
// If only an item's content is damaged, the frame's table still says which group is affected. A missing frame or table may have
// had a promise or a vote of any group, so all groups get `votesLost`. In an older segment, such a loss hides no promise, because
// later state frames repeat them. But the lost frame may have replaced a vote that is still readable: see `markLost`.
import type { StoreId } from '../../core/ids.js';
import { StoreUnusable } from '../../engine/errors.js';
import { PROTOCOLS } from '../../state/format/protocol.js';
import type { BadSectors } from './bad-sectors.js';
import { type Disk, isMissing } from './disk.js';
import { contentOf, type Entry, type FrameHeader, HEADER_BYTES, spanOf } from './frame.js';
import { type Found, type FoundFrame, FrameReader, follows, isSound, scan, soundContent } from './frame-reader.js';
import { type CopiedRecord, GroupStates } from './group-states.js';
import { LOST, Positions } from './positions.js';
import {
  decodeSegmentHeader,
  numberOf,
  positionsFile,
  SEGMENT_HEADER_BYTES,
  type Segment,
  seedOf,
  segmentFile,
  segmentNumbers,
} from './segment.js';
import { readWatermark } from './watermark.js';

const PIECE_BYTES = 1024 * 1024;
/** A large store has more indexes than a process can have open files. */
const OPEN_INDEXES_MAX = 64;

export interface Recovered {
  readonly identity: StoreId;
  readonly secret: number;
  /** Number of the last opening. */
  readonly epoch: number;
  readonly state: GroupStates;
  /** In ascending order, without empty files, which an interrupted start leaves behind. */
  readonly segments: readonly Segment[];
  readonly last: FrameHeader;
  /** The records of the last frame. After kill -9 they may be in the system's memory only, so they must be written again. */
  readonly lastRecords: readonly CopiedRecord[];
  /** Describes damage in the newest segment, or is null. */
  readonly defect: string | null;
}

interface Start {
  readonly header: { identity: StoreId; epoch: number; secret: number };
  readonly state: FoundFrame;
}

/**
 * Returns null when the directory holds no store. Throws StoreUnusable when the store is damaged beyond use. `acknowledged`: the
 * last flush that this process knows to have been on the disk.
 */
export async function recover(disk: Disk, sectors: BadSectors, acknowledged = 0): Promise<Recovered | null> {
  // Read the watermark first. If a node is writing, a later value could be ahead of the log that was read.
  const durableFlush = Math.max(acknowledged, await readWatermark(sectors));
  const files = await disk.list('');
  const numbers = segmentNumbers(files);
  for (let at = numbers.length - 1; at >= 0; at--) {
    const start = await startOf(disk, sectors, numbers[at] as number);
    if (start === null) continue;
    return new Recovery(disk, sectors, start, durableFlush).recover(
      numbers.slice(0, at),
      numbers[at] as number,
      numbers.slice(at + 1),
      files.flatMap((file) => numberOf(file, 'index') ?? []),
    );
  }
  for (const number of numbers) {
    if (!(await isBlank(disk, sectors, number)))
      throw unusable(disk, `the beginning of ${segmentFile(number)} is damaged`);
  }
  if (durableFlush > 0) throw unusable(disk, 'its log is missing');
  return null;
}

/**
 * Returns whether the store was last opened by a build with the same protocols, which has checked its formats. Each opening begins a
 * segment, so the newest header says that. It's false if there is no store.
 */
export async function wasChecked(disk: Disk, sectors: BadSectors): Promise<boolean> {
  const number = segmentNumbers(await disk.list('')).at(-1);
  if (number === undefined) return false;
  const block = await sectors.withFile(segmentFile(number), (file) => file.read(0, SEGMENT_HEADER_BYTES));
  return decodeSegmentHeader(block, number)?.writerProtocol === PROTOCOLS.newest;
}

function unusable(disk: Disk, what: string): StoreUnusable {
  const advice = `${disk.removal}, then readmit this node, or restore a backup if it is the only one`;
  return new StoreUnusable(`${disk.label} is damaged (${what}): ${advice}`);
}

class Recovery {
  readonly #disk: Disk;
  readonly #sectors: BadSectors;
  readonly #start: Start;
  /** The last flush that is known to have been on disk. The log must reach it. */
  readonly #durableFlush: number;
  readonly #state = new GroupStates();
  readonly #segments: Segment[] = [];
  #last: FrameHeader;
  #lastRecords: readonly CopiedRecord[] = [];
  #defect: string | null = null;

  constructor(disk: Disk, sectors: BadSectors, start: Start, durableFlush: number) {
    this.#disk = disk;
    this.#sectors = sectors;
    this.#start = start;
    this.#durableFlush = durableFlush;
    this.#last = start.state.header;
  }

  /**
   * `newest` is the last segment with a usable state frame. The `newer` ones have a torn or damaged beginning, but any frames in
   * them are still replayed. `indexed` lists the segments that have an index, even if their own file is missing.
   */
  async recover(
    older: readonly number[],
    newest: number,
    newer: readonly number[],
    indexed: readonly number[],
  ): Promise<Recovered> {
    // These run in parallel, because each one is a round trip on Redis.
    const sizeOf = async (number: number) => [number, await this.#disk.size(segmentFile(number))] as const;
    const sizes = new Map(await Promise.all([...older, newest, ...newer].map(sizeOf)));
    const indexes: (Positions | null)[] = [];
    while (indexes.length < older.length) {
      const numbers = older.slice(indexes.length, indexes.length + OPEN_INDEXES_MAX);
      indexes.push(...(await Promise.all(numbers.map((number) => this.#savedPositions(number)))));
    }
    const add = (number: number, positions: Positions | null, isIndexed: boolean): void => {
      if (positions === null) return;
      this.#segments.push({ number, positions, isIndexed, size: sizes.get(number) ?? 0 });
    };
    for (const [at, number] of older.entries()) {
      const index = indexes[at] ?? null;
      add(number, index ?? (await this.#readOlder(number, [...older.slice(at + 1), newest])), index !== null);
    }
    // The index of a missing file stays, so that its records can be read as soon as the file is back.
    for (const number of indexed) {
      if (number < newest && !sizes.has(number)) add(number, await this.#savedPositions(number), true);
    }
    this.#segments.sort((a, b) => a.number - b.number);
    for (const number of [newest, ...newer]) add(number, await this.#replayAll(number), false);
    const missing = this.#durableFlush - this.#last.flush;
    const end = this.#segments.at(-1);
    if (missing > 0 && end !== undefined)
      this.#recordLoss(end.positions, `the end of the log is missing (${missing} commits)`);
    this.#state.markVotesLostIfDamaged();
    if (this.#defect !== null) this.#state.markVotesLost(this.#defect);
    return {
      ...this.#start.header,
      state: this.#state,
      segments: this.#segments,
      last: this.#last,
      lastRecords: this.#lastRecords,
      defect: this.#defect,
    };
  }

  /** Returns null when the segment holds no frame. */
  async #replayAll(number: number): Promise<Positions | null> {
    const positions = new Positions();
    let isEmpty = true;
    for await (const found of this.#frames(number)) {
      isEmpty = false;
      if (found === 'gap') this.#recordLoss(positions, `${segmentFile(number)}: frames are missing`);
      else this.#replay(found, positions, number);
    }
    return isEmpty ? null : positions;
  }

  #replay(frame: FoundFrame, positions: Positions, number: number): void {
    this.#last = frame.header;
    // Leave out damaged records. The opening writes the last frame's records again, which would give them valid checksums.
    const sound = frame.entries?.filter((entry) => soundContent(frame, entry) !== null) ?? null;
    this.#lastRecords = recordsOf({ bytes: frame.bytes, entries: sound });
    if (frame.entries === null) {
      this.#recordLoss(positions, `${segmentFile(number)}: the frame at byte ${frame.position} fails its checksum`);
      return;
    }
    this.#state.replay(frame.entries, (entry) => soundContent(frame, entry));
    indexFrame(positions, frame.position, frame);
  }

  #recordLoss(positions: Positions, what: string): void {
    this.#defect ??= what;
    this.#state.loseNewest();
    markLost(positions, this.#segments);
  }

  /** Scans an older segment that has no index. Returns the positions of its records, or null if it has no frame. */
  async #readOlder(number: number, newer: readonly number[]): Promise<Positions | null> {
    const positions = new Positions();
    let last: FrameHeader | null = null;
    for await (const found of this.#frames(number)) {
      if (found === 'gap' || found.entries === null) markLost(positions, this.#segments);
      else indexFrame(positions, found.position, found);
      if (found !== 'gap') last = found.header;
    }
    if (last === null) return null;
    const following = await this.#firstFrame(newer);
    const isContinued = following !== null && (follows(following.header, last) || replaces(following.header, last));
    if (isContinued || last.role === 'end') return positions;
    // The next frame doesn't continue this segment. Either its end is lost, or compaction has deleted the segment that followed.
    // So the newest records so far count as lost, unless the next state frame confirms them by their checksums.
    markLost(positions, this.#segments, await this.#confirmedBy(following, [...this.#segments, { number, positions }]));
    return positions;
  }

  /** Returns the records in these segments that a later state frame names as the newest of their groups. */
  async #confirmedBy(
    state: FoundFrame | null,
    segments: readonly Pick<Segment, 'number' | 'positions'>[],
  ): Promise<readonly Entry[]> {
    const confirmed: Entry[] = [];
    for (const { kind, group, instance, sum } of state?.entries ?? []) {
      const segment = segments.findLast(({ positions }) => positions.get(group, instance) !== undefined);
      const position = segment?.positions.get(group, instance) ?? LOST;
      if (kind !== 'newest' || segment === undefined || position === LOST) continue;
      const entries = (await this.#frameAt(segment.number, position))?.entries;
      const found = entries?.findLast(
        (each) => each.kind === 'record' && each.group === group && each.instance === instance,
      );
      if (found?.sum === sum) confirmed.push(found);
    }
    return confirmed;
  }

  /** Returns the first frame in these segments, or null. */
  async #firstFrame(numbers: readonly number[]): Promise<FoundFrame | null> {
    for (const number of numbers) {
      const found = await this.#frameAt(number, SEGMENT_HEADER_BYTES);
      if (found !== null) return found;
    }
    return null;
  }

  #frameAt(number: number, position: number): Promise<FoundFrame | null> {
    return this.#sectors.withFile(segmentFile(number), (file) =>
      new FrameReader(file, this.#seed(number), HEADER_BYTES).frame(position),
    );
  }

  async #savedPositions(number: number): Promise<Positions | null> {
    const path = positionsFile(number);
    return this.#sectors
      .withFile(path, async (file) => {
        return Positions.decode(await file.read(0, await this.#disk.size(path)), this.#seed(number));
      })
      .catch((error: unknown) => {
        if (isMissing(error)) return null;
        throw error;
      });
  }

  /** Yields the frames, but not an unsound one at the end, because its write may have been interrupted. */
  async *#frames(number: number): AsyncGenerator<Found> {
    const { tearsWrites } = this.#disk.traits;
    const path = segmentFile(number);
    const file = await this.#sectors.open(path);
    try {
      let pending: Found | null = null;
      const reader = new FrameReader(file, this.#seed(number), PIECE_BYTES);
      for await (const found of scan(reader, SEGMENT_HEADER_BYTES, this.#disk.traits)) {
        if (pending !== null) yield pending;
        pending = found;
      }
      const last = pending === 'gap' ? null : pending;
      const isWhole = last !== null && isSound(last);
      if (pending !== null && (!tearsWrites || isWhole)) yield pending;
      if (last?.header.role === 'end') return;
      // Only a readable end shows that no acknowledged frame follows, or that the last one was torn.
      const end = last === null ? SEGMENT_HEADER_BYTES : last.position + spanOf(last.header);
      const from = last === null || isWhole ? end : last.position;
      if (this.#sectors.has(path, from, end + HEADER_BYTES - from)) yield 'gap';
    } finally {
      await file.close();
    }
  }

  #seed(number: number): number {
    return seedOf(number, this.#start.header.secret);
  }
}

/** Returns whether `header` repeats the frame `last`, as the first frame of each opening does. */
function replaces(header: FrameHeader, last: FrameHeader | null): boolean {
  return header.flush === last?.flush && header.link === last.link;
}

/** Returns the header and the state frame, or null when the beginning of the segment is incomplete. */
async function startOf(disk: Disk, sectors: BadSectors, number: number): Promise<Start | null> {
  return sectors.withFile(segmentFile(number), async (file) => {
    const header = decodeSegmentHeader(await file.read(0, SEGMENT_HEADER_BYTES), number);
    if (header === null) return null;
    const reader = new FrameReader(file, seedOf(number, header.secret), PIECE_BYTES);
    const state = await reader.frame(SEGMENT_HEADER_BYTES);
    if (state?.header.role !== 'state' || state.entries === null) return null;
    // A damaged state frame is still usable if another frame follows. That proves that it wasn't torn, so only its damaged items
    // are lost.
    const isWhole =
      !disk.traits.tearsWrites ||
      isSound(state) ||
      (await reader.frame(SEGMENT_HEADER_BYTES + spanOf(state.header))) !== null;
    return isWhole ? { header, state } : null;
  });
}

/** Returns true when the file has at most a header and an empty state, as an interrupted first opening leaves it. */
async function isBlank(disk: Disk, sectors: BadSectors, number: number): Promise<boolean> {
  return sectors.withFile(segmentFile(number), async (file) => {
    const { blockBytes } = disk.traits;
    const start = SEGMENT_HEADER_BYTES + Math.max(blockBytes, HEADER_BYTES);
    for (let position = start; ; position += PIECE_BYTES) {
      const piece = await file.read(position, PIECE_BYTES);
      if (piece.some((byte) => byte !== 0)) return false;
      if (piece.length < PIECE_BYTES) return !sectors.has(segmentFile(number));
    }
  });
}

/**
 * Adds the records of a frame to the index. Each one's size includes a proportional share of the header, the table and the
 * padding.
 */
export function indexFrame(
  positions: Positions,
  position: number,
  frame: Pick<FoundFrame, 'header' | 'entries'>,
): void {
  const entries = frame.entries ?? [];
  const spanPerByte = spanOf(frame.header) / entries.reduce((sum, { length }) => sum + length, 0);
  for (const { kind, group, instance, length } of entries) {
    if (kind === 'record') positions.set(group, instance, position, Math.floor(length * spanPerByte));
  }
}

export function recordsOf(frame: Pick<FoundFrame, 'bytes' | 'entries'>): CopiedRecord[] {
  const records = (frame.entries ?? []).filter(({ kind }) => kind === 'record');
  return records.map((entry) => ({ group: entry.group, instance: entry.instance, content: contentOf(frame, entry) }));
}

/**
 * Called where frames are missing. Marks the highest instance so far of each group as lost, because it may be a vote that a
 * missing frame replaced, and the outdated vote must not be read as the chosen value. Lower instances are safe: they're only
 * written again if they were damaged or missing, or with the same value. `confirmed` has records that are known not to have been
 * replaced.
 */
function markLost(positions: Positions, older: readonly Segment[], confirmed: readonly Entry[] = []): void {
  const all = [...older.map((segment) => segment.positions), positions];
  for (const group of new Set(all.flatMap((each) => [...each.groups]))) {
    const highest = Math.max(...all.map((each) => each.highest(group)));
    const isConfirmed = confirmed.some((each) => each.group === group && each.instance === highest);
    if (!isConfirmed) positions.set(group, highest, LOST, 0);
  }
}
