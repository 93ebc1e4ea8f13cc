// What the functions of an update see of an object or array, and what they have changed in it. What they read is noted.
import { allPath, memberPath, namesPath, type Path } from '../state/paths.js';
import { isContainer, type Json, type Members, memberOf, nameAt, placeOf, setOwn } from '../state/rows.js';
import { defaultsOf } from './defaults.js';
import { rowsBetween } from './differences.js';
import { ABSENT, type AnyDraft, Assigned, type Draft, type Drafted, ListDraft, ObjectDraft } from './drafts.js';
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

const PLACE = /^(?:0|[1-9][0-9]*)$/;
const NO_GAPS = 'arrays in shared objects have no empty places; use push or splice';

/** The new value of a member, or ABSENT if it was deleted. */
type Row = Json | typeof ABSENT;

/**
 * An object of the app that the running function has assigned. Changes through the state reach it, because the function can
 * use it, too. When the state has a copy, they are undone, because the function can run again.
 */
export class OwnView implements View {
  readonly part: MemberPart;
  readonly own: Container;
  readonly #transaction: Transaction;
  /** Its members before these changes. */
  readonly #former = new Map<string | symbol, unknown>();

  constructor(transaction: Transaction, location: Location) {
    this.part = new MemberPart(location);
    this.own = location.contents;
    this.#transaction = transaction;
  }

  get(name: string | symbol): unknown {
    if (typeof name === 'symbol' || !Object.hasOwn(this.own, name)) return undefined;
    return this.#transaction.shown(Reflect.get(this.own, name), this.part.location, name);
  }

  set(name: string | symbol, value: unknown): void {
    this.#keep(name);
    setOwn(this.own, name, this.#transaction.original(value));
  }

  delete(name: string | symbol): boolean {
    this.#keep(name);
    return Reflect.deleteProperty(this.own, name);
  }

  has(name: string | symbol): boolean {
    return Object.hasOwn(this.own, name);
  }

  names(): string[] {
    return Object.keys(this.own).concat(Array.isArray(this.own) ? 'length' : []);
  }

  json(): Json {
    return jsonOf(this.own, this.part.location.name);
  }

  search(method: SearchMethod, value: unknown, from: readonly number[]): unknown {
    const all = Array.isArray(this.own) ? this.own.map(this.#transaction.identityOf) : [];
    return this.#transaction.search(all, method, value, from);
  }

  #keep(changed: string | symbol): void {
    const isArray = Array.isArray(this.own);
    // A method of an array changes many elements, so all are kept before the first change.
    if (isArray && this.#former.size > 0) return;
    for (const name of isArray ? this.names() : [changed]) {
      if (!this.#former.has(name)) this.#former.set(name, this.has(name) ? Reflect.get(this.own, name) : ABSENT);
    }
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
export abstract class PartView<Contents extends Container = Container, Changes extends Draft<Changes> = AnyDraft>
  implements View
{
  readonly transaction: Transaction;
  readonly location: Location;
  /** Its contents before the transaction. */
  readonly base: Contents;
  /** Null: the state does not have it. */
  readonly path: Path | null;
  /** What the functions before have changed, and the running one. */
  protected before: Changes | null = null;
  protected own: Changes | null = null;
  /** The part around it in the state. */
  readonly #around: PartView | null;
  #placement: Placement;
  /** Where the running function has moved it. */
  #next: Placement | null = null;
  /** Whether anything in it may have changed. */
  #isTouched = false;
  #rows: Map<string, Row> | null = null;
  #built: Container | null = null;
  #readCount = 0;
  protected hasReadNames = false;
  hasReadAll: boolean;

  /** `contents`: those of the location. */
  constructor(transaction: Transaction, location: Location, contents: Contents) {
    const { outer, name } = location;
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
  abstract set(name: string | symbol, value: unknown): void;
  abstract has(name: string | symbol): boolean;
  abstract delete(name: string | symbol): boolean;
  abstract names(): string[];
  protected abstract newDraft(): Changes;
  /** Whether these contents are in it, probably at this place. */
  protected abstract holds(contents: Container, at: string | number, isBefore: boolean): boolean;
  /** Returns the values that all functions have changed, by names in the state. */
  protected abstract changed(): Map<string, Row>;
  /** Returns its contents with this JSON for each value in it. */
  protected abstract map(jsonOf: (value: Drafted, at: string | number) => Json): Container;
  abstract isMoved(name: string): boolean;

  protected get draft(): Changes | null {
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
    this.own?.replace((value, at) => {
      if (value === undefined) throw new TypeError(NO_GAPS);
      return value instanceof Assigned ? this.transaction.store(value.value, this, at) : value;
    });
  }

  /** Called when the running function has returned. */
  keep(): void {
    this.before = this.own?.merge() ?? this.before;
    this.own = null;
    this.#placement = this.#next ?? this.#placement;
    this.#next = null;
  }

  forget(): void {
    this.own = null;
    this.#next = null;
  }

  /** Returns what the running function has changed, to change more. */
  protected change(): Changes {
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

  protected assigned(value: unknown, at: string | number): Json | Assigned {
    return isContainer(value) ? new Assigned(this.transaction.original(value)) : jsonOf(value, this.nameOf(at));
  }

  /** Returns what the function gets for a member. */
  protected shown(value: Drafted, at: string | number): unknown {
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
      return isContainer(value) ? this.transaction.json(value) : (value ?? null);
    });
  }

  /** Returns its contents with all changes, which then count as read. Parts without changes are those of the state. */
  built(): Container {
    this.readAll();
    if (!this.#isTouched) return this.base;
    this.#built ??= this.map((value) => this.transaction.built(stored(value)));
    return this.#built;
  }

  /** Returns what has to be written, by names in the state. Must be called after the last function. */
  rows(): ReadonlyMap<string, Row> {
    this.#rows ??= this.changed();
    return this.#rows;
  }

  /** Returns whether the state keeps it where it is, so that only what has changed in it is written. */
  stays(): boolean {
    if (this.#around === null || this.path === null) return this.path !== null;
    return !this.#around.rows().has(this.location.name) && this.#around.stays();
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
}

export class ObjectView extends PartView<Members, ObjectDraft> {
  constructor(transaction: Transaction, location: Location, contents: Members) {
    super(transaction, location, contents);
    if (!(location instanceof SharedLocation) || location.missing.length === 0) return;
    this.before = new ObjectDraft(this.base, null);
    for (const name of location.missing) this.before.set(name, stored(memberOf(location.initial, name)));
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

  set(name: string | symbol, value: unknown): void {
    if (typeof name === 'symbol') throw new TypeError('the names in shared objects are strings');
    // JSON has no undefined.
    this.change().set(name, value === undefined ? ABSENT : this.assigned(value, name));
  }

  delete(name: string | symbol): boolean {
    if (typeof name === 'string') this.change().set(name, ABSENT);
    return true;
  }

  has(name: string | symbol): boolean {
    if (typeof name === 'symbol') return false;
    const value = this.draft?.get(name);
    if (value !== undefined) return value !== ABSENT;
    if (!this.hasReadNames) this.read(name);
    return Object.hasOwn(this.base, name);
  }

  names(): string[] {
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

  protected map(jsonOf: (value: Drafted, at: string) => Json): Container {
    const members: Members = {};
    for (const name of this.names()) {
      const value = this.draft?.get(name);
      if (value !== ABSENT) setOwn(members, name, jsonOf(value === undefined ? this.base[name] : value, name));
    }
    return members;
  }

  protected changed(): Map<string, Row> {
    const rows = new Map<string, Row>();
    for (const [name, value] of this.before?.changed ?? []) rows.set(name, value === ABSENT ? ABSENT : stored(value));
    return rows;
  }

  isMoved(name: string): boolean {
    return this.before?.moved.has(name) === true;
  }
}

type Compare = (one: unknown, other: unknown) => number;

/** Its elements have names that they keep when others are added or removed: see rows.ts. */
export class ListView extends PartView<Json[], ListDraft> {
  get(name: string | symbol): unknown {
    const place = indexOf(name);
    if (place >= 0) return this.#element(place);
    // The methods of Array.prototype would set every element that moves.
    switch (name) {
      case 'length':
        return this.#readLength();
      case 'splice':
        return (...args: unknown[]) => this.#splice(args);
      case 'shift':
        return () => this.shown(this.#changeAll().shift(), 0);
      case 'unshift':
        return (...added: unknown[]) =>
          this.#changeAll().unshift(...added.map((value, at) => this.#assigned(value, at)));
      case 'reverse':
        return () => this.#reverse();
      case 'sort':
        return (compare?: Compare) => this.#sort(compare);
      default:
        return undefined;
    }
  }

  #readLength(): number {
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

  /** Returns all elements, for a method that moves them. */
  #changeAll(): Drafted[] {
    this.readAll();
    return this.change().all();
  }

  #splice(args: readonly unknown[]): unknown[] {
    const all = this.#changeAll();
    // The start and the count are passed as they are, because a missing one differs from undefined.
    const given = args.map((value, at) => (at < 2 ? value : this.#assigned(value, at)));
    const removed: Drafted[] = Reflect.apply(all.splice, all, given);
    return removed.map((value) => this.shown(value, 0));
  }

  #reverse(): object {
    this.#changeAll().reverse();
    return this.location.proxy;
  }

  #sort(compare: Compare | undefined): object {
    const all = this.#changeAll();
    if (typeof compare === 'function') all.sort((one, other) => compare(this.shown(one, 0), this.shown(other, 0)));
    else all.sort(compare);
    return this.location.proxy;
  }

  #assigned(value: unknown, at: number): Drafted {
    return value === undefined ? undefined : this.assigned(value, at);
  }

  set(name: string | symbol, value: unknown): void {
    const length = this.#readLength();
    if (name === 'length') {
      const next = Number(value);
      if (next !== next >>> 0) throw new RangeError('Invalid array length');
      if (next > length) throw new TypeError(NO_GAPS);
      if (next < length) this.change().length = next;
      return;
    }
    const place = indexOf(name);
    if (place < 0) throw new TypeError(NO_GAPS);
    this.change().set(place, this.#assigned(value, place));
  }

  delete(name: string | symbol): boolean {
    const place = indexOf(name);
    if (place >= 0 && place < this.#readLength()) this.change().set(place, undefined);
    return name !== 'length';
  }

  has(name: string | symbol): boolean {
    const place = indexOf(name);
    return place >= 0 && place < this.#readLength() && (this.draft === null || this.draft.get(place) !== undefined);
  }

  names(): string[] {
    const names = Array.from({ length: this.#readLength() }, (_, place) => String(place));
    return [...(this.draft === null ? names : names.filter((name) => this.has(name))), 'length'];
  }

  search(method: SearchMethod, value: unknown, from: readonly number[]): unknown {
    this.readAll();
    const all = this.draft?.values().map(this.transaction.identityOf) ?? this.base;
    return this.transaction.search(all, method, value, from);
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

  protected map(jsonOf: (value: Drafted, at: number) => Json): Container {
    return (this.draft?.values() ?? this.base).map(jsonOf);
  }

  protected changed(): Map<string, Row> {
    const rows = new Map<string, Row>();
    const { before, base } = this;
    if (before === null) return rows;
    for (const [place, value] of before.changed) {
      if (place < before.kept) rows.set(String(nameAt(base, place)), stored(value));
    }
    for (const [name, value] of rowsBetween(base, before.kept, before.rest, (value) => value))
      rows.set(String(name), value === undefined ? ABSENT : stored(value));
    return rows;
  }

  isMoved(): boolean {
    return false;
  }
}

/** Returns a value of a function that has ended. `storeAssigned` has left only JSON. */
function stored(value: Drafted): Json {
  if (value === undefined || value instanceof Assigned)
    throw new Error('an update has left a value that is not stored');
  return value;
}

function indexOf(name: string | symbol): number {
  return typeof name === 'string' && PLACE.test(name) ? Number(name) : -1;
}
