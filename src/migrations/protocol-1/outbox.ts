// Protocol 1: the events that a machine had added waited in a table, because its command only ran after its value was chosen.
//
//   instance 7   {"type":"pay"}   every node runs `apply`, and puts a row with its events into this table
//   instance 8   {"op":"due"}     the proposer has run this like any command of a feature. The log gets the oldest events as values
//                                 of their streams, together with the removal of their rows, so each is appended exactly once
//
// A full outbox made machines refuse their commands, so a replay depends on these limits. Only a conversion fills the table now, but
// every node has it, because old entries and checkpoints name it.
import { BadCommand } from '../../base/checks.js';
import type { InstanceId } from '../../core/ids.js';
import type { Applying, BuiltInMachine, FeatureContext, StateFeature } from '../../state/built-in-machine.js';
import type { Command, Encoding } from '../../state/format/command.js';
import type { Applied } from '../../state/state-machine.js';
import { STREAM } from '../../state/stream-values.js';
import type { TableState } from '../../state/table-state.js';
import { type MemberFormat, RowFormat } from '../../state/tables/row-format.js';
import { SortedList } from '../../state/tables/sorted-list.js';
import { Table } from '../../state/tables/table.js';
import { bytesOfText } from '../../state/tables/text-bytes.js';

export const outbox: StateFeature<Outbox> = { name: '$outbox', create: (context) => new Outbox(context) };

export function outboxIn(state: TableState): Outbox {
  return state.query(null, { machine: outbox.name, timeMs: 0 }) as Outbox;
}

/** It has passed all checks of an append, so appending it can't fail. `text` is JSON, plain text or base64. */
export type MachineEvent = readonly [stream: string, encoding: Encoding, text: string, metadataJson: string | null];

/** The events of one command. */
export interface CommandEvents {
  readonly instance: InstanceId;
  readonly index: number;
  readonly machine: string;
  readonly isOfTimer: boolean;
  readonly events: readonly MachineEvent[];
}

/** A machine's commands are refused while its waiting events take this much memory, and its timers while their own do. */
const PENDING_BYTES_MAX = 16 * 1024 * 1024;
const TIMER_BYTES_MAX = 2 * 1024 * 1024;
/** Approximate memory of an event, without its texts. */
const EVENT_BYTES = 200;

/** Events count as memory, but not in the checksum of the tables, because they could differ between nodes. */
const EVENTS: MemberFormat<readonly MachineEvent[]> = {
  write: (_former, next) => next,
  read: (_former, written) => written as readonly MachineEvent[],
  measure(events, size) {
    size.bytes += bytesOf(events);
  },
};
export const OUTBOX_KIND = 'outbox';
const FORMAT = new RowFormat<CommandEvents>({
  instance: null,
  index: null,
  machine: null,
  isOfTimer: null,
  events: EVENTS,
});
const BLANK: CommandEvents = { instance: 0, index: 0, machine: '', isOfTimer: false, events: [] };

/** The last instance that has appended events, which only nodes of protocol 1 read. Checkpoints still have this row. */
const LAST_APPEND = {
  kind: 'lastEvents',
  format: new RowFormat<{ readonly instance: InstanceId }>({ instance: null }),
  blank: { instance: 0 },
};

export class Outbox implements BuiltInMachine {
  readonly #rows: Table<CommandEvents>;
  readonly #machines: FeatureContext['machines'];
  readonly #ordered = new SortedList<CommandEvents>(
    (one, other) => one.instance - other.instance || one.index - other.index,
  );
  /** The size of each machine's events, and under `NAME!` the part that its timers have added. */
  readonly #bytes = new Map<string, number>();

  constructor({ machines, tables }: FeatureContext) {
    const onChange = (former: CommandEvents | undefined, next: CommandEvents | undefined): void => {
      this.#ordered.replace(former, next);
      if (former !== undefined) this.#count(former, -1);
      if (next !== undefined) this.#count(next, 1);
    };
    this.#rows = new Table(tables, { kind: OUTBOX_KIND, format: FORMAT, blank: BLANK, onChange });
    new Table(tables, LAST_APPEND);
    this.#machines = machines;
  }

  /** Its part of the checksum of all tables. */
  get checksum(): number {
    return this.#rows.checksum;
  }

  /** Oldest first. */
  get rows(): Iterable<CommandEvents> {
    return this.#ordered;
  }

  get oldest(): CommandEvents | undefined {
    return this.#ordered.first;
  }

  row(name: string): CommandEvents | undefined {
    return this.#rows.peek(name);
  }

  /** Returns whether the machine must not get the command of a caller, or of a timer. */
  isFullFor(machine: string, isTimer: boolean): boolean {
    return (this.#bytes.get(isTimer ? `${machine}!` : machine) ?? 0) >= (isTimer ? TIMER_BYTES_MAX : PENDING_BYTES_MAX);
  }

  /** Called after a machine has run a command. */
  add(row: CommandEvents): void {
    this.#rows.replace(nameOf(row), row);
  }

  /** Called when a machine is in rows. Only a replay with other rules still has events then, which never happened. */
  forget(machine: string): void {
    for (const row of this.#ordered) if (row.machine === machine) this.#rows.replace(nameOf(row), undefined);
  }

  /** Appends events to their streams, as a command would. */
  appendAll(events: readonly MachineEvent[], context: Applying): void {
    for (const [stream, encoding, text, metadataJson] of events) {
      const value = { stream, encoding, bytes: bytesIn(text, encoding), metadataJson, ttlMs: null };
      this.#machines.get(STREAM)?.append?.(value, context);
    }
  }

  readonly read = (): BadCommand => new BadCommand('the outbox takes no commands');
  readonly grows = (): boolean => false;
  readonly run = (): Applied => ({ result: null });
  readonly query = (): Outbox => this;

  #count({ machine, isOfTimer, events }: CommandEvents, sign: 1 | -1): void {
    for (const key of isOfTimer ? [machine, `${machine}!`] : [machine])
      this.#bytes.set(key, (this.#bytes.get(key) ?? 0) + sign * bytesOf(events));
  }
}

function bytesIn(text: string, encoding: Encoding): Buffer {
  return Buffer.from(text, encoding === 'json' ? 'utf8' : encoding);
}

/** Returns the names of the rows that a command in the log removes. Commands never change the table in any other way. */
export function removedBy({ executionResult }: Command): readonly string[] {
  const [, ...rows] = executionResult?.[0].find(([kind]) => kind === OUTBOX_KIND) ?? [];
  return rows.filter((_, at) => at % 2 === 0) as string[];
}

/** Returns about how much memory the events take, which is more than they add to the log. */
export function bytesOf(events: readonly MachineEvent[]): number {
  let bytes = 0;
  for (const [stream, , text, metadataJson] of events)
    bytes += EVENT_BYTES + stream.length + bytesOfText(text) + (metadataJson?.length ?? 0);
  return bytes;
}

function nameOf({ instance, index }: CommandEvents): string {
  return `${instance}.${index}`;
}
