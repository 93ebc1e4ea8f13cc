import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { compareKeys } from '../../src/state/tables/compare-keys.js';
import { SortedList } from '../../src/state/tables/sorted-list.js';

const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
/** Around the surrogates, where UTF-16 and UTF-8 disagree, and long common beginnings. */
const key = fc
  .array(fc.constantFrom('a', 'b', '\u007f', '\u0080', '\ud7ff', '\ue000', '\uffff', '\u{10000}', '\u{10ffff}'), {
    maxLength: 4,
  })
  .map((characters) => characters.join(''));

test('keys are compared by their UTF-8 bytes', () => {
  const sign = Math.sign;
  fc.assert(fc.property(key, key, (a, b) => assert.equal(sign(compareKeys(a, b)), sign(byBytes(a, b)))));
  const unit = fc.oneof(fc.integer({ max: 0xd7ff, min: 0 }), fc.integer({ max: 0x10ffff, min: 0xe000 }));
  const text = fc.array(unit).map((codePoints) => String.fromCodePoint(...codePoints));
  fc.assert(fc.property(text, text, (a, b) => assert.equal(sign(compareKeys(a, b)), sign(byBytes(a, b)))));
});

test('a sorted list agrees with a sorted array', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(key, fc.boolean())), key, (steps, start) => {
      const list = new SortedList(compareKeys);
      const model = new Set<string>();
      for (const [name, isAdded] of steps) {
        if (isAdded && !model.has(name)) list.add(name);
        if (!isAdded) list.remove(name);
        if (isAdded) model.add(name);
        else model.delete(name);
      }
      const sorted = [...model].sort(byBytes);
      const position = (name: string) => byBytes(name, start);
      assert.deepEqual([...list], sorted);
      assert.deepEqual([list.size, list.first], [sorted.length, sorted[0]]);
      assert.deepEqual(
        [...list.from(position)],
        sorted.filter((name) => position(name) >= 0),
      );
    }),
  );
});

test('nothing is lost among thousands of items that are added, moved and removed', () => {
  const compare = (one: { rank: number }, other: { rank: number }) => one.rank - other.rank;
  const list = new SortedList(compare);
  const items = Array.from({ length: 20_000 }, (_, number) => ({ rank: (number * 7919) % 20_000 }));
  for (const item of items) list.add(item);
  assert.deepEqual([...list], items.toSorted(compare));
  const [kept, moved] = [items.filter((_, at) => at % 50 === 0), items.filter((_, at) => at % 50 !== 0)];
  for (const item of moved) list.replace(item, { rank: item.rank + 20_000 });
  assert.deepEqual(
    [...list.from(({ rank }) => rank - 20_000)],
    moved.map(({ rank }) => ({ rank: rank + 20_000 })).sort(compare),
  );
  for (const { rank } of moved) list.replace({ rank: rank + 20_000 }, undefined);
  assert.deepEqual([...list], kept.toSorted(compare));
});

test('an iteration continues after its last item when the list changes', () => {
  const list = new SortedList<number>((one, other) => one - other);
  for (let number = 0; number < 2000; number += 2) list.add(number);
  const seen: number[] = [];
  for (const number of list) {
    seen.push(number);
    list.remove(number);
    if (number % 10 === 0) list.add(number + 1);
    if (number % 100 === 0) list.remove(number + 2);
  }
  const expected = Array.from({ length: 2000 }, (_, number) => number).filter((number) => {
    return number % 2 === 0 ? number % 100 !== 2 : number % 10 === 1;
  });
  assert.deepEqual(seen, expected);
});
