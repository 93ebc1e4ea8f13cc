// The counters of a group, which share one row.
import { RowFormat } from './row-format.js';
import { Table } from './table.js';
import type { Tables } from './tables.js';

/** The counters that all features can use. */
interface GroupNumbers {
  /** The last fence. Fences increase over all locks. */
  readonly fence: number;
  /** The number of the last waiter that joined a lock's line. */
  readonly place: number;
  /** Suffix of each ETag. Empty unless the group has continued from the state of another one. */
  readonly history: string;
}

const FORMAT = new RowFormat<GroupNumbers>({ fence: null, place: null, history: null });
const BLANK: GroupNumbers = { fence: 0, place: 0, history: '' };
const NAME = 'group';

export class Counters {
  readonly #table: Table<GroupNumbers>;
  /** The current row, including tentative changes. */
  row = BLANK;

  constructor(tables: Tables) {
    this.#table = new Table(tables, {
      kind: 'numbers',
      format: FORMAT,
      blank: BLANK,
      onChange: (_, next = BLANK) => {
        this.row = next;
      },
    });
  }

  next(counter: Exclude<keyof GroupNumbers, 'history'>): number {
    const number = this.row[counter] + 1;
    this.#table.set(NAME, { ...this.row, [counter]: number });
    return number;
  }

  /** Changes counters directly, without a command. All nodes must do so at the same instance. */
  replace(changes: Partial<GroupNumbers>): void {
    this.#table.replace(NAME, { ...this.row, ...changes });
  }
}
