// Machines that keep their state in a database of their own (StateMachine.checkpointInstance). It is written without the
// node's store, so after a crash it can have more instances than the state of the other machines. These are not applied
// again, so only the machine knows their results. That's why no result of such a machine is part of the group's state.
import type { InstanceId } from '../core/ids.js';
import type { Command } from './format/command.js';
import type { AppliedCommand, CommandOutcome, FinalOutcome } from './outcome.js';
import { type ApplyContext, Halt, notPromise, type StateMachine } from './state-machine.js';
import { textOf } from './system/idempotency-keys.js';

/** The group remembers this for each command of such a machine. */
export const ONLY_IN_DATABASE: AppliedCommand = {
  applied: true,
  result: null,
  isResultKept: false,
  isOnlyInDatabase: true,
};

/** Total size of the answers that this node keeps for repeated requests. */
const ANSWER_CHARACTERS_MAX = 4 * 1024 * 1024;

/** The last instance that each database needs, by machine. */
export type DatabaseInstances = Readonly<Record<string, InstanceId>>;

type LogPosition = Pick<ApplyContext, 'instance' | 'index'>;

export class OwnDatabases {
  /** The names of these machines. */
  readonly names: ReadonlySet<string>;
  /** The last instance in any of the databases when they were opened, or -1. */
  furthest: InstanceId = -1;
  readonly #machines: ReadonlyMap<string, StateMachine>;
  /** What the databases had when they were opened. */
  readonly #opened = new Map<string, InstanceId>();
  /** The last instance that each machine had to store. */
  readonly #given = new Map<string, InstanceId>();
  /** As JSON, by the position of the command, oldest first. */
  readonly #answers = new Map<string, string>();
  #characters = 0;

  constructor(machines: readonly StateMachine[]) {
    const own = machines.filter(({ checkpointInstance }) => checkpointInstance !== undefined);
    this.#machines = new Map(own.map((machine) => [machine.name, machine]));
    this.names = new Set(this.#machines.keys());
  }

  /** Must be called before anything is applied. Throws if a machine returns no instance. */
  open(): void {
    for (const [name, machine] of this.#machines) this.#opened.set(name, lastStored(machine));
    for (const [name, instance] of this.#opened) this.#given.set(name, instance);
    this.furthest = Math.max(-1, ...this.#opened.values());
  }

  /** Returns whether the database had this instance when it was opened. */
  hadAlready(machine: string, instance: InstanceId): boolean {
    return instance <= (this.#opened.get(machine) ?? -1);
  }

  /** What the databases need to have, so that the log up to now can be deleted. */
  get needed(): DatabaseInstances {
    return Object.fromEntries(this.#given);
  }

  /** Called when the state of a machine was replaced by that after `instance`. */
  replaced(machine: string, instance: InstanceId): void {
    if (!this.names.has(machine)) return;
    this.#given.set(machine, instance);
    this.#opened.delete(machine);
    this.furthest = Math.max(-1, ...this.#opened.values());
  }

  /** Lets the machines store what the commands of an instance have changed. Throws Halt. */
  commit(instance: InstanceId, commands: readonly Command[]): void {
    for (const [name, machine] of this.#machines) {
      if (this.hadAlready(name, instance) || !commands.some((command) => command.machine === name)) continue;
      if (machine.commit === undefined) continue;
      this.#given.set(name, instance);
      try {
        notPromise(machine.commit(instance));
      } catch (error) {
        throw new Halt(`machine ${name} could not store instance ${instance}: ${String(error)}`, { cause: error });
      }
    }
  }

  /** Returns the name of a machine whose database lacks an instance, or null. */
  lacking(needed: DatabaseInstances): string | null {
    for (const [name, instance] of Object.entries(needed)) {
      const machine = this.#machines.get(name);
      if (machine !== undefined && lastStored(machine) < instance) return name;
    }
    return null;
  }

  /** Called when a machine has run a command. Keeps the answer, because the request may be repeated. */
  ran(machine: string, { instance, index }: LogPosition, answer: FinalOutcome): void {
    // Without `commit`, a machine need not store anything for a command that changes nothing.
    if (answer.applied && answer.isRead !== true) this.#given.set(machine, instance);
    const position = `${instance}.${index}`;
    const text = textOf(answer);
    this.#answers.set(position, text);
    this.#characters += text.length;
    for (const [oldest, { length }] of this.#answers) {
      if (this.#characters <= ANSWER_CHARACTERS_MAX) break;
      this.#answers.delete(oldest);
      this.#characters -= length;
    }
  }

  /** Returns undefined if only the database knows it. */
  answerAt({ instance, index }: LogPosition): CommandOutcome | undefined {
    const text = this.#answers.get(`${instance}.${index}`);
    return text === undefined ? undefined : (JSON.parse(text) as CommandOutcome);
  }
}

/** Returns the last instance in the machine's database, or -1. */
function lastStored(machine: StateMachine): InstanceId {
  const instance = notPromise(machine.checkpointInstance?.());
  if (instance === null) return -1;
  if (Number.isSafeInteger(instance)) return instance as InstanceId;
  throw new TypeError(
    `checkpointInstance of machine ${machine.name} must return the last instance in its database or null, not ${String(instance)}`,
  );
}
