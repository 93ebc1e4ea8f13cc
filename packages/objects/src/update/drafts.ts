// What functions have changed in one object or array. It lies above what earlier functions have changed, and that above the
// state. So a function that throws only has to be forgotten, and a change costs what it changes.
import { type Json, type Members, setOwn } from '../state/rows.js';

export const ABSENT = Symbol('absent');

export class ObjectDraft {
  readonly #base: Members;
  readonly below: ObjectDraft | null;
  /** Members in the order in which they were added. */
  readonly changed = new Map<string, unknown>();
  /** Members that were deleted. If they are added again, they come last. */
  readonly moved = new Set<string>();

  constructor(base: Members, below: ObjectDraft | null) {
    this.#base = base;
    this.below = below;
  }

  /** Returns undefined if the member is as in the state. */
  get(name: string): unknown {
    const value = this.changed.get(name);
    return value === undefined ? this.below?.get(name) : value;
  }

  set(name: string, value: unknown): void {
    if (value === ABSENT) this.moved.add(name);
    else if (this.changed.get(name) === ABSENT) this.changed.delete(name);
    this.changed.set(name, value);
  }

  names(): string[] {
    // An object knows the order of its names: numbers come first.
    const order = {};
    for (const name of this.below?.names() ?? Object.keys(this.#base))
      if (!this.moved.has(name)) setOwn(order, name, 0);
    for (const [name, value] of this.changed) if (value !== ABSENT) setOwn(order, name, 0);
    return Object.keys(order);
  }

  /** Calls a function with each value that was set here, and replaces it with what that returns. */
  replace(next: (value: unknown, name: string) => unknown): void {
    for (const [name, value] of this.changed) if (value !== ABSENT) this.changed.set(name, next(value, name));
  }

  /** Adds these changes to those below, and returns them. */
  merge(): ObjectDraft {
    const { below } = this;
    if (below === null) return this;
    for (const name of this.moved) below.set(name, ABSENT);
    for (const [name, value] of this.changed) below.set(name, value);
    return below;
  }
}

export class ListDraft {
  readonly #base: readonly Json[];
  readonly below: ListDraft | null;
  /** Number of elements at the beginning that are those below, except for the changed ones. */
  kept: number;
  readonly changed = new Map<number, unknown>();
  rest: unknown[] = [];

  constructor(base: readonly Json[], below: ListDraft | null) {
    this.#base = base;
    this.below = below;
    this.kept = (below ?? base).length;
  }

  get length(): number {
    return this.kept + this.rest.length;
  }

  set length(length: number) {
    this.rest.length = Math.max(0, length - this.kept);
    this.kept = Math.min(this.kept, length);
  }

  /** Returns undefined if the place is empty. */
  get(place: number): unknown {
    if (place >= this.kept) return this.rest[place - this.kept];
    if (this.changed.has(place)) return this.changed.get(place);
    return this.below === null ? this.#base[place] : this.below.get(place);
  }

  /** Whether the element is the one that the state has there. */
  isAsStored(place: number): boolean {
    return place < this.kept && !this.changed.has(place) && (this.below?.isAsStored(place) ?? true);
  }

  set(place: number, value: unknown): void {
    if (place < this.kept) this.changed.set(place, value);
    else this.rest[place - this.kept] = value;
  }

  /** Returns a copy of all elements. */
  values(): unknown[] {
    const values: unknown[] = (this.below?.values() ?? this.#base).slice(0, this.kept);
    for (const [place, value] of this.changed) if (place < this.kept) values[place] = value;
    return this.rest.length === 0 ? values : values.concat(this.rest);
  }

  /** Returns all elements in an array that can be changed. */
  all(): unknown[] {
    if (this.kept > 0) this.rest = this.values();
    this.kept = 0;
    return this.rest;
  }

  /** See ObjectDraft. */
  replace(next: (value: unknown, place: number) => unknown): void {
    for (const [place, value] of this.changed) {
      if (place < this.kept) this.changed.set(place, next(value, place));
      else this.changed.delete(place);
    }
    for (let at = 0; at < this.rest.length; at++) this.rest[at] = next(this.rest[at], this.kept + at);
  }

  merge(): ListDraft {
    const { below } = this;
    if (below === null) return this;
    below.length = this.kept;
    for (const value of this.rest) below.rest.push(value);
    for (const [place, value] of this.changed) if (place < this.kept) below.set(place, value);
    return below;
  }
}
