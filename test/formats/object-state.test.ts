// What the state of a defined machine can contain.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deserialize, serialize } from 'node:v8';
import fc from 'fast-check';
import { sumOfState } from '../../src/migrations/protocol-1/object-state.js';

const sumOf = (state: unknown): number => sumOfState(state).sum;

function nested(levels: number): unknown {
  let state: unknown = null;
  for (let level = 0; level < levels; level++) state = new Map([[level, state]]);
  return state;
}

test('each state that is accepted comes back from a snapshot with the same contents and sum', () => {
  const all = { withMap: true, withSet: true, withDate: true, withBigInt: true, withTypedArray: true };
  const states = fc.anything({ ...all, withNullPrototype: true, withSparseArray: true, stringUnit: 'binary' });
  fc.assert(
    fc.property(states, (state) => {
      const { sum, values, problem } = sumOfState(state);
      // Invalid dates never count as equal.
      fc.pre(problem === null && !fc.stringify(state).includes('Date(NaN)'));
      const restored = deserialize(serialize(state));
      assert.deepEqual(restored, state);
      assert.deepEqual(sumOfState(restored), { sum, values, problem });
    }),
    { numRuns: 500 },
  );
});

test('whatever a caller can send as JSON can be saved', () => {
  const state = [JSON.parse('{"__proto__":{"a":1},"constructor":"\\ud800"}'), Buffer.from('a'), nested(999)];
  assert.equal(sumOfState(state).problem, null);
  assert.equal(sumOf(deserialize(serialize(state))), sumOf(state));
});

test('a value that a snapshot would change is named with its path', () => {
  class Account {}
  class Index extends Map {}
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const problems: readonly (readonly [unknown, string])[] = [
    [{ accounts: new Map([['ada', new Account()]]) }, 'state.accounts.get("ada") is an instance of Account;'],
    [{ list: [1, () => 1] }, 'state.list[1] is a function;'],
    [new Index(), 'state is an instance of Index;'],
    [{ names: Object.create(null) }, 'state.names has no prototype;'],
    [Object.defineProperty({}, 'total', { get: () => 1, enumerable: true }), 'state.total is a getter;'],
    [Object.create({ admin: true }), 'state had its __proto__ assigned;'],
    [cycle, 'state[0][0][0][0][0][0][0][0]… contains itself'],
  ];
  for (const [state, start] of problems) assert.equal(sumOfState(state).problem?.slice(0, start.length), start);
});

test('the sum depends on the order of entries, but not on that of properties or on sharing', () => {
  const large = () => Array.from({ length: 100 }, (_, index) => index);
  const shared = large();
  assert.deepEqual(sumOfState({ a: shared, b: shared }), sumOfState({ b: large(), a: large() }));
  const different = [{ a: 1, b: 2 }, { a: 2, b: 1 }, [1, 2], [2, 1], new Set([1, 2]), ['1', 2], [1n, 2], [0], [-0]];
  assert.equal(new Set(different.map(sumOf)).size, different.length);
});
