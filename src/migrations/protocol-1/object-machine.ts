// Protocol 1: a machine from `defineMachine` kept its state in objects, and every node ran its commands. This class reads such
// checkpoints and replays such commands, as a low-level machine. It also serves while some nodes only know protocol 1, and until one
// process has written its state to the log as rows (engine/group/app-rewrites.ts).
//
// This folder is frozen. A replay must do exactly what commit 260645b4 did, and a snapshot and a digest must be the same, too.
import { buffer } from 'node:stream/consumers';
import { serialize } from 'node:v8';
import type { AnyMachine, CommandContext } from '../../../packages/client/src/define-machine.js';
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { asBuffer } from '../../base/bytes.js';
import { call, commandIn, typeProblem, versionsOf } from '../../definitions/handlers.js';
import {
  accepted,
  checkNumbers,
  draftOfAccepted,
  invalid,
  queryError,
  queryHandlers,
} from '../../definitions/schema.js';
import { PaxmeshError } from '../../engine/errors.js';
import type { FormerMachine, FormerState } from '../../state/app-machines.js';
import type { Command } from '../../state/format/command.js';
import {
  type Applied,
  ASYNC_APPLY,
  type Draft,
  type DraftContext,
  Halt,
  type MachineContext,
  type Moment,
  notPromise,
  type QueryContext,
  type Timer,
  WrongReturn,
} from '../../state/state-machine.js';
import { lateMsOf } from '../../state/timer-lists.js';
import { CommandEffects } from './effects.js';
import { deserializeState, type StateSum, sumOfState } from './object-state.js';
import type { Outbox } from './outbox.js';
import { ObjectTimers, timerOfConverted } from './timers.js';

/**
 * The state is summed again when it has had one command for this many of its values, so the average cost of a command
 * doesn't depend on the size of the state. Checkpoints can't be used for that, because each node takes its own.
 */
const VALUES_PER_COMMAND = 8;
const NOT_DUE: Applied = { rejected: 'no such timer is due', code: 'precondition-failed' };

/** The contents of a snapshot, besides the timers. */
interface Contents {
  /** Null before the first command, which can have any version. */
  version: number | null;
  state: unknown;
  lastSum: StateSum;
  commandsSinceSum: number;
}

export class ObjectMachine implements FormerMachine {
  readonly name: string;
  readonly version: number;
  readonly runsDefinition = true;
  /** Newest first, without gaps. */
  readonly #versions: readonly AnyMachine[];
  /** Installing a checkpoint replaces the outbox. */
  readonly #outbox: () => Outbox;
  /** Null until it's needed, because most groups never run a command of protocol 1. */
  #loaded: Contents | null = null;
  #timers = this.#timersOf([]);
  /** Set when `migrate` has failed. It may have changed the state, so it must not run again, and queries are refused. */
  #halt: Halt | null = null;
  /** The result of the last search for what rows can't hold, and the sum that was current then. */
  #searched: { readonly after: StateSum; readonly problem: string | null } | null = null;

  /** The definition must have passed `problemOf`. */
  constructor(definition: AnyMachine, outbox: () => Outbox) {
    this.name = definition.name;
    this.version = definition.version ?? 1;
    this.#versions = versionsOf(definition);
    this.#outbox = outbox;
  }

  get #contents(): Contents {
    this.#loaded ??= this.#empty();
    return this.#loaded;
  }

  get contents(): FormerState {
    return { version: this.stateVersion, state: this.state as object, timers: this.#timers.list() };
  }

  get stateVersion(): number {
    return this.#contents.version ?? this.version;
  }

  /** The last sum can be several commands old, so this walks the state once more. It doesn't for each command, which would be slow. */
  get problem(): string | null {
    const { lastSum, state } = this.#contents;
    if (this.#searched?.after !== lastSum) this.#searched = { after: lastSum, problem: sumOfState(state).problem };
    return this.#searched.problem;
  }

  get hasBacklog(): boolean {
    return this.#outbox().hasEventsOf(this.name);
  }

  forget(): void {
    this.#loaded = null;
    this.#timers = this.#timersOf([]);
    this.#outbox().forget(this.name);
  }

  #timersOf(timers: readonly Timer[]): ObjectTimers {
    return new ObjectTimers(timers, () => this.#outbox().isFullFor(this.name, true));
  }

  get state(): unknown {
    return this.#contents.state;
  }

  get definedTimers(): ObjectTimers {
    return this.#timers;
  }

  get stateBytes(): number {
    return this.#timers.bytes;
  }

  /** Throws invalid-request. */
  checkDraft(
    draft: Draft & { readonly version?: number | undefined },
    { firstVersion = this.version }: Partial<DraftContext> = {},
  ): Draft {
    if (draft.encoding === 'base64') throw invalid(`machine ${this.name} takes JSON, not bytes`);
    checkNumbers(this.name, draft);
    // During an upgrade, any version from the running one on might apply the command, so all of them must accept it, except
    // those that are older than the command asks for.
    const oldest = Math.max(this.#contents.version ?? firstVersion, draft.version ?? 1);
    const newest = this.#definition(this.version);
    if (newest.schema === undefined && typeof newest.apply === 'function' && oldest >= this.version) return draft;
    const command = accepted(newest, commandIn(draft));
    for (const older of this.#versions.slice(1, this.version - oldest + 1))
      accepted(older, command, `; if it needs version ${(older.version ?? 1) + 1}, pass that as its version`);
    return newest.schema === undefined ? draft : draftOfAccepted(command);
  }

  /**
   * Runs a command. What it does to timers and events is collected, and takes effect when the function has ended:
   *
   * - If it returns or throws, everything stays, because its changes of the state can't be undone either.
   * - If it rejects, it has changed nothing, so its timers and events are dropped. A timer has still fired.
   * - After Halt, the command runs again, so nothing may be left of this attempt.
   *
   * A converted command must do what it did when it was first applied. Machines had no events then, and an error dropped the timers.
   */
  apply(command: Command, context: MachineContext): Applied {
    const { instance, index, timeMs, wallMs = 0, version } = context;
    const { isConverted = false } = command;
    const timer = isConverted ? timerOfConverted(command, this.#timers, { timeMs, wallMs }) : command.timer;
    const isOfTimer = timer !== undefined;
    this.#switchTo(version);
    if (isOfTimer && !this.#isDue(timer, command, { timeMs, wallMs })) return NOT_DUE;
    if (this.#outbox().isFullFor(this.name, isOfTimer))
      return { rejected: `too many events of machine ${this.name} are waiting to be appended`, code: 'overloaded' };
    let effects: CommandEffects | undefined;
    let ending: 'kept' | 'rejected' | 'halted' | null = null;
    const collected = (): CommandEffects | null => {
      if (ending !== null) return null;
      effects ??= new CommandEffects();
      return effects;
    };
    try {
      const [{ apply }, given] = [this.#running, commandIn(command)];
      // The group may have switched to this version after the command was checked.
      const problem = typeProblem(apply, given);
      if (problem !== null && isOfTimer)
        throw new WrongReturn(`${this.#title} has no function for the timer: ${problem}`);
      if (problem !== null) return { rejected: problem };
      const ofCommand: CommandContext = {
        instanceId: instance,
        index,
        timeMs,
        wallMs,
        version,
        setTimer: (name, when, later) =>
          collected()?.setTimer({ timeMs, wallMs }, (each) => typeProblem(apply, each), name, when, later),
        clearTimer: (name) => collected()?.clearTimer(name),
        append: (stream, value, options) => (isConverted ? undefined : collected()?.append(stream, value, options)),
      };
      return { result: notPromise(call(apply, this.state, given, ofCommand), ASYNC_APPLY) ?? null };
    } catch (error) {
      if (isConverted) effects = undefined;
      if (error instanceof Halt) ending = 'halted';
      if (!isPaxmeshError(error, 'command-rejected')) throw error;
      ending = 'rejected';
      return { rejected: error.message, details: error.details };
    } finally {
      ending ??= 'kept';
      if (isOfTimer && ending !== 'halted') this.#timers.set(timer, undefined);
      if (ending === 'kept') {
        if (effects !== undefined) this.#keep(effects, context, isOfTimer);
        this.#applied();
      }
    }
  }

  #keep({ timers, events }: CommandEffects, { instance, index }: MachineContext, isOfTimer: boolean): void {
    for (const [name, timer] of timers) this.#timers.set(name, timer);
    if (events.length > 0) this.#outbox().add({ instance, index, machine: this.name, isOfTimer, events });
  }

  /** Returns false if the timer has fired, or was cleared or replaced, since its command was proposed. */
  #isDue(name: string, { bytes }: Draft, now: Moment): boolean {
    const timer = this.#timers.get(name);
    return timer !== undefined && lateMsOf(timer, now) >= 0 && timer.json === asBuffer(bytes).toString();
  }

  /** Returns whether this is the command of a timer that isn't set. */
  lacksTimerOf({ timer, bytes }: Command): boolean {
    return timer !== undefined && this.#timers.get(timer)?.json !== asBuffer(bytes).toString();
  }

  #applied(): void {
    const contents = this.#contents;
    if (++contents.commandsSinceSum * VALUES_PER_COMMAND < contents.lastSum.values) return;
    contents.lastSum = sumOfState(contents.state);
    contents.commandsSinceSum = 0;
  }

  query(query: unknown, { timeMs }: QueryContext): unknown {
    if (this.#halt !== null) throw new PaxmeshError('halted', this.#halt.message);
    const handlers = queryHandlers(this.#running, query, this.#title);
    try {
      return call(handlers, this.state, query, { timeMs }) ?? null;
    } catch (error) {
      throw queryError(error);
    }
  }

  /** Throws if the state can't be saved, so that the error is logged long before the first checkpoint. */
  digest(): number {
    return checked(this.#contents.lastSum) + this.#timers.checksum;
  }

  snapshot(): Uint8Array[] {
    checked(sumOfState(this.state));
    return [serialize({ ...this.#contents, timers: this.#timers.list() })];
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<() => void> {
    const bytes = await buffer(chunks);
    const { timers: saved, ...read } = deserializeState(bytes) as Contents & { readonly timers: readonly Timer[] };
    if (read.version !== null) this.#definition(read.version);
    const contents = read.version === null ? this.#empty() : read;
    const timers = this.#timersOf(saved);
    return () => {
      this.#timers = timers;
      this.#loaded = contents;
      this.#halt = null;
    };
  }

  #empty(version: number | null = null): Contents {
    const state = this.#definition(version ?? this.version).initial();
    return { version, state, lastSum: { sum: 0, values: 0, problem: null }, commandsSinceSum: 0 };
  }

  get #running(): AnyMachine {
    return this.#definition(this.#contents.version ?? this.version);
  }

  get #title(): string {
    const { version = 1 } = this.#running;
    return version === this.version ? `machine ${this.name}` : `version ${version} of machine ${this.name}`;
  }

  /** Throws Halt if this app no longer has the version. */
  #definition(version: number): AnyMachine {
    const definition = this.#versions[this.version - version];
    if (definition !== undefined) return definition;
    throw new Halt(`this node needs version ${version} of machine ${this.name}; add that definition as upgrade.from`);
  }

  /** Migrates the state if it has an earlier version. Throws Halt. */
  #switchTo(version: number): void {
    if (version === this.#contents.version) return;
    if (this.#halt !== null) throw this.#halt;
    let { version: former, state } = this.#contents;
    const contents = this.#empty(version);
    try {
      for (; former !== null && former < version; former++) {
        state = notPromise(this.#definition(former + 1).upgrade?.migrate(state));
        if (state === undefined) throw new WrongReturn('it must return the new state');
        contents.state = state;
      }
    } catch (cause) {
      const reason = `migrate of machine ${this.name} failed on the state of version ${former} (${cause})`;
      this.#halt = new Halt(`${reason}; fix it, and deploy again with the same version`, { cause });
      throw this.#halt;
    }
    this.#loaded = contents;
  }
}

function checked({ sum, problem }: StateSum): number {
  if (problem !== null) throw new WrongReturn(problem);
  return sum;
}
