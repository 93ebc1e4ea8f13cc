// Decodes a value of the unnumbered format. That format never changes, so this file shares no flag with state/format/batch.ts.
//
//   1 | flags | timeMs | wallMs | [length | stream values] | names | commands | [results | texts]
import { asBuffer, ByteReader, MalformedBytes } from '../../base/bytes.js';
import type { Millis } from '../../core/ids.js';
import { GROUPS } from '../../state/format/batch.js';
import { type Command, ENCODINGS } from '../../state/format/command.js';
import type { StreamValue } from '../../state/format/stream-values.js';
import { jsonDraft } from '../../state/state-machine.js';

/** The changes in one table, as pairs of a row's name and its changes. Only the tables of a job queue have an owner. */
export type OwnedChanges = readonly [kind: string, owner: string, ...rows: unknown[]];

export interface UnnumberedCommand extends Omit<Command, 'executionResult'> {
  /** Absent if every node runs the command. The outcome has the same form as in protocol 1. */
  readonly result?: readonly [changes: readonly OwnedChanges[], kind: number, ...outcome: unknown[]];
}

export interface UnnumberedBatch {
  readonly timeMs: Millis;
  readonly wallMs: Millis;
  readonly streamValues: readonly StreamValue[];
  readonly commands: readonly UnnumberedCommand[];
  readonly texts: readonly string[];
}

const HAS_STREAM_VALUES = 2;
const BATCH_FLAGS_MAX = 3;
/** The flag 1024 had no field, and no effect once its command was in the log. */
const HAS = { key: 4, ifMaster: 8, client: 16, release: 32, digest: 64, result: 128, condition: 256, wait: 512 };
const HAS_VERSION = 2048;
/** Shares a byte with the encoding of a stream value. */
const IS_DELETED = 4;

/** Throws MalformedBytes. */
export function unpackUnnumbered(bytes: Uint8Array): UnnumberedBatch {
  const reader = new ByteReader(asBuffer(bytes));
  const [protocol, flags] = [reader.u8(), reader.u8()];
  if (protocol !== 1 || flags > BATCH_FLAGS_MAX) throw new MalformedBytes('a batch of a later format');
  const [timeMs, wallMs] = [reader.varint(), reader.varint()];
  const streamValues = flags & HAS_STREAM_VALUES ? readStreamValues(reader.part(reader.u32())) : [];
  const names = readList(reader, () => reader.string());
  const read = readList(reader, () => readCommand(reader, names));
  const count = read.filter(({ hasResult }) => hasResult).length;
  const results = count === 0 ? [] : readResults(reader.string(), count);
  const texts = count === 0 ? [] : readList(reader, () => reader.string());
  reader.end();
  let next = 0;
  const commands = read.map(({ command, hasResult }) => {
    return hasResult ? { ...command, result: results[next++] as Result } : command;
  });
  return { timeMs, wallMs, streamValues, commands, texts };
}

/** Returns the command in protocol 1 if it's the one system command whose fields have changed, and otherwise null. */
export function convertedRecovery({ machine, bytes }: Pick<Command, 'machine' | 'bytes'>): Uint8Array | null {
  if (machine !== GROUPS) return null;
  const text = asBuffer(bytes).toString();
  if (!text.startsWith('{"op":"recover","ids":')) return null;
  const { op, ids, node } = JSON.parse(text) as { op: string; ids: readonly string[]; node: string };
  // The conversion ends with a recovery of its own, which replaces this instance.
  return jsonDraft({ op, groups: ids.map((id) => ({ id, at: 0 })), node }).bytes;
}

type Result = NonNullable<UnnumberedCommand['result']>;

function readCommand(reader: ByteReader, names: readonly string[]): { command: Command; hasResult: boolean } {
  const name = (): string => {
    const found = names[reader.count()];
    if (found === undefined) throw new MalformedBytes('a command with an unknown name');
    return found;
  };
  const flags = reader.varint();
  const encoding = ENCODINGS[flags & 3];
  if (encoding === undefined || flags >= 2 * HAS_VERSION) throw new MalformedBytes('a command with an unknown flag');
  const hasResult = (flags & HAS.result) !== 0;
  const command: Command = {
    id: { origin: name(), sequence: reader.varint() },
    machine: name(),
    encoding,
    key: flags & HAS.key ? reader.string() : null,
    ifMaster: flags & HAS.ifMaster ? reader.varint() : null,
    condition: flags & HAS.condition ? { machine: name(), name: reader.string(), version: reader.varint() } : undefined,
    client: flags & HAS.client ? name() : undefined,
    release: flags & HAS.release ? reader.string() : undefined,
    waitMs: flags & HAS.wait ? reader.varint() : undefined,
    version: flags & HAS_VERSION ? reader.varint() : undefined,
    bytes: reader.view(hasResult ? 0 : reader.count()),
    digest: flags & HAS.digest || (hasResult && flags & HAS.key) ? reader.varint() : undefined,
  };
  return { command, hasResult };
}

function readStreamValues(reader: ByteReader): readonly StreamValue[] {
  const values: StreamValue[] = [];
  while (reader.left > 0) {
    const [stream, index, revision, flags] = [reader.string(), reader.count(), reader.varint(), reader.u8()];
    const [encoding, deleted] = [ENCODINGS[flags & ~IS_DELETED], (flags & IS_DELETED) !== 0];
    if (encoding === undefined) throw new MalformedBytes('a value with an unknown encoding');
    const instances = readList(reader, () => reader.varint());
    const earlier = instances.length === 0 ? null : instances;
    values.push({
      stream,
      index,
      revision,
      encoding,
      deleted,
      earlier,
      bytes: reader.view(reader.count()),
      metadataJson: null,
    });
  }
  return values;
}

function readResults(json: string, count: number): readonly Result[] {
  let results: unknown;
  try {
    results = JSON.parse(json);
  } catch (cause) {
    throw new MalformedBytes('the results are not JSON', { cause });
  }
  const isResult = (each: unknown) => Array.isArray(each) && Array.isArray(each[0]) && each[0].every(isOwnedChanges);
  if (Array.isArray(results) && results.length === count && results.every(isResult)) return results;
  throw new MalformedBytes('the results have another format');
}

export function isOwnedChanges(changes: unknown): changes is OwnedChanges {
  if (!Array.isArray(changes) || typeof changes[1] !== 'string' || changes.length % 2 === 1) return false;
  // Even older builds kept the values of streams in this table. They would be lost, because readers don't look there.
  return changes[0] !== 'value';
}

function readList<Item>(reader: ByteReader, readItem: () => Item): readonly Item[] {
  const length = reader.count();
  if (length > reader.left) throw new MalformedBytes('more items than bytes');
  return Array.from({ length }, readItem);
}
