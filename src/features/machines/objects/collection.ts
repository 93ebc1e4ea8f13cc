// One table in one call of the app: the fields of the state, the entries of a Map or a Set, or the shared objects.
//
// A row is copied when it's first read, and the copy is remembered, so the function can change it in place, and gets the same
// object each time. Adding or deleting a row changes the overlay immediately, so that `size` and iterators see it. Values are only
// written at the end (save.ts), because they can change until then.
import type { Row, TablePart } from '../rows/row-table.js';
import type { Copies } from './copies.js';
import type { Overlay } from './overlay.js';
import type { Reads } from './reads.js';

/** The marks of a value that must be encoded in any case. That of a new one is in the overlay, but not yet among the writes. */
export const [SET, NEW, DELETED] = [-1, -2, -3];

/** What a collection uses of its Session. */
export interface Owner {
  readonly reads: Reads | undefined;
  mustBeOpen(): void;
  mustAllowChanges(): void;
  createTable(): Overlay;
  change(overlay: Overlay, name: string, row: Row | undefined, isPlaceholder?: boolean): void;
  /** Returns the name of a key's row. With `isStored`, an object becomes shared, so that it has one. */
  nameOf(key: unknown, isStored?: boolean): string;
  keyOf(name: string): unknown;
}

/** Up to this many values, a linear search is faster than a Map. */
const FEW = 8;

export class Collection {
  readonly owner: Owner;
  readonly copies: Copies;
  /** `clear` replaces it. */
  overlay: Overlay;
  /**
   * What the function has read or set, in three lists, because an object for each would take most of a scan's time. A mark is the
   * position of the value's objects in `copies.inner`, or else SET, NEW or DELETED.
   */
  rows: Row[] = [];
  values: unknown[] = [];
  marks: number[] = [];
  readonly #prepare: ((row: Row) => object | undefined) | undefined;
  /** A row with a higher order isn't held, so the first scan needs no lookups, and `#byOrder` stays empty. */
  #lastHeld = 0;
  #byOrder: Map<number, number> | undefined;

  /** `prepare` is called before a row is copied, and can return an object to use in place of a copy. */
  constructor(owner: Owner, overlay: Overlay, copies: Copies, prepare?: (row: Row) => object | undefined) {
    this.owner = owner;
    this.overlay = overlay;
    this.copies = copies;
    this.#prepare = prepare;
  }

  row(name: string): Row | undefined {
    this.owner.mustBeOpen();
    this.owner.reads?.addRow(this.overlay.id, name);
    return this.overlay.get(name);
  }

  /** Must be called before the function learns anything about the table as a whole. */
  willRead(part: TablePart): void {
    this.owner.mustBeOpen();
    this.owner.reads?.addTable(this.overlay.id, part);
  }

  get(name: string): unknown {
    const row = this.row(name);
    return row && this.valueIn(row);
  }

  valueIn(row: Row): unknown {
    const at = this.#find(row);
    if (at >= 0) return this.values[at];
    const { value } = row;
    if (typeof value !== 'object' || value === null) return value;
    const prepared = this.#prepare?.(row);
    if (prepared !== undefined) return this.#hold(row, prepared, SET);
    const from = this.copies.inner.length;
    return this.#hold(row, this.copies.copy(value), from);
  }

  holds(row: Row): boolean {
    return this.#find(row) >= 0;
  }

  /** Like `valueIn`, but even a primitive gets a position in the lists. */
  hold(row: Row): unknown {
    const value = this.valueIn(row);
    return this.holds(row) ? value : this.#hold(row, value, this.copies.inner.length);
  }

  set(name: string, value: unknown): void {
    this.owner.mustAllowChanges();
    const former = this.overlay.get(name);
    const at = former === undefined ? -1 : this.#find(former);
    if (at >= 0) {
      this.values[at] = value;
      if (this.marks[at] !== NEW) this.marks[at] = SET;
      return;
    }
    const row = former ?? { name, value: null, order: this.overlay.nextOrder, holders: 0 };
    if (former === undefined) this.owner.change(this.overlay, name, row, true);
    this.#hold(row, value, former === undefined ? NEW : SET);
  }

  delete(name: string): boolean {
    this.owner.mustAllowChanges();
    const row = this.overlay.get(name);
    if (row === undefined) return false;
    const at = this.#find(row);
    if (at >= 0) this.marks[at] = DELETED;
    this.owner.change(this.overlay, name, undefined);
    return true;
  }

  /** Continues in a new table, because deleting each row could exceed what a command can write. */
  clear(): void {
    this.owner.mustAllowChanges();
    if (this.overlay.size === 0) return;
    this.overlay = this.owner.createTable();
    [this.rows, this.values, this.marks] = [[], [], []];
    this.#lastHeld = 0;
    this.#byOrder = undefined;
  }

  /** Returns whether the value at this position is a copy that the function hasn't changed. */
  isUnchanged(at: number): boolean {
    const mark = this.marks[at] as number;
    return mark >= 0 && this.copies.isUnchanged(this.values[at], (this.rows[at] as Row).value, mark);
  }

  #hold(row: Row, value: unknown, mark: number): unknown {
    this.rows.push(row);
    this.values.push(value);
    this.marks.push(mark);
    if (row.order > this.#lastHeld) this.#lastHeld = row.order;
    return value;
  }

  /** Returns the row's position in the lists, or -1. */
  #find({ order }: Row): number {
    if (order > this.#lastHeld) return -1;
    const { rows } = this;
    if (rows.length <= FEW) return rows.findIndex((row) => row.order === order);
    this.#byOrder ??= new Map();
    for (let at = this.#byOrder.size; at < rows.length; at++) this.#byOrder.set((rows[at] as Row).order, at);
    return this.#byOrder.get(order) ?? -1;
  }
}
