// Frees disk space. A segment is deleted once the log needs none of its records. If a few records keep many segments,
// such as those of an idle group, they are copied to the current segment.
import type { GroupId, InstanceId } from '../../core/ids.js';
import type { Space } from '../../engine/log-store.js';
import type { CopiedRecord, GroupStates } from './group-states.js';
import type { LogReader } from './log-reader.js';
import type { Segment } from './segment.js';

/** The state of the newest segment continues the one before it, which stays in case that the newest one is damaged. */
export const SEGMENTS_KEPT = 2;
const COPY_BYTES = 1024 * 1024;
/** Groups share segments, so what one has trimmed only becomes free when the records of the others are copied. */
const WASTE_FACTOR = 2;
const TIGHT_WASTE_FACTOR = 1.2;
const TIGHT_SHARE = 1 / 4;
const TIGHT_BYTES_MAX = 2 * 1024 ** 3;

/** Returns the oldest segment whose records were all trimmed or written again later, or null. */
export function unneeded(segments: readonly Segment[], state: GroupStates, reader: LogReader): Segment | null {
  for (const segment of segments.slice(0, -SEGMENTS_KEPT)) {
    if (keptIn(segment, state, reader).next().done === true) return segment;
    // Without an index its end is checked against the segment that follows.
    if (!segment.isIndexed) return null;
  }
  return null;
}

/** Returns whether space is worth more than the time to copy records, and still suffices for the copies. */
export function isTight({ total, free }: Space, segmentBytes: number): boolean {
  return free < Math.min(total * TIGHT_SHARE, TIGHT_BYTES_MAX) && free > SEGMENTS_KEPT * segmentBytes;
}

/** Returns the oldest segment if closed segments use much more than their remaining records plus two segments, otherwise null. */
export function wasteful(
  segments: readonly Segment[],
  state: GroupStates,
  segmentBytes: number,
  isSpaceTight: boolean,
): Segment | null {
  const closed = segments.slice(0, -1);
  let [taken, kept] = [0, 0];
  for (const segment of closed) {
    taken += segment.size;
    kept += keptBytes(segment, state);
  }
  const factor = isSpaceTight ? TIGHT_WASTE_FACTOR : WASTE_FACTOR;
  const isWasteful = segments.length > SEGMENTS_KEPT && taken > factor * kept + 2 * segmentBytes;
  return isWasteful ? (closed[0] ?? null) : null;
}

/** Returns the size of the records in a segment that are not trimmed. */
export function keptBytes({ positions }: Segment, state: GroupStates): number {
  let bytes = 0;
  for (const group of positions.groups) bytes += positions.bytesFrom(group, state.groups.get(group)?.first ?? 0);
  return bytes;
}

/**
 * Yields the records that only this segment has, in portions. Leaves out damaged ones: the log then has a gap, which
 * is reported.
 */
export async function* recordsToCopy(
  segment: Segment,
  state: GroupStates,
  reader: LogReader,
): AsyncGenerator<readonly CopiedRecord[]> {
  let portion: CopiedRecord[] = [];
  let bytes = 0;
  for await (const record of reader.records(keptIn(segment, state, reader))) {
    if (record === null) continue;
    portion.push({ ...record.entry, content: record.content });
    bytes += record.content.length;
    if (bytes < COPY_BYTES) continue;
    yield portion;
    [portion, bytes] = [[], 0];
  }
  yield portion;
}

function* keptIn(segment: Segment, state: GroupStates, reader: LogReader): Generator<readonly [GroupId, InstanceId]> {
  for (const group of segment.positions.groups) {
    const first = state.groups.get(group)?.first ?? 0;
    for (const instance of segment.positions.from(group, first)) {
      if (reader.segmentOf(group, instance) === segment) yield [group, instance];
    }
  }
}
