// The state of a group with one machine from `defineMachine`. Commands take the same path as on a node, from their run to the rows
// in a value, but without Paxos or a lease, so the time can jump to a timer that is years away.
import type { AnyMachine } from '../../../packages/client/src/define-machine.js';
import { FEATURES } from '../../features/index.js';
import { VALUE_BYTES_DEFAULT } from '../../node/config/config.js';
import { machinesOf } from '../../node/machines.js';
import { allMachines } from '../../state/all-machines.js';
import { APP_MACHINES, type AppMachine, type AppMachines, type Rewrite } from '../../state/app-machines.js';
import { packBatch } from '../../state/format/batch.js';
import { type Command, INTERNAL } from '../../state/format/command.js';
import { PROTOCOLS } from '../../state/format/protocol.js';
import type { CommandOutcome } from '../../state/outcome.js';
import { ReplicatedState } from '../../state/replicated-state.js';
import type { Draft, Moment, Timer } from '../../state/state-machine.js';
import { MAIN } from '../../state/system/groups.js';
import { commandBytesMaxFor } from '../../state/value-limit.js';
import { STEP_MS } from './clock.js';

const NO_MEMBERS = { gid: null, version: -1, members: [], voters: 1 };
const PROCESS = { node: 'test', epoch: 0 };
/** The time of the last valid Date. */
const DATE_MS_MAX = 8.64e15;

export interface Ran {
  readonly outcome: CommandOutcome;
  /** The output of the schema. */
  readonly logged: Draft;
  /** What the command has thrown, if it has failed. */
  readonly error: unknown;
}

export class DefinedState {
  /** What a node would log. */
  readonly warnings: { readonly name: string; readonly detail: string }[] = [];
  readonly machine: AppMachine;
  readonly #replicated: ReplicatedState;
  readonly #apps: AppMachines;
  readonly #log: Uint8Array[] = [];
  #now: Moment;
  #error: unknown;

  /** Continues the log of `former`, as a node does after a deploy. Throws ConfigError. */
  constructor(definition: AnyMachine, former?: DefinedState) {
    const { features } = allMachines(FEATURES, [], {
      defined: machinesOf([MAIN], [definition]).defined,
      warn: (name, { detail = '' }) => this.warnings.push({ name, detail }),
    });
    const commandFailed = (_command: unknown, _context: unknown, error: unknown): void => {
      this.#error = error;
    };
    this.#replicated = new ReplicatedState(NO_MEMBERS, [], { features, commandFailed });
    this.#apps = features.apps as AppMachines;
    this.machine = this.#apps.code.get(definition.name) as AppMachine;
    this.#now = former === undefined ? { timeMs: 0, wallMs: Date.now() } : former.#now;
    for (const value of former === undefined ? [] : former.#log) this.#apply(value);
  }

  /** Returns the timers that fire next, in their order. */
  nextTimers(limit: number): readonly Timer[] {
    const { timeMs, wallMs } = this.#now;
    return this.machine.definedTimers.due({ timeMs: timeMs + DATE_MS_MAX, wallMs: wallMs + DATE_MS_MAX }, limit);
  }

  run(draft: Draft): Ran {
    return this.#commit({ ...draft, machine: this.machine.name, isUnchecked: true });
  }

  /** Moves the time ahead to the timer first. */
  fire({ name, clock, atMs, json }: Timer): Ran {
    this.#advance(Math.max(0, atMs - this.#now[clock]));
    return this.#commit({ encoding: 'json', bytes: Buffer.from(json), machine: this.machine.name, timer: name });
  }

  /** Switches the state to the newest version, unless it has that. Throws why that has failed. */
  migrate(): void {
    const { name, version } = this.machine;
    if ((this.#apps.heads.get(name)?.version ?? version) === version) return;
    this.#commit({ ...this.#apps.beginning(name, version, PROCESS), machine: APP_MACHINES });
    const rewrite = this.#apps.heads.get(name)?.rewrite as Rewrite;
    const limits = { commandBytes: VALUE_BYTES_DEFAULT, memoryBytes: Number.POSITIVE_INFINITY };
    for (const draft of this.machine.rewrite(rewrite, limits)) {
      const outcome = draft && this.#commit({ ...draft, machine: APP_MACHINES }).outcome;
      if (outcome?.applied === false) throw new Error(outcome.reason);
    }
  }

  #advance(ms: number): void {
    this.#now = { timeMs: this.#now.timeMs + ms, wallMs: this.#now.wallMs + ms };
  }

  #commit(given: Omit<Command, 'id' | 'key' | 'ifMaster'>): Ran {
    this.#advance(STEP_MS);
    this.#error = undefined;
    const instance = this.#log.length;
    const origin = given.isUnchecked ? 'test' : `test${INTERNAL}`;
    const command = { ...given, id: { origin, sequence: instance }, key: null, ifMaster: null };
    const { timeMs, wallMs } = this.#now;
    const [changesMax, protocol] = [commandBytesMaxFor(VALUE_BYTES_DEFAULT), PROTOCOLS.newest];
    const execution = this.#replicated.execute({ instance, timeMs, wallMs, changesMax, protocol });
    let logged: Command | null = null;
    let value: Uint8Array;
    try {
      // A slow command gets several attempts, and the last one refuses it.
      for (let attempts = 0; logged === null; attempts++) {
        if (attempts > 0) this.#updateIndexes();
        logged = execution.record(command, attempts > 0);
      }
      value = packBatch([logged], timeMs, wallMs, execution, protocol);
    } finally {
      execution.end();
    }
    const outcome = this.#apply(value);
    this.#updateIndexes();
    return { outcome, logged, error: this.#error };
  }

  #updateIndexes(): void {
    while (this.machine.indexes.update(true));
  }

  #apply(value: Uint8Array): CommandOutcome {
    const instance = this.#log.push(value) - 1;
    return this.#replicated.apply(instance, this.#replicated.read(value))[0] as CommandOutcome;
  }
}
