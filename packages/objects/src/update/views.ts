// What the functions of an update see of an object or array, and what they have changed in it. What they read is noted.
import { allPath, memberPath, namesPath, type Path } from '../state/paths.js';
import { isContainer, type Json, type Members, memberOf, nameAt, placeOf, setOwn } from '../state/rows.js';
import { defaultsOf } from './defaults.js';
import { rowsBetween } from './differences.js';
import { ABSENT, ListDraft, ObjectDraft } from './drafts.js';
import { jsonOf } from './json.js';
import {
  type Container,
  copyOf,
  type Location,
  MemberPart,
  placeNear,
  type SearchMethod,
  SharedLocation,
  type View,
} from './parts.js';

/** What views use of their transaction. */
interface Transaction {
  readonly root: Members;
  readonly reads: Set<Path>;
  readonly isOpen: boolean;
  readonly original: <Value>(value: Value) => Value | Container;
  readonly identityOf: (value: unknown) => unknown;
  viewOf(location: Location): PartView;
  shown(value: unknown, outer: Location, name: string): unknown;
  search(list: readonly unknown[], method: SearchMethod, value: unknown, from: readonly number[]): unknown;
  drafted(view: PartView): void;
  store(value: object, view: PartView, at: string | number): Json;
  json(contents: Container): Json;
  built(value: Json): Json;
}

/** If functions read more members of an object, they have read all of it. */
const READS_MAX = 1000;
/** The same for live views, which run for each visitor, and take a third longer with notes of each member. */
const VIEW_READS_MAX = 100;

/** A part, or an object of the app, that the running function has assigned. It gets into the state when the function ends. */
export class Assigned {
  readonly value: object;

  constructor(value: object) {
    this.value = value;
  }
}

/**
 * An object of the app that the running function has assigned. Changes through the state reach it, because the function can
 * use it, too. When the state has a copy, they are undone, because the function can run again.
 */
export class OwnView implements View {
  readonly part: MemberPart;
  readonly own: Container;
  readonly #transaction: Transaction;
  /** Its members before these changes. */
  readonly #former = new Map<string, unknown>();

  constructor(transaction: Transaction, location: Location) {
    this.part = new MemberPart(location);
    this.own = location.contents;
    this.#transaction = transaction;
  }

  get(name: string | symbol): unknown {
    if (typeof name === 'symbol' || !Object.hasOwn(this.own, name)) return undefined;
    return this.#transaction.shown((this.own as Members)[name], this.part.location, name);
  }

  set(_target: object, name: string | symbol, value: unknown): boolean {
    this.#keep(name);
    setOwn(this.own, name as string, this.#transaction.original(value));
    return true;
  }

  deleteProperty(_target: object, name: string | symbol): boolean {
    this.#keep(name);
    return Reflect.deleteProperty(this.own, name);
  }

  has(_target: object, name: string | symbol): boolean {
    return Object.hasOwn(this.own, name);
  }

  ownKeys(): string[] {
    return Object.keys(this.own).concat(Array.isArray(this.own) ? 'length' : []);
  }

  json(): Json {
    return jsonOf(this.own, this.part.location.name);
  }

  search(method: SearchMethod, value: unknown, from: readonly number[]): unknown {
    const all = (this.own as Json[]).map(this.#transaction.identityOf);
    return this.#transaction.search(all, method, value, from);
  }

  #keep(changed: string | symbol): void {
    // A method of an array changes many elements.
    const names = !Array.isArray(this.own) ? [changed] : this.#former.size === 0 ? [...this.ownKeys()] : [];
    for (const name of names as string[])
      if (!this.#former.has(name)) this.#former.set(name, this.has({}, name) ? (this.own as Members)[name] : ABSENT);
  }

  restore(): void {
    for (const [name, value] of this.#former) {
      if (value === ABSENT) Reflect.deleteProperty(this.own, name);
      else setOwn(this.own, name, value);
    }
  }
}

/** Where the functions see a part: in which other one, and its name or about its index there. */
interface Placement {
  readonly outer: PartView | null;
  readonly at: string | number;
}

/** An object or array of the state. */
export abstract class PartView<Draft extends ObjectDraft | ListDraft = ObjectDraft | ListDraft> implements View {
  readonly transaction: Transaction;
  readonly location: Location;
  /** Its contents before the transaction. */
  readonly base: Container;
  /** Null: the state does not have it. */
  readonly path: Path | null;
  /** What the functions before have changed, and the running one. */
  protected before: Draft | null = null;
  protected own: Draft | null = null;
  /** The part around it in the state. */
  readonly #around: PartView | null;
  #placement: Placement;
  /** Where the running function has moved it. */
  #next: Placement | null = null;
  /** Whether anything in it may have changed. */
  #isTouched = false;
  #rows: Map<string, unknown> | null = null;
  #built: Container | null = null;
  #readCount = 0;
  protected hasReadNames = false;
  hasReadAll: boolean;

  constructor(transaction: Transaction, location: Location) {
    const { contents, outer, name } = location;
    this.transaction = transaction;
    this.location = location;
    this.base = contents;
    this.#around = outer === null ? null : transaction.viewOf(outer);
    this.#placement = { outer: this.#around, at: name };
    if (this.#around === null) {
      const path = memberPath('', name);
      transaction.reads.add(path).add(memberPath('', defaultsOf(name)));
      this.path = memberOf(transaction.root, name) === undefined ? null : path;
    } else {
      const { base, path } = this.#around;
      const isStored = memberOf(base, name) === contents;
      this.path = isStored && path !== null ? memberPath(path, name) : null;
      if (isStored) this.#around.read(name);
    }
    this.hasReadAll = this.path === null;
  }

  abstract get(name: string | symbol): unknown;
  abstract set(target: object, name: string | symbol, value: unknown): boolean;
  abstract has(target: object, name: string | symbol): boolean;
  abstract deleteProperty(target: object, name: string | symbol): boolean;
  abstract ownKeys(): string[];
  protected abstract newDraft(): Draft;
  /** Whether these contents are in it, probably at this place. */
  protected abstract holds(contents: Container, at: string | number, isBefore: boolean): boolean;
  /** Returns the values that all functions have changed, by names in the state. */
  protected abstract changed(): Map<string, unknown>;
  /** Returns its contents with this JSON for each value in it. */
  protected abstract map(jsonOf: (value: unknown, at: string | number) => Json): Container;
  abstract isMoved(name: string): boolean;

  protected get draft(): Draft | null {
    return this.own ?? this.before;
  }

  get outer(): PartView | null {
    return (this.#next ?? this.#placement).outer;
  }

  /** Whether it is in the state as the running function sees it, or saw it in the beginning. */
  isThere(isBefore = false): boolean {
    const { outer, at } = (isBefore ? null : this.#next) ?? this.#placement;
    return outer === null || (outer.holds(this.base, at, isBefore) && outer.isThere(isBefore));
  }

  move(outer: PartView, at: string | number): void {
    // Its contents are written again at the new place.
    this.readAll();
    this.#next = { outer, at };
    if (this.#isTouched) outer.touch();
  }

  /** Lets the state get what the running function has assigned in it. */
  storeAssigned(): void {
    this.own?.replace((value: unknown, at: string | number) => {
      if (value === undefined) throw new TypeError(NO_GAPS);
      return value instanceof Assigned ? this.transaction.store(value.value, this, at) : value;
    });
  }

  /** Called when the running function has returned. */
  keep(): void {
    this.before = (this.own?.merge() as Draft | undefined) ?? this.before;
    this.own = null;
    this.#placement = this.#next ?? this.#placement;
    this.#next = null;
  }

  forget(): void {
    this.own = null;
    this.#next = null;
  }

  /** Returns what the running function has changed, to change more. */
  protected change(): Draft {
    if (this.own === null) {
      this.transaction.drafted(this);
      this.own = this.newDraft();
      this.touch();
    }
    return this.own;
  }

  protected touch(): void {
    this.#isTouched = true;
    this.outer?.touch();
  }

  protected assigned(value: unknown, at: string | number): unknown {
    return isContainer(value) ? new Assigned(this.transaction.original(value)) : jsonOf(value, this.nameOf(at));
  }

  /** Returns what the function gets for a member. */
  protected shown(value: unknown, at: string | number): unknown {
    if (value instanceof Assigned) return this.transaction.shown(value.value, this.location, String(at));
    return isContainer(value) ? this.location.inside(value, at) : value;
  }

  /** For error messages. */
  nameOf(at: string | number): string {
    return this.path === null ? String(at) : memberPath(this.path, String(at));
  }

  /** Returns a copy of what the function sees. */
  json(): Json {
    this.readAll();
    if (!this.#isTouched) return copyOf(this.base);
    return this.map((value, at) => {
      if (value instanceof Assigned) return jsonOf(value.value, String(at));
      // An array can have empty places while it is changed.
      return isContainer(value) ? this.transaction.json(value) : ((value ?? null) as Json);
    });
  }

  /** Returns its contents with all changes, which then count as read. Parts without changes are those of the state. */
  built(): Container {
    this.readAll();
    if (!this.#isTouched) return this.base;
    this.#built ??= this.map((value) => (isContainer(value) ? this.transaction.built(value) : (value as Json)));
    return this.#built;
  }

  /** What has to be written, by names in the state. Must be read after the last function. */
  get rows(): ReadonlyMap<string, unknown> {
    this.#rows ??= this.changed();
    return this.#rows;
  }

  /** Whether the state keeps it where it is, so that only what has changed in it is written. */
  get stays(): boolean {
    if (this.#around === null || this.path === null) return this.path !== null;
    return !this.#around.rows.has(this.location.name) && this.#around.stays;
  }

  read(name: string): void {
    if (this.path === null || this.isCovered) return;
    if (++this.#readCount > (this.transaction.isOpen ? READS_MAX : VIEW_READS_MAX)) this.readAll();
    else this.transaction.reads.add(memberPath(this.path, name));
  }

  protected readNames(): void {
    if (!this.hasReadNames && this.path !== null && !this.isCovered) this.transaction.reads.add(namesPath(this.path));
    this.hasReadNames = true;
  }

  /** Whether everything in it was read, or in an object around it. */
  get isCovered(): boolean {
    return this.hasReadAll || (this.#around !== null && this.#around.isCovered);
  }

  protected readAll(): void {
    if (this.path === null || this.isCovered) return;
    this.hasReadAll = true;
    const { reads } = this.transaction;
    if (this.#readCount > READS_MAX) for (const read of reads) if (read.startsWith(`${this.path}/`)) reads.delete(read);
    reads.add(allPath(this.path));
  }

  search(method: SearchMethod, value: unknown, from: readonly number[]): unknown {
    this.readAll();
    const draft = this.draft as ListDraft | null;
    const all = draft === null ? (this.base as Json[]) : draft.values().map(this.transaction.identityOf);
    return this.transaction.search(all, method, value, from);
  }
}

export class ObjectView extends PartView<ObjectDraft> {
  declare readonly base: Members;

  constructor(transaction: Transaction, location: Location) {
    super(transaction, location);
    if (!(location instanceof SharedLocation) || location.missing.length === 0) return;
    this.before = new ObjectDraft(this.base, null);
    for (const name of location.missing) this.before.set(name, (location.initial as Members)[name]);
    this.touch();
  }

  get(name: string | symbol): unknown {
    if (typeof name === 'symbol') return undefined;
    const value = this.draft?.get(name);
    if (value === ABSENT) return undefined;
    if (value !== undefined) return this.shown(value, name);
    this.read(name);
    return this.shown(memberOf(this.base, name), name);
  }

  set(_target: object, name: string | symbol, value: unknown): boolean {
    if (typeof name === 'symbol') throw new TypeError('the names in shared objects are strings');
    // JSON has no undefined.
    this.change().set(name, value === undefined ? ABSENT : this.assigned(value, name));
    return true;
  }

  deleteProperty(_target: object, name: string | symbol): boolean {
    if (typeof name === 'string') this.change().set(name, ABSENT);
    return true;
  }

  has(_target: object, name: string | symbol): boolean {
    if (typeof name === 'symbol') return false;
    const value = this.draft?.get(name);
    if (value !== undefined) return value !== ABSENT;
    if (!this.hasReadNames) this.read(name);
    return Object.hasOwn(this.base, name);
  }

  ownKeys(): string[] {
    this.readNames();
    return this.draft?.names() ?? Object.keys(this.base);
  }

  protected newDraft(): ObjectDraft {
    return new ObjectDraft(this.base, this.before);
  }

  protected holds(contents: Container, at: string | number, isBefore: boolean): boolean {
    const value = (isBefore ? this.before : this.draft)?.get(String(at));
    return (value === undefined ? memberOf(this.base, String(at)) : value) === contents;
  }

  protected map(jsonOf: (value: unknown, at: string) => Json): Container {
    const members: Members = {};
    for (const name of this.ownKeys()) {
      const value = this.draft?.get(name);
      setOwn(members, name, jsonOf(value === undefined ? this.base[name] : value, name));
    }
    return members;
  }

  protected changed(): Map<string, unknown> {
    return new Map(this.before?.changed);
  }

  isMoved(name: string): boolean {
    return this.before?.moved.has(name) === true;
  }
}

const PLACE = /^(?:0|[1-9][0-9]*)$/;
const NO_GAPS = 'arrays in shared objects have no empty places; use push or splice';
/** Otherwise these would set every element that moves. */
const MOVES: readonly (string | symbol)[] = ['splice', 'shift', 'unshift', 'reverse', 'sort'];

/** Its elements have names that they keep when others are added or removed: see rows.ts. */
export class ListView extends PartView<ListDraft> {
  declare readonly base: Json[];

  get(name: string | symbol): unknown {
    const place = indexOf(name);
    if (place >= 0) return this.#element(place);
    if (name === 'length') return this.#length;
    return MOVES.includes(name) ? (...args: unknown[]) => this.#move(name as 'splice', args) : undefined;
  }

  get #length(): number {
    this.readNames();
    return (this.draft ?? this.base).length;
  }

  #element(place: number): unknown {
    const { draft, base } = this;
    if (draft !== null && !draft.isAsStored(place)) return this.shown(draft.get(place), place);
    if (place < base.length) this.read(String(nameAt(base, place)));
    else this.readNames();
    return this.shown(base[place], place);
  }

  /** Lets the array itself do it. */
  #move(method: 'splice', args: unknown[]): unknown {
    this.readAll();
    const all = this.change().all();
    const isStored = (at: number) => (method as string) === 'unshift' || (method === 'splice' && at >= 2);
    const given = args.map((value, at) => (isStored(at) ? this.#assigned(value, at) : value));
    if (method === ('sort' as string)) {
      const compare = args[0] as ((one: unknown, other: unknown) => number) | undefined;
      if (typeof compare === 'function')
        given[0] = (one: unknown, other: unknown) => compare(this.shown(one, 0), this.shown(other, 0));
    }
    const result: unknown = all[method](...(given as [number, number]));
    if (result === all) return this.location.proxy;
    return Array.isArray(result) && method === 'splice'
      ? result.map((value) => this.shown(value, 0))
      : this.shown(result, 0);
  }

  #assigned(value: unknown, at: number): unknown {
    return value === undefined ? undefined : this.assigned(value, at);
  }

  set(_target: object, name: string | symbol, value: unknown): boolean {
    const length = this.#length;
    if (name === 'length') {
      const next = Number(value);
      if (next !== next >>> 0) throw new RangeError('Invalid array length');
      if (next > length) throw new TypeError(NO_GAPS);
      if (next < length) this.change().length = next;
      return true;
    }
    const place = indexOf(name);
    if (place < 0) throw new TypeError(NO_GAPS);
    this.change().set(place, this.#assigned(value, place));
    return true;
  }

  deleteProperty(_target: object, name: string | symbol): boolean {
    const place = indexOf(name);
    if (place >= 0 && place < this.#length) this.change().set(place, undefined);
    return name !== 'length';
  }

  has(_target: object, name: string | symbol): boolean {
    const place = indexOf(name);
    return place >= 0 && place < this.#length && (this.draft === null || this.draft.get(place) !== undefined);
  }

  ownKeys(): string[] {
    const names = Array.from({ length: this.#length }, (_, place) => String(place));
    return [...(this.draft === null ? names : names.filter((name) => this.has({}, name))), 'length'];
  }

  protected newDraft(): ListDraft {
    return new ListDraft(this.base, this.before);
  }

  protected holds(contents: Container, at: string | number, isBefore: boolean): boolean {
    const draft = isBefore ? this.before : this.draft;
    const { base } = this;
    // A text is its name in the state.
    const near = typeof at === 'string' ? placeOf(base, Number(at)) : at;
    const { length } = draft ?? base;
    return placeNear(length, near, (place) => (draft === null ? base[place] : draft.get(place)) === contents) >= 0;
  }

  protected map(jsonOf: (value: unknown, at: number) => Json): Container {
    return (this.draft?.values() ?? this.base).map(jsonOf);
  }

  protected changed(): Map<string, unknown> {
    const rows = new Map<string, unknown>();
    const { before, base } = this;
    if (before === null) return rows;
    for (const [place, value] of before.changed) if (place < before.kept) rows.set(String(nameAt(base, place)), value);
    for (const [name, value] of rowsBetween(base, before.kept, before.rest, (value) => value))
      rows.set(String(name), value === undefined ? ABSENT : value);
    return rows;
  }

  isMoved(): boolean {
    return false;
  }
}

function indexOf(name: string | symbol): number {
  return typeof name === 'string' && PLACE.test(name) ? Number(name) : -1;
}
