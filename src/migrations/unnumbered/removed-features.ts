// Follows the rows that protocol 1 has no place for: job queues, consumers of users' machines, and features from other packages.
// Their finished work is dropped. Unfinished work prevents the conversion, because only the old build can do it.
import type { InstanceId } from '../../core/ids.js';
import { LOG } from '../../state/log.js';
import { REMOVED } from '../../state/tables/tables.js';
import { KEPT_KINDS, memberIn, type NamedChanges } from './rows.js';

/** The tables besides `job` that only describe jobs, and the list of installed packages. */
const BOOKKEEPING = ['queue', 'deduplication', 'scheduler', 'event', 'counters', 'child', 'abandoned', 'package'];
const JOB = { state: 0 };
/** The numbers of the states `completed` and `failed`. */
const FINISHED: readonly unknown[] = [5, 6];
const CONSUMER = { instance: 0, last: 4, machines: 6 };

interface MachineConsumer {
  readonly machines: readonly string[];
  /** It has work if `instance`, its position, isn't after `last`. */
  instance: InstanceId;
  last: InstanceId;
}

export class RemovedFeatures {
  /** For each queue, the states of its jobs. */
  readonly #jobs = new Map<string, Map<string, unknown>>();
  readonly #consumers = new Map<string, MachineConsumer>();
  /** For each unknown table, the owners and names of its rows. */
  readonly #otherRows = new Map<string, Set<string>>();

  /** Returns true, and records the change, if the row must be left out. */
  takes(kind: string, owner: string, row: NamedChanges): boolean {
    if (kind === 'consumer') return this.#takesConsumer(row);
    if (KEPT_KINDS.includes(kind)) return false;
    const [name, changes] = row;
    if (kind === 'job') {
      const states = this.#jobs.get(owner) ?? new Map<string, unknown>();
      this.#jobs.set(owner, states);
      if (changes === REMOVED) states.delete(name);
      else states.set(name, memberIn(changes, JOB.state) ?? states.get(name));
    } else if (!BOOKKEEPING.includes(kind)) {
      const names = this.#otherRows.get(kind) ?? new Set<string>();
      this.#otherRows.set(kind, names);
      names[changes === REMOVED ? 'delete' : 'add'](`${owner}\0${name}`);
    }
    return true;
  }

  #takesConsumer([name, changes]: NamedChanges): boolean {
    const machines = memberIn(changes, CONSUMER.machines) as string | undefined;
    if (machines !== undefined && machines !== LOG)
      this.#consumers.set(name, { machines: machines.split(','), instance: 0, last: 0 });
    const consumer = this.#consumers.get(name);
    if (consumer === undefined) return false;
    if (changes === REMOVED) this.#consumers.delete(name);
    for (const member of ['instance', 'last'] as const)
      consumer[member] = (memberIn(changes, CONSUMER[member]) as InstanceId | undefined) ?? consumer[member];
    return true;
  }

  /** Called for each command that every node runs. Only the app knows whether it was rejected, so it counts as work. */
  commandChosen(machine: string, instance: InstanceId): void {
    for (const consumer of this.#consumers.values()) if (consumer.machines.includes(machine)) consumer.last = instance;
  }

  /** Says what is unfinished, and what to do about it with the old build. */
  get unfinished(): readonly string[] {
    const found: string[] = [];
    for (const [queue, states] of this.#jobs) {
      const { length } = [...states.values()].filter((state) => !FINISHED.includes(state));
      if (length > 0) found.push(`queue ${queue} has ${jobs(length, 'unfinished')} (finish or remove them)`);
    }
    for (const [name, { machines, instance, last }] of this.#consumers) {
      if (instance > last) continue;
      found.push(
        `consumer ${name} might not have handled all commands of ${machines.join(' and ')} (let it finish, and delete it)`,
      );
    }
    for (const [kind, { size }] of this.#otherRows)
      if (size > 0) found.push(`the table ${kind} of another package has rows (remove them)`);
    return found;
  }

  /** Says what the converted state lacks, if nothing is unfinished. */
  get dropped(): readonly string[] {
    return [
      ...Array.from(this.#jobs, ([queue, { size }]) => `queue ${queue}, with ${jobs(size, 'finished')}`),
      ...Array.from(this.#consumers, ([name, { machines }]) => {
        return `consumer ${name}, which has handled all commands of ${machines.join(' and ')}`;
      }),
    ];
  }
}

function jobs(count: number, state: string): string {
  return `${count} ${state} ${count === 1 ? 'job' : 'jobs'}`;
}
