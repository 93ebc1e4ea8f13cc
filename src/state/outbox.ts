// The events that users' machines have added, until they are in their streams. This is a transactional outbox.
//
// A machine can't append to a stream directly. The values of a stream exist only in the log, so they must be known before a value
// is proposed, but a machine runs after its value was chosen, on every node and again in every replay. An event therefore takes
// two commits:
//
//   instance 7   {"type":"pay"}     every node runs `apply`, and puts a row with its events into this table
//   instance 8   {"op":"events"}    the proposer has run this on the state after instance 7, like any command of a feature. The
//                                   log gets the events as values of their streams, together with the removal of the row
//
// Invariants:
//
// 1. Each event is appended exactly once. Appending the events and removing their row are changes of one command, which was
//    computed from the state after the previous instance, and can't be chosen for any other instance. A replay of instance 7 adds
//    the row again, but the replay of instance 8 removes it, and a node only proposes when it has applied the whole log.
// 2. Events are appended in the order of their commands, over all machines of the group. The command names no row, and always
//    takes the oldest. If it named one, a command that failed or was left out of a value would let the next one overtake it.
// 3. Events survive whatever the state survives, because checkpoints and backups have all tables.
// 4. The table is bounded. While it's full, which takes a full disk or a flood, `apply` isn't called: see `isFullFor`.
import type { InstanceId } from '../core/ids.js';
import type { Encoding } from './format/command.js';
import { type Changes, type MemberFormat, RowFormat } from './tables/row-format.js';
import { SortedList } from './tables/sorted-list.js';
import { Table } from './tables/table.js';
import type { TableChanges, Tables } from './tables/tables.js';
import { bytesOfText } from './tables/text-bytes.js';

/** `text` is JSON, plain text or base64. It has passed all checks of an append, so appending it can't fail. */
export type MachineEvent = readonly [stream: string, encoding: Encoding, text: string, metadataJson: string | null];

export interface CommandPosition {
  readonly instance: InstanceId;
  readonly index: number;
}

/** The events of one command. */
export interface CommandEvents extends CommandPosition {
  readonly machine: string;
  readonly isOfTimer: boolean;
  readonly events: readonly MachineEvent[];
}

/** What a machine of `defineMachine` uses of the outbox. */
export type EventSink = Pick<Outbox, 'add' | 'isFullFor'>;

/** Appends the events of the oldest command. The engine proposes it to the machine of streams. */
export const APPEND_EVENTS = { encoding: 'json', bytes: Buffer.from('{"op":"events"}') } as const;

/** A machine's commands are refused while its waiting events take this much memory, which is about 60,000 small ones. */
export const PENDING_EVENT_BYTES_MAX = 16 * 1024 * 1024;
/**
 * A machine's timers wait while their own events take this much. The limit is lower, so that a burst of timers neither gets
 * callers refused nor delays their events for long. It ignores the events of callers, who could otherwise keep all timers from
 * firing.
 */
const TIMER_EVENT_BYTES_MAX = 2 * 1024 * 1024;
/** Approximate memory of an event, without its texts. */
const EVENT_BYTES = 200;
/** Maximum length of `#appends`. */
const APPENDS_MAX = 1024;

/**
 * Events count as memory, but not in the checksum of the tables. Only the proposer's copy gets into the log, so an event with a
 * wrong `Date.now()` does no harm, and must not make the nodes replace their states. A restore relies on this when it erases
 * events in a snapshot.
 */
const EVENTS: MemberFormat<readonly MachineEvent[]> = {
  write: (_former, next) => next,
  read: (_former, written) => written as readonly MachineEvent[],
  measure(events, size) {
    size.bytes += bytesOf(events);
  },
};
const KIND = 'outbox';
const FORMAT = new RowFormat<CommandEvents>({
  instance: null,
  index: null,
  machine: null,
  isOfTimer: null,
  events: EVENTS,
});
const BLANK: CommandEvents = { instance: 0, index: 0, machine: '', isOfTimer: false, events: [] };

/** The last instance that has appended events. It is the only row of its table. */
interface LastAppend {
  readonly instance: InstanceId;
}

const LAST_APPEND = {
  kind: 'lastEvents',
  format: new RowFormat<LastAppend>({ instance: null }),
  blank: { instance: 0 },
};
const ROW = 'group';

/** The size of one machine's waiting events. */
interface Backlog {
  events: number;
  bytes: number;
  /** The part of `bytes` that timers have added. */
  timerBytes: number;
}

const NO_BACKLOG: Readonly<Backlog> = { events: 0, bytes: 0, timerBytes: 0 };

export class Outbox {
  readonly #rows: Table<CommandEvents>;
  readonly #lastAppend: Table<LastAppend>;
  readonly #ordered = new SortedList<CommandEvents>((one, other) => {
    return one.instance - other.instance || one.index - other.index;
  });
  readonly #backlogs = new Map<string, Backlog>();
  /**
   * When past events were appended, oldest first, for `completedAt`. An entry says that the events of the commands from instance
   * `from` until the next entry were appended no later than instance `at`. This isn't replicated: a node that restores a
   * checkpoint begins with one entry for its whole past.
   */
  #appends: { readonly from: InstanceId; readonly at: InstanceId }[] = [];

  constructor(tables: Tables, applying: () => { readonly instance: InstanceId }) {
    this.#rows = new Table(tables, {
      kind: KIND,
      format: FORMAT,
      blank: BLANK,
      onChange: (former, next) => {
        this.#ordered.replace(former, next);
        if (former !== undefined) this.#count(former, -1);
        if (next !== undefined) this.#count(next, 1);
      },
      onCommit: (former, next) => {
        if (former !== undefined && next === undefined) this.#appended(former.instance, applying().instance);
      },
    });
    this.#lastAppend = new Table(tables, LAST_APPEND);
  }

  /** The number of commands whose events are waiting. */
  get size(): number {
    return this.#rows.size;
  }

  get oldest(): CommandEvents | undefined {
    return this.#ordered.first;
  }

  /** Returns whether the command at this position has events that wait. */
  has(position: CommandPosition): boolean {
    return this.size > 0 && this.#rows.get(nameOf(position)) !== undefined;
  }

  backlogOf(machine: string): Readonly<Backlog> {
    return this.#backlogs.get(machine) ?? NO_BACKLOG;
  }

  /** Returns whether the machine must not get the command of a caller, or of a timer. The answer is the same on all nodes. */
  isFullFor(machine: string, isTimer: boolean): boolean {
    if (this.size === 0) return false;
    const { bytes, timerBytes } = this.backlogOf(machine);
    return isTimer ? timerBytes >= TIMER_EVENT_BYTES_MAX : bytes >= PENDING_EVENT_BYTES_MAX;
  }

  /** Called on every node after a machine has run a command. */
  add(row: CommandEvents): void {
    this.#rows.replace(nameOf(row), row);
  }

  /** Removes the oldest row and returns its events. Only a command can call this, and it must append them in `instance`. */
  take(instance: InstanceId): readonly MachineEvent[] {
    const { oldest } = this;
    if (oldest === undefined) return [];
    this.#rows.set(nameOf(oldest), undefined);
    if (this.#lastAppend.get(ROW)?.instance !== instance) this.#lastAppend.set(ROW, { instance });
    return oldest.events;
  }

  /**
   * Returns the instance that a reader of these streams must pass to have everything that the commands up to `instance` have
   * written, or Infinity while some of that waits. For an old instance, the answer can be a little later than necessary.
   */
  completedAt(instance: InstanceId, streamPrefix: string): InstanceId {
    for (const row of this.#ordered) {
      if (row.instance > instance) break;
      if (row.events.some(([stream]) => stream.startsWith(streamPrefix))) return Number.POSITIVE_INFINITY;
    }
    return Math.max(instance, this.#appends.findLast(({ from }) => from <= instance)?.at ?? instance);
  }

  /** Called when all rows of a checkpoint are set. */
  restored(): void {
    const last = this.#lastAppend.get(ROW);
    this.#appends = last === undefined ? [] : [{ from: 0, at: last.instance }];
  }

  #appended(from: InstanceId, at: InstanceId): void {
    const appends = this.#appends;
    if (appends.at(-1)?.at === at || appends.push({ from, at }) < APPENDS_MAX) return;
    // Merging pairs in the older half keeps recent answers exact, and the error of an old one is less than its age.
    const older = appends.splice(0, APPENDS_MAX / 2);
    const merged = older.flatMap((first, index) =>
      index % 2 === 0 ? { ...first, at: (older[index + 1] ?? first).at } : [],
    );
    appends.unshift(...merged);
  }

  #count({ machine, isOfTimer, events }: CommandEvents, sign: 1 | -1): void {
    const backlog = this.#backlogs.get(machine) ?? { ...NO_BACKLOG };
    const bytes = sign * bytesOf(events);
    backlog.events += sign * events.length;
    backlog.bytes += bytes;
    if (isOfTimer) backlog.timerBytes += bytes;
    this.#backlogs.set(machine, backlog);
  }
}

/** Returns the reason for refusing a command while the machine's outbox is full. */
export function tooManyEvents(machine: string): string {
  return `too many events of machine ${machine} are waiting to be appended; try again later, and check that the disks have space`;
}

/** Returns a line of a snapshot of the tables, with each waiting event in it replaced by the result of `change`. */
export function mapEvents(line: TableChanges, change: (event: MachineEvent) => MachineEvent): TableChanges {
  const [kind, ...rows] = line;
  if (kind !== KIND) return line;
  for (let at = 1; at < rows.length; at += 2) {
    const row = FORMAT.change({ ...BLANK }, rows[at] as Changes);
    rows[at] = FORMAT.changes(BLANK, { ...row, events: row.events.map(change) });
  }
  return [kind, ...rows];
}

/** Returns about how much memory the events take, which is more than they add to the log. */
export function bytesOf(events: readonly MachineEvent[]): number {
  let bytes = 0;
  for (const [stream, , text, metadataJson] of events)
    bytes += EVENT_BYTES + stream.length + bytesOfText(text) + (metadataJson?.length ?? 0);
  return bytes;
}

function nameOf({ instance, index }: CommandPosition): string {
  return `${instance}.${index}`;
}
