import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type Bounds, compareIndexKeys, indexKeyOf, SORTED } from '../../packages/client/src/define-index.js';
import { defineIndex, type IndexKey } from '../../packages/client/src/index.js';

/** In ascending order. */
const PARTS = [-2, 0, 1.5, 9, 10, '', '10', '9', 'A', 'a', 'ab'];
const keys = fc.array(fc.constantFrom(...PARTS), { maxLength: 3 });
const byValue = defineIndex((value: IndexKey | null) => value);

/** Returns text that sorts as the key must. */
function textOf(key: IndexKey): string {
  return key.map((part) => PARTS.indexOf(part).toString(36)).join('');
}

function compareTexts(one: IndexKey, other: IndexKey): number {
  return Number(textOf(one) > textOf(other)) - Number(textOf(one) < textOf(other));
}

/** Keeps one index sorted, like a Map in a machine's state. */
class SortedMap extends Map<number, IndexKey | null> {
  [SORTED](keyOf: unknown, { start, isBeforeEnd, limit }: Bounds) {
    if (keyOf !== byValue.keyOf) return undefined;
    const all = [...this].flatMap(([key, value]) => (value === null ? [] : [[value, key] as const]));
    const sorted = all.sort(([one], [other]) => compareIndexKeys(one, other));
    const rest = sorted.filter(([key]) => compareIndexKeys(key, start) >= 0);
    const end = rest.findIndex(([key]) => !isBeforeEnd(key));
    return rest.slice(0, Math.min(limit, end < 0 ? rest.length : end)).map(([, key]) => key);
  }
}

test('keys of any length have one order, with numbers before strings and a prefix before its extensions', () => {
  const property = fc.property(keys, keys, (one, other) => {
    assert.equal(Math.sign(compareIndexKeys(one, other)), compareTexts(one, other));
  });
  fc.assert(property, { numRuns: 2000 });
  assert.equal(compareIndexKeys([-0], [0]), 0);
});

test('a range returns the same entries as a sorted scan, whether or not the Map is kept sorted', () => {
  const values = fc.array(fc.option(keys), { maxLength: 60, size: 'max' });
  const prefixes = fc.array(fc.constantFrom(...PARTS), { maxLength: 2 });
  const ranges = fc.record({ prefix: prefixes, from: keys, to: keys, limit: fc.nat(5) }, { requiredKeys: [] });
  const property = fc.property(values, ranges, (given, range) => {
    const { prefix = [], from = [], to, limit } = range;
    const entries = given.map((value, at) => [-at - 1, value] as const);
    const withPrefix = entries
      .flatMap(([key, value]) => (value && textOf(value).startsWith(textOf(prefix)) ? [[key, value] as const] : []))
      .sort(([, one], [, other]) => compareTexts(one, other));
    const expected = withPrefix
      .filter(([, value]) => textOf(value) >= textOf(from) && (to === undefined || textOf(value) < textOf(to)))
      .slice(0, limit);
    for (const map of [new Map<number, IndexKey | null>(entries), new SortedMap(entries)]) {
      assert.deepEqual(byValue.range(map, range), expected);
      assert.deepEqual(byValue.first(map, prefix), withPrefix[0]);
    }
  });
  fc.assert(property, { numRuns: 1000 });
});

test('an index that a sorted Map lacks scans it', () => {
  const map = new SortedMap(Array.from({ length: 100 }, (_, at) => [at, [at]]));
  assert.deepEqual(defineIndex((_: unknown, key: number) => [-key]).first(map), [99, [99]]);
});

test('invalid options throw, even if the Map is empty', () => {
  const mistakes: readonly (readonly [unknown, RegExp])[] = [
    [{ limt: 1 }, /unknown option limt; known are prefix, from, to, limit/],
    [['ada'], /the range must be an object .*, not an array/],
    [null, /the range must be an object .*, not null/],
    [{ limit: -1 }, /limit must be an integer, at least 0, not -1/],
    [{ limit: 1.5 }, /limit .* not 1.5/],
    [{ limit: Number.NaN }, /limit .* not NaN/],
    [{ limit: '10' }, /limit .* not a string/],
    [{ prefix: 'ada' }, /prefix must be an array of strings and finite numbers, not a string/],
    [{ prefix: [undefined] }, /prefix .* not an array with undefined at position 0/],
    [{ from: ['ada', new Date(0)] }, /from .* not an array with a Date at position 1/],
    [{ to: [Number.POSITIVE_INFINITY] }, /to .* not an array with Infinity at position 0/],
    [{ to: null }, /to .* not null/],
  ];
  for (const [range, message] of mistakes) assert.throws(() => byValue.range(new Map(), range as never), message);
  assert.throws(() => byValue.first(new Map(), 'ada' as never), /prefix must be an array/);
  assert.throws(() => byValue.first(new Set() as never), /an index needs a Map, not a Set/);
  assert.throws(() => defineIndex('guest' as never), /keyOf must be a function/);
});

test('an invalid result of keyOf throws an error that names the entry', () => {
  for (const result of [undefined, 'ada', 1, [true], [Number.NaN], [1n], [['a']], new Array(1), Promise.resolve([1])]) {
    const message = /^keyOf of an index returned .* for the entry "A1"; return an array .* or null/;
    assert.throws(() => byValue.range(new Map([['A1', result as never]])), { name: 'TypeError', message });
  }
});

test("an entry's key in an index doesn't change with the array that keyOf returned", () => {
  const tags = ['tea'];
  const key = indexKeyOf(byValue.keyOf, tags, 'A1');
  tags.push('wine');
  assert.deepEqual(key, ['tea']);
});
