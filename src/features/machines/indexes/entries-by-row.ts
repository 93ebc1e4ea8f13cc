import type { Row } from '../rows/row-table.js';
import type { Entry } from './keys.js';

const ORDERS_PER_PART = 4096;

/**
 * Finds the entry of a row by the row's order. A single Map would block the process whenever it grows, and with names as keys, a
 * first build would spend a fifth of its time waiting for memory.
 */
export class EntriesByRow {
  readonly #parts = new Map<number, Map<number, Entry>>();

  /** A deleted row's order can be used again, while that row still has its entry. */
  get({ name, order }: Row): Entry | undefined {
    const entry = this.#parts.get(partOf(order))?.get(order);
    return entry?.row.name === name ? entry : undefined;
  }

  add(entry: Entry): void {
    const { order } = entry.row;
    const part = this.#parts.get(partOf(order)) ?? new Map<number, Entry>();
    if (part.set(order, entry).size === 1) this.#parts.set(partOf(order), part);
  }

  delete(entry: Entry): void {
    const { order } = entry.row;
    const part = this.#parts.get(partOf(order));
    if (part?.get(order) === entry && part.delete(order) && part.size === 0) this.#parts.delete(partOf(order));
  }
}

function partOf(order: number): number {
  return Math.floor(order / ORDERS_PER_PART);
}
