import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine } from '../../packages/client/src/index.js';

test('defineMachine refuses async functions and generators, and says what to do', () => {
  const good = { name: 'seats', initial: () => ({}), apply: () => 1 };
  const waiting = async () => 1;
  const mistakes: readonly (readonly [object, RegExp])[] = [
    [{ apply: waiting }, /^apply of machine seats is async; remove async, and do the I\/O before you propose/],
    [{ apply: { good: () => 1, book: waiting.bind(null) } }, /^apply\.book of machine seats is async/],
    [{ query: waiting }, /^query of machine seats is async/],
    [{ query: { guest: waiting } }, /^query\.guest of machine seats is async/],
    [{ initial: waiting }, /^initial of machine seats is async/],
    [
      { version: 2, upgrade: { from: defineMachine(good), migrate: waiting } },
      /^upgrade\.migrate of machine seats is async/,
    ],
    [{ *apply() {} }, /^apply of machine seats is a generator; use a plain function/],
    [{ async *query() {} }, /^query of machine seats is a generator/],
  ];
  for (const [mistake, message] of mistakes)
    assert.throws(() => defineMachine({ ...good, ...mistake }), { name: 'TypeError', message });
});
