// Protocol 1: a machine from `defineMachine` kept its state in objects, and every node ran its commands. This class reads such
// checkpoints and replays such commands, as a low-level machine. It must do exactly what commit 260645b4 did, and have the same digest.
import { buffer } from 'node:stream/consumers';
import type { AnyMachine, CommandContext } from '../../../packages/client/src/define-machine.js';
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { asBuffer } from '../../base/bytes.js';
import { call, commandIn, typeProblem, versionsOf } from '../../features/machines/handlers.js';
import type { Command } from '../../state/format/command.js';
import {
  type Applied,
  ASYNC_APPLY,
  type Draft,
  Halt,
  type MachineContext,
  type Moment,
  notPromise,
  type StateMachine,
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

/** What a machine uses of the replay. Restoring a snapshot replaces the outbox. */
export interface ReplayedGroup {
  readonly outbox: () => Outbox;
  /** Returns a command of the current value. Low-level machines only get a copy, without the name of its timer. */
  readonly commandAt: (index: number) => Command;
}

export function needsCode(machine: string): string {
  return `the log has commands of machine ${machine}; pass --machines FILE, with a module that exports this machine as it was`;
}

export class ObjectMachine implements StateMachine {
  readonly name: string;
  readonly version: number;
  /** Newest first, without gaps. */
  readonly #versions: readonly AnyMachine[];
  readonly #group: ReplayedGroup;
  /** Null until it has had a command. */
  #loaded: Contents | null = null;
  #timers = new ObjectTimers([]);

  /** The definition must have passed `problemOf`. Without one, the machine can only read a snapshot. */
  constructor(name: string, definition: AnyMachine | undefined, group: ReplayedGroup) {
    this.name = name;
    this.version = definition === undefined ? Number.MAX_SAFE_INTEGER : (definition.version ?? 1);
    this.#versions = versionsOf(definition);
    this.#group = group;
  }

  get #contents(): Contents {
    this.#loaded ??= this.#empty();
    return this.#loaded;
  }

  /** Null if no command has run. */
  get contents(): { readonly version: number; readonly state: unknown; readonly timers: readonly Timer[] } | null {
    const { version = null, state } = this.#loaded ?? {};
    return version === null ? null : { version, state, timers: this.#timers.list() };
  }

  get canMigrate(): boolean {
    return this.#versions.length > 0 && (this.#contents.version ?? this.version) < this.version;
  }

  /** Switches the state to its next version. Throws Halt. */
  migrate(): void {
    this.#switchTo((this.#contents.version as number) + 1);
  }

  /** Drops the state, because rows have it. */
  forget(): void {
    this.#loaded = null;
    this.#timers = new ObjectTimers([]);
    this.#group.outbox().forget(this.name);
  }

  /**
   * Runs a command. What it does to timers and events is collected, and takes effect when the function has ended:
   *
   * - If it returns or throws, everything stays, because its changes of the state can't be undone either.
   * - If it rejects, it has changed nothing, so its timers and events are dropped. A timer has still fired.
   *
   * A converted command must do what it did when it was first applied. Machines had no events then, and an error dropped the timers.
   */
  apply(_copy: Command, context: MachineContext): Applied {
    const { instance, index, timeMs, wallMs = 0, version } = context;
    const command = this.#group.commandAt(index);
    const { isConverted = false } = command;
    const timer = isConverted ? timerOfConverted(command, this.#timers, { timeMs, wallMs }) : command.timer;
    const isOfTimer = timer !== undefined;
    this.#switchTo(version);
    if (isOfTimer && !this.#isDue(timer, command, { timeMs, wallMs })) return NOT_DUE;
    if (this.#group.outbox().isFullFor(this.name, isOfTimer))
      return { rejected: `too many events of machine ${this.name} are waiting to be appended`, code: 'overloaded' };
    let effects: CommandEffects | undefined;
    let ending: 'kept' | 'rejected' | null = null;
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
      return { result: notPromise(call(apply, this.#contents.state, given, ofCommand), ASYNC_APPLY) ?? null };
    } catch (error) {
      if (isConverted) effects = undefined;
      if (!isPaxmeshError(error, 'command-rejected')) throw error;
      ending = 'rejected';
      return { rejected: error.message, details: error.details };
    } finally {
      ending ??= 'kept';
      if (isOfTimer) this.#timers.set(timer, undefined);
      if (ending === 'kept') {
        if (effects !== undefined) this.#keep(effects, context, isOfTimer);
        this.#applied();
      }
    }
  }

  #keep({ timers, events }: CommandEffects, { instance, index }: MachineContext, isOfTimer: boolean): void {
    for (const [name, timer] of timers) this.#timers.set(name, timer);
    if (events.length > 0) this.#group.outbox().add({ instance, index, machine: this.name, isOfTimer, events });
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

  /** Throws if the state has something that a snapshot can't hold, as it did then. */
  digest(): number {
    const { sum, problem } = this.#contents.lastSum;
    if (problem !== null) throw new WrongReturn(problem);
    return sum + this.#timers.checksum;
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<() => void> {
    const { timers, ...contents } = deserializeState(await buffer(chunks)) as Contents & {
      readonly timers: readonly Timer[];
    };
    return () => {
      this.#timers = new ObjectTimers(timers);
      this.#loaded = contents.version === null ? null : contents;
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
    if (this.#versions.length === 0) throw new Halt(needsCode(this.name));
    throw new Halt(`the log needs version ${version} of machine ${this.name}; add that definition as upgrade.from`);
  }

  /** Migrates the state if it has an earlier version. Throws Halt. */
  #switchTo(version: number): void {
    if (version === this.#contents.version) return;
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
      throw new Halt(`${reason}; fix it, and run this command again`, { cause });
    }
    this.#loaded = contents;
  }
}
