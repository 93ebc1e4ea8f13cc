// Yields the rows for a state of real objects, and compares each with its source. features/machines/objects/session.ts has the layout.
//
// A command saves its changes through a session, which holds them several times until it ends. A whole state can be too large for that,
// so this file only remembers which objects are shared, and otherwise handles one row at a time.
import { isDeepStrictEqual } from 'node:util';
import { Copies } from '../../features/machines/objects/copies.js';
import { DEPTH_MAX, encode, type Link, stepTo, typeOf } from '../../features/machines/objects/encoder.js';
import { nameOfStored, storedKeyOf } from '../../features/machines/objects/session.js';
import { ROW_LENGTH_MAX } from '../../features/machines/rewrite-steps.js';
import { type Layout, WHOLE } from '../../features/machines/rows/catalog.js';
import type { Row } from '../../features/machines/rows/row-table.js';
import { isSameStored, lengthOfStored, type Stored } from '../../features/machines/rows/stored-value.js';
import { WrongReturn } from '../../state/state-machine.js';

export interface NewRow {
  readonly table: number;
  readonly row: Row;
  /** Throws WrongReturn unless the row, as it was read back, yields what the objects have. */
  readonly verify: (read: Row | undefined) => void;
}

type Place = () => string;
type Entries = Map<unknown, unknown> | Set<unknown>;

export class ObjectRows {
  readonly layout: Layout;
  /** The numbers of all its tables of rows, including empty ones. */
  readonly tables: readonly number[];
  /** How many rows it has yielded. */
  count = 0;
  readonly #fields: readonly (readonly [name: string, value: unknown])[];
  /** The objects that get their own rows, with their names. */
  readonly #ids = new Map<object, number>();
  /** The same objects, at their names minus one. */
  readonly #shared: { readonly object: object; holders: number; readonly place: Place }[] = [];
  /** The table of each Map or Set that is a field. */
  readonly #tableOf = new Map<unknown, number>();
  readonly #link: Link = (object) => this.#ids.get(object);

  /** The tables get the numbers after `lastTable`. Throws WrongReturn if rows can't hold the state. */
  constructor(state: unknown, version: number, lastTable: number) {
    if (!isObject(state)) throw new WrongReturn('the state is not an object');
    const isWhole = typeOf(state) !== 'Object';
    this.#fields = isWhole ? [[WHOLE, state]] : Object.entries(state);
    if (!isWhole) mustBeEqual(state, Object.fromEntries(this.#fields), () => 'state');
    this.#findShared(isWhole ? null : state);
    const [fields, shared, timers] = [++lastTable, ++lastTable, ++lastTable];
    for (const [, value] of this.#fields)
      if (hasEntries(value) && !this.#ids.has(value)) this.#tableOf.set(value, ++lastTable);
    this.tables = [fields, shared, ...this.#tableOf.values()];
    // Only the fields that the state has count as declared, so one that `initial` has gained arrives with the next command.
    const declared = isWhole ? [] : Object.keys(state);
    this.layout = { version, isWhole, declared, fields, shared, timers, lastTable };
  }

  /** Throws WrongReturn if rows can't hold the state. */
  *[Symbol.iterator](): Generator<NewRow> {
    const { fields, shared } = this.layout;
    for (const [at, [name, value]] of this.#fields.entries()) {
      const place = placeOfField(name, this.layout.isWhole);
      const table = this.#tableOf.get(value);
      if (table === undefined) yield this.#row(fields, { name, order: at + 1, holders: 0 }, value, place);
      else yield* this.#collection({ name, order: at + 1, holders: 0 }, table, value as Entries, place);
    }
    for (const [at, { object, holders, place }] of this.#shared.entries()) {
      const link: Link = (each) => (each === object ? undefined : this.#link(each));
      yield this.#row(shared, { name: String(at + 1), order: at + 1, holders }, object, place, link);
    }
  }

  *#collection(field: Omit<Row, 'value'>, table: number, entries: Entries, ofField: Place): Generator<NewRow> {
    const isMap = typeOf(entries) === 'Map';
    mustHaveSameMembers(entries, {}, ofField);
    const row = { ...field, value: { $: isMap ? 'MapRows' : 'SetRows', v: table } };
    const verify: NewRow['verify'] = (read) => must(isSameStored(storedIn(read, row, ofField), row.value), ofField);
    this.count++;
    yield { table: this.layout.fields, row, verify };
    let order = 0;
    for (const [key, value] of entries.entries()) {
      const place = (): string => ofField() + stepTo(key);
      const name = nameOfStored(encode(key, this.#link, place));
      mustBeEqual(key, this.#copyOf(storedKeyOf(name)), place);
      yield this.#row(table, { name, order: ++order, holders: 0 }, isMap ? value : null, place);
    }
  }

  #row(
    table: number,
    { name, order, holders }: Omit<Row, 'value'>,
    source: unknown,
    place: Place,
    link = this.#link,
  ): NewRow {
    const row = { name, value: encode(source, link, place), order, holders };
    if (lengthOfStored(row.value) > ROW_LENGTH_MAX)
      throw new WrongReturn(`${place()} is larger than 16 MB, and only a Map or a Set at the top of the state can be`);
    this.count++;
    return { table, row, verify: (read) => mustBeEqual(source, this.#copyOf(storedIn(read, row, place)), place) };
  }

  /** A reference to a shared object yields the original, because that object is compared once, in its own row. */
  #copyOf(stored: Stored): unknown {
    return new Copies((id) => this.#shared[id - 1]?.object).copy(stored);
  }

  /** Counts the places of each object. One that is the key of a row is shared even if it has no other. */
  #findShared(root: object | null): void {
    /** True once an object's contents have been visited. */
    const isDone = new Map<object, boolean>(root === null ? [] : [[root, false]]);
    const visit = (value: unknown, place: Place, depth: number, isKey = false): void => {
      if (!isObject(value)) return;
      const isKnown = isDone.get(value);
      if (isKnown === false) throw new WrongReturn(`${place()} has an object that contains itself`);
      if (depth > DEPTH_MAX) throw new WrongReturn(`${place()} has more than ${DEPTH_MAX} levels`);
      if (isKnown === true || isKey) this.#addHolder(value, isKnown === true, place);
      if (isKnown === true) return;
      isDone.set(value, false);
      if (depth === 0 && hasEntries(value)) {
        for (const [key, entry] of value.entries()) {
          const ofEntry = (): string => place() + stepTo(key);
          visit(key, ofEntry, 1, true);
          if (typeOf(value) === 'Map') visit(entry, ofEntry, 1);
        }
      } else for (const part of partsOf(value)) visit(part, place, depth + 1);
      isDone.set(value, true);
    };
    for (const [name, value] of this.#fields) visit(value, placeOfField(name, root === null), 0);
  }

  #addHolder(object: object, hasOther: boolean, place: Place): void {
    const known = this.#shared[(this.#ids.get(object) ?? 0) - 1];
    if (known === undefined) this.#ids.set(object, this.#shared.push({ object, holders: hasOther ? 2 : 1, place }));
    else known.holders++;
  }
}

function placeOfField(name: string, isWhole: boolean): Place {
  return () => (isWhole ? 'state' : `state.${name}`);
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function hasEntries(value: unknown): value is Entries {
  const type = typeOf(value);
  return type === 'Map' || type === 'Set';
}

/** Returns everything that an object holds, in order. */
function partsOf(object: object): readonly unknown[] {
  if (ArrayBuffer.isView(object)) return [];
  if (!hasEntries(object)) return Object.values(object);
  return typeOf(object) === 'Map' ? [...object].flat() : [...object];
}

function storedIn(read: Row | undefined, { order, holders }: Row, place: Place): Stored {
  must(read?.order === order && read.holders === holders, place);
  return read.value;
}

/** Unlike `isDeepStrictEqual`, this also notices another order, a getter, and a member that isn't enumerable. */
function mustBeEqual(source: unknown, copy: unknown, place: Place): void {
  if (Object.is(source, copy)) return;
  must(isObject(source) && isObject(copy) && typeOf(source) === typeOf(copy), place);
  if (ArrayBuffer.isView(source)) {
    must(isDeepStrictEqual(source, copy), place);
    return;
  }
  if (source instanceof Date) must(Object.is(source.getTime(), (copy as Date).getTime()), place);
  mustHaveSameMembers(source, copy, place);
  const [parts, copies] = [partsOf(source), partsOf(copy)];
  must(parts.length === copies.length && (!Array.isArray(source) || source.length === (copy as []).length), place);
  for (let at = 0; at < parts.length; at++) mustBeEqual(parts[at], copies[at], place);
}

function mustHaveSameMembers(source: object, copy: object, place: Place): void {
  const [names, copied] = [Reflect.ownKeys(source), Reflect.ownKeys(copy)];
  for (const [at, name] of names.entries()) {
    const isKept = name === copied[at] && Object.getOwnPropertyDescriptor(source, name)?.get === undefined;
    if (!isKept) throw new WrongReturn(`${place()} would lose the member ${String(name)} of its ${typeOf(source)}`);
  }
}

function must(isSame: boolean, place: Place): asserts isSame {
  if (!isSame) throw new WrongReturn(`${place()} would not stay as it is`);
}
