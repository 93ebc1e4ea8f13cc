// Converts the machines from `defineMachine` that aren't in rows yet. In protocol 1, their state was real objects, and every node ran
// their commands. No node does that now, so `paxmesh convert` and `paxmesh restore` leave a group that needs none of it:
//
//     before   ... older log | snapshot with objects | commands that every node runs
//     after    ... older log | snapshot without them | the same commands, with outcomes | rows | waiting events | recover
//
// The replay (replay.ts) yields the objects at the end of the log, and the outcome of each command. Those outcomes go into the
// commands, so readers and idempotency keys see what they saw before, and the objects follow as rows (new-values.ts). A later snapshot
// would be simpler, but a low-level machine can lack one, or have its state in a database.
//
// The invariants, and what goes wrong without them:
//
// 1. The app's code runs once, before anything is written. So a failure changes nothing, and the outcomes and the rows come from the
//    same run, even if the code isn't deterministic.
// 2. Each row is read back from its encoded value, and compared with the objects. Rows can't hold all that objects can, and the
//    difference would otherwise be lost without an error. `migrate` is the way out.
// 3. The heap only has one group's objects and one slice of rows. Rows can take ten times the memory of their objects, so the result
//    is measured instead of loaded, and refused if a node with this process's memory couldn't hold it.
import { crc32 } from 'node:zlib';
import { ByteReader } from '../../base/bytes.js';
import type { InstanceId } from '../../core/ids.js';
import type { Value } from '../../core/value.js';
import type { Machines } from '../../features/machines/machines.js';
import { repackBatch, unpackBatch } from '../../state/format/batch.js';
import type { Command } from '../../state/format/command.js';
import { PROTOCOLS } from '../../state/format/protocol.js';
import { StateUnreadable } from '../../state/snapshot/group-snapshot.js';
import { AppTooOld, Halt, WrongReturn } from '../../state/state-machine.js';
import { digestOf } from '../../state/system/idempotency-keys.js';
import { NotConvertible } from '../not-convertible.js';
import { NewValues } from './new-values.js';
import { needsCode, type ObjectMachine } from './object-machine.js';
import { ObjectRows } from './object-rows.js';
import { outboxIn } from './outbox.js';
import { isReplayed, type OldApp, type OldGroup, Replay } from './replay.js';
import { type Chunks, snapshotWithout } from './snapshots.js';

export interface ConversionApp extends OldApp {
  /** The machines whose replay can differ from their earlier run. */
  readonly allowChangedReplay: readonly string[];
  /** The limit for the state of all groups on a node. */
  readonly stateBytesMax: number;
  /** Returns the error message for a state that exceeds it. */
  readonly tooLarge: (stateBytes: number) => string;
}

export interface ConvertedMachine {
  readonly name: string;
  readonly version: number;
  readonly rows: number;
  readonly timers: number;
  /** Why `migrate` had to run, or null. */
  readonly migratedBecause: string | null;
}

export interface ConvertedGroup {
  readonly machines: readonly ConvertedMachine[];
  /** The names of the machines that the snapshot and the commands had in the old form. If it's empty, nothing changes. */
  readonly replayed: ReadonlySet<string>;
  /** The stream of each waiting event. */
  readonly waiting: readonly string[];
  /** Covers everything that the app's code has decided. */
  readonly checksum: number;
  snapshot(old: Chunks): Chunks;
  /** Returns a function that converts the values after the snapshot. It must get all of them, in order. */
  commands(): (value: Uint8Array) => Uint8Array;
  /** Returns the values to append, of which the first gets this instance. */
  valuesFrom(instance: InstanceId): readonly Value[];
}

/** Converts the groups of one cluster, one after the other. */
export class MachineConversion {
  readonly #app: ConversionApp;
  #stateBytes = 0;
  #hasRows = false;

  constructor(app: ConversionApp) {
    this.#app = app;
  }

  /** Throws NotConvertible, SnapshotDamaged and MalformedBytes. */
  async convert(group: OldGroup): Promise<ConvertedGroup> {
    try {
      return this.#converted(await Replay.of(group, this.#app));
    } catch (cause) {
      if (![Halt, StateUnreadable, NotConvertible].some((kind) => cause instanceof kind)) throw cause;
      const isMissing = cause instanceof AppTooOld && !this.#app.definitions.some(({ name }) => name === cause.machine);
      const reason = isMissing ? needsCode(cause.machine) : (cause as Error).message;
      throw new NotConvertible(`group ${group.name}: ${reason}`, { cause });
    }
  }

  /** Counts the state of a group that needs no conversion. */
  count(stateBytes: number): void {
    this.#stateBytes += stateBytes;
  }

  /** Must be called after the last group. Throws NotConvertible if the result doesn't fit. */
  finish(): void {
    if (this.#hasRows && this.#stateBytes > this.#app.stateBytesMax)
      throw new NotConvertible(this.#app.tooLarge(this.#stateBytes));
  }

  #converted(replay: Replay): ConvertedGroup {
    const { replicated, state } = replay;
    this.#mustBeTheSamePast(replay);
    this.#stateBytes += replicated.stateBytes;
    const moment = { timeMs: replicated.timeMs, wallMs: replicated.metadata.marks.end.latestMs };
    const values = new NewValues(replicated.membership.membership.gid, moment);
    const rows: Uint8Array[] = [];
    const machines = replay.unconverted.flatMap((machine) => this.#machine(machine, replay, values, rows) ?? []);
    const events = Array.from(outboxIn(state).rows).flatMap((row) => row.events);
    const ofEvents = events.length === 0 ? null : values.ofEvents.bind(values, events, state);
    const { replayed, checksum } = replay;
    const results = replay.results.take();
    return convertedGroup({
      machines,
      replayed,
      checksum,
      results,
      rows,
      ofEvents,
      origin: values.origin,
      waiting: events.map(([stream]) => stream),
    });
  }

  /** An exception can come from this process, such as from a missing variable, and would undo a command that had succeeded. */
  #mustBeTheSamePast({ changed, thrown, replayed }: Replay): void {
    const isChecked = (name: string): boolean => !this.#app.allowChangedReplay.includes(name);
    const edited = [...changed].filter(isChecked);
    const [name, exception] = [...thrown].find(([each]) => replayed.has(each) && isChecked(each)) ?? [];
    if (edited.length > 0) {
      const cause = name === undefined ? '' : `, and ${name} ${exception}`;
      throw new NotConvertible(
        `replaying the log gives machine ${edited.join(' or ')} other outcomes or another state than it had${cause}; convert with the former rules and initial, and edit them afterwards; if the code is unchanged, it is not deterministic, so set PAXMESH_ALLOW_CHANGED_REPLAY=${edited.join(',')}`,
      );
    }
    if (name !== undefined)
      throw new NotConvertible(
        `machine ${name} ${exception}, and the stores don't show whether it did so in the cluster; if it didn't, give this command the same code and environment; if it did, set PAXMESH_ALLOW_CHANGED_REPLAY=${name}`,
      );
  }

  /** Adds the values of a machine to `rows`. Returns null if it has no state, because all its commands were refused before they ran. */
  #machine(machine: ObjectMachine, replay: Replay, values: NewValues, rows: Uint8Array[]): ConvertedMachine | null {
    const { name } = machine;
    const { state } = replay;
    const migrate = (): void => replay.limited(`migrate of machine ${name}`, () => machine.migrate());
    const { catalog } = state.apps as Machines;
    const [rowsBefore, bytesBefore] = [rows.length, this.#stateBytes];
    for (let migratedBecause: string | null = null; ; migrate()) {
      const { contents } = machine;
      if (contents === null) return null;
      const { version, timers } = contents;
      try {
        const objects = new ObjectRows(contents.state, version, catalog.headOf(name).lastTable);
        for (const { bytes, stateBytes } of values.ofMachine(name, objects, timers, state.tables, catalog)) {
          this.#stateBytes += stateBytes;
          // Beyond the limit, the rest is only measured.
          if (this.#stateBytes <= this.#app.stateBytesMax) rows.push(bytes);
        }
        this.#hasRows = true;
        return { name, version, rows: objects.count, timers: timers.length, migratedBecause };
      } catch (error) {
        if (!(error instanceof WrongReturn)) throw error;
        const advice =
          migratedBecause === null
            ? `pass --machines FILE with a version ${version + 1} whose upgrade.migrate replaces that`
            : `the migrate of version ${version} must replace that`;
        if (!machine.canMigrate)
          throw new NotConvertible(`rows can't hold machine ${name}, because ${error.message}; ${advice}`);
        migratedBecause ??= error.message;
        [rows.length, this.#stateBytes] = [rowsBefore, bytesBefore];
      }
    }
  }
}

interface Parts extends Pick<ConvertedGroup, 'machines' | 'replayed' | 'waiting'>, Pick<Replay, 'checksum'> {
  readonly results: Buffer;
  readonly rows: readonly Uint8Array[];
  readonly ofEvents: ((instance: InstanceId) => Iterable<Uint8Array>) | null;
  readonly origin: string;
}

/** This is a separate function, so that the result's closures can't keep the replay in memory. */
function convertedGroup({ checksum, results, rows, ofEvents, origin, ...shown }: Parts): ConvertedGroup {
  const { replayed } = shown;
  let values: readonly Value[] | undefined;
  return {
    ...shown,
    checksum: rows.reduce((sum, bytes) => crc32(bytes, sum), crc32(results)),
    snapshot: (old) => (replayed.size === 0 ? old : snapshotWithout(old, replayed, checksum)),
    commands: () => {
      const reader = new ByteReader(results);
      return (value) => (replayed.size === 0 ? value : withOutcomes(value, replayed, reader));
    },
    valuesFrom: (instance) => {
      values ??= [...rows, ...(ofEvents?.(instance + rows.length) ?? [])].map((bytes, at) => ({
        id: `${origin}/${at}`,
        bytes,
      }));
      return values;
    },
  };
}

function withOutcomes(value: Uint8Array, machines: ReadonlySet<string>, results: ByteReader): Uint8Array {
  const { commands: old } = unpackBatch(value);
  if (!old.some((command) => isReplayed(command, machines))) return value;
  const commands = old.map(({ isConverted: _, ...command }): Command => {
    if (!isReplayed(command, machines)) return command;
    const digest = command.key === null ? undefined : digestOf(command);
    return { ...command, digest, isPrivate: true, executionResult: JSON.parse(results.string()) };
  });
  return repackBatch(value, { commands, protocol: PROTOCOLS.newest });
}
