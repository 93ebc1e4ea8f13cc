// The archive: where the values of streams are once the log has been trimmed past them.
//
// A stream's values are only in the log, between key changes, lock renewals and the values of streams that were deleted long ago.
// The log can only be trimmed at its beginning, so one old value would keep all that garbage. Instead, a node copies the live
// values from the beginning of the log to its end, in pages, and the ordinary trim advances. This is the cleaner of a
// log-structured file system (Rosenblum and Ousterhout, 1992), except that the copies are committed like any other value. So the
// store, copying and backups don't know about pages, and a move can stop anywhere.
//
//                 range.first                    range.end
//                     |                              |
//     before:   ......v..v.....x...v....v..x....v....|....v.....v...v....|            v: a live value    x: a deleted one
//                     \______________/ \____________/
//                             |               |
//                             +---------------|---------------------------+
//                                             +---------------------------|---+
//                                                                         v   v
//     after:                                         |....v.....v...v....[P] [P]|
//
// A value's "id" is the instance that first had it, as readers know that instance (metadata/skipped-ids.ts). Each page has a row
// in the state, which maps a range of ids to the instance that has the page. Values keep their ids when they move, so the
// positions in the rows of streams and consumers, and those that clients have saved, stay valid. In time a page becomes the
// oldest thing in the log. It's then moved again, without the values that have died since.
//
// The invariants:
//
// 1. Every live value with an id in `range` is in the page whose row covers that id, unless that page records a hole there. The
//    ids between two rows have no live values.
// 2. The log is kept from `heldFrom` on, so it has every page, and it continues where `range` ends.
// 3. A dead value never comes back to life. So any page, and any original instance, is a valid source for its range forever, and
//    a move that was prepared on an older state is still right. It's only refused if another move came first, or if the archive
//    is empty and the move's values were all deleted in the meantime, because the log might no longer continue where it ends.
// 4. A page only has values that were live in the instance that has it. So once the log is trimmed past a deletion, no copy of
//    the deleted values is left.
// 5. Deleting a stream appends a tombstone to it, the "deletion mark". The last one counts as live while the group
//    remembers the stream. Otherwise a client that lags would never learn of the deletion, and keep what it built from the
//    stream. Marks don't hold the log, though: those before the oldest value are trimmed, and their reader gets a gap.
// 6. A move that drops values tells the consumers that haven't handled them, in the same command
//    (features/consumers/consumers.ts).
//
// features/streams/archive.ts has the rows, and engine/group/archive/ reads and writes the pages.
import { asBuffer, ByteReader, ByteWriter } from '../base/bytes.js';
import type { Millis } from '../core/ids.js';
import type { IdRange, PublicId } from './format/public-id.js';
import type { StreamInstance } from './format/stream-page.js';
import type { StreamValue } from './format/stream-values.js';

/** Reserved: the commands of `$archive` are moves. */
export const ARCHIVE = '$archive';

/** `first` and `end` are the ids that are read from this page. It can have earlier ones, which a later move has taken over. */
export interface PageRow extends IdRange {
  /** The id of the instance that has the page. */
  readonly instance: PublicId;
  readonly bytes: number;
  /** The latest time of any of its values, in milliseconds since 1970. */
  readonly latestMs: Millis;
  readonly hasHoles: boolean;
}

/** The position of the last value that a move drops from a stream. */
export type DroppedValue = readonly [stream: string, instance: PublicId, place: number];

/**
 * Says that a move has rewritten these ids, because their page differed from an older copy. The pages that were written in between
 * are wrong there (engine/group/archive/page-check.ts).
 */
export interface Correction extends IdRange {
  /** The instance with the older copy. */
  readonly source: PublicId;
}

/** The command that replaces a range of instances, or their pages, with one new page. */
export interface Move {
  /** The archive's `changedAt` when the move was prepared. The move is refused if that has changed since. */
  readonly basis: PublicId;
  readonly dropped: readonly DroppedValue[];
  /** See format/stream-page.ts. It names the range, and can be empty. */
  readonly page: Uint8Array;
  readonly correction?: Correction | undefined;
}

export interface StreamArchive {
  /** The instances whose live values were moved, or null. */
  readonly range: IdRange | null;
  /**
   * The first instance that streams need in the log: the oldest page, or the first value that wasn't moved. NO_ID if there is
   * none.
   */
  readonly heldFrom: PublicId;
  /** The part of the log from the oldest page to the newest one, or null if there are no pages. */
  readonly pagesInLog: IdRange | null;
  /** The page that comes first in the log. */
  readonly oldestPage: PageRow | undefined;
  /** The last instance that moved values or dropped pages. */
  readonly changedAt: PublicId;
  /** Total size of the pages. */
  readonly bytes: number;
  readonly hasHoles: boolean;
  /** About how much the live values of all streams take in pages, including those that haven't been moved. */
  readonly liveBytes: number;
  /** The last instance in which a stream was deleted or truncated, or -1. */
  readonly lastCutAt: PublicId;

  /** Returns the pages that end after this id, in the order of their ranges. */
  pagesFrom(id: PublicId): Iterable<PageRow>;
  /** Returns the end of the last page that ends at this id or before, or else the beginning of `range`. */
  endBefore(id: PublicId): PublicId;
  /** Returns the ranges in which the page in this instance was corrected later. */
  correctedIn(instance: PublicId): readonly IdRange[];
  /** Returns null for a live value, and otherwise the instance in which it was deleted, or a later one. */
  diedAt(instance: PublicId, value: StreamValue): PublicId | null;
  /** Drops the pages before the oldest live value, or all of them. Every node must call this after the same instances. */
  expire(instance: PublicId, keepStreams: boolean): void;
}

/** Returns the instance without its dead values, and records the last of those for each stream in `dropped`. */
export function withoutDead(
  item: StreamInstance,
  archive: Pick<StreamArchive, 'diedAt'>,
  dropped: Map<string, DroppedValue>,
): StreamInstance {
  const values = item.values.filter((value) => {
    if (archive.diedAt(item.instance, value) === null) return true;
    dropped.set(value.stream, [value.stream, item.instance, value.place]);
    return false;
  });
  return values.length === item.values.length ? item : { ...item, values };
}

export function packMove({ page, ...head }: Move): Buffer {
  const writer = new ByteWriter();
  writer.string(JSON.stringify(head));
  writer.raw(page);
  return writer.take();
}

/** Throws if the bytes don't come from `packMove`. */
export function readMove(bytes: Uint8Array): Move {
  const reader = new ByteReader(asBuffer(bytes));
  const head = JSON.parse(reader.string()) as Omit<Move, 'page'>;
  return { ...head, page: reader.view(reader.left) };
}
