// Mistakes in a machine's code cost one request, and say what to do.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { inspect } from 'node:util';
import { type CommandContext, defineIndex } from 'paxmesh';
import { type Script, scripted } from './one-node.js';

const initial = () => ({ count: 0, users: new Map([['ada', { tags: ['b', 'a'], at: new Date(1) }]]) });
const failed = (message: RegExp, code = 'machine-failed') => ({ code, message });

test('an error undoes the changes, the events and the timers of its command', async (t) => {
  const { apply, read, node, idOf } = await scripted(t, initial);
  const fails = apply((state, { append, setTimer }) => {
    state.count++;
    state.users.get('ada').tags.push('c');
    append('out', 1);
    setTimer(
      't',
      1,
      idOf((later) => later.count++),
    );
    throw new Error('a bug');
  });
  await assert.rejects(fails, { code: 'machine-failed', outcome: 'none' });
  await node.advance(1000);
  assert.deepEqual(await read(({ count, users }) => [count, users.get('ada').tags]), [0, ['b', 'a']]);
  assert.equal((await node.stream('out').append(2)).revision, 1);
});

test('an endless loop is refused, and the commands around it are applied', async (t) => {
  const { apply, read } = await scripted(t, initial);
  const loop: Script = ({ users }) => {
    for (let at = 0; ; at++) users.set(`u${at % 100}`, {});
  };
  const increment: Script = (state) => ++state.count;
  const answers = await Promise.all(
    [increment, loop, increment].map((each) => apply(each).catch((error) => error.code)),
  );
  assert.deepEqual(answers, [1, 'too-much-work', 2]);
  await assert.rejects(
    read(() => /^(a+)+$/.test(`${'a'.repeat(60)}b`)),
    failed(/query of machine m takes more/, 'too-much-work'),
  );
  assert.equal(await read(({ users }) => users.size), 1);
});

test('a command that is interrupted without having had the CPU runs again', async (t) => {
  const { apply } = await scripted(t, initial);
  let pauses = 2;
  const paused: Script = (state) => {
    state.count++;
    if (pauses-- > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    return state.count;
  };
  assert.equal(await apply(paused), 1);
});

test('a promise that apply leaves behind fails the command, and its rejection ends nothing', async (t) => {
  const { apply, read } = await scripted(t, initial);
  const later = async (state: { count: number }): Promise<void> => {
    await turn();
    state.count = 7;
    throw new Error('nobody waits for this');
  };
  await assert.rejects(
    apply((state) => void later(state)),
    failed(/apply has started asynchronous work/),
  );
  await turn();
  assert.equal(await read(({ count }) => count), 0);
});

test('a state or a context that is kept has no effect from a callback, and fails a later command', async (t) => {
  const { apply, read, node } = await scripted(t, initial);
  let kept: [ReturnType<typeof initial>, CommandContext] | undefined;
  await apply((state, context) => {
    kept = [state, context];
  });
  const [state, { append }] = kept ?? assert.fail();
  state.users.delete('ada');
  append('out', 1);
  await assert.rejects(
    apply(() => state.count++),
    failed(/don't keep them in a variable/),
  );
  assert.equal(await read(({ users }) => users.size), 1);
  assert.equal((await node.stream('out').append(2)).revision, 1);
});

test("what a row can't hold fails the command, with its place", async (t) => {
  const { apply } = await scripted(t, initial);
  const circle: Record<string, unknown> = {};
  circle['self'] = circle;
  const cases: [Script, RegExp][] = [
    [
      ({ users }) => void users.get('ada').tags.push(new URL('a:b')),
      /state\.users\.get\("ada"\)\.tags\[2\] is an instance of URL/,
    ],
    [(state) => void Object.assign(state, { next: { run() {} } }), /state\.next\.run is a function/],
    [({ users }) => void users.set('bob', circle), /state\.users\.get\("bob"\) has an object that contains itself/],
    [({ users }) => void users.set('bob', { users }), /state\.users.* contains itself/],
    [(state) => void state.users.set('bob', { state }), /contains itself/],
    [({ users }) => void users.set(Symbol('key'), 1), /a key is a symbol/],
    [({ users }) => users, /result must be JSON, but an instance of Map/],
    [({ users }) => structuredClone(users).size, /copy a Map or a Set of the state with new Map/],
    [(state) => structuredClone(state).count, /and the state itself field by field/],
    [({ users }) => Map.prototype.has.call(users, 'ada'), /with new Map or new Set first/],
  ];
  for (const [script, message] of cases) await assert.rejects(apply(script), failed(message));
});

test('a query that changes the state fails, wherever the change is', async (t) => {
  const { apply, read } = await scripted(t, initial);
  const changes: Script[] = [
    (state) => state.count++,
    ({ users }) => users.delete('ada'),
    ({ users }) => users.get('ada').tags.sort(),
    ({ users }) => users.get('ada').at.setTime(2),
  ];
  for (const isUsed of [false, true]) {
    if (isUsed) await apply(() => null);
    for (const change of changes) await assert.rejects(read(change), failed(/a query must not change/));
  }
  assert.equal(await read((state) => inspect(state, { depth: 9 })), inspect(initial(), { depth: 9 }));
});

test('a command is limited by what it writes, but clearing a large Map or changing a large row writes little', async (t) => {
  const { apply, read } = await scripted(t, () => ({ map: new Map(), list: [] }));
  const text = 'x'.repeat(10_000);
  const fill =
    (count: number): Script =>
    ({ map, list }) => {
      for (let at = 0; at < count; at++) map.set(map.size, list[list.push(text) - 1]);
    };
  await assert.rejects(apply(fill(1000)), failed(/too much data/, 'too-much-work'));
  for (let round = 0; round < 5; round++) await apply(fill(500));
  await apply(({ map, list }) => void [map.clear(), list.shift(), list.push('last')]);
  assert.deepEqual(await read(({ map, list }) => [map.size, list.length, list.at(-1)]), [0, 2500, 'last']);
});

test('initial can be larger than what a command can write', async (t) => {
  const { apply } = await scripted(
    t,
    () => new Map(Array.from({ length: 100_000 }, (_, at) => [`seat-${at}`, 'free'])),
  );
  assert.equal(await apply((seats) => seats.set('seat-7', 'ada').size), 100_000);
});

test('a command fails if an index fails on an entry that it stores', async (t) => {
  const byTag = defineIndex((user: { tags: string[] }) => {
    while (user.tags[0] === 'endless');
    return [user.tags[0] as string];
  });
  const { apply, read } = await scripted(t, initial, { indexes: { users: [byTag] } });
  const refusals: [Script, string][] = [
    [({ users }) => users.set('bob', {}).size, 'machine-failed'],
    [({ users }) => users.get('ada').tags.splice(0), 'machine-failed'],
    [(state) => void Object.assign(state, { users: new Map([['bob', { tags: [Number.NaN] }]]) }), 'machine-failed'],
    [({ users }) => users.set('bob', { tags: ['endless'] }).size, 'too-much-work'],
  ];
  for (const [script, code] of refusals) await assert.rejects(apply(script), { code });
  await apply(({ users }) => users.set('bob', { tags: users.get('ada').tags }).size);
  assert.deepEqual(await read(({ users }) => byTag.range(users, {}).map(([name]) => name)), ['ada', 'bob']);
});

test('an index that fails on an existing entry only fails its lookups', async (t) => {
  const byTag = defineIndex((user: { tags: string[] }) => [user.tags[0] as string]);
  const withBob = () => ({ users: new Map<string, object>([...initial().users, ['bob', {}]]) });
  const { apply, read } = await scripted(t, withBob, { indexes: { users: [byTag] } });
  assert.equal(await apply(({ users }) => users.size), 2);
  await turn();
  await assert.rejects(
    read(({ users }) => byTag.first(users, ['b'])),
    { code: 'machine-failed', outcome: 'none', message: /an index has failed on state.users.get\("bob"\); repair/ },
  );
  await apply(({ users }) => users.delete('bob'));
  assert.equal(await read(({ users }) => byTag.first(users, ['b'])?.[0]), 'ada');
});
