// One table in one call of the app: the fields of the state, the entries of a Map or a Set, or the shared objects.
//
// A row is copied when it's first read, and the copy is remembered, so the function can change it in place, and gets the same
// object each time. Adding or deleting a row changes the overlay immediately, so that `size` and iterators see it. Values are only
// written at the end (save.ts), because they can change until then.
import type { Row } from '../rows/row-table.js';
import type { Copies } from './copies.js';
import type { Overlay } from './overlay.js';

/** A value that the function has read or set. */
export interface Held {
  readonly row: Row;
  value: unknown;
  /** What has made the value, and the range of its objects there. Null if the value must be encoded in any case. */
  copies: Copies | null;
  readonly from: number;
  readonly to: number;
  /** Whether the row is in the overlay, but not yet among the writes. */
  readonly isNew: boolean;
  isDeleted: boolean;
}

/** What a collection uses of its Session. */
export interface Owner {
  /** Returns the row with its value as an object. */
  hold(row: Row, collection: Collection): Held;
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
  /** `clear` replaces it. */
  overlay: Overlay;
  held: Held[] = [];
  /** A row with a higher order isn't held, so the first scan needs no lookups, and `#byOrder` stays empty. */
  #lastHeld = 0;
  #byOrder: Map<number, Held> | undefined;

  constructor(owner: Owner, overlay: Overlay) {
    this.owner = owner;
    this.overlay = overlay;
  }

  row(name: string): Row | undefined {
    this.owner.mustBeOpen();
    return this.overlay.get(name);
  }

  get(name: string): unknown {
    const row = this.row(name);
    return row && this.valueIn(row);
  }

  valueIn(row: Row): unknown {
    const held = this.#find(row);
    if (held !== undefined) return held.value;
    const { value } = row;
    return typeof value === 'object' && value !== null ? this.#add(this.owner.hold(row, this)).value : value;
  }

  set(name: string, value: unknown): void {
    this.owner.mustAllowChanges();
    const former = this.overlay.get(name);
    const held = former && this.#find(former);
    if (held !== undefined) {
      held.value = value;
      held.copies = null;
      return;
    }
    const row = former ?? { name, value: null, order: this.overlay.nextOrder, holders: 0 };
    if (former === undefined) this.owner.change(this.overlay, name, row, true);
    this.#add({ row, value, copies: null, from: 0, to: 0, isNew: former === undefined, isDeleted: false });
  }

  delete(name: string): boolean {
    this.owner.mustAllowChanges();
    const row = this.overlay.get(name);
    if (row === undefined) return false;
    const held = this.#find(row);
    if (held !== undefined) held.isDeleted = true;
    this.owner.change(this.overlay, name, undefined);
    return true;
  }

  /** Continues in a new table, because deleting each row could exceed what a command can write. */
  clear(): void {
    this.owner.mustAllowChanges();
    if (this.overlay.size === 0) return;
    this.overlay = this.owner.createTable();
    this.held = [];
    this.#lastHeld = 0;
    this.#byOrder = undefined;
  }

  #add(held: Held): Held {
    this.held.push(held);
    if (held.row.order > this.#lastHeld) this.#lastHeld = held.row.order;
    return held;
  }

  #find({ order }: Row): Held | undefined {
    if (order > this.#lastHeld) return undefined;
    const { held } = this;
    if (held.length <= FEW) return held.find(({ row }) => row.order === order);
    this.#byOrder ??= new Map();
    for (let at = this.#byOrder.size; at < held.length; at++) {
      const each = held[at] as Held;
      this.#byOrder.set(each.row.order, each);
    }
    return this.#byOrder.get(order);
  }
}
