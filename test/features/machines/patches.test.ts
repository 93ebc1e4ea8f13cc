import assert from 'node:assert/strict';
import { test } from 'node:test';
import { patched, patchOf } from '../../../src/features/machines/rows/patches.js';
import type { Stored } from '../../../src/features/machines/rows/stored-value.js';

const numbers = (length: number, from = 0) => Array.from({ length }, (_, at) => from + at);
const throughJson = (former: Stored, next: Stored): Stored => JSON.parse(JSON.stringify(patchOf(former, next)));

test('a small change of a large value gives a small patch', () => {
  const [list, text] = [numbers(10_000), 'x'.repeat(100_000)];
  const byName = Object.fromEntries(list.map((n) => [`n${n}`, n % 3]));
  const { n5000: _, ...without } = byName;
  const pairs: [Stored, Stored][] = [
    [list, numbers(10_000, 1)],
    [list, [-1, ...list.with(5000, 7)]],
    [
      { sold: 1, seats: { $: 'Set', v: list } },
      { sold: 2, seats: { $: 'Set', v: [...list, -1] } },
    ],
    [byName, { ...without, n7: 2, added: 1 }],
    [`${text}a${text}`, `${text}😀${text}`],
  ];
  for (const [former, next] of pairs) {
    const patch = throughJson(former, next);
    assert.ok(JSON.stringify(patch).length < 200, JSON.stringify(patch).slice(0, 300));
    assert.equal(JSON.stringify(patched(former, patch)), JSON.stringify(next));
  }
});

test('a patch turns any value into any other, with the order of its members', () => {
  let bits = 1;
  const below = (end: number): number => {
    bits = (Math.imul(bits, 1664525) + 1013904223) >>> 0;
    return (bits >>> 8) % end;
  };
  const random = (depth: number): Stored => {
    const items = () => Array.from({ length: below(depth === 0 ? 200 : 12) }, () => random(depth + 1));
    const kind = below(depth < 2 ? 6 : 4);
    if (kind < 4) return [null, below(3), 'ab'.repeat(below(3) ** 9), below(2) === 0][kind] as Stored;
    return kind === 4
      ? items()
      : Object.fromEntries(
          items().map((item) => [['__proto__', '1', `k${below(99)}`][below(9)] ?? `k${below(99)}`, item]),
        );
  };
  const edited = (value: Stored): Stored => {
    if (typeof value === 'string') return value.slice(below(3)) + 'c'.repeat(below(2));
    if (typeof value !== 'object' || value === null) return random(2);
    const entries = Object.entries(value).flatMap((entry): [string, Stored][] => {
      return (
        ([[], [[entry[0], edited(entry[1])]], [entry, [`k${below(99)}`, random(1)]]][below(20)] as never) ?? [entry]
      );
    });
    return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
  };
  let patches = 0;
  for (let round = 0; round < 1000; round++) {
    const former = random(0);
    const next = round % 10 === 0 ? random(0) : edited(former);
    const patch = throughJson(former, next);
    patches += Number(Object(patch).$ === 'patch');
    assert.equal(JSON.stringify(patched(former, patch)), JSON.stringify(next), `round ${round}`);
  }
  assert.ok(patches > 100, `${patches} were patches`);
});
