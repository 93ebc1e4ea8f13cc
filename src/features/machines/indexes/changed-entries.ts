// Answers the lookups of running functions. The index of a node can't do that alone, because it lacks three kinds of changes:
//
//   stale rows     changed by earlier instances, or by earlier commands in this value, and not sorted in yet
//   the overlay    changed by this command, or by one before it under the same time limit
//   held values    the objects that this command has read or stored, which it can change in place at any moment
//
// This class keeps the entries of all those rows in a second list, which hides their entries in the index. A lookup merges both.
//
// The first two kinds cost one call of `keyOf` for each change. Nothing reports a change in place, so each lookup also calls `keyOf`
// again for each object that the command holds in this Map. That takes some 10 ns if the key is the same. A query can't change
// anything, so it doesn't pay for that.
import {
  type Bounds,
  compareIndexKeys,
  type IndexKey,
  indexKeyOf,
} from '../../../../packages/client/src/define-index.js';
import { SortedList } from '../../../state/tables/sorted-list.js';
import { type Collection, DELETED } from '../objects/collection.js';
import type { Overlay } from '../objects/overlay.js';
import { type Session, storedKeyOf } from '../objects/session.js';
import type { Row } from '../rows/row-table.js';
import { forEachShared } from '../rows/stored-value.js';
import { compareEntries, type Entry, indexFailure, type KeyOf } from './keys.js';
import type { RowIndex } from './row-index.js';

/** A value that the running command holds. */
interface Held {
  /** Its position in the collection. */
  readonly at: number;
  readonly mapKey: unknown;
  /** Undefined before the first call of `keyOf`. */
  key: IndexKey | null | undefined;
}

export class ChangedEntries {
  /** Without one, this list has all rows. */
  readonly index: RowIndex | undefined;
  readonly #overlay: Overlay;
  readonly #keyOf: KeyOf;
  readonly #field: string;
  readonly #sorted = new SortedList(compareEntries, { isEager: true });
  /** By the names of their rows. A name stays for good, even if its row has no entry. */
  readonly #entries = new Map<string, Entry | undefined>();
  /** Leads from a hidden entry of the index to the last of those that follow it, or deleting the first entry in a loop would be quadratic. */
  readonly #hiddenThrough = new Map<Entry, Entry>();
  /** How many of the changes in the overlays it has seen. */
  #changesSeen = 0;
  #sharedChangesSeen = 0;
  /** This and the following members describe the command that made the last lookup. */
  #collection: Collection | undefined;
  #held: Held[] = [];
  #heldSeen = 0;
  /** The positions of the shared objects that it has read, and that rows in the index have. */
  #shared: number[] = [];
  #sharedSeen = 0;

  /** Throws IndexFailed. */
  constructor(collection: Collection, field: string, keyOf: KeyOf, index: RowIndex | undefined) {
    this.index = index;
    this.#overlay = collection.overlay;
    this.#keyOf = keyOf;
    this.#field = field;
    for (const name of index?.stale.keys() ?? this.#overlay.base?.names() ?? []) this.#reread(collection, name);
  }

  /** Returns the entries within the bounds. Throws IndexFailed. */
  find(collection: Collection, bounds: Bounds): Entry[] {
    this.#seeChanges(collection);
    if (!(collection.owner as Session).isQuery) {
      this.#holdRowsOfChangedObjects(collection);
      this.#checkHeld(collection);
    }
    return this.#merge(bounds);
  }

  #seeChanges(collection: Collection): void {
    if (collection !== this.#collection) {
      // An earlier command can have changed these, looked something up, and then been rejected.
      for (const { at } of this.#held) this.#reread(collection, this.#collection?.rows[at]?.name as string);
      [this.#collection, this.#held, this.#shared] = [collection, [], []];
      this.#heldSeen = this.#sharedSeen = 0;
    }
    const { changes } = this.#overlay;
    for (; this.#changesSeen < changes.length; this.#changesSeen++)
      this.#reread(collection, changes[this.#changesSeen] as string);
    const shared = (collection.owner as Session).shared.overlay;
    for (; this.#sharedChangesSeen < shared.changes.length; this.#sharedChangesSeen++) {
      const name = shared.changes[this.#sharedChangesSeen] as string;
      if (shared.get(name)?.value === shared.base?.table.peek(name)?.value) continue;
      for (const holder of this.index?.holdersOf(name) ?? []) this.#reread(collection, holder);
    }
  }

  #reread(collection: Collection, name: string): void {
    const row = this.#overlay.get(name);
    if (row === undefined) return void this.#set(name, undefined);
    const session = collection.owner as Session;
    // A shared object can also be changed through another place, which only holding the row notices.
    const isHeld = collection.holds(row) || (session.shared.overlay.size > 0 && hasShared(row));
    const value = isHeld ? collection.hold(row) : collection.copies.copy(row.value);
    this.#setKey(row, value, session.keyOf(name));
  }

  #holdRowsOfChangedObjects(collection: Collection): void {
    const { index } = this;
    const { shared } = collection.owner as Session;
    if (index === undefined || shared.rows.length === 0) return;
    const holdersAt = (at: number): ReadonlySet<string> => index.holdersOf((shared.rows[at] as Row).name);
    for (; this.#sharedSeen < shared.rows.length; this.#sharedSeen++)
      if (holdersAt(this.#sharedSeen).size > 0) this.#shared.push(this.#sharedSeen);
    this.#shared = this.#shared.filter((at) => {
      if (shared.isUnchanged(at)) return true;
      for (const name of holdersAt(at)) this.#reread(collection, name);
      return false;
    });
  }

  #checkHeld(collection: Collection): void {
    const { marks, owner, rows, values } = collection;
    for (; this.#heldSeen < rows.length; this.#heldSeen++)
      this.#held.push({ at: this.#heldSeen, mapKey: owner.keyOf((rows[this.#heldSeen] as Row).name), key: undefined });
    const [all, keyOf] = [this.#held, this.#keyOf];
    let hasDeleted = false;
    let at = 0;
    try {
      for (const held of all) {
        ({ at } = held);
        if (marks[at] === DELETED) hasDeleted = true;
        else if (!isSameKey(keyOf(values[at] as never, held.mapKey as never), held.key)) {
          held.key = indexKeyOf(keyOf, values[at], held.mapKey);
          const row = rows[at] as Row;
          this.#set(row.name, held.key === null ? undefined : { key: held.key, row });
        }
      }
    } catch (cause) {
      throw indexFailure(this.#field, (rows[at] as Row).name, cause);
    }
    if (hasDeleted) this.#held = all.filter((held) => marks[held.at] !== DELETED);
  }

  #setKey(row: Row, value: unknown, mapKey: unknown): void {
    try {
      const key = indexKeyOf(this.#keyOf, value, mapKey);
      this.#set(row.name, key === null ? undefined : { key, row });
    } catch (cause) {
      throw indexFailure(this.#field, row.name, cause);
    }
  }

  #set(name: string, entry: Entry | undefined): void {
    this.#sorted.replace(this.#entries.get(name), entry);
    this.#entries.set(name, entry);
  }

  #merge({ start, isBeforeEnd, limit }: Bounds): Entry[] {
    const fromStart = ({ key }: Entry): number => (compareIndexKeys(key, start) < 0 ? -1 : 1);
    const found: Entry[] = [];
    const changed = this.#sorted.from(fromStart);
    let indexed = this.index?.sorted.from(fromStart);
    let [own, other] = [nextOf(changed), nextOf(indexed)];
    let firstHidden: Entry | undefined;
    while (found.length < limit) {
      const entry = own === undefined || (other !== undefined && compareEntries(other, own) < 0) ? other : own;
      if (entry === undefined || !isBeforeEnd(entry.key)) break;
      if (entry === own) {
        found.push(entry);
        own = nextOf(changed);
        continue;
      }
      if (this.#entries.has(entry.row.name)) {
        const last = this.#hiddenThrough.get(entry) ?? entry;
        firstHidden ??= entry;
        this.#hiddenThrough.set(firstHidden, last);
        if (last !== entry) indexed = this.index?.sorted.from((each) => (compareEntries(each, last) > 0 ? 1 : -1));
      } else {
        found.push(entry);
        firstHidden = undefined;
      }
      other = nextOf(indexed);
    }
    return found;
  }
}

function nextOf(entries: Generator<Entry, void> | undefined): Entry | undefined {
  return entries?.next().value ?? undefined;
}

function isSameKey(key: IndexKey | null, known: IndexKey | null | undefined): boolean {
  if (!Array.isArray(key) || known === null || known === undefined) return key === null && known === null;
  if (key.length !== known.length) return false;
  for (let at = 0; at < key.length; at++) if (key[at] !== known[at]) return false;
  return true;
}

function hasShared({ name, value }: Row): boolean {
  let isFound = false;
  forEachShared([value, storedKeyOf(name)], () => {
    isFound = true;
  });
  return isFound;
}
