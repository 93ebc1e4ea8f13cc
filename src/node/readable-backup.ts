// Reads a backup to its end before a restore writes anything, so that a restore only succeeds if a node can start from it.
import { checkState } from '../engine/offline/check-state.js';
import { FEATURES } from '../features/index.js';
import { FoundFormats } from '../migrations/formats.js';
import { type ConversionApp, type ConvertedGroup, MachineConversion } from '../migrations/protocol-1/conversion.js';
import { machinesIn } from '../migrations/protocol-1/snapshots.js';
import { type BackupSource, type ConvertedBackup, convertBackup } from '../migrations/unnumbered/backup.js';
import { SnapshotDamaged } from '../state/format/sections.js';
import {
  type BackupGroup,
  type BackupSummary,
  type BackupValues,
  checkBackup,
  readBackup,
} from '../state/snapshot/backup-format.js';

/** A backup in protocol 1 or later. */
export interface ReadableBackup extends ConvertedBackup {
  readonly summary: BackupSummary;
  /** By name, the groups whose machines aren't in rows yet. */
  readonly converted: ReadonlyMap<string, ConvertedGroup>;
}

/** Converts a backup of an older format, and only calls `loadApp` if it has machines to convert. Throws SnapshotDamaged, NotConvertible and ProtocolTooNew. */
export async function readableBackup(
  given: BackupSource,
  loadApp: () => Promise<ConversionApp>,
): Promise<ReadableBackup> {
  const formats = new FoundFormats(FEATURES);
  const addValues = ({ group, from, values }: BackupValues): void => {
    for (const [at, { bytes }] of values.entries()) formats.addValue(group, from + at, bytes);
  };
  await checkBackup(given(), addValues, ({ name, chunks }) => formats.addSnapshot(name, chunks));
  if (formats.refusal !== null) throw new SnapshotDamaged(`it ${formats.refusal}`);
  const { source, dropped } = formats.isCurrent
    ? { source: given, dropped: new Map() }
    : await convertBackup(given, FEATURES);
  const summary = await checkBackup(source(), undefined, ({ name, chunks }) => checkState(name, chunks, FEATURES));
  const converted = formats.replayed.size === 0 ? new Map() : await convertMachines(source, loadApp);
  return { source, dropped, summary, converted };
}

async function convertMachines(
  source: BackupSource,
  loadApp: () => Promise<ConversionApp>,
): Promise<ReadableBackup['converted']> {
  const stored = new Map<string, ReadonlyMap<string, boolean>>();
  for await (const { name, chunks } of (await readBackup(source())).groups) {
    const machines = await machinesIn(chunks);
    if ([...machines.values()].includes(true)) stored.set(name, machines);
  }
  const converted = new Map<string, ConvertedGroup>();
  if (stored.size === 0) return converted;
  const conversion = new MachineConversion(await loadApp());
  const { header, groups } = await readBackup(source());
  for await (const { name, chunks } of groups) {
    const machines = stored.get(name);
    const { instanceId: instance, stateBytes } = header.groups.find(({ group }) => group === name) as BackupGroup;
    if (machines === undefined) conversion.count(stateBytes);
    else converted.set(name, await conversion.convert({ name, snapshot: { instance, machines, chunks } }));
  }
  conversion.finish();
  return converted;
}
