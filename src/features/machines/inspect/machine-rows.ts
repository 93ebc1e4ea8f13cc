// One machine's rows, without its code. It finds the field or the entry that a request names, or says what there is instead.
import { suggestion } from '../../../base/nearest-name.js';
import { PaxmeshError } from '../../../engine/errors.js';
import { Overlays } from '../objects/overlay.js';
import { type Host, Session, storedKeyOf } from '../objects/session.js';
import { type Catalog, type Head, WHOLE } from '../rows/catalog.js';
import type { Row, RowTable } from '../rows/row-table.js';
import { forEachShared, type Stored, tableTagOf } from '../rows/stored-value.js';
import { type Printed, print, printKey } from './print.js';

export type CollectionType = 'Map' | 'Set';

/** A field whose entries are rows. */
export interface Entries {
  readonly type: CollectionType;
  readonly id: number;
  /** Undefined if it has never had an entry. */
  readonly rows: RowTable | undefined;
  readonly size: number;
}

/** Entries that hold shared objects. */
export interface Holders {
  readonly names: readonly string[];
  /** The order after which the next slice begins, or null at the end. */
  readonly next: number | null;
}

/** The value of each entry of a Set. */
export const IN_SET = true;
/** A state can have any number of fields, but a suggestion only considers the first ones. */
const SUGGESTED_MAX = 1000;
/** A search reads this many rows at a time, which takes a few milliseconds. */
export const SEARCHED_ROWS_MAX = 25_000;
/** No function of the app runs, so none looks anything up or keeps the state. */
const WITHOUT_CODE: Host = { indexes: { lookup: () => undefined }, usedLate: () => undefined };

export class MachineRows {
  readonly head: Head;
  readonly fields: RowTable | undefined;
  readonly shared: RowTable | undefined;
  readonly #catalog: Catalog;

  /** Throws unknown-machine. */
  constructor(catalog: Catalog, machine: string) {
    this.#catalog = catalog;
    this.head = catalog.headOf(machine);
    if (this.head.version === 0) throw new PaxmeshError('unknown-machine', `machine ${machine} has no rows`);
    this.fields = catalog.find(machine, this.head.fields);
    this.shared = catalog.find(machine, this.head.shared);
  }

  /** A session changes no table. */
  session(): Session {
    return new Session(new Overlays(this.#catalog, this.head.name), WITHOUT_CODE);
  }

  /** Throws key-not-found. */
  field(name: string, advice = ''): Row {
    const row = this.fields?.table.peek(name);
    if (row !== undefined) return row;
    const names: string[] = [];
    for (const each of this.fields?.names() ?? []) if (names.push(each) === SUGGESTED_MAX) break;
    const hint = this.head.isWhole ? `; its whole state is the field ${WHOLE}` : suggestion(name, names) + advice;
    throw new PaxmeshError('key-not-found', `machine ${this.head.name} has no field ${name}${hint}`);
  }

  /** Returns undefined for a declared field that `apply` has deleted. Throws key-not-found and invalid-request. */
  droppable(name: string): Row | undefined {
    const row = this.head.declared.includes(name) ? this.fields?.table.peek(name) : this.field(name);
    if (!this.head.isWhole) return row;
    throw new PaxmeshError('invalid-request', `the field ${WHOLE} is the whole state; drop the machine instead`);
  }

  /** Returns undefined if the field is a single row. */
  entriesOf({ value }: Row): Entries | undefined {
    const tag = tableTagOf(value);
    if (tag === undefined) return undefined;
    const rows = this.#catalog.find(this.head.name, tag.v);
    return { type: tag.$ === 'MapRows' ? 'Map' : 'Set', id: tag.v, rows, size: rows?.table.size ?? 0 };
  }

  /** Throws key-not-found and invalid-request. */
  entriesIn(field: string): Entries {
    const entries = this.entriesOf(this.field(field));
    if (entries !== undefined) return entries;
    throw new PaxmeshError('invalid-request', `the field ${field} is a single value, so it has no keys`);
  }

  /** `name` is that of the row, and `key` is what the request has. Throws key-not-found. */
  entry(field: string, name: string, key: unknown): Row {
    const { rows } = this.entriesIn(field);
    const row = rows?.table.peek(name);
    if (row !== undefined) return row;
    // People mix up 7 and "7".
    const other = typeof key === 'string' ? `#${key}` : JSON.stringify(key);
    const hint = rows?.table.peek(other) === undefined ? '' : ` (did you mean ${this.printKey(other)}?)`;
    throw new PaxmeshError('key-not-found', `the field ${field} has no key ${JSON.stringify(key)}${hint}`);
  }

  /** Searches a slice after the order `after`, until the entries that it has found hold `holdsMax` objects together. */
  holdersAfter(field: string, after: number, holdsMax: number): Holders {
    const names: string[] = [];
    let [searched, holds] = [0, 0];
    const count = (): void => void holds++;
    for (const row of rowsAfter(this.entriesIn(field).rows, after)) {
      const before = holds;
      forEachShared(row.value, count);
      forEachShared(storedKeyOf(row.name), count);
      if (holds > before) names.push(row.name);
      if (++searched === SEARCHED_ROWS_MAX || holds >= holdsMax) return { names, next: row.order };
    }
    return { names, next: null };
  }

  /** `within` is the collection of an entry. */
  print(value: Stored, within?: Entries): Printed {
    return print(within?.type === 'Set' ? IN_SET : value, this.shared);
  }

  printKey(name: string): string {
    return printKey(name, this.shared);
  }
}

export function rowsAfter(rows: RowTable | undefined, order: number): Iterable<Row> {
  return rows?.ordered.from((row) => (row.order > order ? 1 : -1)) ?? [];
}
