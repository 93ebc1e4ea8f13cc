// Reads a machine's rows and timers for an admin, a page at a time. No call reads more than a slice of a table, so none blocks the
// event loop, however many rows there are.
import { BadCommand } from '../../../base/checks.js';
import { isoTime } from '../../../base/iso-time.js';
import type { Millis } from '../../../core/ids.js';
import { PaxmeshError } from '../../../engine/errors.js';
import type { AppMachine } from '../../../state/app-machines.js';
import type { Moment } from '../../../state/state-machine.js';
import { lateMsOf, type TimerPlace } from '../../../state/timer-lists.js';
import type { Catalog } from '../rows/catalog.js';
import type { Row, RowTable } from '../rows/row-table.js';
import type { TimerRow } from '../rows/timer-table.js';
import { type Entries, MachineRows, rowsAfter, SEARCHED_ROWS_MAX } from './machine-rows.js';
import { Parser } from './parse.js';
import { etagOf } from './print.js';
import type { MachineItem, TimerPage } from './schemas.js';

/** A query of `$machines`. It's a function, so that no JSON from a client can be one. */
export type Inspection<Answer> = (inspector: Inspector, nowMs: Millis) => Answer;

export interface RowsAsked {
  readonly field?: string | undefined;
  /** In the form of print.ts. */
  readonly key?: unknown;
  readonly prefix: string;
  readonly after?: string | undefined;
  readonly limit: number;
  readonly preview?: number | undefined;
}

export interface TimersAsked {
  readonly failing: boolean;
  readonly after?: string | undefined;
  readonly limit: number;
}

export type Contents = Pick<MachineItem, 'rows' | 'bytes' | 'fields' | 'fieldCount' | 'failingTimers'>;

/** A page ends with the item that takes it beyond this many characters. */
const PAGE_LENGTH = 512 * 1024;
const LISTED_FIELDS_MAX = 100;
const BAD_CURSOR = 'after must be the next of an earlier page';

export class Inspector {
  readonly code: ReadonlyMap<string, AppMachine>;
  readonly #catalog: Catalog;

  constructor(catalog: Catalog, code: ReadonlyMap<string, AppMachine>) {
    this.#catalog = catalog;
    this.code = code;
  }

  /** Returns the version that the machine's rows belong to, or 0 if it has none. */
  versionOf(machine: string): number {
    return this.#catalog.headOf(machine).version;
  }

  /** Throws unknown-machine. */
  open(machine: string): MachineRows {
    return new MachineRows(this.#catalog, machine);
  }

  contentsOf(machine: string): Contents {
    const rows = this.open(machine);
    const fields: NonNullable<Contents['fields']> = [];
    for (const row of rows.fields?.ordered ?? []) {
      const entries = rows.entriesOf(row);
      const bytes = entries === undefined ? rows.fields?.table.bytesOf(row.name) : entries.rows?.table.bytes;
      const field = {
        name: row.name,
        type: entries?.type ?? 'value',
        rows: entries?.size ?? 1,
        bytes: bytes ?? 0,
      } as const;
      if (fields.push(field) === LISTED_FIELDS_MAX) break;
    }
    const timers = this.#catalog.findTimers(machine);
    return {
      rows: this.#catalog.rowCount(machine) - (timers?.table.size ?? 0),
      bytes: this.#catalog.bytesOf(machine),
      fields,
      fieldCount: rows.fields?.table.size ?? 0,
      failingTimers: timers?.failing.size ?? 0,
    };
  }

  /** Returns the JSON of a RowPage. */
  rowPage(machine: string, asked: RowsAsked): string {
    const rows = this.open(machine);
    const { field, key, preview } = asked;
    const fieldJson = (row: Row): string => itemJson(rows, row, undefined, preview);
    if (field === undefined) return pageJson('fields', rows.head.fields, rows.fields, asked, fieldJson, String);
    const row = rows.field(field);
    const entries = key === undefined ? rows.entriesOf(row) : rows.entriesIn(field);
    if (entries === undefined) return singleJson('fields', fieldJson(row));
    const entryJson = (entry: Row): string => itemJson(rows, entry, entries, preview);
    if (key === undefined) return pageJson(entries.type, entries.id, entries.rows, asked, entryJson, keyTextOf);
    return singleJson(entries.type, entryJson(rows.entry(field, nameOf(rows, key), key)));
  }

  /** Returns the timers in the order in which they're due. Each clock has its own list, so `next` has a place in both. */
  timerPage(machine: string, { failing, after, limit }: TimersAsked, now: Moment): TimerPage {
    const timers = this.#catalog.findTimers(this.open(machine).head.name);
    const lists = failing ? timers?.failing : timers?.lists;
    const places = placesIn(after);
    const found = (lists?.after(places, now, limit + 1) ?? []) as readonly TimerRow[];
    const items: TimerPage['items'] = [];
    let length = 0;
    for (const timer of found.slice(0, limit)) {
      const { name, clock, atMs, json, failures, crashes } = timer;
      const dueInMs = -Math.floor(lateMsOf(timer, now)) || 0;
      const dueAt = isoTime(clock === 'wallMs' ? atMs : now.wallMs + dueInMs);
      items.push({ name, command: JSON.parse(json), dueAt, dueInMs, failures, crashes });
      places[clock] = { name, atMs };
      length += json.length;
      if (length > PAGE_LENGTH) break;
    }
    const next = found.length > items.length ? Buffer.from(JSON.stringify(places)).toString('base64url') : null;
    return { size: lists?.size ?? 0, items, next };
  }
}

function nameOf(rows: MachineRows, key: unknown): string {
  const session = rows.session();
  try {
    return session.nameOf(new Parser(session).parse(key, 'key'));
  } catch (error) {
    throw error instanceof BadCommand ? new PaxmeshError('invalid-request', error.message) : error;
  }
}

/** Returns a key that is a string as it is, and any other as its JSON. See Session.nameOf. */
function keyTextOf(name: string): string {
  return name.startsWith('#') ? name.slice(1) : name;
}

/** `within` is undefined for a field. */
function itemJson(rows: MachineRows, row: Row, within: Entries | undefined, preview = Infinity): string {
  const key = within === undefined ? row.name : rows.printKey(row.name);
  const entries = within === undefined ? rows.entriesOf(row) : undefined;
  if (entries !== undefined) return JSON.stringify({ key, type: entries.type, size: entries.size });
  const printed = rows.print(row.value, within);
  const { json } = printed;
  const value = json.length > preview ? `"preview":${JSON.stringify(json.slice(0, preview))}` : `"value":${json}`;
  return `{"key":${JSON.stringify(key)},${value},"etag":${JSON.stringify(etagOf(printed))}}`;
}

function singleJson(type: string, item: string): string {
  return `{"type":"${type}","size":1,"searched":1,"items":[${item}],"next":null}`;
}

/** `next` has the number of the table, because the order of a row means nothing in the table that replaces it. */
function pageJson(
  type: string,
  id: number,
  rows: RowTable | undefined,
  { prefix, after = `${id}.0`, limit }: RowsAsked,
  jsonOf: (row: Row) => string,
  textOf: (name: string) => string,
): string {
  const [, table, last] = /^(\d+)\.(\d+)$/.exec(after)?.map(Number) ?? [];
  if (last === undefined) throw new PaxmeshError('invalid-request', BAD_CURSOR);
  if (table !== id)
    throw new PaxmeshError('precondition-failed', 'all rows were replaced since the last page; start again');
  const items: string[] = [];
  let [searched, length, order, next] = [0, 0, last, null as string | null];
  for (const row of rowsAfter(rows, last)) {
    if (items.length === limit || length > PAGE_LENGTH || searched === SEARCHED_ROWS_MAX) {
      next = `${id}.${order}`;
      break;
    }
    searched += 1;
    ({ order } = row);
    if (!textOf(row.name).startsWith(prefix)) continue;
    const json = jsonOf(row);
    items.push(json);
    length += json.length;
  }
  const size = rows?.table.size ?? 0;
  return `{"type":"${type}","size":${size},"searched":${searched},"items":[${items.join()}],"next":${JSON.stringify(next)}}`;
}

function placesIn(after: string | undefined): Partial<Record<keyof Moment, TimerPlace>> {
  if (after === undefined) return {};
  try {
    const places: Readonly<Record<string, TimerPlace>> = JSON.parse(Buffer.from(after, 'base64url').toString());
    const list = Object.values(places);
    if (list.length > 0 && list.every(({ name, atMs }) => typeof name === 'string' && Number.isFinite(atMs)))
      return places;
  } catch (cause) {
    throw new PaxmeshError('invalid-request', BAD_CURSOR, { cause });
  }
  throw new PaxmeshError('invalid-request', BAD_CURSOR);
}
