// Converts logs of protocol 1 in this process, and opens the result as a node would.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import fc from 'fast-check';
import type { AnyMachine } from '../../packages/client/src/define-machine.js';
import { NO_MEMBERS } from '../../src/engine/offline/recover-group.js';
import { FEATURES } from '../../src/features/index.js';
import type { Machines } from '../../src/features/machines/machines.js';
import { defineMachine, reject } from '../../src/index.js';
import { type ConversionApp, MachineConversion } from '../../src/migrations/protocol-1/conversion.js';
import { machinesOf } from '../../src/node/machines.js';
import { allMachines } from '../../src/state/all-machines.js';
import { packBatch, streamValuesIn } from '../../src/state/format/batch.js';
import type { Command } from '../../src/state/format/command.js';
import { ReplicatedState } from '../../src/state/replicated-state.js';
import { jsonDraft, type StateMachine } from '../../src/state/state-machine.js';

// biome-ignore lint/suspicious/noExplicitAny: the tests put anything into a state.
type State = any;
type Logged = Partial<Command> & { readonly command?: unknown };

let sequence = 0;
function commandOf({ command = null, ...fields }: Logged): Command {
  const id = { origin: 'test', sequence: sequence++ };
  return { id, machine: 'shop', ...jsonDraft(command), key: null, ifMaster: null, ...fields };
}

/** Returns a machine whose one command runs `fill`, and whose queries are functions of the state. */
function shopOf(fill: (state: State) => unknown, more: object = {}): AnyMachine {
  const query = (state: State, read: (state: State) => unknown) => read(state);
  const rules = { name: 'shop', initial: () => ({}), apply: (state: State) => void fill(state), query, ...more };
  return defineMachine(rules as never) as AnyMachine;
}

/** Converts a log with one instance for each command, and applies the result to a state with the machine `next`. */
async function converted(old: AnyMachine, log: readonly Logged[] = [{}], app: Partial<ConversionApp> = {}, next = old) {
  const values = log.map((each) => packBatch([commandOf(each)], 0, 0, undefined, 1));
  async function* records() {
    for (const [instance, bytes] of values.entries()) yield { instance, checksum: 0, value: { id: '', bytes } };
  }
  const { lowLevel = () => [] } = app;
  const conversion = new MachineConversion({
    ...{ definitions: [old], lowLevel, allowChangedReplay: [], stateBytesMax: Infinity, tooLarge: String },
    limitMs: 60_000,
    ...app,
  });
  const oldLog = { members: NO_MEMBERS, records: records(), last: values.length - 1, variables: new Map() };
  const group = await conversion.convert({
    name: 'main',
    snapshot: null,
    log: { ...oldLog, checkpoint: null, isOnlyOfProtocol1: false },
  });
  conversion.finish();

  const { features, own } = allMachines(FEATURES, lowLevel('main'), { defined: machinesOf(['main'], [next]).defined });
  const replicated = new ReplicatedState(NO_MEMBERS, own, { features });
  const apply = (bytes: Uint8Array) => replicated.apply(replicated.applied + 1, replicated.read(bytes));
  const added = group.valuesFrom(values.length).map(({ bytes }) => bytes);
  for (const bytes of [...values.map(group.commands()), ...added]) apply(bytes);
  return {
    group,
    added,
    replicated,
    catalog: (features.apps as Machines).catalog,
    read: (read: (state: State) => unknown) => replicated.query('shop', read, 0),
    run(command: unknown = null) {
      const execution = replicated.execute({ instance: replicated.applied + 1, timeMs: 0, wallMs: 0, changesMax: 1e6 });
      const value = packBatch([execution.record(commandOf({ command })) as Command], 0, 0, execution);
      execution.end();
      return apply(value)[0];
    },
  };
}

/** Shows types, order and holes. The views of the state aren't real Maps and Sets, so they're copied. */
function shown(state: State): string {
  const real = (value: unknown) =>
    value instanceof Map ? new Map(value) : value instanceof Set ? new Set(value) : value;
  const fields = Object.entries(state).map(([name, value]) => [name, real(value)]);
  return inspect(fields, { depth: null, maxArrayLength: null, maxStringLength: null, breakLength: Infinity });
}

test('any state arrives with its types and its order', async () => {
  const all = { withMap: true, withSet: true, withDate: true, withBigInt: true, withNullPrototype: true };
  const anything = fc.anything({ ...all, withSparseArray: true, stringUnit: 'binary', maxDepth: 3 });
  const entries = fc.array(fc.tuple(anything, anything)).map((pairs) => new Map(pairs));
  await fc.assert(
    fc.asyncProperty(fc.record({ plain: anything, entries, '#bytes': fc.uint8Array() }), async (fields) => {
      const { read } = await converted(shopOf((state) => Object.assign(state, fields)));
      assert.equal(read(shown), shown(fields));
    }),
    { numRuns: 100 },
  );
});

test('an array keeps its named members, also through later commands', async () => {
  const book = (state: State) => {
    state.balances ??= [];
    for (const account of ['ada', 4915112345678]) state.balances[account] = (state.balances[account] ?? 0) + 50;
  };
  const { read, run } = await converted(shopOf(book));
  run();
  assert.deepEqual(
    read(({ balances }) => ({ ...balances })),
    { ada: 100, 4915112345678: 100 },
  );
});

test('an object stays in all its places, and goes with the last one', async () => {
  const fill = (state: State) => {
    const [order, key, twice] = [{ lines: [1] }, { id: 1 }, new Map([[{}, 1]])];
    Object.assign(state, {
      byId: new Map<unknown, unknown>([
        ['a', order],
        [key, [order]],
      ]),
      keys: new Set([key]),
    });
    Object.assign(state, { newest: order, lines: order.lines, one: twice, other: twice });
  };
  const steps = [
    (state: State) => state.lines.push(state.one.set('x', 2).size),
    (state: State) => Object.keys(state).map((name) => delete state[name]),
  ];
  const { read, run, catalog } = await converted(
    shopOf(fill),
    [{}],
    {},
    shopOf((state) => steps.shift()?.(state)),
  );
  run();
  const seen = read(({ byId, keys, newest, other }) => [
    byId.get([...keys][0])[0] === newest,
    byId.get('a'),
    other.size,
  ]);
  assert.deepEqual(seen, [true, { lines: [1, 2] }, 2]);
  run();
  assert.equal(catalog.rowCount('shop'), 0);
});

test('a state that is a Map arrives in several values, and counts as much memory as its rows', async () => {
  const fill = (state: State) => Array.from({ length: 5000 }, (_, id) => state.set(id, { id }));
  const shop = shopOf(fill, { initial: () => new Map() });
  const { read, added, replicated } = await converted(shop);
  assert.deepEqual(
    read((state) => [state.size, [...state.keys()].at(-1), state.get(4321)]),
    [5000, 4999, { id: 4321 }],
  );
  assert.ok(added.length > 2);
  const error = await converted(shop, [{}], { stateBytesMax: 500_000 }).catch(({ message }: Error) => Number(message));
  assert.ok(Math.abs(Number(error) / replicated.stateBytes - 1) < 0.01, `${error} instead of ${replicated.stateBytes}`);
});

test('a field that initial has gained arrives', async () => {
  const next = shopOf((state) => state.waiting.add('bob'), { initial: () => ({ sold: 0, waiting: new Set() }) });
  const { read, run } = await converted(
    shopOf((state) => state.sold++, { initial: () => ({ sold: 0 }) }),
    [{}],
    {},
    next,
  );
  assert.deepEqual(run(), { applied: true, result: null });
  assert.deepEqual(
    read(({ sold, waiting }) => [sold, [...waiting]]),
    [1, ['bob']],
  );
});

class Voucher {}
const circle: State = {};
circle.next = [circle];

for (const [what, gift, reason] of [
  [
    'a class',
    new Map([['ada', { voucher: new Voucher() }]]),
    /state.gift.get\("ada"\).voucher is an instance of Voucher/,
  ],
  ['a circle', circle, /state.gift has an object that contains itself/],
  ['a member of a Map', Object.assign(new Map(), { total: 1 }), /state.gift would lose the member total of its Map/],
  ['a member of a Date', [Object.assign(new Date(0), { zone: 1 })], /would lose the member zone of its Date/],
  ['a member of bytes', Object.assign(Buffer.of(1), { type: 1 }), /state.gift would not stay as it is/],
  ['a symbol as a name', { [Symbol('mark')]: 1 }, /would lose the member Symbol\(mark\)/],
  ['a hidden member', Object.defineProperty({}, 'pin', { value: 1 }), /would lose the member pin/],
  ['a huge row', ['x'.repeat(17 * 2 ** 20)], /state.gift is larger than 16 MB/],
] as const) {
  test(`a state with ${what} is refused, unless a migrate replaces that`, async () => {
    const from = shopOf((state) => Object.assign(state, { sold: new Set([1]), gift }));
    await assert.rejects(converted(from), ({ message }: Error) => {
      assert.match(message, /^group main: rows can't hold machine shop, because .*; pass .* a version 2 whose/);
      return reason.test(message);
    });
    const upgrade = { from, migrate: (state: State) => ({ ...state, gift: 'replaced' }) };
    const { group, read } = await converted(shopOf(() => {}, { version: 2, upgrade }));
    assert.deepEqual(
      read(({ sold, gift }) => [[...sold], gift]),
      [[1], 'replaced'],
    );
    assert.match(String(group.machines[0]?.migratedBecause), reason);
  });
}

test('a state that rows can hold keeps its version, so that the deploy can still be rolled back', async () => {
  const upgrade = { from: shopOf((state) => Object.assign(state, { sold: 1 })), migrate: () => assert.fail() };
  const { replicated } = await converted(shopOf(() => {}, { version: 2, upgrade }));
  assert.equal(replicated.usedVersions.get('shop'), 1);
});

test('a migrate that keeps what rows cannot hold is told so', async () => {
  const from = shopOf((state) => Object.assign(state, { gift: new Voucher() }));
  const shop = shopOf(() => {}, { version: 2, upgrade: { from, migrate: (state: State) => state } });
  await assert.rejects(converted(shop), /Voucher.*; the migrate of version 2 must replace that/);
});

test('a migrate that throws is named', async () => {
  const from = shopOf((state) => Object.assign(state, { gift: new Voucher() }));
  const shop = shopOf(() => {}, { version: 2, upgrade: { from, migrate: () => assert.fail('a bug') } });
  await assert.rejects(converted(shop), /migrate of machine shop failed on the state of version 1 \(.*a bug\); fix it/);
});

test('an idempotency key keeps its first outcome, and a command that threw keeps its effects', async () => {
  const apply = (state: State, how: string) => {
    state.count = (state.count ?? 0) + 1;
    if (how === 'throws') throw new Error('a bug');
    return how === 'rejects' ? reject('sold out', { left: 0 }) : how === 'large' ? 'x'.repeat(1e6) : state.count;
  };
  const log = ['returns', 'throws', 'rejects', 'large', 'returns'].map((command) => ({ command, key: command }));
  const { replicated, read } = await converted(
    shopOf(() => {}, { apply }),
    log,
    { allowChangedReplay: ['shop'] },
  );
  assert.equal(
    read(({ count }) => count),
    4,
  );
  const [returns, throws, rejects, large] = log.map(({ key }) => replicated.remembered(key)?.outcome);
  assert.deepEqual(returns, { applied: true, result: 1 });
  assert.deepEqual([Object(throws).code, Object(throws).hasRun], ['machine-failed', true]);
  assert.deepEqual([Object(rejects).reason, Object(rejects).details], ['sold out', { details: { left: 0 } }]);
  assert.deepEqual(large, { applied: true, result: null, isResultKept: false });
  assert.equal(replicated.metadata.failures.get('shop')?.count, 1);
});

test('an exception that no record confirms is refused, because it could undo an acknowledged command', async () => {
  const shop = shopOf(() => assert.fail('DATABASE_URL is not set'));
  await assert.rejects(converted(shop), /shop throws at instance 0 \(DATABASE_URL is not set\).*REPLAY=shop$/);
});

test('a command or a migrate that never returns is named', async () => {
  const forever = (): never => {
    for (;;);
  };
  await assert.rejects(converted(shopOf(forever), [{}], { limitMs: 10 }), /shop at instance 0 takes more than/);
  const from = shopOf((state) => Object.assign(state, { kept: new WeakMap() }));
  const next = shopOf(() => {}, { version: 2, upgrade: { from, migrate: forever } });
  await assert.rejects(converted(next, [{}], { limitMs: 200 }), /of machine shop .*takes more than 0.2 seconds/);
});

test('events that were still waiting are appended once, in order, and timers stay', async () => {
  const apply = (_: State, id: number, { append, setTimer }: State) => {
    for (let part = 0; part < 20; part++) append('paid', `${id}.${part} ${'x'.repeat(10_000)}`);
    setTimer(`remind-${id}`, 1000, id);
  };
  const { added, replicated } = await converted(
    shopOf(() => {}, { apply }),
    [{ command: 0 }, { command: 1 }],
  );
  const events = added.flatMap((bytes) => streamValuesIn(bytes));
  assert.deepEqual(
    events.map(({ revision, bytes }) => `${revision} ${String(bytes).split(' ')[0]}`),
    Array.from({ length: 40 }, (_, at) => `${at + 1} ${Math.floor(at / 20)}.${at % 20}`),
  );
  assert.equal(replicated.appMachine('shop')?.definedTimers.size, 2);
});

test("low-level machines needn't have a snapshot, and their databases aren't touched", async () => {
  const applied: string[] = [];
  const machineOf = (name: string): StateMachine => ({ name, apply: () => ({ result: applied.push(name) }) });
  const lowLevel = () => [machineOf('plain'), { ...machineOf('stored'), checkpointInstance: () => null }];
  const log = [{ machine: 'plain', key: 'one' }, { machine: 'stored' }, { key: 'one' }, {}];
  const count = (state: State) => Object.assign(state, { count: (state.count ?? 0) + 1 });
  const { read } = await converted(shopOf(count), log, { lowLevel });
  assert.equal(
    read(({ count }) => count),
    1,
    'the key was used by another machine',
  );
  assert.deepEqual(applied, ['plain', 'plain', 'stored'], 'the conversion only ran the first, and the node ran both');
});

test('a machine that has commands in the log needs its code', async () => {
  const log = [{}, { machine: 'ledger' }];
  await assert.rejects(
    converted(
      shopOf(() => {}),
      log,
    ),
    /the log has commands of machine ledger; pass --machines FILE/,
  );
});

test('a node never skips a command of protocol 1 for a machine that is in rows', () => {
  const { features } = allMachines(FEATURES, [], { defined: machinesOf(['main'], [shopOf(() => {})]).defined });
  const replicated = new ReplicatedState(NO_MEMBERS, [], { features });
  const value = replicated.read(packBatch([commandOf({})], 0, 0, undefined, 1));
  assert.throws(() => replicated.apply(0, value), /machine shop is from defineMachine, but its state is not in rows/);
});
