// Counters share one row, because most commands change several of them.
import { RowFormat } from './row-format.js';
import { Table, type TableOptions } from './table.js';
import type { Tables } from './tables.js';

/** The counters that all features can use. */
export interface GroupNumbers {
  /** The last fence. Fences increase over all locks. */
  readonly fence: number;
  /** The number of the last waiter that joined a lock's line. */
  readonly place: number;
  /** Suffix of each ETag. Empty unless the group has continued from the state of another one. */
  readonly history: string;
}

type CountersTable<Row extends object> = Pick<TableOptions<Row>, 'kind' | 'format' | 'blank'>;
type Counter<Row> = { [Name in keyof Row]: Row[Name] extends number ? Name : never }[keyof Row];

export const NUMBERS: CountersTable<GroupNumbers> = {
  kind: 'numbers',
  format: new RowFormat<GroupNumbers>({ fence: null, place: null, history: null }),
  blank: { fence: 0, place: 0, history: '' },
};
const NAME = 'group';

export class Counters<Row extends object = GroupNumbers> {
  readonly #table: Table<Row>;
  /** The present row. */
  row: Row;

  constructor(tables: Tables, options: CountersTable<Row>) {
    this.row = options.blank;
    this.#table = new Table<Row>(tables, {
      ...options,
      moved: (_, next = options.blank) => {
        this.row = next;
      },
    });
  }

  next(counter: Counter<Row>): number {
    const number = (this.row[counter] as number) + 1;
    this.change({ [counter]: number } as Partial<Row>);
    return number;
  }

  change(changes: Partial<Row>): void {
    this.#table.change(NAME, changes);
  }

  /** Changes numbers for good, outside of commands. */
  replace(changes: Partial<Row>): void {
    this.#table.replace(NAME, { ...this.row, ...changes });
  }
}
