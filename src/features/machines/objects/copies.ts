// Turns stored values into objects that the app can change, and finds out later whether it has.
import { asBuffer } from '../../../base/bytes.js';
import { entriesIn, pairsOf, type Stored, type StoredObject, type Tagged } from '../rows/stored-value.js';

type Members = Record<string, unknown>;

export class Copies {
  /** Every object that `copy` has created, in the order of creation. */
  readonly objects: object[] = [];
  readonly #shared: (id: number) => unknown;
  /** The position in `objects` that `#isSame` expects next. */
  #at = 0;

  /** `shared` returns the one copy of a shared object. It must use another `Copies`, so that a row's objects stay together here. */
  constructor(shared: (id: number) => unknown) {
    this.#shared = shared;
  }

  copy(stored: Stored): unknown {
    if (typeof stored !== 'object' || stored === null) return stored;
    if (Array.isArray(stored)) return this.#copyItems(stored, this.#created(stored.slice()));
    if ((stored as StoredObject)['$'] !== undefined) return this.#copyTagged(stored as Tagged);
    // A spread keeps a member named `__proto__`, and an assignment then finds that member.
    const copy: Members = this.#created({ ...(stored as StoredObject) });
    for (const name in copy) {
      const member = copy[name] as Stored;
      if (typeof member === 'object' && member !== null) copy[name] = this.copy(member);
    }
    return copy;
  }

  #created<Created extends object>(object: Created): Created {
    this.objects.push(object);
    return object;
  }

  #copyItems(stored: readonly Stored[], items: unknown[] = stored.slice()): unknown[] {
    for (let at = 0; at < items.length; at++)
      if (typeof items[at] === 'object') items[at] = this.copy(stored[at] as Stored);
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
        return this.#created(new Date(this.copy(tag.v) as number));
      case 'Buffer':
      case 'Uint8Array': {
        // A Buffer from the pool would share its ArrayBuffer with other data.
        const bytes = new Uint8Array(Buffer.from(tag.v, 'base64'));
        return this.#created(tag.$ === 'Buffer' ? asBuffer(bytes) : bytes);
      }
      case 'Set':
        return this.#created(new Set(this.#copyItems(tag.v)));
      case 'Map':
        return this.#created(new Map(entriesIn(this.#copyItems(tag.v))));
      case 'Object':
      case 'Dictionary':
      case 'Sparse': {
        const members: object = Object.fromEntries(entriesIn(this.#copyItems(tag.v)));
        if (tag.$ === 'Sparse') return this.#created(Object.assign([], members));
        return this.#created(tag.$ === 'Object' ? members : Object.setPrototypeOf(members, null));
      }
      default:
        throw new RangeError(`a value has the unknown tag ${tag.$}`);
    }
  }

  /**
   * Returns whether `value` is still the copy of `stored` that began at position `from`. Equal contents aren't enough, because after
   * `a.tags = b.tags` both share one array, even if both were empty.
   */
  isUnchanged(value: unknown, stored: Stored, from: number): boolean {
    this.#at = from;
    return this.#isSame(value, stored);
  }

  #isSame(value: unknown, stored: Stored | undefined): boolean {
    if (typeof stored !== 'object' || stored === null) return Object.is(value, stored);
    if (Array.isArray(stored)) return this.#isNext(value) && this.#hasItems(value as unknown[], stored);
    if ((stored as StoredObject)['$'] !== undefined) return this.#isSameTagged(value, stored as Tagged);
    if (!this.#isNext(value)) return false;
    const names = Object.keys(stored);
    let count = 0;
    for (const name in value as Members) {
      if (name !== names[count++] || !this.#isSame((value as Members)[name], (stored as StoredObject)[name]))
        return false;
    }
    return count === names.length;
  }

  #isNext(value: unknown): boolean {
    return value === this.objects[this.#at++];
  }

  #hasItems(items: readonly unknown[], stored: readonly Stored[]): boolean {
    if (items.length !== stored.length) return false;
    for (let at = 0; at < items.length; at++) if (!this.#isSame(items[at], stored[at])) return false;
    return true;
  }

  /** A collection was created after its items, so its identity comes after theirs. */
  #isSameTagged(value: unknown, tag: Tagged): boolean {
    switch (tag.$) {
      case 'Date':
        return this.#isNext(value) && this.#isSame((value as Date).getTime(), tag.v);
      case 'Buffer':
      case 'Uint8Array':
        return this.#isNext(value) && asBuffer(value as Uint8Array).toString('base64') === tag.v;
      case 'Set':
        return value instanceof Set && this.#hasItems([...value], tag.v) && this.#isNext(value);
      case 'Map':
        return value instanceof Map && this.#hasItems(pairsOf(value), tag.v) && this.#isNext(value);
      case 'Object':
      case 'Dictionary':
      case 'Sparse':
        return (
          value === Object(value) && this.#hasItems(pairsOf(membersOf(value as object)), tag.v) && this.#isNext(value)
        );
      default:
        return Object.is(value, this.#copyTagged(tag));
    }
  }
}

/** Returns the members of an object, or of an array with holes together with its length. */
export function membersOf(object: object): [string, unknown][] {
  return Array.isArray(object) ? [...Object.entries(object), ['length', object.length]] : Object.entries(object);
}
