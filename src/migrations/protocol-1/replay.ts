// Replays one group as protocol 1 did, with each machine from `defineMachine` as a low-level machine, and records the outcomes of their
// commands. Edited rules would rewrite the past, so the replay is compared with what the old build has left of its own run.
import type { AnyMachine } from '../../../packages/client/src/define-machine.js';
import { ByteWriter } from '../../base/bytes.js';
import { messageOf } from '../../base/message-of.js';
import type { InstanceId, Millis } from '../../core/ids.js';
import type { Membership } from '../../core/membership.js';
import { RunRecords } from '../../engine/group/guards/run-records.js';
import type { Checkpoint } from '../../engine/group/storage/checkpoint.js';
import type { LogRecord } from '../../engine/log-store.js';
import { NO_MEMBERS } from '../../engine/offline/recover-group.js';
import { FEATURES } from '../../features/index.js';
import { interrupter } from '../../features/machines/time-limit.js';
import type { Command } from '../../state/format/command.js';
import { type ExecutionResult, KIND } from '../../state/format/execution-result.js';
import type { CommandOutcome } from '../../state/outcome.js';
import { ReplicatedState } from '../../state/replicated-state.js';
import { Halt, type StateMachine } from '../../state/state-machine.js';
import { textOf } from '../../state/system/idempotency-keys.js';
import { TableState } from '../../state/table-state.js';
import { OutboxEvidence } from './log-evidence.js';
import { needsCode, ObjectMachine } from './object-machine.js';
import { outboxIn } from './outbox.js';
import type { Chunks } from './snapshots.js';

/** One group of a store or a backup, in protocol 1 or later. */
export interface OldGroup {
  readonly name: string;
  /** Null if the log begins with instance 0. */
  readonly snapshot: OldSnapshot | null;
  /** A backup has no commands to replay. */
  readonly log?: OldLog;
}

export interface OldSnapshot {
  readonly instance: InstanceId;
  /** The result of `machinesIn`. */
  readonly machines: ReadonlyMap<string, boolean>;
  readonly chunks: Chunks;
}

export interface OldLog {
  /** The members before its first record. */
  readonly members: Membership;
  /** The records after the snapshot, through `last`. */
  readonly records: AsyncIterable<Pick<LogRecord, 'instance' | 'checksum' | 'value'>>;
  readonly last: InstanceId;
  /** The store's variables and checkpoint, which have the records of its last run. */
  readonly variables: ReadonlyMap<string, string>;
  readonly checkpoint: Checkpoint | null;
  /** Whether no later build than commit 260645b4 has run on any of the stores. */
  readonly isOnlyOfProtocol1: boolean;
}

export interface OldApp {
  readonly definitions: readonly AnyMachine[];
  /** Creates the low-level machines of a group. They're replayed too, because an idempotency key counts for all machines. */
  readonly lowLevel: (group: string) => readonly StateMachine[];
  /** How long the app's code can take for one instance, or for a `migrate`. Protocol 1 had no limit, so this only ends a hang. */
  readonly limitMs: Millis;
}

export class Replay {
  readonly state = new TableState(FEATURES);
  readonly replicated: ReplicatedState;
  /** All machines from `defineMachine`, and the names of those that every node has run. */
  readonly machines: readonly ObjectMachine[];
  readonly replayed = new Set<string>();
  /** The machines whose rules have contradicted the earlier run. */
  readonly changed = new Set<string>();
  /** Describes the first exception of each machine, unless a later record has shown that the earlier run had it, too. */
  readonly thrown = new Map<string, string>();
  /** A JSON text with the ExecutionResult of each replayed command of `machines`, in order. A long log has millions of them. */
  readonly results = new ByteWriter();
  /** The checksum of the snapshot's tables without the outbox. */
  checksum = 0;
  readonly #records: RunRecords;
  readonly #limitMs: Millis;
  #commands: readonly Command[] = [];

  private constructor({ name, snapshot, log }: OldGroup, app: OldApp) {
    const lowLevel = log === undefined ? [] : app.lowLevel(name);
    const withCode = [...app.definitions, ...lowLevel].map((machine) => machine.name);
    const withoutCode = [...(snapshot?.machines ?? [])].filter(([machine]) => !withCode.includes(machine));
    const context = {
      outbox: () => outboxIn(this.state),
      commandAt: (index: number) => this.#commands[index] as Command,
    };
    this.machines = [
      ...app.definitions.map((definition) => new ObjectMachine(definition.name, definition, context)),
      ...withoutCode.flatMap(([machine, hasObjects]) =>
        hasObjects ? new ObjectMachine(machine, undefined, context) : [],
      ),
    ];
    const own = [
      ...this.machines,
      ...lowLevel.map((machine) => (machine.checkpointInstance === undefined ? machine : standIn(machine.name, true))),
      ...withoutCode.flatMap(([machine, hasObjects]) => (hasObjects ? [] : standIn(machine, false))),
    ];
    this.replicated = new ReplicatedState(snapshot === null && log !== undefined ? log.members : NO_MEMBERS, own, {
      features: this.state,
      isAsked: () => false,
      answered: (machine, outcome) => this.#records.answered(machine, outcome),
      commandFailed: ({ machine }, { instance }, error) => {
        if (!this.thrown.has(machine)) this.thrown.set(machine, `throws at instance ${instance} (${messageOf(error)})`);
      },
    });
    this.#limitMs = app.limitMs;
    this.#records = new RunRecords(this.replicated);
  }

  /** Throws Halt, StateUnreadable, SnapshotDamaged and MalformedBytes. */
  static async of(group: OldGroup, app: OldApp): Promise<Replay> {
    const { snapshot, log } = group;
    const replay = new Replay(group, app);
    if (snapshot !== null) await replay.#restore(snapshot);
    if (log !== undefined) await replay.#run(log);
    return replay;
  }

  /** The machines whose state is still in objects. */
  get unconverted(): readonly ObjectMachine[] {
    return this.machines.filter(({ name }) => this.replicated.metadata.versions.has(name));
  }

  /** Runs code of the app. Throws Halt if it doesn't end. */
  limited(what: string, run: () => void): void {
    if (!interrupter(run, this.#limitMs))
      throw new Halt(`${what} takes more than ${this.#limitMs / 1000} seconds; look for an endless loop`);
  }

  async #restore({ instance, chunks }: OldSnapshot): Promise<void> {
    const { databases, snapshots } = this.replicated;
    // These are the stand-ins, whose sections are skipped.
    const skipped = Object.fromEntries(Array.from(databases.names, (name) => [name, -1]));
    (await snapshots.prepare(instance, chunks, skipped))();
    this.checksum = (this.state.tables.checksum - outboxIn(this.state).checksum) | 0;
    for (const { name } of this.unconverted) this.replayed.add(name);
  }

  async #run({ records, last, variables, checkpoint, isOnlyOfProtocol1 }: OldLog): Promise<void> {
    const { replicated, machines } = this;
    const names = new Set(machines.map(({ name }) => name));
    const evidence = new OutboxEvidence(machines, () => outboxIn(this.state));
    this.#records.loaded(variables, checkpoint, last);
    for await (const record of records) {
      const { gid } = replicated.membership.membership;
      const value = replicated.read(record.value.bytes);
      this.#commands = value.commands;
      evidence.inspect(record.instance, value);
      let outcomes: readonly CommandOutcome[] = [];
      const apply = (): void => {
        outcomes = replicated.apply(record.instance, value);
      };
      const running = new Set(value.commands.flatMap((each) => (isReplayed(each, names) ? each.machine : [])));
      if (running.size === 0) apply();
      else this.limited(`a command of machine ${[...running].join(' or ')} at instance ${record.instance}`, apply);
      for (const [index, command] of value.commands.entries()) {
        if (!isReplayed(command, names)) continue;
        this.replayed.add(command.machine);
        this.results.string(JSON.stringify(resultOf(command, outcomes[index] as CommandOutcome)));
      }
      if (value.protocol > 1) this.#forgetConverted();
      const compared = this.#records.compare(record, gid);
      if (compared === null) continue;
      evidence.confirmed();
      for (const name of compared.changed) this.changed.add(name);
      for (const name of this.thrown.keys()) if (!this.changed.has(name)) this.thrown.delete(name);
    }
    for (const name of evidence.changed(isOnlyOfProtocol1))
      if (replicated.metadata.versions.has(name)) this.changed.add(name);
  }

  /** Commit 5f8ffe5c converted machines through the log, and then dropped their objects. */
  #forgetConverted(): void {
    const { metadata } = this.replicated;
    for (const machine of this.unconverted) {
      if (!this.state.apps?.heads.get(machine.name)?.version) continue;
      machine.forget();
      metadata.versions = new Map([...metadata.versions].filter(([name]) => name !== machine.name));
    }
  }
}

/** Returns whether every node has run this command, for one of these machines. */
export function isReplayed({ machine, executionResult }: Command, machines: ReadonlySet<string>): boolean {
  return executionResult === undefined && machines.has(machine);
}

/** Only a command with an idempotency key can be asked for its result again. */
function resultOf({ key }: Command, outcome: CommandOutcome): ExecutionResult {
  if (!outcome.applied && outcome.code === 'idempotency-replayed') return [[], KIND.repeated];
  if (key !== null) return [[], KIND.whole, JSON.parse(textOf(outcome))];
  return [[], KIND.whole, outcome.applied ? { applied: true, result: null } : { ...outcome, details: undefined }];
}

/**
 * Takes the place of a low-level machine whose state isn't read. One with its own database must not run, because that would change
 * the database, and needn't, because the group never depends on its answers.
 */
function standIn(name: string, hasDatabase: boolean): StateMachine {
  return {
    name,
    version: Number.MAX_SAFE_INTEGER,
    checkpointInstance: () => null,
    apply: () => {
      if (!hasDatabase) throw new Halt(needsCode(name));
      return { result: null };
    },
  };
}
