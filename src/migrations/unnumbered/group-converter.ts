// Converts the log and the snapshot of one group from the unnumbered format, which commit 0928266f wrote, to protocol 1. Both
// call themselves protocol 1, but they differ in these parts:
//
//   part                    unnumbered format                                     see
//   batch                   no count of stream values, other flags for commands   batch.ts
//   changes of rows         an owner after the kind of table                      batch.ts
//   streams, consumers      other members, and one row for a consumer             rows.ts
//   jobs                    tables of their own, which are dropped                removed-features.ts
//   timers                  no clock, and no name in their commands               typed-machines.ts
//   metadata                no failures, and fewer sizes in the log's marks       this file
//   groups                  a count of namesakes in place of a base for fences    this file, batch.ts
//   remembered refusals     `facts` in place of `details`                         this file
//
// Instances keep their numbers, because rows, ETags and readers refer to them. No app code runs here, so the result is again a
// snapshot and the log after it, which is only replayed once, because peers start from a later checkpoint
// (Membership.recoveredAt). So the converted snapshot needn't have the digest that a replay of the log before it would give.
import { MalformedBytes } from '../../base/bytes.js';
import type { InstanceId } from '../../core/ids.js';
import type { StateFeature } from '../../state/built-in-machine.js';
import { FENCES_PER_GROUP } from '../../state/fences.js';
import { GROUPS, PROPOSALS, packBatch, unpackBatch } from '../../state/format/batch.js';
import type { Command } from '../../state/format/command.js';
import { readChunks, readLines } from '../../state/format/json-lines.js';
import { plainId } from '../../state/format/public-id.js';
import { readSections, type Section, type SectionSource, writeSections } from '../../state/format/sections.js';
import type { StreamValue } from '../../state/format/stream-values.js';
import { LOG } from '../../state/log.js';
import type { Head } from '../../state/metadata/group-metadata.js';
import { type LogMark, LogMarks } from '../../state/metadata/log-marks.js';
import { SkippedIds } from '../../state/metadata/skipped-ids.js';
import { METADATA, WRITERS } from '../../state/snapshot/group-snapshot.js';
import { TABLES, TableState } from '../../state/table-state.js';
import type { TableChanges } from '../../state/tables/tables.js';
import { NotConvertible } from '../not-convertible.js';
import { type Chunks, flatMapLines } from '../protocol-1/snapshots.js';
import {
  convertedRecovery,
  isOwnedChanges,
  type OwnedChanges,
  type UnnumberedCommand,
  unpackUnnumbered,
} from './batch.js';
import { RemovedFeatures } from './removed-features.js';
import { namedChangesOf, RowConverter } from './rows.js';
import { withTimerClocks } from './typed-machines.js';

/** Approximate size of an instance in the log, without its value. */
const INSTANCE_BYTES = 100;

/** What must be known of a group's snapshot before its log or its first sections can be converted. */
export interface Survey {
  readonly ids: SkippedIds;
  /** The converted sections of the machines that have timers. */
  readonly sections: ReadonlyMap<string, Uint8Array>;
}

/** For a group without a snapshot. */
export const NO_SNAPSHOT: Survey = { ids: new SkippedIds(), sections: new Map() };

export async function survey(snapshot: Chunks): Promise<Survey> {
  let ids = NO_SNAPSHOT.ids;
  const sections = new Map<string, Uint8Array>();
  for await (const { name, chunks } of readSections(snapshot)) {
    if (name === METADATA) {
      for await (const row of readLines<object>(chunks))
        if ('protocol' in row) ids = new SkippedIds((row as Head).skipped);
    } else if (!name.startsWith('$')) {
      const section = await withTimerClocks(chunks);
      if (section !== null) sections.set(name, section);
    }
  }
  return { ids, sections };
}

/** Must get the group's kept log in order, and the snapshot after the value of its instance. */
export class GroupConverter {
  readonly #survey: Survey;
  readonly #rows = new RowConverter();
  /** Has the sizes that the old marks lack. It counts from `#first`, because its marks get sparser with their distance from 0. */
  readonly #marks = new LogMarks();
  #first: InstanceId | null = null;
  #removed = new RemovedFeatures();

  constructor(survey: Survey) {
    this.#survey = survey;
  }

  /** Says what the converted group lacks. Throws NotConvertible with `advice` if that includes unfinished work. */
  finish(group: string, advice: string): readonly string[] {
    const { unfinished, dropped } = this.#removed;
    if (unfinished.length === 0) return dropped;
    throw new NotConvertible(
      `group ${group} has work that only the old build can do: ${unfinished.join(', and ')}; ${advice}`,
    );
  }

  /** Returns the value of the instance with this number in protocol 1. Throws MalformedBytes. */
  value(number: InstanceId, bytes: Uint8Array): Uint8Array {
    const { commands, timeMs, wallMs, texts, streamValues } = unpackUnnumbered(bytes);
    const instance = plainId(this.#survey.ids.idOf(number));
    const valuesOf = commands.map((): StreamValue[] => []);
    for (const value of streamValues) valuesOf[value.index]?.push(value);
    const converted = commands.map((command, index) => this.#command(instance, command, valuesOf[index] ?? []));
    const value = packBatch(converted, timeMs, wallMs, { texts, streamValues }, 1);
    const { streamSizes } = unpackBatch(value);
    this.#first ??= number;
    this.#marks.add(number - this.#first, timeMs, converted, INSTANCE_BYTES + value.length, wallMs, streamSizes);
    return value;
  }

  #command(instance: InstanceId, { result, ...command }: UnnumberedCommand, values: readonly StreamValue[]): Command {
    const { machine } = command;
    if (result !== undefined) {
      const [changes, ...outcome] = result;
      const streamRows = changes.flatMap(([kind, , ...rows]) => (kind === 'stream' ? namedChangesOf(rows) : []));
      this.#rows.observe(instance, values, streamRows);
      return { ...command, executionResult: [changes.flatMap(this.#changes), ...outcome] };
    }
    if (machine.startsWith('$')) return { ...command, bytes: convertedRecovery(command) ?? command.bytes };
    this.#removed.commandChosen(machine, instance);
    return machine === LOG ? command : { ...command, isConverted: true };
  }

  readonly #changes = ([kind, owner, ...rows]: OwnedChanges): readonly TableChanges[] => {
    const kept = namedChangesOf(rows).filter((row) => !this.#removed.takes(kind, owner, row));
    return kept.length === 0 ? [] : this.#rows.convert(kind, kept);
  };

  /** Returns the snapshot in protocol 1. Reading it throws SnapshotDamaged and MalformedBytes. */
  snapshot(snapshot: Chunks, features: readonly StateFeature[]): Chunks {
    const sections = readSections(snapshot);
    return writeSections([], async () => {
      const { done, value: section } = await sections.next();
      return done === true ? null : { name: section.name, chunks: await this.#section(section, features) };
    });
  }

  async #section({ name, chunks }: Section, features: readonly StateFeature[]): Promise<SectionSource['chunks']> {
    const { sections } = this.#survey;
    if (name === TABLES) return this.#tables(chunks, features);
    if (name === METADATA) return flatMapLines(chunks, this.#metadata);
    if (name === GROUPS) return flatMapLines(chunks, withFenceBases);
    if (name === PROPOSALS) return flatMapLines(chunks, withDetails);
    // A digest detects bugs in an app's `snapshot` and `restore`. These machines use ours, and their timers were summed differently.
    if (name === WRITERS)
      return flatMapLines(chunks, (row: { name: string }) => (sections.has(row.name) ? { ...row, digest: null } : row));
    const section = sections.get(name);
    return section === undefined ? chunks : [section];
  }

  /** Loads the rows into real tables, which compute the checksum that the new section begins with. */
  async #tables(chunks: Chunks, features: readonly StateFeature[]): Promise<Chunks> {
    const state = new TableState(features);
    // The log before the snapshot might not reach back to where these rows were created.
    this.#removed = new RemovedFeatures();
    for await (const lines of readChunks<{ readonly timeMs: number } | unknown[]>(chunks)) {
      for (const line of lines) {
        if (!Array.isArray(line)) state.begin(-1, line.timeMs);
        else if (isOwnedChanges(line)) state.setRows(this.#changes(line), []);
        else throw new MalformedBytes('the rows of its state have another format');
      }
    }
    return state.snapshot();
  }

  readonly #metadata = (row: Head | { readonly mark: LogMark } | object): object => {
    if ('protocol' in row) return { ...row, failures: [] };
    if (!('mark' in row)) return row;
    const { streamBytes, otherBytes } = this.#marks.atOrAfter(row.mark.instance - (this.#first ?? 0));
    return { mark: { ...row.mark, pageBytes: 0, streamBytes, otherBytes } };
  };
}

function withFenceBases(list: { readonly added: readonly { readonly former: number }[] }): object {
  return {
    ...list,
    added: list.added.map(({ former, ...group }) => ({ ...group, fenceBase: former * FENCES_PER_GROUP })),
  };
}

function withDetails(row: { readonly outcome?: string }): object {
  const { facts, ...outcome } = JSON.parse(row.outcome ?? '{}');
  if (facts === undefined) return row;
  // The details from a user's machine are nested under the same name once more (extensionsOf).
  const details = Object.keys(facts).join() === 'facts' ? { details: facts.facts } : facts;
  return { ...row, outcome: JSON.stringify({ ...outcome, details }) };
}
