// One call of `apply`, `query` or `migrate`, on the rows of a machine.
//
//   in the state                          rows
//   a field                               a row in the table of fields. A state that isn't a plain object is the only field
//   a Map or a Set in a field             a table with a row for each entry, and its number in the field's row
//   an object in two places, or a key     a row in the table of shared objects, and its name in each place
//
// Sharing matters because `byId.set(id, order); queue.push(order)` stores one object, and a later change through either must show
// in both. A shared object counts its holders, and is removed with the last one. Objects in a circle would hold each other
// forever, so they're refused.
import { WrongReturn } from '../../../state/state-machine.js';
import { WHOLE } from '../rows/catalog.js';
import type { Row } from '../rows/row-table.js';
import { forEachShared, type Stored, tableTagOf } from '../rows/stored-value.js';
import { Collection, type Owner, SET } from './collection.js';
import { Copies } from './copies.js';
import { encode, stepTo, typeOf } from './encoder.js';
import type { Overlay, Overlays } from './overlay.js';
import type { Reads } from './reads.js';
import { Fields, type Lookups, MapView, SetView } from './views.js';

/** A change that the real table gets if the command succeeds. */
export type Write = readonly [table: number, name: string, row: Row | undefined];

/** What a session uses of its machine. */
export interface Host {
  readonly indexes: Lookups;
  /** Called when the state or the context is used after its function has returned. It may throw. */
  usedLate(): void;
}

/** The name for an object that is no key of anything. */
const NO_NAME = '#';
const NOT_SHARED = (): undefined => undefined;

export class Session implements Owner {
  readonly overlays: Overlays;
  readonly fields: Collection;
  readonly shared: Collection;
  /** The Maps and Sets that the function has used, with the field that each was in. */
  readonly opened = new Map<Collection, string>();
  /** The shared objects that it has read or created. */
  readonly ids = new Map<object, number>();
  readonly writes: Write[] = [];
  /** By how much the holders of each shared object have changed, and the fields that refer to each table. */
  readonly holdersGained = new Map<number, number>();
  readonly tablesGained = new Map<number, number>();
  /** The table that each deleted or overwritten field had. */
  readonly formerTables = new Map<string, number>();
  readonly lastTableBefore: number;
  /** Whether it has changed an overlay, which later commands would see. */
  hasChanged = false;
  isQuery = false;
  isOpen = true;
  /** Whether its function can run again, which `migrate` can't. */
  canWait = true;
  /** Set if it must run again when an index is ready. The function might catch an error, so none says that. */
  waitsForIndex = false;
  /** Only a watched query has this. */
  reads: Reads | undefined;
  readonly #host: Host;
  #proxy: object | undefined;

  constructor(overlays: Overlays, host: Host) {
    this.overlays = overlays;
    this.#host = host;
    this.lastTableBefore = overlays.layout.lastTable;
    const sharedObject = (id: number): object => this.#sharedObject(id);
    this.fields = new Collection(this, overlays.of(overlays.layout.fields), new Copies(sharedObject), (row) =>
      this.#viewOf(row),
    );
    this.shared = new Collection(this, overlays.of(overlays.layout.shared), new Copies(sharedObject), ({ value }) => {
      // The objects in it must be copied first, or their own would end up among those of this row.
      forEachShared(value, sharedObject);
      return undefined;
    });
  }

  get state(): unknown {
    if (this.overlays.layout.isWhole) return this.fields.get(WHOLE);
    this.#proxy ??= new Fields(this.fields).proxy();
    return this.#proxy;
  }

  /** Replaces the whole state, and yields after each field. A Map of the former state that stays in a field isn't read. */
  *assign(state: object): Generator<void> {
    if (state === this.#proxy) return;
    const isWhole = typeOf(state) !== 'Object';
    for (const { name } of this.fields.overlay) yield void this.fields.delete(name);
    this.overlays.layout = { ...this.overlays.layout, isWhole };
    if (isWhole) this.fields.set(WHOLE, state);
    else for (const name of Object.keys(state)) yield this.fields.set(name, Reflect.get(state, name));
  }

  /** Returns the view of the table in a field's row, or undefined if the row has a plain value. */
  #viewOf({ name, value }: Row): object | undefined {
    const tag = tableTagOf(value);
    if (tag === undefined) return undefined;
    const entries = new Collection(this, this.overlays.of(tag.v), this.fields.copies);
    this.opened.set(entries, name);
    return tag.$ === 'MapRows' ? new MapView(entries, this.#host.indexes) : new SetView(entries);
  }

  mustBeOpen(): void {
    if (!this.isOpen) this.#host.usedLate();
  }

  mustAllowChanges(): void {
    this.mustBeOpen();
    if (this.isQuery && this.isOpen) throw changedByQuery('the state');
  }

  /** Throws WrongReturn if a query has changed a value in place. */
  mustBeUnchanged(): void {
    for (const collection of [this.fields, this.shared, ...this.opened.keys()]) {
      const { marks, rows } = collection;
      for (let at = 0; at < rows.length; at++) {
        if (marks[at] !== SET && !collection.isUnchanged(at))
          throw changedByQuery(this.placeOf(collection, (rows[at] as Row).name));
      }
    }
  }

  /** Names a row as the app would write it. */
  placeOf(collection: Collection, name: string): string {
    if (collection === this.shared) return 'an object that is in several places of the state';
    const field = this.opened.get(collection);
    return field === undefined ? this.placeOfField(name) : this.placeOfField(field) + stepTo(this.keyOf(name));
  }

  placeOfField(field: string): string {
    return this.overlays.layout.isWhole ? 'state' : `state.${field}`;
  }

  createTable(): Overlay {
    const overlay = this.overlays.create();
    this.hasChanged = true;
    this.tablesGained.set(overlay.id, 0);
    return overlay;
  }

  /** A placeholder stands in for a new row until its value is known. */
  change(overlay: Overlay, name: string, row: Row | undefined, isPlaceholder = false): void {
    const former = overlay.set(name, row);
    this.hasChanged = true;
    if (!isPlaceholder) this.writes.push([overlay.id, name, row]);
    if (overlay === this.fields.overlay) {
      const [before, after] = [tableTagOf(former?.value), tableTagOf(row?.value)];
      if (before !== undefined) this.formerTables.set(name, before.v);
      if (before !== undefined) addTo(this.tablesGained, before.v, -1);
      if (after !== undefined) addTo(this.tablesGained, after.v, 1);
    }
    // Counting a row that only changes its own holders would keep `collectShared` from ever ending.
    if (former !== undefined && former.value === row?.value) return;
    if (former !== undefined) this.countHolders(overlay, former, -1);
    if (row !== undefined) this.countHolders(overlay, row, 1);
  }

  countHolders(overlay: Overlay, { name, value }: Row, by: 1 | -1): void {
    if (this.shared.overlay.size === 0 && this.ids.size === 0) return;
    const count = (id: number): void => addTo(this.holdersGained, id, by);
    forEachShared(value, count);
    if (overlay !== this.fields.overlay) forEachShared(storedKeyOf(name), count);
  }

  nameOf(key: unknown, isStored = false): string {
    if (typeof key === 'string') return nameOfStored(key);
    if (Number.isFinite(key)) return `#${key}`;
    if (Object(key) === key || typeof key === 'symbol') {
      if (!isStored && !this.ids.has(key as object)) return NO_NAME;
      if (typeof key === 'object') return nameOfStored({ $: 'shared', v: this.share(key as object) });
    }
    return nameOfStored(encode(key, NOT_SHARED, () => 'a key'));
  }

  keyOf(name: string): unknown {
    return this.fields.copies.copy(storedKeyOf(name));
  }

  /** Gives an object a row of its own, unless it has one, and returns its name. */
  share(object: object): number {
    const known = this.ids.get(object);
    if (known !== undefined) return known;
    const id = this.shared.overlay.nextOrder;
    this.shared.set(String(id), object);
    this.ids.set(object, id);
    this.holdersGained.set(id, 0);
    return id;
  }

  #sharedObject(id: number): object {
    const object = this.shared.get(String(id)) as object;
    this.ids.set(object, id);
    return object;
  }
}

/** Returns the name of a key's row. Other keys than strings get a `#`, and so does a string that begins with one. */
export function nameOfStored(key: Stored): string {
  if (typeof key !== 'string') return `#${JSON.stringify(key)}`;
  return key.startsWith('#') ? `#${key}` : key;
}

/** The inverse of `nameOfStored`. */
export function storedKeyOf(name: string): Stored {
  if (!name.startsWith('#')) return name;
  return name[1] === '#' ? name.slice(1) : JSON.parse(name.slice(1));
}

function addTo(counts: Map<number, number>, id: number, by: number): void {
  counts.set(id, (counts.get(id) ?? 0) + by);
}

function changedByQuery(place: string): WrongReturn {
  return new WrongReturn(`a query must not change ${place}; work on a copy, as with toSorted instead of sort`);
}
