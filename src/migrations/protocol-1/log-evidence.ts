// Finds edited rules in the replay of a log that commit 260645b4 wrote. That build only recorded its outcomes at a clean stop
// (engine/group/guards/run-records.ts), but its proposers left traces of their state in the values that they built:
//
//   the value has                                  so the proposer had                    an edit shows as
//   the removal of a row from the outbox           that row, and no older one             a missing row, or a skipped one
//   a caller's write, but no such removal          an empty outbox, or a full disk        a row that waits at the end of the log
//   a timer's command, first of its machine        that timer                             a missing timer
//
// Edits that change neither events nor timers leave no trace, and neither do the last few commands of the log. The contents of events
// aren't compared, because they were allowed to differ between nodes.
//
// A waiting row only counts if later writes have needed more space than its events, which rules out a full disk. It also doesn't count
// once a later build is proposing, because that appends events a little later.
import type { InstanceId } from '../../core/ids.js';
import type { ReadValue } from '../../state/format/batch.js';
import { type Command, isInternal } from '../../state/format/command.js';
import { LOG } from '../../state/log.js';
import { STREAM } from '../../state/stream-values.js';
import type { ObjectMachine } from './object-machine.js';
import { bytesOf, type CommandEvents, type Outbox, removedBy } from './outbox.js';

/** Writes that were accepted before the disk became full can still fill an instance or two. */
const WAITED_INSTANCES = 3;

export class OutboxEvidence {
  readonly #machines: ReadonlyMap<string, ObjectMachine>;
  readonly #outbox: () => Outbox;
  /** The machines that have had a command since the state was last known to be right. */
  readonly #ran = new Set<string>();
  readonly #changed = new Set<string>();
  /** The first instance of the replay. Older rows say nothing about the rules. */
  #from: InstanceId | null = null;
  #lastRemoved: CommandEvents | undefined;
  /** The oldest row, and the writes that were committed while it waited. */
  #waiting: { readonly row: CommandEvents; instances: number; bytes: number } | null = null;

  constructor(machines: readonly ObjectMachine[], outbox: () => Outbox) {
    this.#machines = new Map(machines.map((machine) => [machine.name, machine]));
    this.#outbox = outbox;
  }

  /** Called before each value of the replay is applied. */
  inspect(instance: InstanceId, value: ReadValue): void {
    if (value.protocol > 1 || this.#machines.size === 0) return;
    this.#from ??= instance;
    const { oldest } = this.#outbox();
    if (oldest !== this.#waiting?.row) this.#waiting = oldest ? { row: oldest, instances: 0, bytes: 0 } : null;
    const seen = new Set<string>();
    let hasWrite = false;
    for (const command of value.commands) {
      const machine = this.#machines.get(command.machine);
      if (command.machine === STREAM) this.#checkRemovals(command);
      if (machine !== undefined && !seen.has(machine.name) && machine.lacksTimerOf(command))
        this.#changed.add(machine.name);
      if (machine !== undefined) seen.add(machine.name);
      if (this.#waiting !== null && !hasWrite && !isInternal(command))
        hasWrite = machine !== undefined || command.machine === LOG || setsKey(command);
    }
    for (const name of seen) this.#ran.add(name);
    if (this.#waiting === null || !hasWrite) return;
    this.#waiting.instances += 1;
    this.#waiting.bytes += value.bytes;
  }

  #checkRemovals(command: Command): void {
    for (const name of removedBy(command)) {
      const row = this.#outbox().row(name);
      if (row !== undefined) this.#lastRemoved = row;
      else for (const machine of this.#ran) this.#changed.add(machine);
    }
  }

  /** Called when a record has shown that the state is right so far. Records don't cover the outbox, so its rows stay suspect. */
  confirmed(): void {
    this.#ran.clear();
    this.#changed.clear();
  }

  /** Returns the machines whose rules the log contradicts. `isOnlyOfProtocol1` says that no proposer had a later build. */
  changed(isOnlyOfProtocol1: boolean): readonly string[] {
    const changed = new Set(this.#changed);
    for (const row of this.#outbox().rows) {
      const isSuspect = this.#wasSkipped(row) || (isOnlyOfProtocol1 && this.#hasWaited(row));
      if (isSuspect && row.instance >= (this.#from ?? Infinity)) changed.add(row.machine);
    }
    return [...changed];
  }

  #wasSkipped({ instance, index }: CommandEvents): boolean {
    const last = this.#lastRemoved;
    return last !== undefined && (instance - last.instance || index - last.index) < 0;
  }

  #hasWaited(row: CommandEvents): boolean {
    const waiting = this.#waiting;
    return waiting?.row === row && waiting.instances >= WAITED_INSTANCES && waiting.bytes >= bytesOf(row.events);
  }
}

/** A full disk still accepted deletes, and renewals of locks. */
function setsKey({ executionResult }: Command): boolean {
  const [, _name, changes] = executionResult?.[0].find(([kind]) => kind === 'kv') ?? [];
  return Array.isArray(changes);
}
