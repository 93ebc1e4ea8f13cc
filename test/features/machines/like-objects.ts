// The state of a machine against real objects: seeded random programs run on both, and must see the same.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { defineIndex, reject } from 'paxmesh';
import { Catalog } from '../../../src/features/machines/rows/catalog.js';
import { scripted } from './one-node.js';

// biome-ignore lint/suspicious/noExplicitAny: the programs do whatever JavaScript allows.
type Any = any;

const KEYS = [
  'a',
  'b',
  'c',
  '',
  '#',
  '#1',
  '1',
  '$',
  '__proto__',
  '\ud800',
  0,
  -0,
  1,
  2,
  1.5,
  NaN,
  1n,
  true,
  null,
  undefined,
];
const FIELDS = ['x', 'y', '7', '$', '.', '#1', 'map', 'set'];
const byCount = defineIndex((value: Any) => (value?.isItem ? [value.count % 3, value.list.length] : null));

/** Returns the contents as JSON, in which a second mention of an object is the number of its first. */
function shown(value: Any, seen = new Map<object, number>()): unknown {
  if (Object(value) !== value) return Object.is(value, -0) ? '-0' : `${typeof value} ${String(value)}`;
  if (seen.has(value)) return seen.get(value);
  seen.set(value, seen.size);
  const isIterable = value instanceof Map || value instanceof Set;
  const entries: unknown[][] = isIterable ? [...value.entries()] : Object.entries(value);
  const about = [Object.getPrototypeOf(value)?.constructor.name, value.length, value.size, value.getTime?.()];
  return [about.join(), ...entries.map((entry) => entry.map((each) => shown(each, seen)))];
}

function program(state: Any, seed: number): unknown {
  let bits = seed;
  const random = (): number => {
    bits = (Math.imul(bits, 1664525) + 1013904223) >>> 0;
    return (bits >>> 8) / 2 ** 24;
  };
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)] as Item;
  const isPlain = !(state instanceof Map || state instanceof Set);
  const find = (Type: Any): Any =>
    pick((isPlain ? Object.values(state) : [state]).filter((each) => each instanceof Type)) ?? new Type();
  const [map, set] = [() => find(Map), () => find(Set)];
  const newItem = () => ({ isItem: true, count: 0, list: [], text: 'x'.repeat(pick([0, 600])) });
  const item = (): Any =>
    pick([...map().values(), ...map().keys(), ...set()].filter((each) => each?.isItem)) ?? newItem();
  const key = () => (random() < 0.1 ? item() : pick(KEYS));
  const value = (): unknown =>
    pick<() => unknown>([
      ...[key, newItem, newItem, item, () => ({ inner: item() }), () => [item().list], () => new Date(pick([5, NaN]))],
      ...[() => Uint8Array.of(1), () => Buffer.of(2), () => new Map([[1n, new Set([item()])]])],
      ...[() => ({ $: 'shared', v: 1 }), () => Object.assign(Object.create(null), { a: item() }), () => new Array(2)],
    ])();
  const put = () => map().set(key(), value()).size;
  const whileIterating = (all: Any, add: () => unknown): unknown[] => {
    const keys = [];
    for (const each of all.keys()) {
      keys.push(each);
      if (random() < 0.3) all.delete(pick([each, key()]));
      if (random() < 0.3) add();
      if (random() < 0.02) all.clear();
    }
    return keys;
  };
  const everywhere: (() => unknown)[] = [
    ...[put, put, put, put, () => map().get(key()), () => map().has(key()), () => map().delete(key())],
    ...[
      () => set().add(key()).size,
      () => set().add(key()).size,
      () => set().delete(key()),
      () => [...set().entries()],
    ],
    ...[
      () => item().count++,
      () => item().list.push(pick(KEYS)),
      () => item().list.shift(),
      () => Object.assign(item().list, { [pick(['ada', 4915112345678])]: pick(KEYS) }),
      () => Object.is(item(), item()),
    ],
    ...[() => Object.assign(item(), { list: item().list }), () => Object.assign(item(), { text: `${item().text}!` })],
    ...[() => byCount.range(map(), pick([{}, { prefix: [0] }, { from: [1], limit: 2 }])), () => inspect(set().size)],
    () => [...map().values()].find((each) => each instanceof Date)?.setTime(pick([6, 7])),
    () => [...map().values()].find((each) => each instanceof Uint8Array)?.fill(pick([6, 7])),
    () => (random() < 0.2 ? pick([map, set])().clear() : null),
    () => [map()].map((all) => whileIterating(all, () => all.set(key(), value()))),
    () => [set()].map((all) => whileIterating(all, () => all.add(key()))),
  ];
  const assign = (next: () => unknown) => () => void Object.assign(state, { [pick(FIELDS)]: next() });
  const inFields: (() => unknown)[] = [
    ...[
      assign(value),
      assign(() => new Set(set())),
      assign(() => new Map()),
      assign(() => pick([map, value, value])()),
    ],
    assign(() => new Map([...map()].filter(() => random() < 0.8).sort(() => (random() < 0.1 ? -1 : 1)) as never)),
    assign(() => ({ nested: set() })),
    ...[() => delete state[pick(FIELDS)], () => [pick(FIELDS) in state, 'toString' in state, Object.keys(state)]],
    () => {
      const [one, other] = [pick(FIELDS), pick(FIELDS)];
      [state[one], state[other]] = [state[other], state[one]];
    },
  ];
  const steps = isPlain ? [...everywhere, ...inFields] : everywhere;
  return Array.from({ length: 1 + Math.floor(random() * 6) }, () => shown(pick(steps)()));
}

const STATES = {
  'a Map': [() => new Map([['first', 1]]), [byCount]],
  'a Set': [() => new Set(['z', 'a']), []],
  'an object': [() => ({ map: new Map([['b', 1]]), set: new Set([3, 1]), x: 0 }), { map: [byCount] }],
} as const;

/** Adds a test for each kind of state, which runs this many programs on it. */
export function testLikeObjects(programs: number): void {
  for (const [kind, [initial, indexes]] of Object.entries(STATES)) {
    test(`a state that is ${kind} behaves like a real one, and a rejected command leaves nothing`, async (t) => {
      const { apply, read } = await scripted(t, initial, { indexes });
      const real = initial();
      const { mock } = t.mock.method(Catalog.prototype, 'setHead');
      for (let seed = 1; seed <= programs; seed += 10) {
        // Commands that arrive together share their time limit and their overlays.
        const seeds = Array.from({ length: 10 }, (_, at) => Math.imul(seed + at, 0x9e3779b1) >>> 0);
        const isRejected = (each: number) => each % 7 === 0;
        const run = (each: number) => (state: object) => [program(state, each), isRejected(each) && reject('undo')][0];
        const answers = await Promise.all(seeds.map((each) => apply(run(each)).catch((error) => error.message)));
        const expected = seeds.map((each) => (isRejected(each) ? 'undo' : program(real, each)));
        assert.deepEqual(answers, expected, `from seed ${seed}`);
        assert.deepEqual(await read((state) => shown(state)), shown(real), `after seed ${seed}`);
      }
      await apply((state) => (state.clear ? state.clear() : Object.keys(state).map((name) => delete state[name])));
      const catalog = mock.calls[0]?.this as Catalog;
      assert.equal(catalog.rowCount('m'), kind === 'an object' ? 0 : 1, 'no row is left behind');
    });
  }
}
