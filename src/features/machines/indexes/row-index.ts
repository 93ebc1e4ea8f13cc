// The rows of one Map, sorted for one index. Each node derives this from its own rows, so nothing of it is stored.
//
// A change only marks its row as stale, because the app's code must not run while the log is applied. `pending` and `sortIn` catch
// up later, in slices. Until then, a lookup computes the keys of the stale rows itself (changed-entries.ts).
//
// The invariants, and what goes wrong without them:
//
// 1. The entries only change while no function of the app is running, which could be interrupted in the middle of that.
// 2. They only come from final rows. Otherwise they could have the changes of a command that was undone.
// 3. Once it's built, each row has its entry or is stale. That includes a row in which only a shared object has changed.
import {
  type Bounds,
  compareIndexKeys,
  type IndexKey,
  indexKeyOf,
} from '../../../../packages/client/src/define-index.js';
import type { IndexFailed } from '../../../state/state-machine.js';
import { RowListeners } from '../../../state/tables/row-listeners.js';
import { SortedList } from '../../../state/tables/sorted-list.js';
import { Copies } from '../objects/copies.js';
import { storedKeyOf } from '../objects/session.js';
import type { Row, RowTable } from '../rows/row-table.js';
import { EntriesByRow } from './entries-by-row.js';
import { compareEntries, type Entry, type KeyOf } from './keys.js';

export interface Pending {
  readonly name: string;
  /** Undefined if the row is gone. */
  readonly row: Row | undefined;
}

/** What `keyOf` has returned for a row. */
export interface Keyed extends Pending {
  readonly key: IndexKey | null;
  /** The names of the shared objects in the row. */
  readonly shared: readonly string[];
}

/** Memory besides the characters, in bytes. */
const [ENTRY_BYTES, PART_BYTES, SHARED_BYTES] = [120, 16, 350];
const RUNS_PER_SLICE = 4;
const NO_NAMES: ReadonlySet<string> = new Set();
const NOT_SHARED: readonly string[] = [];

export class RowIndex {
  readonly table: RowTable;
  readonly keyOf: KeyOf;
  /** The number of the machine's table of shared objects. */
  readonly sharedId: number;
  /** It's only eager once it's built, because inserting each entry in its place takes several times as long. */
  readonly sorted = new SortedList(compareEntries);
  /** The names of the rows whose entries might be wrong or missing, with those entries. */
  readonly stale = new Map<string, Entry | undefined>();
  isBuilt = false;
  bytes = 0;
  readonly #findShared: () => RowTable | undefined;
  readonly #entries = new EntriesByRow();
  /** For each shared object, the rows that have it, and the reverse. */
  readonly #holders = new Map<string, Set<string>>();
  readonly #sharedIn = new Map<string, readonly string[]>();
  /** The watches of ranges, by the JSON of their prefix. */
  readonly #ranges = new RowListeners<IndexKey>();
  /** The first build hasn't read the rows after this order yet. */
  #readThrough = 0;
  /** Set while the first build has all entries, and sorts them. */
  #sorting: Generator<void> | undefined;
  #failure: (Pending & { readonly error: IndexFailed }) | null = null;
  /** The shared objects that the last call of `keyed` has read. */
  #lastShared = NOT_SHARED;
  readonly #copies = new Copies((id) => this.#copyShared(String(id)));
  readonly #sharedCopies = new Map<string, unknown>();

  constructor(table: RowTable, keyOf: KeyOf, sharedId: number, findShared: () => RowTable | undefined) {
    this.table = table;
    this.keyOf = keyOf;
    this.sharedId = sharedId;
    this.#findShared = findShared;
  }

  get isWatched(): boolean {
    return !this.#ranges.isEmpty;
  }

  /** Why it can't continue, until the row on which `keyOf` has failed changes. */
  get failure(): IndexFailed | null {
    const failure = this.#failure;
    return failure !== null && failure.row === this.table.table.peek(failure.name) ? failure.error : null;
  }

  holdersOf(shared: string): ReadonlySet<string> {
    return this.#holders.get(shared) ?? NO_NAMES;
  }

  /** Called by the table for each change, including a tentative one and its undo. */
  readonly touch = (name: string, next: Row | undefined, former: Row | undefined): void => {
    const entry = this.#entryOf(name, former);
    const isAsIndexed = entry?.row === next || (entry === undefined && (next as Row).order > this.#readThrough);
    if (isAsIndexed && !this.#sharedIn.has(name)) this.stale.delete(name);
    else this.stale.set(name, entry);
  };

  #entryOf(name: string, row: Row | undefined): Entry | undefined {
    return this.stale.has(name) ? this.stale.get(name) : row && this.#entries.get(row);
  }

  readonly #touchShared = (shared: string, next: Row | undefined, former: Row | undefined): void => {
    // Only the number of its holders has changed.
    if (next?.value === former?.value) return;
    const holders = this.holdersOf(shared);
    for (const name of holders) this.stale.set(name, this.#entryOf(name, this.table.table.peek(name)));
    if (this.#failure !== null && holders.has(this.#failure.name)) this.#failure = null;
  };

  /** Yields the rows whose keys are needed next. Each must reach `sortIn` before any later one. */
  *pending(): Generator<Pending> {
    for (const name of this.stale.keys()) yield { name, row: this.table.table.peek(name) };
    const after = this.#readThrough;
    if (after === Number.POSITIVE_INFINITY) return;
    for (const row of this.table.ordered.from(({ order }) => (order > after ? 1 : -1))) yield { name: row.name, row };
  }

  /** Calls `keyOf`, so it needs a time limit. Throws what that throws. */
  keyed({ name, row }: Pending): Keyed {
    if (row === undefined) return { name, row, key: null, shared: NOT_SHARED };
    this.#lastShared = NOT_SHARED;
    this.#copies.inner.length = 0;
    if (this.#sharedCopies.size > 0) this.#sharedCopies.clear();
    const key = indexKeyOf(this.keyOf, this.#copies.copy(row.value), this.#copies.copy(storedKeyOf(name)));
    return { name, row, key, shared: this.#lastShared };
  }

  #copyShared(name: string): unknown {
    if (!this.#sharedCopies.has(name)) {
      if (this.#lastShared === NOT_SHARED) this.#lastShared = [];
      (this.#lastShared as string[]).push(name);
      this.#sharedCopies.set(name, this.#copies.copy(this.#findShared()?.table.peek(name)?.value ?? null));
    }
    return this.#sharedCopies.get(name);
  }

  /** Takes the results of `keyed` for the first rows of `pending`. */
  sortIn(results: readonly Keyed[]): void {
    this.#failure = null;
    for (const { name, row, key, shared } of results) {
      const former = this.#entryOf(name, row);
      this.#replace(former, row === undefined || key === null ? undefined : { key, row });
      this.#setShared(name, shared);
      if (!this.stale.delete(name) && row !== undefined) this.#readThrough = Math.max(this.#readThrough, row.order);
      if (!this.isWatched) continue;
      // Even if the key is the same, because a query can have seen another one while the row was stale.
      if (former !== undefined) this.#notify(former.key);
      if (key !== null) this.#notify(key);
    }
    if (this.isBuilt || this.#readThrough < (this.table.ordered.last?.order ?? 0)) return;
    this.#readThrough = Number.POSITIVE_INFINITY;
    this.#sorting = this.sorted.becomeEager();
  }

  #replace(former: Entry | undefined, next: Entry | undefined): void {
    if (former !== undefined && next !== undefined && compareEntries(former, next) === 0) {
      former.row = next.row;
      return;
    }
    this.sorted.replace(former, next);
    if (former !== undefined) this.#entries.delete(former);
    if (next !== undefined) this.#entries.add(next);
    this.bytes += bytesOf(next) - bytesOf(former);
  }

  /** Does a slice of the last step of the first build, during which `sortIn` must wait. Returns false if that isn't under way. */
  finishBuild(): boolean {
    const sorting = this.#sorting;
    for (let left = RUNS_PER_SLICE; sorting !== undefined && left > 0; left--)
      this.isBuilt = sorting.next().done === true;
    if (this.isBuilt) this.#sorting = undefined;
    return sorting !== undefined;
  }

  /** Called if the last call of `keyed` has thrown, or never ends. */
  fail({ name, row }: Pending, error: IndexFailed): void {
    this.#failure = { name, row, error };
    this.#setShared(name, this.#lastShared);
    this.#ranges.notifyAll();
  }

  /** Calls `changed` when an entry within the bounds has come, gone or changed. Returns a function that ends that. */
  watch({ prefix, start, isBeforeEnd }: Bounds, last: IndexKey | undefined, changed: () => void): () => void {
    const isWithin = (key: IndexKey): boolean =>
      compareIndexKeys(key, start) >= 0 && isBeforeEnd(key) && (last === undefined || compareIndexKeys(key, last) <= 0);
    return this.#ranges.add(JSON.stringify(prefix), (key) => {
      if (key === undefined || isWithin(key)) changed();
    });
  }

  #notify(key: IndexKey): void {
    for (let length = 0; length <= key.length; length++) this.#ranges.notify(JSON.stringify(key.slice(0, length)), key);
  }

  /** Ends its updates. */
  close(): void {
    this.table.listeners.delete(this.touch);
    this.#findShared()?.listeners.delete(this.#touchShared);
    this.#ranges.notifyAll();
  }

  #setShared(name: string, shared: readonly string[]): void {
    if (shared.length === 0 && this.#sharedIn.size === 0) return;
    const former = this.#sharedIn.get(name) ?? NOT_SHARED;
    for (const each of former) {
      const holders = this.#holders.get(each);
      if (holders?.delete(name) && holders.size === 0) this.#holders.delete(each);
    }
    for (const each of shared) this.#holders.set(each, (this.#holders.get(each) ?? new Set<string>()).add(name));
    this.bytes += SHARED_BYTES * (shared.length - former.length);
    if (shared.length === 0) return void this.#sharedIn.delete(name);
    this.#sharedIn.set(name, shared);
    this.#findShared()?.listeners.add(this.#touchShared);
  }
}

function bytesOf(entry: Entry | undefined): number {
  if (entry === undefined) return 0;
  let bytes = ENTRY_BYTES;
  for (const part of entry.key) bytes += PART_BYTES + (typeof part === 'string' ? part.length : 0);
  return bytes;
}
