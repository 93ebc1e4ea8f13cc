// What functions have changed in one object or array. It lies above what earlier functions have changed, and that above the
// state. So a function that throws only has to be forgotten, and a change costs what it changes.
import { type Json, type Members, setOwn } from '../state/rows.js';

export const ABSENT = Symbol('absent');

/** A part, or an object of the app, that the running function has assigned. It gets into the state when the function ends. */
export class Assigned {
  readonly value: object;

  constructor(value: object) {
    this.value = value;
  }
}

/** A member or element as the running function sees it. Undefined: an empty place, while an array is changed. */
export type Drafted = Json | Assigned | undefined;

export interface Draft<Self> {
  /** Calls a function with each value that was set here, and replaces it with what that returns. */
  replace(next: (value: Drafted, at: string | number) => Json): void;
  /** Adds these changes to those below, and returns them. */
  merge(): Self;
}

export type AnyDraft = Draft<AnyDraft>;

/** A value, or ABSENT for a member that was deleted. */
export type Member = Json | Assigned | typeof ABSENT;

export class ObjectDraft implements Draft<ObjectDraft> {
  readonly #base: Members;
  readonly below: ObjectDraft | null;
  /** Members in the order in which they were added. */
  readonly changed = new Map<string, Member>();
  /** Members that were deleted. If they are added again, they come last. */
  readonly moved = new Set<string>();

  constructor(base: Members, below: ObjectDraft | null) {
    this.#base = base;
    this.below = below;
  }

  /** Returns undefined if the member is as in the state. */
  get(name: string): Member | undefined {
    const value = this.changed.get(name);
    return value === undefined ? this.below?.get(name) : value;
  }

  set(name: string, value: Member): void {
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

  replace(next: (value: Drafted, name: string) => Json): void {
    for (const [name, value] of this.changed) if (value !== ABSENT) this.changed.set(name, next(value, name));
  }

  merge(): ObjectDraft {
    const { below } = this;
    if (below === null) return this;
    for (const name of this.moved) below.set(name, ABSENT);
    for (const [name, value] of this.changed) below.set(name, value);
    return below;
  }
}

export class ListDraft implements Draft<ListDraft> {
  readonly #base: readonly Json[];
  readonly below: ListDraft | null;
  /** Number of elements at the beginning that are those below, except for the changed ones. */
  kept: number;
  readonly changed = new Map<number, Drafted>();
  rest: Drafted[] = [];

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
  get(place: number): Drafted {
    if (place >= this.kept) return this.rest[place - this.kept];
    if (this.changed.has(place)) return this.changed.get(place);
    return this.below === null ? this.#base[place] : this.below.get(place);
  }

  /** Whether the element is the one that the state has there. */
  isAsStored(place: number): boolean {
    return place < this.kept && !this.changed.has(place) && (this.below?.isAsStored(place) ?? true);
  }

  set(place: number, value: Drafted): void {
    if (place < this.kept) this.changed.set(place, value);
    else this.rest[place - this.kept] = value;
  }

  /** Returns a copy of all elements. */
  values(): Drafted[] {
    const values: Drafted[] = (this.below?.values() ?? this.#base).slice(0, this.kept);
    for (const [place, value] of this.changed) if (place < this.kept) values[place] = value;
    return this.rest.length === 0 ? values : values.concat(this.rest);
  }

  /** Returns all elements in an array that can be changed. */
  all(): Drafted[] {
    if (this.kept > 0) this.rest = this.values();
    this.kept = 0;
    return this.rest;
  }

  replace(next: (value: Drafted, place: number) => Json): void {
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
