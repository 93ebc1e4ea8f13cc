// Reads a backup to its end before a restore writes anything, so that a restore only succeeds if a node can start from it.
import { checkState } from '../engine/offline/check-state.js';
import { FEATURES } from '../features/index.js';
import { FoundFormats } from '../migrations/formats.js';
import { type BackupSource, type ConvertedBackup, convertBackup } from '../migrations/unnumbered/backup.js';
import { SnapshotDamaged } from '../state/format/sections.js';
import { type BackupSummary, type BackupValues, checkBackup } from '../state/snapshot/backup-format.js';

/** A backup in the current format. */
export interface ReadableBackup extends ConvertedBackup {
  readonly summary: BackupSummary;
}

/** Converts a backup of an older format. Throws SnapshotDamaged, NotConvertible and ProtocolTooNew. */
export async function readableBackup(given: BackupSource): Promise<ReadableBackup> {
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
  return { source, dropped, summary };
}
