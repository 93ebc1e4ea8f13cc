import { type MemberFormat, RowFormat } from '../../../state/tables/row-format.js';
import type { RowListeners } from '../../../state/tables/row-listeners.js';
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

/** A reader of a whole table depends on which rows it has, and in which order, or also on their values. */
export type TablePart = 'names' | 'values';

export function topicOfTable(kind: string, part: TablePart): string {
  return `${kind} ${part}`;
}

export function topicOfRow(kind: string, name: string): string {
  return `${kind}=${name}`;
}

/** Rows in the order of their insertion. Reading it changes nothing that an interruption could leave half done. */
export class RowTable {
  readonly table: Table<Row>;
  readonly ordered = new SortedList<Row>((one, other) => one.order - other.order, { isEager: true });
  /** The indexes of this node's code. They get all changes, including tentative ones. */
  readonly listeners = new Set<(name: string, next: Row | undefined, former: Row | undefined) => void>();

  /** `watches` only gets final changes. */
  constructor(tables: Tables, kind: string, watches: RowListeners) {
    this.table = new Table<Row>(tables, {
      ...ROWS,
      kind,
      sortedNames: () => this.names(),
      onChange: (former, next, name) => {
        this.ordered.replace(former, next);
        if (this.listeners.size > 0) for (const listener of this.listeners) listener(name, next, former);
      },
      onCommit: (former, next, name) => {
        if (watches.isEmpty) return;
        const isMoved = former?.order !== next?.order;
        // A shared object that only gains or loses a holder looks the same.
        if (!isMoved && former?.value === next?.value) return;
        watches.notify(topicOfRow(kind, name));
        watches.notify(topicOfTable(kind, 'values'));
        if (isMoved) watches.notify(topicOfTable(kind, 'names'));
      },
    });
  }

  /** The table can change between two steps. */
  *names(): Generator<string> {
    for (const { name } of this.ordered) yield name;
  }
}
