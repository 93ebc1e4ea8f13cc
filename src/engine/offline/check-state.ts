import { messageOf } from '../../base/message-of.js';
import type { StateFeature } from '../../state/built-in-machine.js';
import { readSections, SnapshotDamaged } from '../../state/format/sections.js';
import { GroupMetadata } from '../../state/metadata/group-metadata.js';
import { ReplicatedState } from '../../state/replicated-state.js';
import { METADATA } from '../../state/snapshot/group-snapshot.js';
import { TableState } from '../../state/table-state.js';
import { NO_MEMBERS } from './recover-group.js';

/**
 * Reads a group's snapshot as a node would, and discards the result. Only the sections of users' machines are merely checked against
 * their checksums, because reading those needs the app. Throws SnapshotDamaged.
 */
export async function checkState(
  group: string,
  snapshot: AsyncIterable<Uint8Array>,
  features: readonly StateFeature[],
): Promise<void> {
  const { machines } = new ReplicatedState(NO_MEMBERS, [], { features: new TableState(features) });
  const missing = new Set([METADATA, ...machines.flatMap(({ name, restore }) => (restore === undefined ? [] : name))]);
  for await (const { name, chunks } of readSections(snapshot)) {
    missing.delete(name);
    try {
      if (name === METADATA)
        for (const machine of (await GroupMetadata.read(chunks)).versions.keys()) missing.add(machine);
      else await machines.find((machine) => machine.name === name)?.restore?.(chunks, { version: 1 });
    } catch (cause) {
      throw new SnapshotDamaged(`the state of group ${group} can't be read: ${messageOf(cause)}`, { cause });
    }
  }
  if (missing.size > 0) throw new SnapshotDamaged(`the state of group ${group} lacks ${[...missing].join(' and ')}`);
}
