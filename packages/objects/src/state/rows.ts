// The shared objects of a group, as they are read, and as rows: a row is one member at any depth. Elements of an array have
// numbers as names, in ascending order. They keep them when others are added or removed, so `shift` deletes one row.
import { spread, sumOfCharacters, sumOfText } from 'paxmesh/feature';
import { memberPath, namesIn, type Path } from './paths.js';

export type Json = null | boolean | number | string | Json[] | { [name: string]: Json };
export type Members = Record<string, Json>;
type Container = Json[] | Members;

/** Approximate memory without the contents. */
const OBJECT_BYTES = 100;
const MEMBER_BYTES = 50;
const ELEMENT_BYTES = 16;
const TEXT_BYTES = 16;

/** Sums over the members of a container, at any depth. */
interface Weight {
  checksum: number;
  bytes: number;
  members: number;
}

/**
 * A container with this many members keeps its weight. So it can be deleted without a look at each of them, which would
 * stop every node for half a second if there are a million.
 */
const WEIGHED_MEMBERS = 100;

/** The names of an array's elements, unless they are 0, 1, 2, … */
const namesOfElements = new WeakMap<readonly unknown[], number[]>();

export function elementNames(list: readonly unknown[]): number[] {
  const known = namesOfElements.get(list);
  if (known !== undefined) return known.slice();
  const names: number[] = new Array(list.length);
  for (let place = 0; place < names.length; place++) names[place] = place;
  return names;
}

/** Returns the place of an element, or where it would be. */
export function placeOf(list: readonly unknown[], name: number): number {
  const names = namesOfElements.get(list);
  if (names === undefined) return name < 0 ? 0 : Math.min(Math.ceil(name), list.length);
  let [from, to] = [0, names.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((names[middle] as number) < name) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** Returns the name of the element at this place. */
export function nameAt(list: readonly unknown[], place: number): number | undefined {
  return place < list.length ? (namesOfElements.get(list)?.[place] ?? place) : undefined;
}

export function isContainer(value: unknown): value is Container {
  return typeof value === 'object' && value !== null;
}

export function memberOf(container: Container, name: string): Json | undefined {
  if (!Array.isArray(container)) return Object.hasOwn(container, name) ? container[name] : undefined;
  const place = placeOf(container, Number(name));
  // An empty name is no element, although its number is 0.
  return String(nameAt(container, place)) === name ? container[place] : undefined;
}

/** `__proto__` is an ordinary name here. */
export function setOwn(members: object, name: string | symbol, value: unknown): void {
  if (name !== '__proto__') (members as Record<string | symbol, unknown>)[name] = value;
  else Object.defineProperty(members, name, { value, writable: true, enumerable: true, configurable: true });
}

function setMember(container: Container, name: string, value: Json): void {
  if (!Array.isArray(container)) {
    setOwn(container, name, value);
    return;
  }
  const place = placeOf(container, Number(name));
  if (nameAt(container, place) === Number(name)) container[place] = value;
  else if (place === container.length && Number(name) === place && !namesOfElements.has(container))
    container.push(value);
  else {
    changeNames(container, (names) => names.splice(place, 0, Number(name)));
    container.splice(place, 0, value);
  }
}

function deleteMember(container: Container, name: string): void {
  if (!Array.isArray(container)) {
    delete container[name];
    return;
  }
  const place = placeOf(container, Number(name));
  if (place === container.length - 1 && !namesOfElements.has(container)) container.pop();
  else {
    changeNames(container, (names) => names.splice(place, 1));
    container.splice(place, 1);
  }
}

/** Makes many changes in one pass, because each element that is added or removed moves all later ones. */
function changeElements(list: Json[], changes: ReadonlyMap<string, Json | undefined>): void {
  const [formerNames, former, names] = [elementNames(list), list.slice(), [] as number[]];
  let at = 0;
  const keepUntil = (name: number) => {
    for (; at < former.length && (formerNames[at] as number) < name; at++) {
      names.push(formerNames[at] as number);
      list.push(former[at] as Json);
    }
  };
  list.length = 0;
  const inOrder = Array.from(changes, ([name, value]) => [Number(name), value] as const).sort(([a], [b]) => a - b);
  for (const [name, value] of inOrder) {
    keepUntil(name);
    if (formerNames[at] === name) at += 1;
    if (value === undefined) continue;
    names.push(name);
    list.push(value);
  }
  keepUntil(Number.POSITIVE_INFINITY);
  if (names.every((name, place) => name === place)) namesOfElements.delete(list);
  else namesOfElements.set(list, names);
}

function changeMember(container: Container, name: string, value: Json | undefined): void {
  if (value !== undefined) setMember(container, name, value);
  else if (memberOf(container, name) !== undefined) deleteMember(container, name);
}

function changeNames(list: readonly unknown[], change: (names: number[]) => void): void {
  const names = namesOfElements.get(list) ?? elementNames(list);
  change(names);
  if (names.length === 0) namesOfElements.delete(list);
  else namesOfElements.set(list, names);
}

/**
 * What has changed since a snapshot began, by container: a copy of an array, or the former values of an object's members.
 * Undefined: there was no such member.
 */
type Former = Map<Container, Json[] | Map<string, Json | undefined>>;

/** A snapshot has members with about this many characters in one row, because reading a row for each takes longer. */
const ROW_CHARACTERS = 4096;
/** Counted for each member besides its name and text. */
const MEMBER_CHARACTERS = 10;

/** More changes of an array are made in one pass. */
const FEW_CHANGES = 16;

export class SharedRows {
  /** Must only be changed by `set` and `delete`. */
  readonly root: Members = {};
  readonly #total: Weight = { checksum: 0, bytes: 0, members: 0 };
  /** Weights of the containers that keep them. */
  readonly #weights = new WeakMap<Container, Weight>([[this.root, this.#total]]);
  /** Weak, because a reader may abandon its snapshot. */
  readonly #captures = new Set<WeakRef<Former>>();
  /** Elements of arrays with a weight that were changed since the last `finish`, by name. Undefined: deleted. */
  readonly #elements = new Map<Json[], Map<string, Json | undefined>>();

  /** Equal for equal rows. */
  get checksum(): number {
    return this.#total.checksum;
  }

  /** Approximate memory. */
  get bytes(): number {
    return this.#total.bytes;
  }

  get(path: Path): Json | undefined {
    let value: Json | undefined = this.root;
    for (const name of namesIn(path)) value = isContainer(value) ? this.#memberOf(value, name) : undefined;
    return value;
  }

  /** Returns the approximate memory of a value. */
  bytesOf(value: Json): number {
    if (!isContainer(value)) return typeof value === 'string' ? value.length : 0;
    const { bytes } = this.#weights.get(value) ?? {};
    return bytes ?? Object.values(value).reduce<number>((sum, member) => sum + this.bytesOf(member), OBJECT_BYTES);
  }

  /** Returns whether a row can have this path: its container exists, and an element of an array has a number. */
  hasPlace(path: Path): boolean {
    const [container, name] = this.#find(path);
    return container !== undefined && (!Array.isArray(container) || (name !== 'NaN' && String(Number(name)) === name));
  }

  /** Adds or replaces a member. Later changes are made in the same value. */
  set(path: Path, value: Json): void {
    const [container, name] = this.#place(path);
    const former = this.#memberOf(container, name);
    this.#change(container, name, value);
    this.#weigh(path, Array.isArray(container), former, value);
  }

  delete(path: Path): void {
    const [container, name] = this.#place(path);
    const former = this.#memberOf(container, name);
    if (former === undefined) return;
    this.#change(container, name, undefined);
    this.#weigh(path, Array.isArray(container), former, undefined);
  }

  /** Must be called after the last of several changes, before anyone reads `root`. */
  finish(): void {
    for (const [list, changes] of this.#elements) {
      if (changes.size > FEW_CHANGES) changeElements(list, changes);
      else for (const [name, value] of changes) changeMember(list, name, value);
    }
    this.#elements.clear();
  }

  #change(container: Container, name: string, value: Json | undefined): void {
    if (!Array.isArray(container) || !this.#weights.has(container)) {
      changeMember(container, name, value);
      return;
    }
    const changes = this.#elements.get(container);
    if (changes === undefined) this.#elements.set(container, new Map([[name, value]]));
    else changes.set(name, value);
  }

  #memberOf(container: Container, name: string): Json | undefined {
    const changes = this.#elements.get(container as Json[]);
    return changes?.has(name) ? changes.get(name) : memberOf(container, name);
  }

  /**
   * Returns all rows as they are now. They can be read while rows change, but each must be written immediately, because later
   * changes are made in the same values.
   */
  capture(): Iterable<readonly [Path, Json]> {
    const former: Former = new Map();
    const capture = new WeakRef(former);
    this.#captures.add(capture);
    const captures = this.#captures;
    const { root } = this;
    return (function* () {
      try {
        yield* rowsIn(root, '', former);
      } finally {
        captures.delete(capture);
      }
    })();
  }

  #find(path: Path): readonly [Container | undefined, string] {
    const names = namesIn(path);
    const name = names.pop() ?? '';
    let container: Json | undefined = this.root;
    for (const each of names) container = isContainer(container) ? this.#memberOf(container, each) : undefined;
    return [isContainer(container) ? container : undefined, name];
  }

  /** Returns the container of a row that will change. */
  #place(path: Path): readonly [Container, string] {
    const [container, name] = this.#find(path);
    if (container === undefined) throw new RangeError(`there is no object for ${path}`);
    for (const capture of this.#captures) {
      const former = capture.deref();
      if (former === undefined) this.#captures.delete(capture);
      else keep(former, container, name);
    }
    return [container, name];
  }

  /** Updates the weights of all containers around a member that was set or deleted. */
  #weigh(path: Path, isElement: boolean, former: Json | undefined, next: Json | undefined): void {
    const place = sumOfCharacters(path, 0);
    const characters = path.length - path.lastIndexOf('/');
    const [before, after] = [newWeight(), newWeight()];
    if (former !== undefined) this.#addMember(former, place, isElement, characters, before);
    if (next !== undefined) this.#addMember(next, place, isElement, characters, after);
    let container = this.root as Container;
    let start = 0;
    for (const name of namesIn(path)) {
      const weight = this.#weights.get(container);
      if (weight === undefined) {
        const isLarge = after.members > before.members && leftAfter(container, WEIGHED_MEMBERS) < 0;
        if (isLarge) this.#addMembers(container, sumOfCharacters(path.slice(0, start - 1), 0), newWeight());
        return;
      }
      add(weight, after, 1);
      add(weight, before, -1);
      start = path.indexOf('/', start) + 1;
      container = this.#memberOf(container, name) as Container;
    }
  }

  /** `place` is the checksum of the value's path. The checksum of a path continues that of its container. */
  #addMember(value: Json, place: number, isElement: boolean, characters: number, sum: Weight): void {
    const own = isContainer(value) ? (Array.isArray(value) ? '[' : '{') : JSON.stringify(value);
    sum.members += 1;
    sum.checksum = (sum.checksum + spread(sumOfText(own, place))) >>> 0;
    sum.bytes += isElement ? ELEMENT_BYTES : MEMBER_BYTES + characters;
    if (isContainer(value)) {
      sum.bytes += OBJECT_BYTES;
      this.#addMembers(value, place, sum);
    } else if (typeof value === 'string') sum.bytes += TEXT_BYTES + value.length;
  }

  #addMembers(container: Container, place: number, sum: Weight): void {
    let weight = this.#weights.get(container);
    if (weight === undefined) {
      weight = newWeight();
      const isList = Array.isArray(container);
      const names = isList ? elementNames(container) : Object.keys(container);
      for (let at = 0; at < names.length; at++) {
        const part = `/${memberPath('', String(names[at]))}`;
        const member = (isList ? container[at] : container[names[at] as string]) as Json;
        this.#addMember(member, sumOfCharacters(part, place), isList, part.length, weight);
      }
      if (weight.members >= WEIGHED_MEMBERS) this.#weights.set(container, weight);
    }
    add(sum, weight, 1);
  }
}

function newWeight(): Weight {
  return { checksum: 0, bytes: 0, members: 0 };
}

function add(sum: Weight, { checksum, bytes, members }: Weight, sign: 1 | -1): void {
  sum.checksum = (sum.checksum + sign * checksum) >>> 0;
  sum.bytes += sign * bytes;
  sum.members += sign * members;
}

/**
 * Returns how much of a limit for members is left after this value. Stops counting below 0. Returns -Infinity if it has
 * more than `levels` objects inside each other.
 */
export function leftAfter(value: Json, limit: number, levels = Number.POSITIVE_INFINITY): number {
  let left = limit - 1;
  if (!isContainer(value)) return left;
  if (levels <= 0) return Number.NEGATIVE_INFINITY;
  for (const member of Object.values(value)) {
    if (left < 0) break;
    left = leftAfter(member, left, levels - 1);
  }
  return left;
}

/** Keeps what a snapshot needs of a member that will change. */
function keep(former: Former, container: Container, name: string): void {
  if (Array.isArray(container)) {
    if (!former.has(container)) former.set(container, copyOf(container));
    return;
  }
  // A copy of an object with a million members would stop the node for a second.
  const values = former.get(container) as Map<string, Json | undefined> | undefined;
  if (values === undefined) former.set(container, new Map([[name, memberOf(container, name)]]));
  else if (!values.has(name)) values.set(name, memberOf(container, name));
}

function copyOf(list: readonly Json[]): Json[] {
  const copy = list.slice();
  const names = namesOfElements.get(list);
  if (names !== undefined) namesOfElements.set(copy, names.slice());
  return copy;
}

/** Returns the names that a container had when a snapshot began, and perhaps later ones. */
function namesThen(container: Container, former: Former): readonly (string | number)[] {
  const changed = former.get(container);
  if (Array.isArray(container)) return elementNames((changed as Json[] | undefined) ?? container);
  const names = Object.keys(container);
  for (const [name, value] of (changed as Map<string, Json | undefined> | undefined) ?? []) {
    if (value !== undefined && memberOf(container, name) === undefined) names.push(name);
  }
  return names;
}

/** Returns the value that a member had when a snapshot began, or undefined if there was none. */
function memberThen(container: Container, name: string, former: Former): Json | undefined {
  const changed = former.get(container);
  if (changed instanceof Map && changed.has(name)) return changed.get(name);
  return memberOf(Array.isArray(changed) ? changed : container, name);
}

function* rowsIn(container: Container, path: Path, former: Former): Generator<readonly [Path, Json]> {
  for (const name of namesThen(container, former)) {
    const value = memberThen(container, String(name), former);
    if (value !== undefined) yield* rowsOf(value, memberPath(path, String(name)), former);
  }
}

function* rowsOf(value: Json, path: Path, former: Former): Generator<readonly [Path, Json]> {
  if (!isContainer(value) || roomAfter(value, former, ROW_CHARACTERS) >= 0) yield [path, value];
  else {
    yield [path, Array.isArray(value) ? [] : {}];
    yield* rowsIn(value, path, former);
  }
}

/**
 * Returns how many characters a row can have besides this value. Below 0, the members of the value need rows of their own:
 * it is too long, it has changed since the snapshot began, or its elements have names that JSON lacks.
 */
function roomAfter(value: Json, former: Former, room: number): number {
  if (!isContainer(value)) return room - MEMBER_CHARACTERS - (typeof value === 'string' ? value.length : 0);
  if (former.has(value) || namesOfElements.has(value as Json[])) return -1;
  let left = room - MEMBER_CHARACTERS;
  for (const name in value) {
    if (left < 0) break;
    left = roomAfter((value as Members)[name] as Json, former, left - name.length);
  }
  return left;
}
