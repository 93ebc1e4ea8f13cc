// Finds the packages whose rows a store has, without their code.
import { MalformedBytes } from '../../base/bytes.js';
import type { GroupId } from '../../core/ids.js';
import { readValue } from '../../state/format/batch.js';
import { readLines } from '../../state/format/json-lines.js';
import { readSections, SnapshotDamaged } from '../../state/format/sections.js';
import { TABLES } from '../../state/table-state.js';
import type { TableChanges } from '../../state/tables/tables.js';
import { packagesIn } from '../../state/used-packages.js';
import { type Checkpoint, checkpointOf, readBlocks } from '../group/log/checkpoint.js';
import type { LogStore } from '../log-store.js';

const READ_RECORDS = 1000;
const READ_BYTES = 4 * 1024 * 1024;

/** Returns the packages that a node needs for this group. Leaves out what is damaged, which `damageOf` reports. */
export async function usedPackages(store: LogStore, group: GroupId): Promise<ReadonlySet<string>> {
  const checkpoint = checkpointOf(await store.variables(group));
  const names = new Set<string>();
  try {
    if (checkpoint !== null) for (const name of await inCheckpoint(store, group, checkpoint)) names.add(name);
    for (let next = (checkpoint?.instance ?? -1) + 1; ; ) {
      const records = await store.read(group, next, READ_RECORDS, READ_BYTES);
      if (records.length === 0) return names;
      const commands = records.flatMap(({ value }) => readValue(value.bytes).commands);
      for (const name of commands.flatMap(({ done }) => packagesIn(done?.[0] ?? []))) names.add(name);
      next += records.length;
    }
  } catch (error) {
    if (error instanceof SnapshotDamaged || error instanceof MalformedBytes) return names;
    throw error;
  }
}

async function inCheckpoint(store: LogStore, group: GroupId, checkpoint: Checkpoint): Promise<readonly string[]> {
  for await (const { name, chunks } of readSections(readBlocks(store, group, checkpoint.name, checkpoint))) {
    if (name !== TABLES) continue;
    // The packages are the first rows, after a line that is no row.
    for await (const row of readLines<object | TableChanges>(chunks)) {
      if (Array.isArray(row)) return packagesIn([row as unknown as TableChanges]);
    }
  }
  return [];
}
