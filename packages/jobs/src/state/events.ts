import { bytesOfText, type MemberFormat, RowFormat, SortedList, Table, type Tables } from 'paxmesh/feature';
import type { JobCounters } from './counters.js';

/**
 * The events of a command in one queue with the same time. They share a row, because a command that adds 1,000 jobs has
 * 2,000 of them.
 */
export interface EventRow {
  /** Number of the first event. Higher than that of any earlier event in the queue. */
  readonly number: number;
  /** By the app's clock, but never lower than for an earlier event. */
  readonly ms: number;
  /** How many events were removed from the beginning. */
  readonly removed: number;
  /** The fields of each event: names and values, alternating. */
  readonly events: readonly (readonly string[])[];
  readonly owner: Events;
}

/** Written as the number of events that were removed from the beginning, or as all events. */
const eventsFormat: MemberFormat<EventRow['events']> = {
  write: (former, next) => {
    const removed = former.length - next.length;
    return removed > 0 && former[removed] === next[0] ? removed : next;
  },
  read: (former, written) => (typeof written === 'number' ? former.slice(written) : (written as EventRow['events'])),
  measure: (events, size) => size.add(events),
  show: (written) => (typeof written === 'number' ? [] : written),
};

export const EVENT_FORMAT = new RowFormat<EventRow>({ number: null, ms: null, removed: null, events: eventsFormat });
/** Memory for a row, and for an event without its texts. */
const ROW_BYTES = 200;
const EVENT_BYTES = 40;
/** When the events have reached their limit, this share of it is kept. */
const KEPT_SHARE = 7 / 8;

/**
 * The events of all queues. They are the only rows that nobody deletes, so the oldest ones end when there is no memory
 * left for them.
 */
export class AllEvents {
  /** Approximate memory. */
  bytes = 0;
  readonly #inOrder = sorted();

  replace(former: EventRow | undefined, next: EventRow | undefined): void {
    this.#inOrder.replace(former, next);
    this.bytes += bytesOf(next) - bytesOf(former);
  }

  /** Drops the oldest events until there is room for new ones, or `isOver` returns true. */
  trim(bytesMax: number, isOver: () => boolean): void {
    if (this.bytes <= bytesMax) return;
    while (this.bytes > KEPT_SHARE * bytesMax && !isOver()) {
      const { owner, events } = this.#inOrder.first as EventRow;
      owner.trim(owner.size - events.length);
    }
  }
}

/** The most recent events of a queue. Their ids are `MS-NUMBER`, as in a Redis stream. */
export class Events {
  readonly table: Table<EventRow>;
  /** Number of events. */
  size = 0;
  readonly #tables: Tables;
  readonly #numbers: JobCounters;
  readonly #all: AllEvents;
  readonly #inOrder = sorted();
  /** The command that has added the last row (Tables.command). */
  #command = 0;

  constructor(tables: Tables, numbers: JobCounters, owner: string, all: AllEvents, touched: () => void) {
    this.#tables = tables;
    this.#numbers = numbers;
    this.#all = all;
    this.table = new Table<EventRow>(tables, {
      kind: 'event',
      owner,
      format: EVENT_FORMAT,
      blank: { number: 0, ms: 0, removed: 0, events: [], owner: this },
      moved: (former, next) => {
        this.#inOrder.replace(former, next);
        all.replace(former, next);
        this.size += (next?.events.length ?? 0) - (former?.events.length ?? 0);
      },
      rowSet: (_, next) => {
        if (next !== undefined) touched();
      },
    });
  }

  get last(): string {
    const last = this.#inOrder.last;
    return last === undefined ? '0-0' : idOf(last, last.events.length - 1);
  }

  add(now: number, fields: readonly string[]): void {
    const { place, eventMs } = this.#numbers.row;
    const [number, ms] = [place + 1, Math.max(now, eventMs)];
    this.#numbers.change({ place: number, eventMs: ms });
    const last = this.#inOrder.last;
    if (this.#command !== this.#tables.command || last?.ms !== ms) {
      this.table.set(String(number), { number, ms, removed: 0, events: [fields], owner: this });
      this.#command = this.#tables.command;
      return;
    }
    // The row is new in this command, so undoing the command removes the whole row.
    (last.events as (readonly string[])[]).push(fields);
    this.size += 1;
    this.#all.bytes += bytesOfEvent(fields);
  }

  /** Drops the oldest rows while at least `min` events are left. */
  trim(min: number): void {
    for (;;) {
      const { first } = this.#inOrder;
      if (first === undefined || this.size - first.events.length < min) return;
      this.table.set(String(first.number), undefined);
    }
  }

  /** Drops the oldest events until at most `max` are left. Returns how many it dropped. */
  trimTo(max: number): number {
    const { size } = this;
    this.trim(max);
    const { first } = this.#inOrder;
    const count = this.size - max;
    if (first !== undefined && count > 0) {
      const rest = { ...first, removed: first.removed + count, events: first.events.slice(count) };
      this.table.set(String(first.number), rest);
    }
    return size - this.size;
  }

  /** Returns the events after an id. */
  after(id: string, limit: number): [string, readonly string[]][] {
    const [afterMs = 0, afterNumber = 0] = id.split('-').map(Number);
    const events: [string, readonly string[]][] = [];
    const isBefore = (row: EventRow, index: number) => {
      return row.ms < afterMs || (row.ms === afterMs && numberOf(row, index) <= afterNumber);
    };
    for (const row of this.#inOrder.from((each) => (isBefore(each, each.events.length - 1) ? -1 : 1))) {
      for (const [index, fields] of row.events.entries()) {
        if (events.length === limit) return events;
        if (!isBefore(row, index)) events.push([idOf(row, index), fields]);
      }
    }
    return events;
  }
}

function sorted(): SortedList<EventRow> {
  return new SortedList((one, other) => one.number - other.number);
}

/** Later events of the group have higher numbers, because each takes the next sequence number. */
function numberOf({ number, removed }: EventRow, index: number): number {
  return number + removed + index;
}

function idOf(row: EventRow, index: number): string {
  return `${row.ms}-${numberOf(row, index)}`;
}

function bytesOf(row: EventRow | undefined): number {
  return row === undefined ? 0 : row.events.reduce((bytes, fields) => bytes + bytesOfEvent(fields), ROW_BYTES);
}

function bytesOfEvent(fields: readonly string[]): number {
  return fields.reduce((bytes, field) => bytes + bytesOfText(field), EVENT_BYTES);
}
