// Finds the instance of any revision, without keeping an index entry for each value. It works like a skip list in the log.
//
// A stream's row has the instances of a few revisions, as many as the sum of the hexadecimal digits of its last revision. At
// 0x123, these are 0x100, 0x110, 0x120, 0x121, 0x122 and 0x123. When 0x130 is appended, the instances of 0x121 to 0x12f leave the
// row, and are stored in the log with that value, as `earlier`. Likewise, 0x200 stores those of 0x110 to 0x1f0 and of 0x1f1 to
// 0x1ff. So a search takes at most one read for each digit. Values only point to earlier ones, so trimming the beginning of the
// log never makes a remaining value unreachable.
import type { InstanceId } from '../../core/ids.js';

const BASE = 16;

export interface StreamPosition {
  readonly revision: number;
  readonly instance: InstanceId;
}

/** Returns how many instances leave the end of the row when the stream reaches this revision. */
export function leavingAt(revision: number): number {
  return revision % BASE === 0 ? BASE - 1 + leavingAt(revision / BASE) : 0;
}

/** Pairs each instance with its revision. `instances` must be all or the end of a row's list when it was at revision `last`. */
export function positionsOf(last: number, instances: readonly InstanceId[]): StreamPosition[] {
  const positions: StreamPosition[] = [];
  for (let [at, revision] = [instances.length - 1, last]; at >= 0; at--) {
    positions[at] = { revision, instance: instances[at] as InstanceId };
    revision -= BASE ** (leavingAt(revision) / (BASE - 1));
  }
  return positions;
}
