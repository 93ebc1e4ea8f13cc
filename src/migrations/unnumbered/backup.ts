// Converts a backup of the unnumbered format while it's read.
import type { StateFeature } from '../../state/built-in-machine.js';
import { type BackupValues, checkBackup, readBackup, writeBackup } from '../../state/snapshot/backup-format.js';
import { GroupConverter, type Survey, survey } from './group-converter.js';

const ADVICE = 'restore this backup with commit 0928266f, do that there, and take a new backup';

/** Reads a backup from its beginning, each time that it's called. */
export type BackupSource = () => AsyncIterable<Uint8Array>;

export interface ConvertedBackup {
  readonly source: BackupSource;
  /** What each group lacks after the conversion. It's complete once the backup has been read to its end. */
  readonly dropped: ReadonlyMap<string, readonly string[]>;
}

/**
 * Reads the backup once, because its states come before its log, and converting them needs what the log says about streams.
 * Reading the result throws NotConvertible if a group has unfinished work.
 */
export async function convertBackup(source: BackupSource, features: readonly StateFeature[]): Promise<ConvertedBackup> {
  const surveys = new Map<string, Survey>();
  const convertLog = () => {
    const converters = new Map<string, GroupConverter>();
    const of = (group: string): GroupConverter => {
      const converter = converters.get(group) ?? new GroupConverter(surveys.get(group) as Survey);
      converters.set(group, converter);
      return converter;
    };
    const convert = (piece: BackupValues): BackupValues => {
      const values = piece.values.map(({ id, bytes }, at) => ({
        id,
        bytes: of(piece.group).value(piece.from + at, bytes),
      }));
      return { ...piece, values };
    };
    return { of, convert };
  };
  const first = convertLog();
  await checkBackup(source(), first.convert, async ({ name, chunks }) => void surveys.set(name, await survey(chunks)));

  const dropped = new Map<string, readonly string[]>();
  async function* converted(): AsyncGenerator<Uint8Array> {
    const { header, groups, log } = await readBackup(source());
    const sections = groups[Symbol.asyncIterator]();
    async function* stateOf(group: string): AsyncGenerator<Uint8Array> {
      const { value: section } = await sections.next();
      yield* first.of(group).snapshot(section.chunks, features);
      dropped.set(group, first.of(group).finish(group, ADVICE));
    }
    async function* pieces(): AsyncGenerator<BackupValues> {
      const { convert } = convertLog();
      // The log can only be read after the iterator of the states has reached its end.
      await sections.next();
      for await (const piece of log) yield convert(piece);
    }
    yield* writeBackup(
      header,
      header.groups.map(({ group }) => stateOf(group)),
      pieces(),
    );
  }
  return { source: converted, dropped };
}
