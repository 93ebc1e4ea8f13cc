// Reads one group from the stores that a conversion was given, in protocol 1 or later, and copies it into the new store.
import { CHECKSUM_START } from '../core/checksum.js';
import type { GroupId, InstanceId, NodeId } from '../core/ids.js';
import { holesVariable } from '../engine/group/kept-log/gaps.js';
import { FORGOTTEN_VARIABLE } from '../engine/group/kept-log/kept-log.js';
import { recordsOf } from '../engine/group/startup.js';
import {
  type Checkpoint,
  checkpointOf,
  checkpointVariable,
  isComplete,
  readBlocks,
  writeBlocks,
} from '../engine/group/storage/checkpoint.js';
import { checksumOf, isChain } from '../engine/group/storage/checksum.js';
import {
  clipRanges,
  FIRST_MEMBERS,
  type InstanceRange,
  type LogRecord,
  type LogStore,
  type StoreWrite,
} from '../engine/log-store.js';
import type { Gathered } from '../engine/offline/gather-groups.js';
import { variable } from '../engine/offline/new-cluster.js';
import { unionOf, without } from '../engine/ranges.js';
import { FEATURES } from '../features/index.js';
import { nameOf } from '../state/system/groups.js';
import { NotConvertible } from './not-convertible.js';
import type { ConvertedGroup } from './protocol-1/conversion.js';
import type { OldGroup } from './protocol-1/replay.js';
import { type Chunks, machinesIn } from './protocol-1/snapshots.js';
import { GroupConverter, NO_SNAPSHOT, survey } from './unnumbered/group-converter.js';

const BATCH_BYTES = 4 * 1024 * 1024;
const BATCH_RECORDS = 1000;
const ADVICE = 'start the cluster with commit 0928266f, do that, and run this command again';

type Target = Pick<LogStore, 'commit' | 'putBlock'>;

export interface Copied {
  readonly next: InstanceId;
  readonly checksum: number;
  /** Must be committed with the end of the log. */
  readonly variables: readonly StoreWrite[];
}

/** Can be read once, either with `read` or with `copy`, because converting the unnumbered format keeps a state. */
export class StoredGroup {
  readonly #gathered: Gathered;
  readonly #variables: ReadonlyMap<string, string>;
  readonly #checkpoint: Checkpoint | null;
  /** Only set for the unnumbered format. */
  #converter: GroupConverter | null = null;

  private constructor(gathered: Gathered, variables: ReadonlyMap<string, string>) {
    this.#gathered = gathered;
    this.#variables = variables;
    this.#checkpoint = gathered.recovery.start.next === 0 ? null : checkpointOf(variables);
  }

  static async of(gathered: Gathered, isUnnumbered: boolean): Promise<StoredGroup> {
    const group = new StoredGroup(gathered, await gathered.source.store.variables(gathered.recovery.group));
    const checkpoint = group.#checkpoint;
    if (isUnnumbered)
      group.#converter = new GroupConverter(
        checkpoint === null ? NO_SNAPSHOT : await survey(group.#blocks(checkpoint)),
      );
    return group;
  }

  /** Says what the group lacks after it was read, because this version has no such feature. Throws NotConvertible for unfinished work. */
  get dropped(): readonly string[] {
    return this.#converter?.finish(nameOf(this.#gathered.recovery.group), ADVICE) ?? [];
  }

  /** Reads the log before the checkpoint, and returns the rest for a replay. Throws NotConvertible if `self` can't continue from it. */
  async read(self: NodeId, isOnlyOfProtocol1: boolean): Promise<OldGroup> {
    const { group, start } = this.#gathered.recovery;
    const checkpoint = this.#checkpoint;
    if (checkpoint !== null) this.#checkpointOn(self, checkpoint);
    for await (const _ of this.#older());
    // The unnumbered format has other records of its last run.
    const variables = this.#converter === null ? this.#variables : new Map();
    return {
      name: nameOf(group),
      snapshot: checkpoint && {
        instance: checkpoint.instance,
        machines: await machinesIn(this.#blocks(checkpoint)),
        chunks: this.#snapshot(checkpoint),
      },
      log: {
        members: start.membership,
        records: this.#newer(),
        last: this.#end - 1,
        variables,
        checkpoint,
        isOnlyOfProtocol1,
      },
    };
  }

  /** Writes the log and the checkpoint, oldest first. */
  async copy(to: Target, self: NodeId, converted: ConvertedGroup): Promise<Copied> {
    const { recovery, older } = this.#gathered;
    const { group, start, ballot } = recovery;
    const checkpoint = this.#checkpoint;
    const kept = this.#kept;
    const first = kept[0]?.first ?? start.next;
    const log = new NewLog(to, group, first);
    const founded = this.#variables.get(FIRST_MEMBERS);
    const variables: StoreWrite[] =
      founded === undefined ? [] : [{ type: 'variable', name: FIRST_MEMBERS, json: founded }];
    if (checkpoint !== null) {
      for await (const record of this.#older()) await log.add(record);
      const written = await writeBlocks(to, group, checkpoint.name, converted.snapshot(this.#snapshot(checkpoint)));
      const { versions, answers: _, ...label } = this.#checkpointOn(self, checkpoint);
      const lowLevel = Object.entries(versions ?? {}).filter(([name]) => !converted.replayed.has(name));
      const holes = without([{ first, end: start.next }], kept);
      variables.push(
        variable(FORGOTTEN_VARIABLE, { version: -1, before: older.first, asOf: this.#end - 1 }),
        checkpointVariable({
          ...label,
          ...written,
          ...(versions && { versions: Object.fromEntries(lowLevel) }),
          checksum: log.checksum,
        }),
        ...(holes.length === 0 ? [] : [holesVariable(holes)]),
      );
    }
    const withOutcomes = converted.commands();
    for await (const record of this.#newer())
      await log.add({ ...record, value: { id: record.value.id, bytes: withOutcomes(record.value.bytes) } });
    let next = this.#end;
    for (const value of converted.valuesFrom(next)) await log.add({ instance: next++, ballot, value });
    await log.flush();
    return { next, checksum: log.checksum, variables };
  }

  /** The instance after the old log, whose open vote counts as chosen. */
  get #end(): InstanceId {
    const { closes, lastChosen } = this.#gathered.recovery;
    return (closes ?? lastChosen) + 1;
  }

  /** The parts of the log before the checkpoint that are copied. Expired ones can have the originals of lost pages (gather-groups.ts). */
  get #kept(): readonly InstanceRange[] {
    const { older, recovery } = this.#gathered;
    const first = this.#converter === null ? 0 : older.first;
    return clipRanges(unionOf(...older.copies.map(({ ranges }) => ranges)), { first, end: recovery.start.next });
  }

  #blocks(checkpoint: Checkpoint): Chunks {
    const { source, recovery } = this.#gathered;
    return readBlocks(source.store, recovery.group, checkpoint.name, checkpoint);
  }

  #snapshot(checkpoint: Checkpoint): Chunks {
    return this.#converter?.snapshot(this.#blocks(checkpoint), FEATURES) ?? this.#blocks(checkpoint);
  }

  #numbered(record: LogRecord): LogRecord {
    if (this.#converter === null) return record;
    const { id, bytes } = record.value;
    return { ...record, value: { id, bytes: this.#converter.value(record.instance, bytes) } };
  }

  async *#newer(): AsyncGenerator<LogRecord> {
    const { log, group, start } = this.#gathered.recovery;
    for await (const record of recordsOf(log, group, start.next, this.#end)) yield this.#numbered(record);
  }

  /** Yields the records before the checkpoint from whichever store has them, and verifies that they belong to one log. */
  async *#older(): AsyncGenerator<LogRecord> {
    const { older, recovery } = this.#gathered;
    const { group } = recovery;
    const checkpoint = this.#checkpoint;
    const read: LogStore['read'] = async (_, first, limit, bytesMax) => {
      for (const { store, ranges } of older.copies) {
        const [part] = clipRanges(ranges, { first, end: first + limit });
        if (part?.first === first) return store.read(group, first, part.end - first, bytesMax);
      }
      return [];
    };
    for (const { first, end } of this.#kept) {
      let previous: LogRecord | undefined;
      for await (const record of recordsOf({ read }, group, first, end)) {
        const isLinked = previous === undefined || isChain([previous, record]);
        if (!isLinked || (record.instance === checkpoint?.instance && record.checksum !== checkpoint.checksum))
          throw new NotConvertible(
            `group ${nameOf(group)}: the stores differ at instance ${record.instance}; try fewer of them`,
          );
        previous = record;
        yield this.#numbered(record);
      }
    }
  }

  /** Returns the checkpoint for the node that continues, which only has its own copy of the machines' databases. */
  #checkpointOn(self: NodeId, checkpoint: Checkpoint): Checkpoint {
    const { group, source } = this.#gathered.recovery;
    const { inDatabases: _, ...portable } = checkpoint;
    if (source === self || isComplete(checkpoint))
      return { ...(source === self ? checkpoint : portable), former: undefined };
    throw new NotConvertible(
      `group ${nameOf(group)}: ${source} has the longest log, and its state is in the database of a machine; convert with --node ${source}, or restore a backup`,
    );
  }
}

/** Appends records to a log. Their checksums are new, because those cover the bytes of all values so far. */
class NewLog {
  checksum = CHECKSUM_START;
  readonly #to: Target;
  readonly #group: GroupId;
  #writes: StoreWrite[];
  #bytes = 0;

  constructor(to: Target, group: GroupId, first: InstanceId) {
    this.#to = to;
    this.#group = group;
    this.#writes = [{ type: 'begin', instance: first }];
  }

  async add({ instance, ballot, value }: Pick<LogRecord, 'instance' | 'ballot' | 'value'>): Promise<void> {
    this.checksum = checksumOf(this.checksum, instance, value);
    this.#writes.push({ type: 'record', instance, ballot, chosen: true, checksum: this.checksum, value });
    this.#bytes += value.bytes.length;
    if (this.#bytes >= BATCH_BYTES || this.#writes.length >= BATCH_RECORDS) await this.flush();
  }

  async flush(): Promise<void> {
    const writes = this.#writes.splice(0);
    this.#bytes = 0;
    if (writes.length > 0) await this.#to.commit([{ group: this.#group, writes }]);
  }
}
