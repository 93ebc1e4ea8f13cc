// Turns stored values into objects that the app can change, and finds out later whether it has.
import { asBuffer } from '../../../base/bytes.js';
import { entriesIn, pairsOf, type Stored, type StoredObject, type Tagged } from '../rows/stored-value.js';

type Members = Record<string, unknown>;
type Container = readonly Stored[] | StoredObject;

export class Copies {
  /** The objects inside of the copies, each after those that it contains. */
  readonly inner: object[] = [];
  /** After `isUnchanged` has returned true, the end of that value's objects in `inner`. */
  at = 0;
  readonly #shared: (id: number) => unknown;

  /** `shared` returns the one copy of a shared object. It must not add to `inner`, so that a row's objects stay together there. */
  constructor(shared: (id: number) => unknown) {
    this.#shared = shared;
  }

  copy(stored: Stored): unknown {
    if (typeof stored !== 'object' || stored === null) return stored;
    if (Array.isArray(stored)) return this.#copyItems(stored);
    if ((stored as StoredObject)['$'] !== undefined) return this.#copyTagged(stored as Tagged);
    // A spread keeps a member named `__proto__`, and an assignment then finds that member.
    const copy: Members = { ...(stored as StoredObject) };
    for (const name in copy) {
      const member = copy[name] as Stored;
      if (typeof member === 'object' && member !== null) copy[name] = this.#copyInner(member);
    }
    return copy;
  }

  #copyInner(stored: Container): unknown {
    const copy = this.copy(stored);
    if (hasIdentity(stored)) this.inner.push(copy as object);
    return copy;
  }

  #copyItems(stored: readonly Stored[]): unknown[] {
    const items: unknown[] = stored.slice();
    for (let at = 0; at < items.length; at++) {
      const item = stored[at];
      if (typeof item === 'object' && item !== null) items[at] = this.#copyInner(item);
    }
    return items;
  }

  #copyTagged(tag: Tagged): unknown {
    switch (tag.$) {
      case 'undefined':
        return undefined;
      case 'number':
        return Number(tag.v);
      case 'bigint':
        return BigInt(tag.v);
      case 'shared':
        return this.#shared(tag.v);
      case 'Date':
        return new Date(this.copy(tag.v) as number);
      case 'Buffer':
      case 'Uint8Array': {
        // A Buffer from the pool would share its ArrayBuffer with other data.
        const bytes = new Uint8Array(Buffer.from(tag.v, 'base64'));
        return tag.$ === 'Buffer' ? asBuffer(bytes) : bytes;
      }
      case 'Set':
        return new Set(this.#copyItems(tag.v));
      case 'Map':
        return new Map(entriesIn(this.#copyItems(tag.v)));
      case 'Object':
      case 'Dictionary':
      case 'Sparse': {
        const members: object = Object.fromEntries(entriesIn(this.#copyItems(tag.v)));
        if (tag.$ === 'Sparse') return Object.assign([], members);
        return tag.$ === 'Object' ? members : Object.setPrototypeOf(members, null);
      }
      default:
        throw new RangeError(`a value has the unknown tag ${tag.$}`);
    }
  }

  /**
   * Returns whether a copy of `stored`, whose objects begin at `from` in `inner`, is still as it was. Equal contents aren't enough,
   * because after `a.tags = b.tags` both share one array, even if both were empty.
   */
  isUnchanged(copy: unknown, stored: Stored, from: number): boolean {
    this.at = from;
    return this.#isSame(copy, stored);
  }

  #isSame(value: unknown, stored: Stored): boolean {
    if (typeof stored !== 'object' || stored === null) return Object.is(value, stored);
    if (Array.isArray(stored)) return Array.isArray(value) && this.#hasItems(value, stored) && isDense(value);
    if ((stored as StoredObject)['$'] !== undefined) return this.#isSameTagged(value, stored as Tagged);
    if (typeof value !== 'object' || value === null) return false;
    const names = Object.keys(stored);
    let count = 0;
    for (const name in value) {
      if (
        name !== names[count++] ||
        !this.#isSameInner((value as Members)[name], (stored as StoredObject)[name] as Stored)
      )
        return false;
    }
    return count === names.length;
  }

  #isSameInner(value: unknown, stored: Stored): boolean {
    if (typeof stored !== 'object' || stored === null) return Object.is(value, stored);
    return this.#isSame(value, stored) && (!hasIdentity(stored) || value === this.inner[this.at++]);
  }

  #hasItems(items: readonly unknown[], stored: readonly Stored[]): boolean {
    if (items.length !== stored.length) return false;
    for (let at = 0; at < items.length; at++) if (!this.#isSameInner(items[at], stored[at] as Stored)) return false;
    return true;
  }

  #isSameTagged(value: unknown, tag: Tagged): boolean {
    switch (tag.$) {
      case 'Date':
        return value instanceof Date && this.#isSame(value.getTime(), tag.v);
      case 'Buffer':
      case 'Uint8Array':
        return value instanceof Uint8Array && asBuffer(value).toString('base64') === tag.v;
      case 'Set':
        return value instanceof Set && this.#hasItems([...value], tag.v);
      case 'Map':
        return value instanceof Map && this.#hasItems(pairsOf(value), tag.v);
      case 'Object':
      case 'Dictionary':
      case 'Sparse':
        return value === Object(value) && this.#hasItems(pairsOf(membersOf(value as object)), tag.v);
      default:
        return Object.is(value, this.#copyTagged(tag));
    }
  }
}

/** Returns whether each copy of the value is an object of its own. */
export function hasIdentity(stored: Container): boolean {
  const tag = Array.isArray(stored) ? undefined : (stored as StoredObject)['$'];
  return tag === undefined || !(tag === 'shared' || tag === 'undefined' || tag === 'number' || tag === 'bigint');
}

/** Returns whether an array has no holes, and no other members than its items. `Object.keys` would create a string for each. */
export function isDense(items: readonly unknown[]): boolean {
  for (let at = 0; at < items.length; at++) if (items[at] === undefined && !(at in items)) return false;
  return Object.values(items).length === items.length;
}

/** Returns the members of an object, or of an array that isn't dense together with its length. */
export function membersOf(object: object): [string, unknown][] {
  return Array.isArray(object) ? [...Object.entries(object), ['length', object.length]] : Object.entries(object);
}
