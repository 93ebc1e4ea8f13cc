import { type MemberFormat, RowFormat } from '../../../state/tables/row-format.js';
import { SortedList } from '../../../state/tables/sorted-list.js';
import { Table } from '../../../state/tables/table.js';
import type { Tables } from '../../../state/tables/tables.js';
import { patched, patchOf } from './patches.js';
import { measureStored, type Stored } from './stored-value.js';

/** A field of the state, an entry of a Map or a Set, or a shared object. */
export interface Row {
  readonly name: string;
  readonly value: Stored;
  /** A row that was added later has a higher number, from 1 on. */
  readonly order: number;
  /** For a shared object, the number of places that it's in. */
  readonly holders: number;
}

const VALUE: MemberFormat<Stored> = {
  write: patchOf,
  read: (former, written) => patched(former, written as Stored),
  measure: measureStored,
};

export const ROWS = {
  format: new RowFormat<Row>({}, { value: VALUE, order: null, holders: null }),
  blank: { name: '', value: null, order: 0, holders: 0 },
  nameIn: 'name',
  copy: ({ name, value, order, holders }: Row): Row => ({ name, value, order, holders }),
  rowBytes: 190,
} as const;

/** Rows in the order of their insertion. Reading it changes nothing that an interruption could leave half done. */
export class RowTable {
  readonly table: Table<Row>;
  readonly ordered = new SortedList<Row>((one, other) => one.order - other.order, { isEager: true });
  /** The indexes of this node's code, by their `keyOf`. Each gets the names of changed rows, including tentative changes. */
  readonly indexes = new Map<unknown, { touch(name: string): void }>();

  constructor(tables: Tables, kind: string) {
    this.table = new Table<Row>(tables, {
      ...ROWS,
      kind,
      sortedNames: () => this.names(),
      onChange: (former, next, name) => {
        this.ordered.replace(former, next);
        if (this.indexes.size > 0) for (const index of this.indexes.values()) index.touch(name);
      },
    });
  }

  /** The table can change between two steps. */
  *names(): Generator<string> {
    for (const { name } of this.ordered) yield name;
  }
}
