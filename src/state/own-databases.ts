// Supports machines that keep their state in their own database (StateMachine.checkpointInstance).
//
// Such a database is written independently of the node's checkpoints. After a crash, the node might restore the checkpoint of
// instance 100 while the database is at 140. The replay must then skip the machine's commands up to 140, so this node never
// learns their results. If results were part of the replicated state, as they are for other machines' idempotency keys, it would
// now differ from its peers. So the group only remembers ONLY_IN_DATABASE, and each node caches the answers that it saw itself.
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
  /** The last instance in each database when it was opened. Commands up to there are skipped. */
  readonly #storedAtOpen = new Map<string, InstanceId>();
  /** The last instance that each machine was asked to store. */
  readonly #required = new Map<string, InstanceId>();
  /** The answers that this node has seen, as JSON, by the position of their command, oldest first. */
  readonly #answers = new Map<string, string>();
  #characters = 0;

  constructor(machines: readonly StateMachine[]) {
    const own = machines.filter(({ checkpointInstance }) => checkpointInstance !== undefined);
    this.#machines = new Map(own.map((machine) => [machine.name, machine]));
    this.names = new Set(this.#machines.keys());
  }

  /** Must be called before anything is applied. Throws if a machine returns no instance. */
  open(): void {
    for (const [name, machine] of this.#machines) this.#storedAtOpen.set(name, lastStored(machine));
    for (const [name, instance] of this.#storedAtOpen) this.#required.set(name, instance);
    this.furthest = Math.max(-1, ...this.#storedAtOpen.values());
  }

  /** Returns whether the database had this instance when it was opened. */
  hadAlready(machine: string, instance: InstanceId): boolean {
    return instance <= (this.#storedAtOpen.get(machine) ?? -1);
  }

  /** The instance that each database must contain, so that the log up to now is no longer needed to rebuild it. */
  get needed(): DatabaseInstances {
    return Object.fromEntries(this.#required);
  }

  /** Called when the state of a machine was replaced by that after `instance`. */
  replaced(machine: string, instance: InstanceId): void {
    if (!this.names.has(machine)) return;
    this.#required.set(machine, instance);
    this.#storedAtOpen.delete(machine);
    this.furthest = Math.max(-1, ...this.#storedAtOpen.values());
  }

  /** Lets the machines store what the commands of an instance have changed. Throws Halt. */
  commit(instance: InstanceId, commands: readonly Command[]): void {
    for (const [name, machine] of this.#machines) {
      if (this.hadAlready(name, instance) || !commands.some((command) => command.machine === name)) continue;
      if (machine.commit === undefined) continue;
      this.#required.set(name, instance);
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
    if (answer.applied && answer.isRead !== true) this.#required.set(machine, instance);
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

  /** Returns the answer to the command at this position, or undefined if this process hasn't run it or has dropped the answer. */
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
