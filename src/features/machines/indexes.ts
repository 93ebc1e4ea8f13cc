// Keeps the rows of a Map sorted for `defineIndex`. Each node derives that from its rows, so nothing of it is stored. A change only
// marks its row, and the next lookup or a background slice sorts it in, so the app's code never runs while the log is applied.
import {
  type AnyIndex,
  compareIndexKeys,
  type IndexKey,
  indexKeyOf,
  type Sorted,
} from '../../../packages/client/src/define-index.js';
import { messageOf } from '../../base/message-of.js';
import { IndexFailed } from '../../state/state-machine.js';
import { SortedList } from '../../state/tables/sorted-list.js';
import type { Collection } from './objects/collection.js';
import { Copies } from './objects/copies.js';
import { stepTo } from './objects/encoder.js';
import { type Session, storedKeyOf } from './objects/session.js';
import { WHOLE } from './rows/catalog.js';
import type { RowTable } from './rows/row-table.js';
import { forEachShared, tableTagOf } from './rows/stored-value.js';

interface Entry {
  readonly at: IndexKey;
  readonly name: string;
  readonly order: number;
}

export class RowIndex {
  /** The name of the row that `keyOf` has got last. */
  lastName = '';
  readonly #table: RowTable;
  readonly #keyOf: AnyIndex['keyOf'];
  #sorted = new SortedList(compare, { isEager: true });
  readonly #entries = new Map<string, Entry>();
  readonly #stale = new Set<string>();
  /** The rows after this order haven't been read yet. */
  #readThrough = 0;
  /** Rows with shared objects can change without being written, so each lookup reads them. */
  readonly #unsorted = new Set<string>();
  /** Stays true if a time limit has interrupted a change of the list. */
  #isChanging = false;

  constructor(table: RowTable, keyOf: AnyIndex['keyOf']) {
    this.#table = table;
    this.#keyOf = keyOf;
  }

  get isCurrent(): boolean {
    return this.#stale.size === 0 && this.#readThrough === Number.POSITIVE_INFINITY;
  }

  touch(name: string): void {
    if (this.#table.table.peek(name) !== undefined || this.#entries.has(name) || this.#unsorted.has(name))
      this.#stale.add(name);
    else this.#stale.delete(name);
  }

  /** Merges the sorted rows with those that the running commands might have changed. */
  *from(collection: Collection, start: IndexKey): Sorted {
    const { overlay, owner, rows } = collection;
    this.catchUp(Number.POSITIVE_INFINITY);
    const names = new Set([...rows.map(({ name }) => name), ...overlay.changed.keys(), ...this.#unsorted]);
    const own = [...names].flatMap((name) => {
      const row = overlay.get(name);
      const at = row && indexKeyOf(this.#keyOf, collection.valueIn(row), owner.keyOf(name));
      return at && compareIndexKeys(at, start) >= 0 ? { at, name, order: row.order } : [];
    });
    own.sort(compare).reverse();
    const item = ({ at, name }: Entry) => [at, owner.keyOf(name)] as const;
    for (const entry of this.#sorted.from(({ at }) => (compareIndexKeys(at, start) < 0 ? -1 : 1))) {
      while (own.length > 0 && compare(own.at(-1) as Entry, entry) < 0) yield item(own.pop() as Entry);
      if (!names.has(entry.name)) yield item(entry);
    }
    yield* own.reverse().map(item);
  }

  /** Sorts in up to `most` rows. It calls `keyOf`, so it needs a time limit, and keeps its progress if it's interrupted. */
  catchUp(most: number): void {
    if (this.#isChanging) {
      const sorted = new SortedList(compare, { isEager: true });
      for (const entry of this.#entries.values()) sorted.add(entry);
      this.#sorted = sorted;
      this.#isChanging = false;
    }
    let left = most;
    for (const { name, order } of this.#table.ordered.from((row) => (row.order > this.#readThrough ? 1 : -1))) {
      if (left-- === 0) return;
      this.#update(name);
      this.#readThrough = order;
    }
    this.#readThrough = Number.POSITIVE_INFINITY;
    for (const name of this.#stale) {
      if (left-- === 0) return;
      this.#update(name);
    }
  }

  #update(name: string): void {
    const row = this.#table.table.peek(name);
    const stored = row === undefined ? [] : [row.value, storedKeyOf(name)];
    let isShared = false;
    forEachShared(stored, () => {
      isShared = true;
    });
    const [value, key] = new Copies(() => undefined).copy(stored) as unknown[];
    this.lastName = name;
    const at = row === undefined || isShared ? null : indexKeyOf(this.#keyOf, value, key);
    const entry = row && at ? { at: [...at], name, order: row.order } : undefined;
    this.#isChanging = true;
    this.#sorted.replace(this.#entries.get(name), entry);
    if (entry === undefined) this.#entries.delete(name);
    else this.#entries.set(name, entry);
    this.#unsorted[isShared ? 'add' : 'delete'](name);
    this.#isChanging = false;
    this.#stale.delete(name);
  }
}

/**
 * Calls `keyOf` for the entries that a command has written. If that throws, hangs or ends the process, it does so as part of the
 * command, and not later on every node.
 */
export function checkIndexKeys(session: Session, indexes: ReadonlyMap<string, readonly AnyIndex[]>): void {
  const { copies, overlay } = session.fields;
  for (const [field, ofField] of indexes) {
    const table = tableTagOf(overlay.get(field)?.value)?.v;
    for (const [id, name, row] of session.writes) {
      if (id !== table || row === undefined) continue;
      try {
        for (const { keyOf } of ofField) indexKeyOf(keyOf, copies.copy(row.value), session.keyOf(name));
      } catch (cause) {
        throw indexFailure(field, name, cause);
      }
    }
  }
}

/** Returns the error for a `keyOf` that has thrown on the row `name` of a field's table. */
export function indexFailure(field: string, name: string, cause: unknown): IndexFailed {
  const place = `${field === WHOLE ? 'state' : `state.${field}`}${stepTo(storedKeyOf(name))}`;
  return new IndexFailed(`an index has failed on ${place} (${messageOf(cause)})`, { cause });
}

function compare(one: Entry, other: Entry): number {
  return compareIndexKeys(one.at, other.at) || one.order - other.order;
}
