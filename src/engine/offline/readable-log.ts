// Finds out which instances a store really has, by reading all of them.
import type { GroupId } from '../../core/ids.js';
import { checkpointOf } from '../group/log/checkpoint.js';
import { holesIn } from '../group/log/holes.js';
import { clipRanges, type InstanceRange, type LogStore } from '../log-store.js';
import { unionOf, without } from '../ranges.js';

const READ_RECORDS = 1000;
const READ_BYTES = 4 * 1024 * 1024;

export interface ReadableLog {
  readonly store: LogStore;
  /** The chosen instances whose records are intact. */
  readonly ranges: readonly InstanceRange[];
}

/** Only looks at the instances in `wanted`. */
export async function readableLog(store: LogStore, group: GroupId, wanted: InstanceRange): Promise<ReadableLog> {
  const { detached = [], firstKept, last, variables } = await store.load(group, Number.MAX_SAFE_INTEGER);
  const checkpoint = checkpointOf(variables);
  // The newest record can be a vote, which was chosen if the checkpoint ends with it.
  const isChosen = last?.chosen || (last?.instance === checkpoint?.instance && last?.checksum === checkpoint?.checksum);
  // If it's damaged, the log still goes at least as far as the checkpoint.
  const end = last === null ? (checkpoint?.instance ?? -1) + 1 : last.instance + Number(isChosen);
  const stored = without(clipRanges([...detached, { first: firstKept, end }], wanted), holesIn(variables));
  const ranges: InstanceRange[] = [];
  for (const range of stored) {
    for (let first = range.first; first < range.end; ) {
      const { length } = await store.read(group, first, Math.min(READ_RECORDS, range.end - first), READ_BYTES);
      if (length > 0) ranges.push({ first, end: first + length });
      first += Math.max(1, length);
    }
  }
  return { store, ranges: unionOf(ranges) };
}
