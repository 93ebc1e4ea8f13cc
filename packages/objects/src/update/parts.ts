// The references to shared objects and to everything in them. Each part has one, which is the same object inside and outside
// of `update`. Outside, it shows the state of this server, and cannot be changed. The state itself is never handed out.
import { inspect } from 'node:util';
import { isContainer, type Json, type Members, memberOf, nameAt } from '../state/rows.js';
import { defaultsOf, newNames } from './defaults.js';

export type Container = Json[] | Members;

/** A part as the running function sees it. */
export interface View {
  get(name: string | symbol): unknown;
  has(name: string | symbol): boolean;
  set(name: string | symbol, value: unknown): void;
  /** Returns false if the member cannot be deleted. */
  delete(name: string | symbol): boolean;
  /** For an array, they include `length`. */
  names(): string[];
  /** Returns a copy. */
  json(): Json;
  /** Only for arrays. */
  search?(method: SearchMethod, value: unknown, from: readonly number[]): unknown;
}

/** Where the objects of a group are read. */
export interface ObjectSource {
  /** The running functions of an update, or null. */
  readonly transaction: { see(location: Location): View | null; change(location: Location): View } | null;
  /** Called for each read inside a shared object. Returns another number if the whole state was replaced. */
  readVersion(): number;
  /** Returns all objects, which must not be changed. Throws if the one with this name is not known yet. */
  root(name: string): Members;
  /** Returns a view for reading outside of `update`. */
  view(location: Location): View;
}

const byProxy = new WeakMap<object, Part>();
const byContents = new WeakMap<Container, MemberPart>();
/**
 * Where contents are now that are no longer in the state themselves. All former contents of a part share an entry with the
 * present ones. Otherwise, each would keep the next in memory, and an app can move a part millions of times.
 */
const moved = new WeakMap<Container, { to: Location }>();
/** The copies in the state of objects that the app has stored. */
const copies = new WeakMap<object, Copies>();
const COPIES_MIN = 16;

interface Copies {
  locations: Location[];
  /** With this many, it forgets those that were deleted. It must not look at all of them each time: a constant can have thousands. */
  max: number;
}

/** Returns the part behind a reference. */
export function partOf(value: object): Part | undefined {
  return byProxy.get(value);
}

/**
 * The contents of an object or array, and where the state has them. This never changes: a container stays in the one that it
 * came with, elements keep their names (see rows.ts), and what an update moves is written again, as new contents.
 */
export class Location {
  readonly source: ObjectSource;
  readonly contents: Container;
  /** Null for a shared object. */
  readonly outer: Location | null;
  /** Its name in the state. */
  readonly name: string;

  constructor(source: ObjectSource, contents: Container, outer: Location | null, name: string) {
    this.source = source;
    this.contents = contents;
    this.outer = outer;
    this.name = name;
  }

  /** Returns the reference to it. */
  get proxy(): object {
    let part = byContents.get(this.contents);
    if (part === undefined) {
      part = new MemberPart(this);
      byContents.set(this.contents, part);
    }
    return part.proxy;
  }

  /** Returns the reference to something in it. `at`: its name, or about its index in an array. */
  inside(contents: Container, at: string | number): object {
    const known = byContents.get(contents);
    if (known !== undefined) return known.proxy;
    const outer = this.contents;
    const place = Array.isArray(outer) ? placeNear(outer.length, Number(at), (each) => outer[each] === contents) : -1;
    const name = place < 0 ? at : nameAt(outer as Json[], place);
    return new Location(this.source, contents, this, String(name)).proxy;
  }

  /** Returns where this is now, or null if it was deleted or replaced. */
  now(): Location | null {
    const later = movedTo(this.contents);
    if (later !== undefined) return later.now();
    const { source, contents, outer, name } = this;
    if (outer === null || memberOf(outer.contents, name) !== contents) return null;
    const around = outer.now();
    if (around === null || around.contents === outer.contents) return around && this;
    // Everything around it was replaced. An array may now have another element with this name.
    const next = memberOf(around.contents, name);
    if (!isContainer(next) || Array.isArray(next) !== Array.isArray(contents)) return null;
    if (Array.isArray(around.contents) && JSON.stringify(next) !== JSON.stringify(contents)) return null;
    const location = new Location(source, next, around, name);
    follow(new Map([[contents, location]]));
    return location;
  }
}

/** Called when the state has other contents instead of these, in other places. References to them follow. */
export function follow(moves: ReadonlyMap<Container, Location>): void {
  const present = new Set<Container>();
  const parts = new Map<MemberPart, Location>();
  for (const [former, location] of moves) {
    present.add(location.contents);
    const part = byContents.get(former);
    if (part !== undefined) parts.set(part, location);
  }
  for (const [part, location] of parts) part.become(location);
  for (const [former, location] of moves) {
    if (present.has(former)) continue;
    const known = moved.get(former);
    const entry = known?.to.contents === former ? known : { to: location };
    entry.to = location;
    moved.set(former, entry).set(location.contents, entry);
  }
}

/** Returns undefined for contents that were not moved. */
function movedTo(contents: Container): Location | undefined {
  const to = moved.get(contents)?.to;
  return to?.contents === contents ? undefined : to;
}

/** Returns where the state has copies of an object of the app. */
export function copiesOf(object: object): Location[] {
  return (copies.get(object)?.locations ?? []).map((copy) => copy.now() ?? copy);
}

export function rememberCopy(object: object, contents: Container): void {
  const copy = movedTo(contents);
  if (copy === undefined) return;
  const known = copies.get(object) ?? { locations: [], max: COPIES_MIN };
  if (known.locations.length >= known.max) {
    known.locations = known.locations.flatMap((each) => each.now() ?? []);
    known.max = Math.max(COPIES_MIN, 2 * known.locations.length);
  }
  known.locations.push(copy);
  copies.set(object, known);
}

/** Searches an array as JavaScript does. An object of the app is also found where the state has a copy of it. */
export function searchIn(
  list: readonly unknown[],
  method: SearchMethod,
  value: unknown,
  copied: readonly unknown[],
  from: readonly number[],
): number | boolean {
  const same = new Set(copied);
  const all = copied.length === 0 ? list : list.map((each) => (same.has(each) ? value : each));
  return all[method](value, ...from);
}

export abstract class Part implements ProxyHandler<object> {
  abstract readonly proxy: object;
  abstract get location(): Location;

  protected newProxy(contents: Container): object {
    const proxy = new Proxy(Array.isArray(contents) ? LIST : OBJECT, this);
    byProxy.set(proxy, this);
    return proxy;
  }

  /** Returns null if it shows the state as it is. */
  protected view(location: Location): View | null {
    return location.source.transaction?.see(location) ?? null;
  }

  /** Returns what the running function changes it with. */
  #changing(name: string | symbol): View {
    const { location } = this;
    return location.source.transaction?.change(location) ?? refuseChange(name);
  }

  /** Returns a copy of what it shows. */
  json(): Json {
    const { location } = this;
    return this.view(location)?.json() ?? copyOf(location.contents);
  }

  get(_target: object, name: string | symbol): unknown {
    const { location } = this;
    const { contents } = location;
    const view = this.view(location);
    if (view === null && Object.hasOwn(contents, name)) {
      const value = (contents as Members)[name as string];
      return isContainer(value) ? location.inside(value, name as string) : value;
    }
    const value = view?.get(name);
    if (value !== undefined) return value;
    if (name === 'toJSON') return () => this.json();
    if (name === 'hasOwnProperty') return (member: string) => Object.hasOwn(this.proxy, member);
    if (!Array.isArray(contents)) return name === Symbol.toPrimitive ? primitiveOf : undefined;
    if (Object.hasOwn(SEARCHES, name)) return this.#search(name as SearchMethod);
    return (Array.prototype as unknown as Record<string | symbol, unknown>)[name];
  }

  #search(method: SearchMethod): (value: unknown, ...from: readonly number[]) => unknown {
    return (value, ...from) => {
      const { location } = this;
      const view = this.view(location);
      if (view?.search !== undefined) return view.search(method, value, from);
      const list = location.contents as Json[];
      if (!isContainer(value)) return list[method](value as Json, ...from);
      const copied = copiesOf(value).map(({ contents }) => contents);
      return searchIn(list, method, partOf(value)?.location.contents ?? value, copied, from);
    };
  }

  set(_target: object, name: string | symbol, value: unknown, receiver: unknown): boolean {
    // An object that has this one as its prototype gets a member of its own.
    if (receiver !== this.proxy) return Reflect.set({}, name, value, receiver);
    this.#changing(name).set(name, value);
    return true;
  }

  defineProperty(target: object, name: string | symbol, { value, get, set }: PropertyDescriptor): boolean {
    if (get !== undefined || set !== undefined) throw new TypeError('shared objects hold JSON, and no getters');
    return this.set(target, name, value, this.proxy);
  }

  deleteProperty(_target: object, name: string | symbol): boolean {
    return this.#changing(name).delete(name);
  }

  has(target: object, name: string | symbol): boolean {
    if (Array.isArray(target) && Reflect.has(target, name)) return true;
    return this.#hasOwn(name);
  }

  #hasOwn(name: string | symbol): boolean {
    const { location } = this;
    return this.view(location)?.has(name) ?? Object.hasOwn(location.contents, name);
  }

  ownKeys(): ArrayLike<string | symbol> {
    const { location } = this;
    return this.view(location)?.names() ?? Reflect.ownKeys(location.contents);
  }

  getOwnPropertyDescriptor(target: object, name: string | symbol): PropertyDescriptor | undefined {
    if (name === 'length' && target === LIST) {
      return { value: this.get(target, name), writable: true, enumerable: false, configurable: false };
    }
    return this.#hasOwn(name) ? PRESENT : undefined;
  }

  getPrototypeOf(target: object): object | null {
    return Array.isArray(target) ? Array.prototype : Object.prototype;
  }

  setPrototypeOf(): never {
    throw new TypeError('shared objects are ordinary objects and arrays');
  }

  preventExtensions(): never {
    throw new TypeError('shared objects cannot be frozen; outside of update, they cannot be changed anyway');
  }
}

/** An object or array inside a shared object. */
export class MemberPart extends Part {
  readonly proxy: object;
  #location: Location;
  #version: number;

  constructor(location: Location) {
    super();
    this.proxy = this.newProxy(location.contents);
    this.#location = location;
    this.#version = location.source.readVersion();
  }

  override get location(): Location {
    const version = this.#location.source.readVersion();
    if (version !== this.#version) {
      this.#version = version;
      this.#location.now();
    }
    return this.#location;
  }

  become(location: Location): void {
    if (byContents.get(this.#location.contents) === this) byContents.delete(this.#location.contents);
    this.#location = location;
    byContents.set(location.contents, this);
  }
}

export interface Definition {
  readonly name: string;
  readonly initial: Container;
  /** Null if the object belongs to the only node of this process, and there is none. */
  readonly source: () => ObjectSource | null;
}

export const UNKNOWN = 'cannot be read until the node is ready; call attach, and then await node.whenReady()';

/** A shared object in the state, or its initial value. */
export class SharedLocation extends Location {
  readonly #part: SharedPart;
  /** A copy for this node, because references to its parts belong to one node. */
  readonly initial: Container;
  /** See defaults.ts. */
  readonly known: Json | undefined;
  /** The members of the initial value that were never added. */
  readonly added: readonly string[];

  constructor(
    part: SharedPart,
    source: ObjectSource,
    initial: Container,
    stored: Json | undefined,
    known: Json | undefined,
  ) {
    super(source, (stored as Container | undefined) ?? initial, null, part.definition.name);
    this.#part = part;
    this.initial = initial;
    this.known = known;
    this.added = newNames(known, initial);
  }

  override get proxy(): object {
    return this.#part.proxy;
  }

  override now(): Location {
    return this.#part.location;
  }

  /** Returns the names of new members that the state does not have. */
  get missing(): readonly string[] {
    return this.added.filter((name) => !Object.hasOwn(this.contents, name));
  }
}

/** What `shared` returns. */
export class SharedPart extends Part {
  readonly definition: Definition;
  readonly #defaults: string;
  #last: SharedLocation | null = null;
  /** The state refers to this part, and must not keep the proxy, because that shows whether the app can still read it. */
  #proxy: WeakRef<object> | null = null;

  constructor(definition: Definition) {
    super();
    this.definition = definition;
    this.#defaults = defaultsOf(definition.name);
  }

  get proxy(): object {
    let proxy = this.#proxy?.deref();
    if (proxy === undefined) {
      proxy = this.newProxy(this.definition.initial);
      this.#proxy = new WeakRef(proxy);
    }
    return proxy;
  }

  override get location(): SharedLocation {
    const { name, initial } = this.definition;
    const source = this.definition.source();
    if (source === null) throw new TypeError(`${name} ${UNKNOWN}`);
    const root = source.root(name);
    const stored = memberOf(root, name);
    const known = memberOf(root, this.#defaults);
    const last = this.#last?.source === source ? this.#last : null;
    if (last !== null && last.contents === (stored ?? last.initial) && last.known === known) return last;
    if (stored !== undefined) checkKind(name, stored, initial);
    this.#last = new SharedLocation(this, source, last?.initial ?? (copyOf(initial) as Container), stored, known);
    return this.#last;
  }

  protected override view(location: SharedLocation): View | null {
    const hasMissing = location.added.length > 0 && location.missing.length > 0;
    return super.view(location) ?? (hasMissing ? location.source.view(location) : null);
  }
}

/** Throws TypeError if one is an object, and the other one an array. */
export function checkKind(name: string, stored: Json, defined: Container): void {
  if (Array.isArray(stored) === Array.isArray(defined)) return;
  const [is, wanted] = Array.isArray(stored) ? ['an array', '{}'] : ['an object', '[]'];
  throw new TypeError(`the shared object ${name} is ${is}, so shared('${name}', ${wanted}) needs another name`);
}

/** Returns how an object was defined, or undefined if it is not a shared object. */
export function definitionOf(object: object): Definition | undefined {
  const part = byProxy.get(object);
  return part instanceof SharedPart ? part.definition : undefined;
}

export type SearchMethod = 'includes' | 'indexOf' | 'lastIndexOf';
const SEARCHES: Readonly<Record<SearchMethod, true>> = { includes: true, indexOf: true, lastIndexOf: true };

/** Without the value, because Object.keys and others ask for each member and only want to know whether it exists. */
const PRESENT: PropertyDescriptor = { value: undefined, writable: true, enumerable: true, configurable: true };

const primitiveOf = (hint: string): unknown => (hint === 'number' ? Number.NaN : '[object Object]');

/** structuredClone says "#<…> could not be cloned". */
const HINT = 'shared object: pass its toJSON()';
/** The targets of all proxies. console.log looks at them, but passes the proxy. */
const ObjectTarget = { 'shared object: pass its toJSON()': class {} }[HINT];
class ListTarget extends Array {}
const [OBJECT, LIST] = [new ObjectTarget(), new ListTarget()];
Object.defineProperty(ListTarget.prototype, Symbol.toStringTag, { value: HINT });
function shown(this: object): unknown {
  return partOf(this)?.json();
}
for (const { prototype } of [ObjectTarget, ListTarget])
  Object.defineProperty(prototype, inspect.custom, { value: shown });

/** Returns the nearest index that is the right one, or -1. */
export function placeNear(length: number, near: number, isRight: (place: number) => boolean): number {
  const middle = Math.max(0, Math.min(near, length - 1));
  for (let far = 0; far <= middle || middle + far < length; far++) {
    if (far <= middle && isRight(middle - far)) return middle - far;
    if (middle + far < length && isRight(middle + far)) return middle + far;
  }
  return -1;
}

/** An object with more members is copied into one that is a table from the beginning, which takes a fifth of the time. */
const FEW_MEMBERS = 100;

export function copyOf(value: Json): Json {
  if (!isContainer(value)) return value;
  if (Array.isArray(value)) return value.map((element) => copyOf(element));
  const isLarge = Object.keys(value).length > FEW_MEMBERS;
  const copy: Members = isLarge ? Object.create(null) : { ...value };
  for (const name in value) {
    const member = value[name] as Json;
    if (isLarge || isContainer(member)) copy[name] = copyOf(member);
  }
  return isLarge ? Object.setPrototypeOf(copy, Object.prototype) : copy;
}

export function refuseChange(name: string | symbol): never {
  throw new TypeError(`${String(name)} can only be changed in a function that you pass to update: update(() => { … })`);
}
