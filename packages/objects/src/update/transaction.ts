// Runs the functions of one proposal. Each sees the state as the earlier ones have left it, and notes what it reads and
// changes. Whatever a function writes again, or leaves because it is the same, counts as read.
import type { Outgoing } from 'paxmesh/feature';
import { allPath, memberPath, namesIn, type Path, parentOf } from '../state/paths.js';
import { isContainer, type Json, type Members, memberOf, nameAt, setOwn } from '../state/rows.js';
import type { Change } from '../state/update-command.js';
import { defaultsOf } from './defaults.js';
import { differences } from './differences.js';
import { ABSENT, Assigned } from './drafts.js';
import { isPlain, jsonOf, type Storing } from './json.js';
import {
  type Container,
  checkKind,
  copiesOf,
  copyOf,
  follow,
  Location,
  partOf,
  refuseChange,
  rememberCopy,
  type SearchMethod,
  type SharedLocation,
  searchIn,
  type View,
} from './parts.js';
import { ListView, ObjectView, OwnView, type PartView } from './views.js';

const RESULT_DEPTH_MAX = 10;

/** A job that a function has added. */
export interface AddedJob {
  readonly name: string;
  readonly data: Json;
  /** BullMQ's options. */
  readonly options: object;
}

export class Transaction {
  readonly reads = new Set<Path>();
  readonly jobs: AddedJob[] = [];
  /** What the functions have published. It is sent after the commit. */
  readonly messages: Outgoing[] = [];
  /** False once it has ended. Its parts can then only be read. */
  isOpen = true;
  /** Whether a function has used a shared object, or added a job. */
  isUsed = false;
  readonly root: Members;
  readonly #objects = new Map<string, PartView>();
  /** Views of what is in them, by contents. */
  readonly #views = new Map<Container, PartView>();
  /** What the running function has changed or moved. */
  #current = new Set<PartView>();
  /** The same of the functions that returned. */
  readonly #changed = new Set<PartView>();
  /** The app's objects that the running function has assigned, as it sees them in the state. */
  readonly #own = new Map<object, OwnView>();
  /** The copies of the app's objects that functions have stored. */
  readonly #copies = new Map<object, Location[]>();
  /** Objects and arrays that were written. */
  readonly #written: (readonly [Path, Container])[] = [];
  /** The contents of a part before its changes, by those that it was written with. */
  readonly #former = new Map<Json, Container>();

  constructor(root: Members) {
    this.root = root;
  }

  /** Returns null for a part that needs no notes: everything around it was read, and no function has changed it. */
  see(location: Location): View | null {
    this.isUsed = true;
    const { contents } = location;
    const known = this.#own.get(contents) ?? this.#views.get(contents);
    if (known !== undefined) return known;
    // Some methods of an array change it, so it needs its view.
    if (!this.isOpen || !Array.isArray(contents))
      for (let { outer } = location; outer !== null; { outer } = outer) if (this.#find(outer)?.hasReadAll) return null;
    return this.viewOf(location);
  }

  change(location: Location): View {
    return this.see(location) ?? this.viewOf(location);
  }

  #find({ outer, name, contents }: Location): PartView | undefined {
    return outer === null ? this.#objects.get(name) : this.#views.get(contents);
  }

  /** Returns the view of a part in the state. */
  viewOf(location: Location): PartView {
    this.isUsed = true;
    const { outer, name, contents } = location;
    const known = this.#find(location);
    if (known !== undefined) {
      // An app can define an object twice.
      checkKind(name, known.base, contents);
      return known;
    }
    // The shared object around a part may have been stored since.
    const seen = outer === null ? (location.now() as Location) : location;
    const base = seen.contents;
    const view = Array.isArray(base) ? new ListView(this, seen, base) : new ObjectView(this, seen, base);
    if (outer === null) this.#objects.set(name, view);
    else this.#views.set(contents, view);
    return view;
  }

  /** Runs one function, and returns its result. If it throws, what it has done is forgotten. */
  call(change: () => unknown): unknown {
    this.#current = new Set();
    const [jobCount, messageCount] = [this.jobs.length, this.messages.length];
    try {
      const result = change();
      refusePromise(result);
      this.#storeDrafts();
      const shown = resultOf(result, (value) => this.#result(value));
      for (const view of this.#current) {
        view.keep();
        this.#changed.add(view);
      }
      return shown;
    } catch (error) {
      for (const view of this.#current) view.forget();
      this.jobs.length = jobCount;
      this.messages.length = messageCount;
      throw error;
    } finally {
      for (const view of this.#own.values()) view.restore();
      this.#own.clear();
    }
  }

  /** Returns what the caller gets for an object in the result, or undefined if that is the object itself. */
  #result(value: object): unknown {
    const part = partOf(value);
    const location = part === undefined ? this.#copies.get(value)?.at(-1) : part.location;
    if (location !== undefined && !this.#own.has(location.contents) && this.viewOf(location).isThere())
      return part === undefined ? location.proxy : value;
    // What the function has removed belongs to its caller.
    return part?.json();
  }

  /** Lets the state get what the function has assigned. */
  #storeDrafts(): void {
    const left = new Set(this.#current);
    for (let count = -1; count !== left.size; ) {
      count = left.size;
      // Others can get into the state with it.
      for (const view of left) if (view.isThere() && left.delete(view)) view.storeAssigned();
    }
    for (const view of left) {
      if (!view.isThere(true)) throw new TypeError(GONE);
      try {
        view.storeAssigned();
      } catch {
        // What the function has removed can be anything, such as an object that contains itself.
        view.forget();
      }
    }
  }

  /** Returns what the running function sees where it has assigned a value. */
  shown(value: unknown, outer: Location, name: string): unknown {
    if (!isContainer(value) || partOf(value) !== undefined || !isPlain(value)) return value;
    let view = this.#own.get(value);
    if (view === undefined) {
      view = new OwnView(this, new Location(outer.source, value, outer, name));
      this.#own.set(value, view);
    }
    return view.part.proxy;
  }

  /** Returns the object of the app that a reference shows, or the value itself. */
  readonly original = <Value>(value: Value): Value | Container => {
    const own = this.identityOf(value);
    return isContainer(own) && this.#own.has(own) ? own : value;
  };

  /** Returns what tells a value apart from others. */
  readonly identityOf = (value: unknown): unknown => {
    const given = value instanceof Assigned ? value.value : value;
    return (isContainer(given) ? partOf(given)?.location.contents : undefined) ?? given;
  };

  /** Searches the identities of an array's elements. */
  search(list: readonly unknown[], method: SearchMethod, value: unknown, from: readonly number[]): unknown {
    const sought = this.identityOf(value);
    if (!isContainer(sought)) return list[method](sought, ...from);
    const stored = copiesOf(sought);
    const copied = [...stored, ...(this.#copies.get(sought) ?? [])].map(({ contents }) => contents);
    const place = searchIn(list, method, sought, copied, from);
    if (place !== -1) return place;
    const part = partOf(value as object);
    if (part !== undefined && !this.#own.has(sought)) stored.push(part.location);
    const wasThere = (location: Location): boolean => [true, false].some((at) => this.viewOf(location).isThere(at));
    // A program would delete the last element instead.
    if (stored.length > 0 && !stored.some(wasThere)) throw new TypeError(GONE);
    return place;
  }

  /** Runs a function that only reads, and returns its result as JSON. */
  show(view: () => unknown): string {
    this.isOpen = false;
    const result = view();
    refusePromise(result, 'live takes a function that is not async; store what it needs in a shared object before');
    const shown = resultOf(result, (value) => {
      const part = partOf(value);
      return part === undefined ? undefined : this.viewOf(part.location).built();
    });
    return JSON.stringify(shown) ?? 'null';
  }

  addMessage(message: Outgoing): void {
    this.isUsed = true;
    this.messages.push(message);
  }

  addJob(job: AddedJob): void {
    this.isUsed = true;
    this.jobs.push(job);
  }

  drafted(view: PartView): void {
    if (!this.isOpen) refuseChange('the object');
    this.#current.add(view);
  }

  /** Returns what the state gets for a value that a function has assigned. Throws TypeError. */
  store(value: object, view: PartView, at: string | number): Json {
    /** The copies of the objects in it. */
    const stored = new Map<Container | null, Location>([[null, view.location]]);
    const storing: Storing = {
      original: this.original,
      part: ({ location }, container, place) => {
        const part = this.viewOf(location);
        const outer = container === null ? view : this.viewOf(stored.get(container) as Location);
        for (let each: PartView | null = outer; each !== null; each = each.outer)
          if (each === part) throw new TypeError(`${view.nameOf(at)} contains itself`);
        // One object in two places becomes two.
        if (part.isThere()) return part.json();
        this.#current.add(part);
        part.move(outer, container === null ? at : place);
        return part.base;
      },
      copied: (object, contents, container, place) => {
        const outer = stored.get(container) as Location;
        const copy = new Location(outer.source, contents, outer, String(container === null ? at : place));
        stored.set(contents, copy);
        const others = this.#copies.get(object);
        if (others === undefined) this.#copies.set(object, [copy]);
        else others.push(copy);
        // The reference to an object of the app now belongs to its first copy.
        const part = this.#own.get(object)?.part;
        if (part?.location.contents === object) part.become(copy);
      },
    };
    return jsonOf(value, view.nameOf(at), storing);
  }

  /** Returns what has changed. Must be called before `reads` is used. */
  changes(): Change[] {
    const changes: Change[] = [];
    const objects = new Set<PartView>();
    for (let view of this.#changed) {
      if (!view.isThere()) continue;
      while (view.outer !== null) view = view.outer;
      objects.add(view);
    }
    for (const view of objects) this.#collectObject(view, changes);
    for (const view of this.#changed) if (view.outer !== null && view.stays()) this.#collect(view, changes);
    return changes;
  }

  /** Adds the members that the initial value has, and the state does not. */
  #collectObject(view: PartView, changes: Change[]): void {
    const { name, known, added } = view.location as SharedLocation;
    if (view.path === null) this.#write(memberPath('', name), this.#built(view), changes);
    else this.#collect(view, changes);
    if (added.length > 0) changes.push([memberPath('', defaultsOf(name)), [...((known ?? []) as string[]), ...added]]);
  }

  #write(path: Path, value: Json, changes: Change[]): void {
    changes.push([path, value]);
    if (isContainer(value)) this.#written.push([path, value]);
  }

  #collect(view: PartView, changes: Change[]): void {
    const rows = view.rows();
    const values = new Set<unknown>(rows.values());
    for (const [name, value] of rows) {
      const place = memberPath(view.path as Path, name);
      const stored = memberOf(view.base, name);
      const next = value === ABSENT ? undefined : this.built(value);
      if (next === undefined) {
        if (stored !== undefined) changes.push([place]);
        else this.reads.add(place);
        continue;
      }
      const seen = isContainer(stored) ? this.#views.get(stored) : undefined;
      const isElsewhere = stored !== value && (values.has(stored) || seen?.isThere() === true);
      const isMoved = stored !== undefined && view.isMoved(name);
      const inside = isMoved || isElsewhere ? null : differences(place, stored, next);
      // What a function has not read, it can replace without a conflict.
      if (inside === null || (inside.length > 0 && !view.isCovered && seen === undefined)) {
        if (isMoved) changes.push([place]);
        this.#write(place, next, changes);
      } else {
        // The rest of the member must still be the same when the changes take effect.
        this.reads.add(place).add(allPath(place));
        changes.push(...inside);
        if (isContainer(next)) this.#written.push([place, next]);
      }
    }
  }

  /** Returns a copy of what the running function sees of these contents. */
  json(contents: Container): Json {
    return this.#views.get(contents)?.json() ?? copyOf(contents);
  }

  /** Returns a value with the changes of all functions. */
  built(value: Json): Json {
    const view = isContainer(value) ? this.#views.get(value) : undefined;
    return view === undefined ? value : this.#built(view);
  }

  #built(view: PartView): Container {
    const built = view.built();
    if (built !== view.base) this.#former.set(built, view.base);
    return built;
  }

  /**
   * Must be called when the changes have taken effect. References to what was stored then refer to the state, unless it has
   * been replaced since: `hasChanged` tells whether any of these paths was changed.
   */
  moveReferences(hasChanged: (paths: ReadonlySet<Path>) => boolean): void {
    const moves = new Map<Container, Location>();
    // References still show what was removed, with its last changes.
    for (const view of this.#changed) {
      const { source, outer, name } = view.location;
      if (!view.isThere()) moves.set(view.base, new Location(source, view.built(), outer, name));
    }
    for (const [path, next] of this.#written) {
      const paths = new Set<Path>();
      for (let outer = path; outer !== ''; outer = parentOf(outer)) paths.add(outer);
      if (hasChanged(paths)) continue;
      const [object = '', ...names] = namesIn(path);
      let location = this.#objects.get(object)?.location.now();
      for (const name of names) location = location && memberIn(location, name);
      if (location) this.#match(next, location, moves);
    }
    follow(moves);
    for (const [object, copies] of this.#copies) for (const { contents } of copies) rememberCopy(object, contents);
  }

  /** Finds what was written in the state. */
  #match(next: Container, location: Location, moves: Map<Container, Location>): void {
    const { contents } = location;
    if (next === contents || Array.isArray(next) !== Array.isArray(contents)) return;
    const former = this.#former.get(next) ?? next;
    if (former !== contents) moves.set(former, location);
    for (const at in next as Members) {
      const member = (next as Members)[at];
      const name = Array.isArray(contents) ? String(nameAt(contents, Number(at))) : at;
      const actual = isContainer(member) ? memberIn(location, name) : null;
      if (actual !== null) this.#match(member as Container, actual, moves);
    }
  }
}

function memberIn(outer: Location, name: string): Location | null {
  const contents = memberOf(outer.contents, name);
  return isContainer(contents) ? new Location(outer.source, contents, outer, name) : null;
}

const GONE =
  'a part of a shared object was deleted or replaced by another update, so it cannot be changed; look it up again in update';

/** Returns the result. Throws TypeError if the function was async: it continues to run, but nothing waits for it. */
export function refusePromise(
  result: unknown,
  message = 'update takes a function that is not async; await other things before it or after it',
): unknown {
  if (typeof (result as PromiseLike<unknown> | null | undefined)?.then !== 'function') return result;
  (result as Promise<unknown>).then(undefined, () => undefined);
  throw new TypeError(message);
}

/** Returns the result with what is shown for the objects in it. Undefined: the same, with what is shown for its members. */
function resultOf(value: unknown, shownFor: (value: object) => unknown, level = 0): unknown {
  if (!isContainer(value) || level > RESULT_DEPTH_MAX) return value;
  const shown = shownFor(value);
  if (shown !== undefined) return shown;
  if (!isPlain(value)) return value;
  let result: object | null = null;
  for (const name of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[name];
    if (!isContainer(member)) continue;
    const own = resultOf(member, shownFor, level + 1);
    if (own === member) continue;
    result ??= Array.isArray(value) ? value.slice() : { ...(value as object) };
    setOwn(result, name, own);
  }
  return result ?? value;
}
