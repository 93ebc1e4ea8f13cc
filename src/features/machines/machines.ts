// The built-in machine `$machines`. It has the tables of all machines from `defineMachine`, with or without their code.
import { crc32 } from 'node:zlib';
import type { Millis } from '../../core/ids.js';
import type { AppHead, AppMachines, Doubt, DoubtContext, Process, Rewrite } from '../../state/app-machines.js';
import type { FeatureContext, TimedMachine, WriteContext } from '../../state/built-in-machine.js';
import type { Command } from '../../state/format/command.js';
import { type Applied, type Draft, jsonDraft, type Timers } from '../../state/state-machine.js';
import { Announcements } from './announcements.js';
import { DefinedMachine } from './defined-machine.js';
import { commandIn } from './handlers.js';
import { type Inspection, Inspector } from './inspect/inspector.js';
import { isRepair, type RepairCommand, repair } from './inspect/repairs.js';
import { type MachineHooks, MachineHost } from './machine-host.js';
import { type RewriteCommand, Rewrites } from './rewrites.js';
import { Catalog } from './rows/catalog.js';
import type { Rules } from './rules.js';

type EngineCommand =
  | RewriteCommand
  | RepairCommand
  | {
      readonly op: 'announce';
      readonly process: Process;
      readonly added: readonly number[];
      readonly done: readonly number[];
    };

const REASON_LENGTH_MAX = 500;

export class Machines implements TimedMachine<EngineCommand>, AppMachines {
  readonly code: ReadonlyMap<string, DefinedMachine>;
  readonly apps: AppMachines = this;
  readonly catalog: Catalog;
  readonly #group: FeatureContext;
  readonly #rewrites: Rewrites;
  readonly #announcements: Announcements;

  constructor(group: FeatureContext, definitions: readonly ReadonlyMap<number, Rules>[], hooks: MachineHooks) {
    this.#group = group;
    this.catalog = new Catalog(group.tables);
    this.#rewrites = new Rewrites(this.catalog);
    this.#announcements = new Announcements(group.tables);
    const hosts = definitions.map((rules) => new MachineHost(rules, this.catalog, group, hooks));
    this.code = new Map(hosts.map((host) => [host.name, new DefinedMachine(host, group)]));
  }

  get heads(): ReadonlyMap<string, AppHead> {
    return this.catalog.heads;
  }

  timersOf(machine: string): Timers | undefined {
    return this.catalog.findTimers(machine)?.lists;
  }

  doubtOf(command: Command, context: DoubtContext): Doubt | null {
    const { id, key, isRetry = false } = command;
    if (!isRetry && command.timer === undefined && (key === null || this.#announcements.isEmpty)) return null;
    const { timers } = this.code.get(command.machine) as DefinedMachine;
    const timer = timers.rowOf(command);
    const isDoubtful = timer === undefined ? isRetry : timers.isDoubtful(timer, context);
    if (!isDoubtful && this.#announcements.isEmpty) return null;
    // A client's retry has a new id, but the same key.
    const attempt = timer === undefined ? crc32(key ?? `${id.origin}/${id.sequence}`) : timers.idOf(timer);
    const state = this.#announcements.stateOf(attempt, context.cluster) ?? (isDoubtful ? 'unannounced' : null);
    return state && { id: attempt, state, isSuspect: (timer?.crashes ?? 0) > 0 };
  }

  announcement({ node, epoch }: Process, added: readonly number[], done: readonly number[]): Draft {
    return draftOf({ op: 'announce', process: { node, epoch }, added, done });
  }

  beginning(machine: string, version: number, { node, epoch }: Process): Draft {
    return draftOf({
      op: 'begin',
      machine,
      from: this.catalog.headOf(machine).version,
      version,
      runner: { node, epoch },
    });
  }

  report(machine: string, { id }: Rewrite, reason?: string): Draft {
    if (reason === undefined) return draftOf({ op: 'write', machine, id });
    return draftOf({ op: 'fail', machine, id, reason: reason.slice(0, REASON_LENGTH_MAX) });
  }

  read(draft: Draft): EngineCommand {
    return commandIn(draft) as EngineCommand;
  }

  isRepair(command: EngineCommand): boolean {
    return isRepair(command);
  }

  /** Only its run shows whether a repair grows the state. */
  grows(command: EngineCommand): boolean {
    return command.op === 'begin' || (command.op === 'write' && command.rows !== undefined);
  }

  isEngineOnly(): boolean {
    return true;
  }

  run(command: EngineCommand, context: WriteContext): Applied {
    // The engine bounds these commands by their size, and can't split them further.
    this.#group.tables.work.end();
    if (isRepair(command)) return repair(this.catalog, command);
    if (command.op !== 'announce') return this.#rewrites.run(command, context);
    this.#announcements.update(command.process, command.added, command.done, context.instance);
    return { result: null };
  }

  /** Readers of the log must not see the rows. */
  logged(command: EngineCommand): Draft {
    return jsonDraft(command.op === 'announce' ? { op: command.op } : { op: command.op, machine: command.machine });
  }

  query(query: unknown, _: Millis, nowMs: Millis): unknown {
    if (typeof query !== 'function') return null;
    return (query as Inspection<unknown>)(new Inspector(this.catalog, this.code), nowMs);
  }

  get nextExpiryMs(): Millis | null {
    return this.#rewrites.nextExpiryMs;
  }

  get dueAtMs(): Millis | null {
    return this.nextExpiryMs;
  }

  removeOverdue({ timeMs }: WriteContext): void {
    this.#group.tables.work.end();
    this.#rewrites.removeOverdue(timeMs);
  }
}

function draftOf(command: EngineCommand): Draft {
  return jsonDraft(command);
}
