// Finds the instance of any revision without memory for each value. A stream's row has the instances of a few revisions, as
// many as the sum of the hexadecimal digits of its last one. For 0x123, these are 0x100, 0x110, 0x120, 0x121, 0x122 and 0x123.
// Every 16th value takes those that leave the row with it into the log, so a search needs one read for each digit. A value only
// points to earlier ones, so trimming never cuts off a value that the log still has.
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

/** Returns the revisions of instances from the end of a row, which was at the revision `last`. */
export function positionsOf(last: number, instances: readonly InstanceId[]): StreamPosition[] {
  const positions: StreamPosition[] = [];
  for (let [at, revision] = [instances.length - 1, last]; at >= 0; at--) {
    positions[at] = { revision, instance: instances[at] as InstanceId };
    revision -= BASE ** (leavingAt(revision) / (BASE - 1));
  }
  return positions;
}
