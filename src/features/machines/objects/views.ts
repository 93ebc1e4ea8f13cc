// What the app's functions get as their state: objects that behave like a Map, a Set or a plain object, but have a row for each
// entry, and belong to that one call.
import { inspect } from 'node:util';
import { type AnyIndex, type Bounds, SORTED } from '../../../../packages/client/src/define-index.js';
import type { Row } from '../rows/row-table.js';
import type { Collection } from './collection.js';
import { Cursor } from './overlay.js';

export interface Lookups {
  /** Returns the keys in the order of an index, or undefined if the caller must scan. */
  lookup(collection: Collection, keyOf: AnyIndex['keyOf'], bounds: Bounds): unknown[] | undefined;
}

/** Returns the collection of a MapView or a SetView, and undefined for anything else. */
export let collectionOf: (value: unknown) => Collection | undefined;

type Part = 'key' | 'value' | 'entry' | 'twice';

/** `structuredClone` can't copy a function, so it throws instead of returning an empty object. */
const NOT_CLONEABLE = (): void => {};

/** Unlike a generator, and like the iterator of a Map, it continues after a `break`. */
class Steps {
  readonly #collection: Collection;
  readonly #part: Part;
  #cursor: Cursor | null;

  constructor(collection: Collection, part: Part) {
    this.#collection = collection;
    this.#part = part;
    this.#cursor = new Cursor(collection.overlay);
    collection.willRead(part === 'value' || part === 'entry' ? 'values' : 'names');
  }

  next(): IteratorResult<unknown> {
    const { overlay, owner } = this.#collection;
    owner.mustBeOpen();
    if (this.#cursor !== null && this.#cursor.overlay !== overlay) this.#cursor = new Cursor(overlay);
    const row = this.#cursor?.next();
    if (row === undefined) this.#cursor = null;
    return { value: row && this.#itemOf(row), done: row === undefined } as IteratorResult<unknown>;
  }

  #itemOf(row: Row): unknown {
    const [collection, part] = [this.#collection, this.#part];
    if (part === 'value') return collection.valueIn(row);
    const key = collection.owner.keyOf(row.name);
    return part === 'key' ? key : [key, part === 'entry' ? collection.valueIn(row) : key];
  }

  [Symbol.iterator](): this {
    return this;
  }
}
Object.setPrototypeOf(Steps.prototype, Object.getPrototypeOf(Object.getPrototypeOf([].values())));

abstract class View {
  readonly notCloneable = NOT_CLONEABLE;
  readonly #collection: Collection;

  static {
    collectionOf = (value) =>
      Object(value) === value && #collection in (value as object) ? (value as View).#collection : undefined;
  }

  constructor(collection: Collection) {
    this.#collection = collection;
  }

  get size(): number {
    this.#collection.willRead('names');
    return this.#collection.overlay.size;
  }

  has(key: unknown): boolean {
    return this.#collection.row(this.#collection.owner.nameOf(key)) !== undefined;
  }

  delete(key: unknown): boolean {
    return this.#collection.delete(this.#collection.owner.nameOf(key));
  }

  clear(): void {
    this.#collection.clear();
  }

  keys(): Steps {
    return new Steps(this.#collection, 'key');
  }

  abstract entries(): Steps;

  forEach(visit: (value: unknown, key: unknown, view: this) => void, self?: unknown): void {
    for (const [key, value] of this.entries() as Iterable<[unknown, unknown]>) visit.call(self, value, key, this);
  }
}

export class MapView extends View {
  readonly #rows: Collection;
  readonly #indexes: Lookups;

  constructor(collection: Collection, indexes: Lookups) {
    super(collection);
    this.#rows = collection;
    this.#indexes = indexes;
  }

  get(key: unknown): unknown {
    return this.#rows.get(this.#rows.owner.nameOf(key));
  }

  set(key: unknown, value: unknown): this {
    this.#rows.set(this.#rows.owner.nameOf(key, true), value);
    return this;
  }

  values(): Steps {
    return new Steps(this.#rows, 'value');
  }

  entries(): Steps {
    return new Steps(this.#rows, 'entry');
  }

  [Symbol.iterator](): Steps {
    return this.entries();
  }

  [SORTED](keyOf: AnyIndex['keyOf'], bounds: Bounds): unknown[] | undefined {
    return this.#indexes.lookup(this.#rows, keyOf, bounds);
  }

  [inspect.custom](): unknown {
    return new Map(this as Iterable<never>);
  }
}

export class SetView extends View {
  readonly #rows: Collection;

  constructor(collection: Collection) {
    super(collection);
    this.#rows = collection;
  }

  add(item: unknown): this {
    this.#rows.set(this.#rows.owner.nameOf(item, true), null);
    return this;
  }

  values(): Steps {
    return this.keys();
  }

  entries(): Steps {
    return new Steps(this.#rows, 'twice');
  }

  [Symbol.iterator](): Steps {
    return this.keys();
  }

  [inspect.custom](): unknown {
    return new Set(this);
  }
}

// The views pass `instanceof`, but have no storage of a Map or a Set, so a built-in function that needs it throws, instead of finding
// the collection empty.
for (const [{ prototype }, Real] of [
  [MapView, Map],
  [SetView, Set],
] as const) {
  Object.setPrototypeOf(prototype, Object.create(Real.prototype, Object.getOwnPropertyDescriptors(View.prototype)));
  prototype.constructor = Real;
}

// Node.js 22 has added methods such as `union`, which only read the Set.
for (const name of Object.getOwnPropertyNames(Set.prototype)) {
  if (Object.hasOwn(SetView.prototype, name) || Object.hasOwn(View.prototype, name)) continue;
  Object.defineProperty(SetView.prototype, name, {
    value(this: SetView, other: unknown): unknown {
      return Reflect.get(Set.prototype, name).call(new Set(this), other);
    },
  });
}

/** The handler of a state that is a plain object. It needs a Proxy, because a machine can add fields, as in `state[account] = 0`. */
export class Fields implements ProxyHandler<object> {
  readonly #rows: Collection;

  constructor(rows: Collection) {
    this.#rows = rows;
  }

  /** Returns the state. `inspect` ignores the traps of a Proxy, and only looks at its target. */
  proxy(): object {
    return new Proxy(Object.create(INSPECTED), this);
  }

  get(_: object, name: string | symbol, state: object): unknown {
    const row = this.#row(name);
    return row === undefined ? Reflect.get(Object.prototype, name, state) : this.#rows.valueIn(row);
  }

  set(_: object, name: string | symbol, value: unknown): boolean {
    if (typeof name !== 'string') throw new TypeError('the name of a field of the state must be a string');
    this.#rows.set(name, value);
    return true;
  }

  deleteProperty(_: object, name: string | symbol): boolean {
    if (typeof name === 'string') this.#rows.delete(name);
    return true;
  }

  has(_: object, name: string | symbol): boolean {
    return this.#row(name) !== undefined || name in Object.prototype;
  }

  /** The detour through an object puts integers first. */
  ownKeys(): string[] {
    this.#rows.willRead('names');
    return Object.keys(Object.fromEntries(Array.from(this.#rows.overlay, ({ name }) => [name, 0])));
  }

  getOwnPropertyDescriptor(_: object, name: string | symbol): PropertyDescriptor | undefined {
    const row = this.#row(name);
    return row && { value: this.#rows.valueIn(row), writable: true, enumerable: true, configurable: true };
  }

  getPrototypeOf(): object {
    return Object.prototype;
  }

  defineProperty(): never {
    return this.preventExtensions();
  }

  setPrototypeOf(): never {
    return this.preventExtensions();
  }

  preventExtensions(): never {
    throw new TypeError('the state only has ordinary fields; assign to them, or work on a copy such as { ...state }');
  }

  #row(name: string | symbol): Row | undefined {
    return typeof name === 'string' ? this.#rows.row(name) : undefined;
  }
}

const INSPECTED = {
  [inspect.custom](): object {
    return { ...this };
  },
};
