// Finds out which formats a store has, without writing to it.
import type { GroupId } from '../core/ids.js';
import { PEERS_VARIABLE } from '../engine/group/guards/peer-positions.js';
import { holesIn } from '../engine/group/kept-log/gaps.js';
import { checkpointOf, readBlocks } from '../engine/group/storage/checkpoint.js';
import { clipRanges, DELETED, type InstanceRange, type LogStore, protocolIn } from '../engine/log-store.js';
import { without } from '../engine/ranges.js';
import type { StateFeature } from '../state/built-in-machine.js';
import { mustKnow } from '../state/format/protocol.js';
import { SnapshotDamaged } from '../state/format/sections.js';
import { nameOf } from '../state/system/groups.js';
import { FoundFormats } from './formats.js';

const READ_RECORDS = 1000;
const READ_BYTES = 4 * 1024 * 1024;
/**
 * How much of the log before a group's checkpoint is read, from its beginning, where the entries of an older build would be. A log
 * can have many gigabytes, and a node must not take minutes to start. If a later entry is unreadable, reading it fails.
 */
const OLD_LOG_BYTES_MAX = 64 * 1024 * 1024;

/** Damaged parts are skipped, because a node repairs those. Throws ProtocolTooNew. */
export async function formatsOf(store: LogStore, features: readonly StateFeature[]): Promise<FoundFormats> {
  const formats = new FoundFormats(features);
  const groups = await store.groups();
  // A later protocol may have changed anything else.
  for (const group of groups) mustKnow(protocolIn(await store.variables(group)));
  for (const group of groups) await addGroup(formats, store, group);
  return formats;
}

async function addGroup(formats: FoundFormats, store: LogStore, group: GroupId): Promise<void> {
  const { variables, detached = [], firstKept, last, damage } = await store.load(group, Number.MAX_SAFE_INTEGER);
  if (variables.has(DELETED)) return;
  const checkpoint = checkpointOf(variables);
  if (checkpoint !== null) {
    const blocks = readBlocks(store, group, checkpoint.name, checkpoint);
    await formats.addSnapshot(nameOf(group), blocks).catch((error: unknown) => {
      if (!(error instanceof SnapshotDamaged)) throw error;
    });
  }
  const replayed = (checkpoint?.instance ?? -1) + 1;
  // `last` is also null if the newest record is damaged.
  const end = last === null ? Math.max(0, ...damage.map(({ instance }) => instance ?? 0)) : last.instance + 1;
  const stored = without([...detached, { first: firstKept, end }], holesIn(variables));
  await addLog(formats, store, group, clipRanges(stored, { first: 0, end: replayed }), false);
  await addLog(formats, store, group, clipRanges(stored, { first: replayed, end }), true);
  // Protocol 1 records the opening of a peer's store in a field of its own.
  const { peers = {} } = JSON.parse(variables.get(PEERS_VARIABLE) ?? '{}') as { peers?: Record<string, object> };
  if (Object.values(peers).some((peer) => !('opening' in peer)))
    formats.unnumbered ??= `the positions of the peers in group ${nameOf(group)}`;
}

async function addLog(
  formats: FoundFormats,
  store: LogStore,
  group: GroupId,
  ranges: readonly InstanceRange[],
  isAfterCheckpoint: boolean,
): Promise<void> {
  const bytesMax = isAfterCheckpoint ? Number.POSITIVE_INFINITY : OLD_LOG_BYTES_MAX;
  let bytes = 0;
  for (const { first, end } of ranges) {
    for (let next = first; next < end && bytes < bytesMax; ) {
      const records = await store.read(group, next, Math.min(READ_RECORDS, end - next), READ_BYTES);
      for (const { instance, value } of records) {
        formats.addValue(nameOf(group), instance, value.bytes, isAfterCheckpoint);
        bytes += value.bytes.length;
      }
      next += Math.max(1, records.length);
    }
  }
}
