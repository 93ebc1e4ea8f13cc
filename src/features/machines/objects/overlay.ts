// The tables as the app's functions see them. Those can be interrupted between any two instructions (time-limit.ts), so they only
// read the real tables, and their changes collect here. Commands that run under one time limit share their overlays, so that each
// sees the changes of those before it.
import type { Catalog, Head } from '../rows/catalog.js';
import type { Row, RowTable } from '../rows/row-table.js';

const NO_ROWS: readonly Row[] = [];

export class Overlay {
  readonly id: number;
  readonly base: RowTable | undefined;
  size: number;
  readonly changed = new Map<string, Row | undefined>();
  /** The rows after those of the real table, as they were added. No order is used twice, or an iterator would miss a new entry. */
  readonly added: Row[] = [];
  /** The name of the row in each change, in order. */
  readonly changes: string[] = [];
  /** What lookups have sorted so far, by their `keyOf` (indexes/changed-entries.ts). */
  sorted: Map<unknown, object> | undefined;
  readonly #lastOrder: number;

  constructor(id: number, base: RowTable | undefined) {
    this.id = id;
    this.base = base;
    this.size = base?.table.size ?? 0;
    this.#lastOrder = base?.ordered.last?.order ?? 0;
  }

  get nextOrder(): number {
    return this.#lastOrder + this.added.length + 1;
  }

  get(name: string): Row | undefined {
    return this.changed.size > 0 && this.changed.has(name) ? this.changed.get(name) : this.base?.table.peek(name);
  }

  /** The row must keep its order, or have `nextOrder`. Returns the former row. */
  set(name: string, row: Row | undefined): Row | undefined {
    const former = this.get(name);
    if (row !== undefined && row.order !== former?.order) this.added.push(row);
    this.size += Number(row !== undefined) - Number(former !== undefined);
    this.changed.set(name, row);
    this.changes.push(name);
    return former;
  }

  *[Symbol.iterator](): Generator<Row> {
    const cursor = new Cursor(this);
    for (let row = cursor.next(); row !== undefined; row = cursor.next()) yield row;
  }
}

/** Steps through an overlay in the order of insertion. The overlay can change between two steps, but the real table must not. */
export class Cursor {
  readonly overlay: Overlay;
  /** The current run of the real table, or at last `added`. */
  #rows: readonly Row[] = NO_ROWS;
  #nextRun = 0;
  #at = 0;

  constructor(overlay: Overlay) {
    this.overlay = overlay;
  }

  next(): Row | undefined {
    const { added, base, changed } = this.overlay;
    for (;;) {
      if (this.#at < this.#rows.length) {
        const row = this.#rows[this.#at++] as Row;
        if (changed.size === 0 || !changed.has(row.name)) return row;
        const current = changed.get(row.name);
        if (current?.order === row.order) return current;
      } else if (this.#rows === added) return undefined;
      else {
        const run = base?.ordered.run(this.#nextRun++) ?? NO_ROWS;
        this.#rows = run.length > 0 ? run : added;
        this.#at = 0;
      }
    }
  }
}

/** The overlays of one machine. */
export class Overlays {
  readonly machine: string;
  layout: Head;
  readonly #catalog: Catalog;
  readonly #byId = new Map<number, Overlay>();

  constructor(catalog: Catalog, machine: string) {
    this.#catalog = catalog;
    this.machine = machine;
    this.layout = catalog.headOf(machine);
  }

  of(id: number): Overlay {
    let overlay = this.#byId.get(id);
    if (overlay === undefined) {
      overlay = new Overlay(id, this.#catalog.find(this.machine, id));
      this.#byId.set(id, overlay);
    }
    return overlay;
  }

  /** Returns an empty table with a new number. */
  create(): Overlay {
    this.layout = { ...this.layout, lastTable: this.layout.lastTable + 1 };
    return this.of(this.layout.lastTable);
  }
}
