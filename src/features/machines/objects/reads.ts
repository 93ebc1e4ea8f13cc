// What one run of a query has read. Its answer can only change if one of these things does, so a watch needs no other run before.
import type { Bounds, IndexKey } from '../../../../packages/client/src/define-index.js';
import { type Catalog, rowsKind } from '../rows/catalog.js';
import { type TablePart, topicOfRow, topicOfTable } from '../rows/row-table.js';

/** What this needs of a RowIndex. */
interface Ranges {
  watch(bounds: Bounds, last: IndexKey | undefined, changed: () => void): () => void;
}

/** Beyond this many rows of a table, or this many ranges, a watch listens more coarsely, so that its memory stays small. */
const READS_MAX = 1000;

export class Reads {
  /** Set if only running the query after each command of its machine is safe. */
  isUnknown = false;
  readonly #rows = new Map<number, Set<string>>();
  readonly #tables = new Map<number, TablePart>();
  readonly #ranges: [index: Ranges, bounds: Bounds, last: IndexKey | undefined][] = [];

  /** The row needn't exist. */
  addRow(table: number, name: string): void {
    const names = this.#rows.get(table) ?? new Set();
    if (names.size < READS_MAX) this.#rows.set(table, names.add(name));
    else this.addTable(table, 'values');
  }

  addTable(table: number, part: TablePart): void {
    if (this.#tables.get(table) !== 'values') this.#tables.set(table, part);
  }

  /** `last` is the key at which the limit has ended the lookup. */
  addRange(index: Ranges, bounds: Bounds, last: IndexKey | undefined): void {
    if (this.#ranges.length < READS_MAX) this.#ranges.push([index, bounds, last]);
    else this.isUnknown = true;
  }

  /** Calls `changed` when any of it changes, or the machine's layout does. Returns a function that ends that. */
  listen({ watches }: Catalog, machine: string, changed: () => void): () => void {
    const topics = [machine];
    for (const [table, part] of this.#tables) topics.push(topicOfTable(rowsKind(machine, table), part));
    for (const [table, names] of this.#rows) {
      if (this.#tables.get(table) === 'values') continue;
      for (const name of names) topics.push(topicOfRow(rowsKind(machine, table), name));
    }
    const stops = topics.map((topic) => watches.add(topic, changed));
    for (const [index, bounds, last] of this.#ranges) stops.push(index.watch(bounds, last, changed));
    return () => {
      for (const stop of stops) stop();
    };
  }
}
