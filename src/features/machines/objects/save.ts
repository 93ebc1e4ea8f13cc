// Turns what a function has done to its objects into changes of rows, after it has returned.
//
// The values that it has set or changed are encoded. If that meets an object twice, or meets one that also belongs to an unchanged
// row, the object becomes shared, and the encoding begins again, because its first place was already written as a plain copy. Only
// the pass that finds no new sharing changes any row.
//
// The functions yield every few rows, so that a migration can let other work run. A command runs them to the end.
import { WrongReturn } from '../../../state/state-machine.js';
import type { Row } from '../rows/row-table.js';
import { forEachShared, isSameStored, type Stored, type StoredObject, tableTagOf } from '../rows/stored-value.js';
import { type Collection, DELETED, NEW, SET } from './collection.js';
import { hasIdentity } from './copies.js';
import { encode, type Link, stepTo, typeOf } from './encoder.js';
import type { Overlay } from './overlay.js';
import type { Session } from './session.js';
import { collectionOf } from './views.js';

/** The tables that a session has added to the state, and those that it has removed, including any that it had only just created. */
export interface SavedTables {
  readonly added: readonly number[];
  readonly removed: readonly number[];
}

/** A real Map or Set that has been put into a field. */
interface Replacement {
  readonly field: Row;
  readonly isNew: boolean;
  readonly tag: string;
  readonly entries: ReadonlyMap<string, Stored>;
}

/** A scan of unchanged rows would spend most of its time on yielding after each. */
function isPause(at: number): boolean {
  return at % 64 === 63;
}

/** Throws WrongReturn. */
export function* save(session: Session): Generator<void, SavedTables> {
  const places = new Map<number, string>();
  let pass: Pass;
  do pass = new Pass(session, places);
  while (!(yield* pass.encodeAll()));
  yield* pass.write();
  const [added, removed] = [[] as number[], [] as number[]];
  for (const [id, gained] of session.tablesGained) {
    if (gained > 0) added.push(id);
    else if (gained < 0 || id > session.lastTableBefore) removed.push(id);
  }
  if (session.shared.overlay.size > 0) yield* collectShared(session, removed, places);
  return { added, removed };
}

export function finish<Result>(steps: Generator<void, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

class Pass {
  readonly #session: Session;
  /** Where each newly shared object was found, for errors. */
  readonly #places: Map<number, string>;
  readonly #seen = new Set<object>();
  readonly #values: [overlay: Overlay, row: Row, value: Stored, isNew: boolean][] = [];
  readonly #replacements: Replacement[] = [];
  /** The collections whose view is in a field. */
  readonly #kept: Collection[] = [];
  #place: () => string = () => 'state';
  #hasNewSharing = false;

  constructor(session: Session, places: Map<number, string>) {
    this.#session = session;
    this.#places = places;
  }

  /** Returns false if it has found an object that is newly shared. */
  *encodeAll(): Generator<void, boolean> {
    const { fields, ids, shared } = this.#session;
    for (let at = 0; at < fields.rows.length; at++) {
      const mark = fields.marks[at] as number;
      const type = mark === SET || mark === NEW ? typeOf(fields.values[at]) : '';
      if ((type === 'Map' || type === 'Set') && this.#linkField(at) === undefined) yield* this.#encodeTable(at, type);
      else this.#encodeRow(fields, at);
      if (isPause(at)) yield;
    }
    for (let at = 0; at < shared.rows.length; at++) yield this.#encodeRow(shared, at);
    if (this.#seen.size === 0 && ids.size === 0) return true;
    for (const collection of [fields, shared, ...this.#kept]) {
      for (let at = 0; at < collection.rows.length; at++) {
        this.#findSharing(collection, at);
        if (isPause(at)) yield;
      }
    }
    return !this.#hasNewSharing;
  }

  #linkField(at: number): number | undefined {
    const { rows, values } = this.#session.fields;
    this.#place = () => this.#session.placeOfField((rows[at] as Row).name);
    return this.#link(values[at] as object);
  }

  *#encodeTable(at: number, type: string): Generator<void> {
    const session = this.#session;
    const { marks, overlay, rows, values } = session.fields;
    const [field, tag, isNew] = [rows[at] as Row, `${type}Rows`, marks[at] === NEW];
    const collection = collectionOf(values[at]);
    if (collection?.owner === session) {
      this.#kept.push(collection);
      this.#values.push([overlay, field, { $: tag, v: collection.overlay.id }, isNew]);
      for (let entry = 0; entry < collection.rows.length; entry++) {
        this.#encodeRow(collection, entry);
        if (isPause(entry)) yield;
      }
      return;
    }
    const entries = new Map<string, Stored>();
    const sharedBefore = session.ids.size;
    for (const [key, value] of (values[at] as Map<unknown, unknown>).entries()) {
      this.#place = () => session.placeOfField(field.name) + stepTo(key);
      entries.set(session.nameOf(key, true), type === 'Map' ? encode(value, this.#link, this.#place) : null);
      yield;
    }
    if (session.ids.size > sharedBefore) this.#hasNewSharing = true;
    this.#replacements.push({ field, isNew, tag, entries });
  }

  #encodeRow(collection: Collection, at: number): void {
    const { marks } = collection;
    if (marks[at] === DELETED || collection.isUnchanged(at)) return;
    if (marks[at] !== NEW) marks[at] = SET;
    this.#encodeChanged(collection, collection.rows[at] as Row, collection.values[at], marks[at] === NEW);
  }

  #encodeChanged(collection: Collection, row: Row, value: unknown, isNew: boolean): void {
    const session = this.#session;
    let link = this.#link;
    this.#place = () => session.placeOf(collection, row.name);
    if (collection === session.shared) {
      // Its own row has the object's contents, and only what is inside of it can refer to it.
      let calls = 0;
      link = (object) => (calls++ === 0 ? undefined : this.#link(object));
      this.#place = () => this.#places.get(Number(row.name)) ?? session.placeOf(collection, row.name);
    }
    this.#values.push([collection.overlay, row, encode(value, link, this.#place), isNew]);
  }

  readonly #link: Link = (object) => {
    const seen = this.#seen;
    const id = this.#session.ids.get(object);
    return id !== undefined || seen.size < seen.add(object).size ? id : this.#share(object);
  };

  #share(object: object): number {
    const id = this.#session.share(object);
    if (!this.#places.has(id)) this.#places.set(id, this.#place());
    this.#hasNewSharing = true;
    return id;
  }

  /** If an object of an unchanged row has got a second place, that row must refer to it, too. */
  #findSharing(collection: Collection, at: number): void {
    const { copies, marks, rows, values } = collection;
    const from = marks[at] as number;
    if (from < 0) return;
    let isShared =
      collection !== this.#session.shared &&
      this.#isElsewhere(values[at]) &&
      hasIdentity((rows[at] as Row).value as StoredObject);
    if (isShared) this.#share(values[at] as object);
    // The comparison also finds the end of the row's objects.
    if (from < copies.inner.length && collection.isUnchanged(at)) {
      for (const object of copies.inner.slice(from, copies.at)) {
        if (!this.#isElsewhere(object)) continue;
        this.#share(object);
        isShared = true;
      }
    }
    if (isShared) marks[at] = SET;
  }

  #isElsewhere(object: unknown): boolean {
    const { ids } = this.#session;
    return this.#seen.has(object as object) || (ids.size > 0 && ids.has(object as object));
  }

  *write(): Generator<void> {
    for (const [overlay, row, value, isNew] of this.#values) yield this.#writeRow(overlay, row, value, isNew);
    const kept = new Set(this.#replacements.length === 0 ? [] : this.#kept.map(({ overlay }) => overlay.id));
    for (const { field, isNew, tag, entries } of this.#replacements) {
      const overlay = this.#tableFor(field, entries.size, kept);
      yield* this.#replaceRows(overlay, entries);
      this.#writeRow(this.#session.fields.overlay, field, { $: tag, v: overlay.id }, isNew);
    }
  }

  #writeRow(overlay: Overlay, row: Row, value: Stored, isNew: boolean): void {
    if (!isNew && isSameStored(row.value, value)) return;
    this.#session.change(overlay, row.name, { name: row.name, value, order: row.order, holders: row.holders });
  }

  /** Reuses the field's table, so that a filter only costs its deletions, unless those would be more than what remains. */
  #tableFor(row: Row, size: number, kept: ReadonlySet<number>): Overlay {
    const session = this.#session;
    const id = tableTagOf(row.value)?.v ?? session.formerTables.get(row.name);
    const former = id === undefined || kept.has(id) ? undefined : session.overlays.of(id);
    return former !== undefined && former.size <= 2 * size ? former : session.createTable();
  }

  *#replaceRows(overlay: Overlay, entries: ReadonlyMap<string, Stored>): Generator<void> {
    const session = this.#session;
    for (const { name } of overlay) yield entries.has(name) ? undefined : session.change(overlay, name, undefined);
    let order = 0;
    for (const [name, value] of entries) {
      const row = overlay.get(name);
      const isInOrder = row !== undefined && row.order > order;
      order = isInOrder ? row.order : overlay.nextOrder;
      // A row that the function has added through the former view is only a placeholder so far.
      const isSame = isSameStored(row?.value, value) && !overlay.changed.has(name);
      if (!isInOrder || !isSame)
        session.change(overlay, name, { name, value: isSame ? (row?.value as Stored) : value, order, holders: 0 });
      yield;
    }
  }
}

/** Updates the holders of shared objects, and removes those that have none. */
function* collectShared(
  session: Session,
  removed: readonly number[],
  places: ReadonlyMap<number, string>,
): Generator<void> {
  const { holdersGained, overlays, shared } = session;
  const { overlay } = shared;
  for (const table of removed.map((id) => overlays.of(id))) {
    for (const row of table) yield session.countHolders(table, row, -1);
  }
  const isDone = new Map<number, boolean>();
  const visit = (id: number): void => {
    if (isDone.get(id) === false) {
      const [place = 'the state'] = [places.get(id), ...places.values()].filter((each) => each !== undefined);
      throw new WrongReturn(
        `${place} has an object that contains itself; store an id in place of one of the references`,
      );
    }
    if (isDone.has(id)) return;
    isDone.set(id, false);
    forEachShared(overlay.get(String(id))?.value, visit);
    isDone.set(id, true);
  };
  for (const { name } of shared.rows) yield visit(Number(name));
  for (const [id, gained] of holdersGained) {
    // Removing a row adds the objects in it to the end again.
    holdersGained.delete(id);
    const row = overlay.get(String(id));
    if (row === undefined || (gained === 0 && row.holders > 0)) continue;
    const holders = row.holders + gained;
    yield session.change(overlay, row.name, holders === 0 ? undefined : { ...row, holders });
  }
}
