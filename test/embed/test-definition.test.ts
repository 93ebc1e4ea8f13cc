// What `testMachine` finds in a result of `defineMachine`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AnyMachine, type CommandContext, defineIndex, defineMachine, reject } from 'paxmesh';
import { testMachine } from 'paxmesh/test';
import { z } from 'zod';

const good = defineMachine({ name: 'list', initial: () => [] as unknown[], apply: (list) => list.push(1) });
const withParts = (parts: Partial<AnyMachine>): AnyMachine => ({ ...good, ...parts });
const byValue = defineIndex((value: number) => [value]);

function hang(): never {
  for (;;);
}

const CORRECT: Record<string, Partial<AnyMachine>> = {
  'uses the clock and random numbers': { apply: (list) => list.push(Date.now(), Math.random()) },
  'rejects after a change': { apply: (list) => list.push(1) > 1 && reject('full') },
  'returns a copy of its state': {
    initial: () => ({ count: 0, since: new Date(0) }),
    apply: (state) => ({ ...state }),
  },
  'returns a part of its state': {
    initial: () => ({ count: 0 }),
    apply: ({ count }, wanted) => ({ count, isEnough: count >= wanted }),
  },
  'returns its state after one change': {
    initial: () => ({ isOpen: false }),
    apply: (state) => Object.assign(state, { isOpen: true }),
  },
  'returns its command': { initial: () => ({}), apply: (_state, echo) => ({ echo }) },
  'returns an array': { apply: (list, item) => [item, list.includes(item)] },
  'has many small entries': {
    initial: () => new Map(),
    apply(entries) {
      for (let at = 0; at < 1000; at++) entries.set(at, 'x'.repeat(100));
    },
  },
};

for (const [what, parts] of Object.entries(CORRECT))
  test(`testMachine accepts a definition that ${what}`, () => testMachine(withParts(parts), [1, 2]));

const CARELESS: Record<string, readonly [Partial<AnyMachine>, RegExp]> = {
  'fails when a command is repeated': [
    { apply: (list, item) => assert.ok(!list.includes(item), 'a bug') ?? list.push(item) },
    /the machine fails.*command 1 of 2 \(sent again\), 1.*a bug/s,
  ],
  'stores a class': [{ apply: (list) => list.push(/a/) }, /state\[0\] is an instance of RegExp/],
  'returns a Map': [{ apply: () => new Map() }, /Map cannot be written as JSON/],
  'returns a promise': [{ apply: (list) => Promise.resolve(list.push(1)) }, /apply is async.*before you propose/s],
  'leaves a promise behind': [{ apply: () => void Promise.resolve() }, /has started asynchronous work/],
  'appends in a callback': [
    { apply: (_list, _item, { append }: CommandContext) => queueMicrotask(() => append('s', 1)) },
    /a callback uses the state or the context/,
  ],
  hangs: [{ apply: hang }, /does too much.*takes more than a second/s],
  'returns too much': [{ apply: () => 'x'.repeat(15_000_000) }, /does too much.*too much data/s],
  'grows a row': [
    { initial: () => ({ notes: [] }), apply: ({ notes }) => notes.push('x'.repeat(40_000)) },
    /a row is too large.*command 2 of 2.*state.notes is larger than 64 KB/s,
  ],
  'has an index that fails': [
    { initial: () => new Map(), indexes: [byValue], apply: (entries, key) => entries.set(key, null).size },
    /an index fails.*keyOf of an index returned an array with null/s,
  ],
  'does not name its index': [
    {
      initial: () => new Map(Array.from({ length: 2000 }, (_, at) => [at, at])),
      apply: (entries) => byValue.first(entries),
    },
    /a lookup scans a large Map.*name its index in indexes/s,
  ],
  'has a schema that refuses a command': [{ schema: z.number().max(1) }, /does not accept.*command 2 of 2/s],
  'rejects most commands': [{ apply: () => reject('closed') }, /only 0 of 2 .* better commands.*rejects it: closed/s],
  'returns a longer array': [
    { apply: (list, item) => [...list, item] },
    /returns a new state.*command 1 of 2.*it returns \[1\]/s,
  ],
  'returns new fields': [{ initial: () => ({ last: 0 }), apply: (_state, last) => ({ last }) }, /returns a new state/],
  'returns more fields': [
    { initial: () => ({}), apply: (state, key) => ({ ...state, [key]: true }) },
    /returns a new state/,
  ],
  'has a migrate that throws': [
    { version: 2, upgrade: { from: good, migrate: (list) => list.map(() => assert.fail('a bug')) } },
    /migrate fails.*the switch to version 2.*a bug/s,
  ],
  'has a migrate that returns nothing': [
    { version: 2, upgrade: { from: good, migrate: () => undefined } },
    /migrate must return the new state/,
  ],
  'fails on the result of migrate': [
    { version: 2, upgrade: { from: good, migrate: () => ({}) } },
    /command 1 of 2 \(after the deploy\).*push is not a function/s,
  ],
};

for (const [what, [parts, message]] of Object.entries(CARELESS))
  test(`testMachine reports a definition that ${what}`, () =>
    assert.rejects(testMachine(withParts(parts), [1, 2]), message));

test('the error names the command, the mistake and the rule, and has the original one as its cause', async () => {
  const cause = new RangeError('a bug');
  const apply = (): never => {
    throw cause;
  };
  await assert.rejects(testMachine(withParts({ apply }), [{ seat: 7 }]), {
    cause,
    message: [
      'machine list: the machine fails',
      '  at:    command 1 of 1, {"seat":7}',
      '  found: RangeError: a bug',
      '  rule:  check commands with a schema, call reject for bad ones, and return JSON',
    ].join('\n'),
  });
});

test('with former, the new rules get the entries of the deployed ones, even without a new version', async () => {
  const tagged = withParts({
    apply: (list) => list.push({ tags: list.flatMap(({ tags }: { tags: string[] }) => tags.slice()) }),
  });
  await testMachine(tagged, [1, 2]);
  await assert.rejects(testMachine(tagged, [1, 2], { former: good }), /\(after the deploy\).*TypeError/s);
  await testMachine(good, [1, 2], { former: withParts({ apply: () => assert.fail('the bug that is fixed') }) });
  await assert.rejects(
    testMachine(withParts({ version: 2 }), [1], { former: good }),
    /add that definition as upgrade.from/,
  );
  await assert.rejects(testMachine(good, [1], { former: withParts({ name: 'other' }) }), /with the name list/);
  await assert.rejects(testMachine(good, []), /needs commands/);
});
