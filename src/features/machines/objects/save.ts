// Turns what a function has done to its objects into changes of rows, after it has returned.
//
// The values that it has set or changed are encoded. If that meets an object twice, or meets one that also belongs to an unchanged
// row, the object becomes shared, and the encoding begins again, because its first place was already written as a plain copy. Only
// the pass that finds no new sharing changes any row.
//
// The functions yield after each row, so that a migration can let other work run. A command runs them to the end.
import { WrongReturn } from '../../../state/state-machine.js';
import { forEachShared, isSameStored, type Stored, tableTagOf } from '../rows/stored-value.js';
import type { Collection, Held } from './collection.js';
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
  readonly field: Held;
  readonly tag: string;
  readonly entries: ReadonlyMap<string, Stored>;
}

/** A scan of unchanged rows would spend most of its time on yielding after each. */
const ROWS_PER_STEP = 64;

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
  readonly #unchanged: Held[] = [];
  readonly #values: [overlay: Overlay, held: Held, value: Stored][] = [];
  readonly #replacements: Replacement[] = [];
  /** The tables whose view is in a field. */
  readonly #kept = new Set<number>();
  #place: () => string = () => 'state';
  #hasNewSharing = false;

  constructor(session: Session, places: Map<number, string>) {
    this.#session = session;
    this.#places = places;
  }

  /** Returns false if it has found an object that is newly shared. */
  *encodeAll(): Generator<void, boolean> {
    const { fields, ids, shared } = this.#session;
    for (const field of fields.held) {
      if (field.isDeleted) continue;
      const type = field.copies === null ? typeOf(field.value) : '';
      if ((type === 'Map' || type === 'Set') && this.#linkField(field) === undefined)
        yield* this.#encodeTable(field, type);
      else yield this.#encodeRow(fields, field);
    }
    for (const held of shared.held) yield this.#encodeRow(shared, held);
    if (this.#seen.size > 0 || ids.size > 0) {
      for (const held of this.#unchanged) if (this.#findSharing(held)) yield;
    }
    return !this.#hasNewSharing;
  }

  #linkField({ row, value }: Held): number | undefined {
    this.#place = () => this.#session.placeOfField(row.name);
    return this.#link(value as object);
  }

  *#encodeTable(field: Held, type: string): Generator<void> {
    const session = this.#session;
    const [tag, collection] = [`${type}Rows`, collectionOf(field.value)];
    if (collection?.owner === session) {
      const { held, overlay } = collection;
      this.#kept.add(overlay.id);
      this.#values.push([session.fields.overlay, field, { $: tag, v: overlay.id }]);
      for (let at = 0; at < held.length; at++) {
        const each = held[at] as Held;
        if (!each.isDeleted) this.#encodeRow(collection, each);
        if (at % ROWS_PER_STEP === 0) yield;
      }
      return;
    }
    const entries = new Map<string, Stored>();
    const sharedBefore = session.ids.size;
    for (const [key, value] of (field.value as Map<unknown, unknown>).entries()) {
      this.#place = () => session.placeOfField(field.row.name) + stepTo(key);
      yield void entries.set(session.nameOf(key, true), type === 'Map' ? encode(value, this.#link, this.#place) : null);
    }
    if (session.ids.size > sharedBefore) this.#hasNewSharing = true;
    this.#replacements.push({ field, tag, entries });
  }

  #encodeRow(collection: Collection, held: Held): void {
    const { row, value, copies, from } = held;
    if (copies?.isUnchanged(value, row.value, from)) return void this.#unchanged.push(held);
    const session = this.#session;
    let link = this.#link;
    this.#place = () => session.placeOf(collection, row.name);
    if (collection === session.shared) {
      // Its own row has the object's contents, and only what is inside of it can refer to it.
      let calls = 0;
      link = (object) => (calls++ === 0 ? undefined : this.#link(object));
      this.#place = () => this.#places.get(Number(row.name)) ?? session.placeOf(collection, row.name);
    }
    this.#values.push([collection.overlay, held, encode(value, link, this.#place)]);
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

  /** Returns whether an object of an unchanged row has got a second place. That row must then refer to it, too. */
  #findSharing(held: Held): boolean {
    const { ids, shared } = this.#session;
    const { objects } = held.copies as NonNullable<Held['copies']>;
    for (let at = held.from; at < held.to; at++) {
      const object = objects[at] as object;
      if (!this.#seen.has(object) && !ids.has(object)) continue;
      if (object === held.value && shared.overlay.get(held.row.name) === held.row) continue;
      this.#share(object);
      held.copies = null;
    }
    return held.copies === null;
  }

  *write(): Generator<void> {
    for (const [overlay, held, value] of this.#values) yield this.#writeRow(overlay, held, value);
    for (const { field, tag, entries } of this.#replacements) {
      const overlay = this.#tableFor(field, entries.size);
      yield* this.#replaceRows(overlay, entries);
      this.#writeRow(this.#session.fields.overlay, field, { $: tag, v: overlay.id });
    }
  }

  #writeRow(overlay: Overlay, { row, isNew }: Held, value: Stored): void {
    if (!isNew && isSameStored(row.value, value)) return;
    this.#session.change(overlay, row.name, { name: row.name, value, order: row.order, holders: row.holders });
  }

  /** Reuses the field's table, so that a filter only costs its deletions, unless those would be more than what remains. */
  #tableFor({ row }: Held, size: number): Overlay {
    const session = this.#session;
    const id = tableTagOf(row.value)?.v ?? session.formerTables.get(row.name);
    const former = id === undefined || this.#kept.has(id) ? undefined : session.overlays.of(id);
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
  for (const { row } of shared.held) yield visit(Number(row.name));
  for (const [id, gained] of holdersGained) {
    // Removing a row adds the objects in it to the end again.
    holdersGained.delete(id);
    const row = overlay.get(String(id));
    if (row === undefined || (gained === 0 && row.holders > 0)) continue;
    const holders = row.holders + gained;
    yield session.change(overlay, row.name, holders === 0 ? undefined : { ...row, holders });
  }
}
