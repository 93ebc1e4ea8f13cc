// Random programs that do the same to shared objects and to ordinary ones. Both must end the same.
import assert from 'node:assert/strict';
import { Random } from '../../../src/core/random.js';
import { type Place, SimulatedServers } from './simulated-servers.js';

// biome-ignore lint/suspicious/noExplicitAny: these programs walk through random states.
type Any = any;
const isObject = (value: unknown): value is Any => typeof value === 'object' && value !== null;
const FAILURE = new Error('a function has failed');
/**
 * Some mean something else in ordinary objects or in arrays. Not `toString`: with such a member, ordinary objects cannot
 * become texts, and shared ones can.
 */
const NAMES = [
  'a',
  'b',
  'n',
  '1',
  '01',
  '-1',
  '4294967295',
  '',
  'length',
  '__proto__',
  'constructor',
  'valueOf',
  'x/~y',
];

/** When a large object or array is replaced, only the differences are written. */
const initial = (size: number) => {
  const more = () => Array.from({ length: size }, (_, n) => (n % 3 === 0 ? n : { n: n % 50 }));
  return {
    map: { a: { n: 0, ...more() }, b: [1, { x: 1 }, ...more()], c: { d: {} }, ...more() },
    list: [{ n: 1 }, { n: 2, in: [{}] }, 3, [{ y: 4 }], ...more()],
    rest: [],
  };
};

/** All methods, except for one that needs methods of the elements. */
const METHODS = Object.getOwnPropertyNames(Array.prototype).filter(
  (name) => !['length', 'constructor', 'toLocaleString'].includes(name),
);
/** The first argument that these methods store. */
const STORED: Readonly<Record<string, number>> = { push: 0, unshift: 0, fill: 0, splice: 2 };
const SEARCHES = ['indexOf', 'lastIndexOf', 'includes'];
const ODD = [undefined, null, Number.NaN, -1, 0, 1, 2, 9, '1', 'x', 0.5, Number.POSITIVE_INFINITY, true];
const text = (value: unknown): string => JSON.stringify(value) ?? 'undefined';
const byText = (one: unknown, other: unknown): number => (text(one) < text(other) ? -1 : 1);

/** Ordinary objects also have inherited members, which shared ones lack. */
const memberOf = (object: Any, name: string): Any => (Object.hasOwn(object, name) ? object[name] : undefined);

/** Assigns a member. In an ordinary object, that would set the prototype if the name is `__proto__`. */
function setMember(object: Any, name: string, value: unknown): void {
  if (name !== '__proto__') object[name] = value;
  else Object.defineProperty(object, name, { value, writable: true, enumerable: true, configurable: true });
}

/** Shared or ordinary objects, and references that the program has kept. */
interface World {
  readonly root: Any;
  kept: Any[];
}

/** A function of a program. It does the same in both worlds if these are the same. */
class Work {
  readonly #seed: number;
  /** Kept references that can be used. */
  readonly #usable: readonly number[];

  constructor(seed: number, usable: readonly number[]) {
    this.#seed = seed;
    this.#usable = usable;
  }

  run({ root, kept }: World): string {
    const random = new Random(this.#seed);
    const pick = <Value>(values: readonly Value[]): Value => values[random.below(values.length)] as Value;
    const results: string[] = [];
    /** Objects of this function, which it also uses after it has stored them. */
    const own: Any[] = [];
    const literal = (): Any => {
      const value = pick([
        () => ({ n: random.below(9) }),
        () => [random.below(9), {}],
        () => ({ in: { a: [1] } }),
        () => ({ length: random.below(9), '': { length: 2 }, constructor: 1 }),
      ])();
      own.push(value);
      return value;
    };
    let isOwn = false;
    const part = (): Any => {
      const place = random.below(8);
      isOwn = place === 0 && own.length > 0;
      if (isOwn) return pick(own);
      if (place <= 2 && this.#usable.length > 0) return kept[pick(this.#usable)];
      let at = root[pick(['map', 'list', 'rest'])];
      for (let depth = random.below(4); depth > 0; depth--) at = pick([at, ...Object.values(at).filter(isObject)]);
      return at;
    };
    const value = (): unknown => pick([literal, literal, part, () => random.below(9)])();
    for (let steps = 1 + random.below(5); steps > 0; steps--) {
      if (random.below(15) === 0) throw FAILURE;
      const at = part();
      const isOwnList = isOwn;
      const name = pick(random.below(2) === 0 ? ['a', 'b', 'n', '1'] : NAMES);
      if (Array.isArray(at)) {
        const method = pick(METHODS);
        const isStored = (at: number): boolean => at >= (STORED[method] ?? 9);
        const args: unknown[] = Array.from({ length: random.below(4) }, (_, at) => {
          return isStored(at) || random.below(2) === 0 ? value() : pick(ODD);
        });
        // The array of an app has its own objects, and not the references to them in the state.
        if (SEARCHES.includes(method)) args[0] = isOwnList ? 5 : pick([part, value])();
        else if (method === 'fill') args[0] = value();
        else if (/sort/i.test(method)) args.splice(0, 3, byText);
        else if (/every|fil|find|some|map|each|reduce/i.test(method))
          args[0] = (one: unknown, other: unknown) => (typeof other === 'number' ? isObject(one) : other);
        let result: Any;
        const what = random.below(9);
        if (what === 0) at.length = random.below(at.length + 1);
        else if (what === 1) at[random.below(at.length + 1)] = value();
        else if (what === 2) root.rest.push(...at.splice(random.below(at.length + 1), 1 + random.below(2)));
        else result = (at as Any)[method](...args);
        results.push(text(typeof result?.next === 'function' ? [...result] : result));
      } else {
        const member = memberOf(at, name);
        const acts: (() => unknown)[] = [
          () => {
            setMember(at, name, value());
          },
          () => delete at[name],
          () => {
            for (const [each, own] of Object.entries(pick([literal, part])())) setMember(at, each, own);
          },
          () => {
            // It gets another name.
            delete at[name];
            if (member !== undefined) setMember(at, pick(NAMES), member);
          },
          () => {
            // It is then the last one.
            delete at[name];
            if (member !== undefined) setMember(at, name, member);
          },
          () => {
            // As programs for React do.
            const copied = () =>
              member.map((each: unknown) => (isObject(each) && !Array.isArray(each) ? { ...each } : each));
            const filtered = () => member.filter((_: unknown, place: number) => place !== 2);
            const next = Array.isArray(member) ? pick([copied, filtered])() : { ...member, more: 1 };
            setMember(at, name, isObject(member) ? next : 5);
          },
          () =>
            Object.defineProperty(at, name, { value: 1, writable: true, enumerable: true, configurable: true }) && 1,
          () => [Object.keys(at), Object.values(at), Object.entries(at), { ...at }],
          () => [Object.hasOwn(at, name), Object.getOwnPropertyDescriptor(at, name) !== undefined, `${at}`],
          () => Object.values(at).includes(member),
        ];
        results.push(text(pick(acts)()));
      }
    }
    return text(results);
  }
}

/** Returns the first path of each object, and those that are in several places. Null: JSON cannot hold it. */
function placesIn(root: Any): { readonly first: Map<Any, readonly string[]>; readonly others: string[][] } | null {
  const first = new Map<Any, readonly string[]>();
  const others: string[][] = [];
  const isJson = (value: unknown, path: string[], outer: readonly unknown[]): boolean => {
    if (!isObject(value))
      return (
        value === null ||
        (value !== undefined && !Number.isNaN(value) && Math.abs(value as number) !== Number.POSITIVE_INFINITY)
      );
    if (outer.includes(value)) return false;
    if (first.has(value)) others.push(path);
    else first.set(value, path);
    const members: [string, unknown][] = Array.isArray(value)
      ? Array.from(value, (member, at) => [String(at), member])
      : Object.entries(value).filter(([, member]) => member !== undefined);
    return members.every(([name, member]) => isJson(member, [...path, name], [...outer, value]));
  };
  return isJson(root, [], []) ? { first, others } : null;
}

/** Returns a function that gives all of these objects their present members again. */
function remember(objects: Iterable<Any>): () => void {
  const members = Array.from(objects, (object) => [object, Object.entries(object)] as const);
  return () => {
    for (const [object, former] of members) {
      if (Array.isArray(object)) object.length = 0;
      else for (const name of Object.keys(object)) delete object[name];
      for (const [name, value] of former) setMember(object, name, value);
    }
  };
}

/** Runs a function on ordinary objects as on shared ones: it changes nothing if it throws. Returns its result. */
function runPlain(world: World, work: Work): unknown {
  const undo = remember([...(placesIn(world.root)?.first.keys() ?? []), ...world.kept.filter(isObject)]);
  let result: unknown;
  try {
    result = work.run(world);
  } catch (error) {
    undo();
    return error;
  }
  const places = placesIn(world.root);
  if (places === null) {
    undo();
    return new TypeError('shared objects hold JSON');
  }
  // In JSON, an object that is in two places is two objects. Which one the references keep is not defined.
  const doubled = new Set<unknown>();
  for (const path of places.others) {
    const outer = path.slice(0, -1).reduce((at, name) => at[name], world.root);
    const name = path.at(-1) as string;
    for (const each of placesIn(outer[name])?.first.keys() ?? []) doubled.add(each);
    outer[name] = structuredClone(outer[name]);
  }
  world.kept = world.kept.map((each) => (doubled.has(each) ? null : each));
  return result;
}

/** Compares programs with these seeds. The servers of a program change its objects at the same time. */
export async function compare(seeds: Iterable<number>): Promise<void> {
  for (const seed of seeds) {
    const random = new Random(seed);
    const count = pickCount(random);
    const all = new SimulatedServers(count, random);
    const size = [0, 0, 0, 110][random.below(4)] as number;
    const plain: World = { root: initial(size), kept: [] };
    const names = Object.keys(plain.root) as (keyof ReturnType<typeof initial>)[];
    const worlds = all.servers.map(({ objects }): World => {
      return {
        root: Object.fromEntries(names.map((name) => [name, objects.shared(name, initial(size)[name])])),
        kept: [],
      };
    });
    for (let step = 0; step < 8; step++) {
      const info = `seed ${seed}, step ${step}`;
      const [world] = worlds as [World];
      const places = placesIn(plain.root)?.first ?? new Map();
      // With several servers, one of them could remove what another one uses.
      if (count === 1) {
        const path = [...places.values()][1 + random.below(places.size - 1)] as string[];
        for (const each of [plain, world]) each.kept.push(path.reduce((at, name) => at[name], each.root));
      }
      const expected = new Map<Work, unknown>();
      const works = Array.from({ length: count === 1 ? 1 + random.below(4) : 7 }, () => {
        const present = placesIn(plain.root)?.first;
        const usable = [...plain.kept.keys()].filter((at) => present?.has(plain.kept[at]));
        const work = new Work(random.below(1e9), usable);
        // A single server runs them in this order, so each can use what the ones before have left.
        if (count === 1) expected.set(work, runPlain(plain, work));
        return work;
      });
      const runs = await Promise.all(
        works.map(async (work, at) => {
          const place = at % count;
          return { work, ...(await all.servers[place]?.update(() => work.run(worlds[place] as World))) };
        }),
      );
      runs.sort(({ place: one }, { place: other }) => comparePlaces(one as Place, other as Place));
      for (const { work, result } of runs) {
        const wanted = expected.get(work) ?? runPlain(plain, work);
        // A circle is a TypeError for JSON.stringify, and a RangeError here.
        if (wanted instanceof Error && result instanceof Error)
          assert.equal(result === FAILURE, wanted === FAILURE, info);
        else assert.deepEqual(result, wanted, info);
      }
      await all.settled();
      for (const { root } of worlds) assert.equal(text(root), text(plain.root), info);
      const after = placesIn(plain.root)?.first ?? new Map();
      // After a checkpoint, a reference finds its object when it is used.
      world.kept.forEach(text);
      for (const [at, part] of plain.kept.entries()) {
        const path = after.get(part) as readonly string[] | undefined;
        if (path !== undefined)
          assert.equal(
            world.kept[at],
            path.reduce((outer, name) => outer[name], world.root),
            info,
          );
      }
    }
  }
}

const pickCount = (random: Random): number => [1, 1, 2, 3][random.below(4)] as number;
const comparePlaces = (one: Place, other: Place): number => one[0] - other[0] || one[1] - other[1] || one[2] - other[2];
