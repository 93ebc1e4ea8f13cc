// Reading and repairing the rows of a machine on one node.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { defineMachine } from 'paxmesh';
import type { PaxmeshOptions } from '../../../src/index.js';
import { eventually } from '../../cluster/node-process.js';
import { host } from '../../embed/hosts.js';
import { machineOf } from '../../function-machine.js';
import { Admin } from './admin.js';
import type { Script } from './one-node.js';

async function start(initial: () => object, options: Partial<PaxmeshOptions> = {}, headers = {}) {
  const scripts: Script[] = [];
  const run = (state: object, at: number, context: unknown) => scripts[at]?.(state, context as never) as null;
  const idOf = (script: Script): number => scripts.push(script) - 1;
  const machines = [defineMachine({ name: 'shop', initial, apply: run, query: run }), machineOf('low', 0, () => 1)];
  const app = await host({ machines, ...options }, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const admin = new Admin(url, 'shop', headers);
  const apply = (script: Script) => admin.propose(idOf((state, context) => void script(state, context)));
  await apply(() => null);
  return { admin, app, apply, idOf, url, read: (script: Script) => admin.query(idOf(script)) };
}

const whole = (value: unknown): string => inspect(value, { depth: null, maxArrayLength: null });

test('every key and value is printed in a form that put turns into the same one', async () => {
  const { admin, apply, read } = await start(() => ({ all: new Map(), tags: new Set() }));
  let deep: unknown = 1;
  for (let level = 0; level < 900; level++) deep = new Map([[level, deep]]);
  const values = [
    ...[Number.NaN, -0, -Infinity, 2 ** 60, 1e300, 0.1, -(2n ** 70n), undefined, null, '\ud800', deep],
    ...[new Date(5), new Date(-8e15), new Date(Number.NaN), Buffer.from('é'), Uint8Array.of(0, 255)],
    new Map<unknown, unknown>([[new Date(0), new Set([undefined, 1n])]]),
    { $: 'Date', v: { $: 1 } },
    JSON.parse('{"__proto__":{"b":1},"2":1,"a":[]}'),
    Object.assign(Object.create(null), { a: 1 }),
    Object.assign(new Array(4), { 2: 'x' }),
  ];
  const keys = ['a', '7', 'true', '', 'a b', '"q"', '#x', '-a', '{', '\n\u202e', '\udc00', '12345678901234567890'];
  const others = [7, -1.5, 2 ** 60, true, null, undefined, Number.NaN, 7n, { id: 1 }, new Date(1)];
  await apply(({ all, tags }) => {
    for (const [at, key] of [...others, ...keys].entries()) all.set(key, values[at]);
    for (const key of [1n, 'vip']) tags.add(key);
  });
  const state = () => read(({ all, tags }) => whole([[...all].filter(([, value]) => !value?.has?.(899)), [...tags]]));
  const before = await state();
  for (const field of ['all', 'tags']) {
    const rows = await admin.all('rows', { field, limit: 5 });
    assert.equal(rows.length, field === 'all' ? keys.length + others.length : 2);
    for (const { key, value, etag = '' } of rows)
      await admin.put(field, key, JSON.stringify(value), { 'if-match': etag });
    assert.equal(JSON.stringify(await admin.all('rows', { field })), JSON.stringify(rows));
    for (const { key } of rows) await admin.delete(field, key);
    assert.deepEqual(await admin.all('rows', { field }), []);
    for (const { key, value } of rows) await admin.put(field, key, JSON.stringify(value));
    assert.equal(JSON.stringify(await admin.all('rows', { field })), JSON.stringify(rows));
  }
  assert.equal(await state(), before);
});

test('a repair keeps shared objects shared, and frees them with their last holder', async () => {
  const { admin, apply, read } = await start(() => ({ byId: new Map(), queue: [] }));
  const empty = (await admin.listed()).rows;
  await apply(({ byId, queue }) => {
    for (const id of ['a', 'b']) queue.push(byId.set(id, { id }).get(id));
  });
  const [a, b] = (await admin.all('rows', { field: 'byId' })).map(({ value }) => value as object);
  await admin.put('byId', 'a', JSON.stringify({ ...a, v: { id: 'fixed' } }));
  assert.deepEqual(await read(({ byId, queue }) => [queue[0], queue[0] === byId.get('a')]), [{ id: 'fixed' }, true]);
  await assert.rejects(admin.put('byId', 'c', JSON.stringify({ ...b, v: { id: 'other' } })), /has other contents/);
  await assert.rejects(
    admin.put('byId', 'a', JSON.stringify({ ...a, v: [{ ...a, v: undefined }] })),
    /contains itself/,
  );
  await admin.put('byId', 'b', JSON.stringify({ ...b, v: [{ ...a, v: undefined }] }));
  await assert.rejects(
    admin.put('byId', 'a', JSON.stringify({ ...a, v: [{ ...b, v: undefined }] })),
    /contains itself/,
  );
  await admin.put('queue', null, '[]');
  await admin.delete('byId', 'a');
  assert.deepEqual(await read(({ byId }) => byId.get('b')), [{ id: 'fixed' }]);
  await admin.put('byId', null, '{"$":"Map","v":[]}');
  assert.equal((await admin.listed()).rows, empty);
});

test('a field without shared objects is dropped in one commit, even if other fields have some', async () => {
  const { admin, apply } = await start(() => ({ pair: [] }));
  await apply((state) => Object.assign(state, { pair: Array(2).fill({}), old: new Map([['a', {}]]) }));
  await admin.drop('old');
  const { items } = await admin.send('GET /instances', { from: 0, machines: '$machines' });
  assert.deepEqual(JSON.stringify(items).match(/"op":"\w+"/g), ['"op":"drop"']);
  assert.deepEqual(
    (await admin.all('rows')).map(({ key }) => key),
    ['pair'],
  );
});

test('a mistake changes nothing, and its message names the cause', async () => {
  const { admin, url } = await start(() => ({ sold: 1, users: new Map([['7', 1]]), tags: new Set() }));
  const state = async () => [await admin.all('rows'), await admin.all('rows', { field: 'users' })];
  const before = await state();
  const values = {
    '': /the value is not/,
    ada: /a string needs double quotes/,
    '12345678901234567890': /more digits.*bigint/,
    '{"a":[{"$":"date","v":1}]}': /value\.a\[0\]\.\$ must be one of Date/,
    '{"$":"MapRows","v":1}': /must be one of/,
    '{"$":"patch","v":[]}': /must be one of/,
    '{"$":"Date","v":"2027-02-30T00:00:00Z"}': /does not exist/,
    '{"$":"Date","v":"tomorrow"}': /must be a time/,
    '{"$":"Date","value":1}': /each member of the Date/,
    '{"$":"bigint","v":"1.5"}': /digits/,
    '{"$":"number","v":"ten"}': /number in a string/,
    '{"$":"Buffer","v":"%"}': /base64/,
    '{"$":"Map","v":["a",1]}': /\[key, value\]/,
    '{"$":"Sparse","v":{"5":1,"length":2}}': /above the highest index/,
    '{"$":"shared","id":9}': /no shared object 9/,
    '{"$":"shared","id":9,"v":1}': /contents of an object/,
    [`${'['.repeat(1500)}${']'.repeat(1500)}`]: /more than 1000 levels/,
  };
  for (const [json, message] of Object.entries(values))
    await assert.rejects(admin.put('sold', null, json), { message, outcome: 'none' }, json.slice(0, 40));
  const mistakes: readonly [() => Promise<unknown>, RegExp][] = [
    [() => admin.put('user', 'a', '1'), /no field user \(did you mean users\?\)/],
    [() => admin.put('sodl', null, '1'), /did you mean sold\?.*create=true/],
    [() => admin.put('users', null, '"ada"'), /is a Map with entries; name the key/],
    [() => admin.put('users', '7', '2'), /write "7" with its quotes/],
    [() => admin.put('users', '{"a"', '2'), /the key is not/],
    [() => admin.put('users', '"7"', '2', { 'if-match': '"0-1"' }), /has changed since/],
    [() => admin.put('sold', 'a', '1'), /single value/],
    [() => admin.put('tags', 'a', '1'), /must be true/],
    [() => admin.delete('users', '7'), /no key 7 \(did you mean "7"\?\)/],
    [() => admin.all('rows', { field: 'users', after: 'x' }), /after must be/],
    [() => admin.all('timers', { after: 'x' }), /after must be/],
    [() => admin.drop('usres'), /did you mean users/],
    [() => admin.drop('users'), /the code on a still declares the field users/],
    [() => admin.drop(), /the code on a still declares machine shop/],
    [() => new Admin(url, 'shpo').drop(), /no machine shpo \(did you mean shop\?\)/],
    [() => new Admin(url, 'low').all('rows'), /low-level machine/],
  ];
  for (const [request, message] of mistakes) await assert.rejects(request, { message, outcome: 'none' });
  assert.deepEqual(await state(), before);
  assert.equal((await admin.listed()).failures, 0);
});

test('a state that is itself a Map is the field .', async () => {
  const { admin, read } = await start(() => new Map([['a', 1]]));
  await admin.put('.', 'b', '2');
  await admin.delete('.', 'a');
  assert.deepEqual(await read((state) => [...state]), [['b', 2]]);
  await assert.rejects(admin.put('b', null, '1', {}, { create: true }), /its whole state is the field \./);
  await assert.rejects(admin.drop('.'), /drop the machine instead/);
});

test('only admins see rows, a watch sees a repair, and the log does not show it', async () => {
  const tokens = 'ops:admin:a-token-for-the-admin,app:write:a-token-for-the-writer';
  const bearer = (who: string) => ({ authorization: `Bearer a-token-for-the-${who}` });
  const { admin, app, idOf, url } = await start(
    () => ({ pin: 0, all: new Set() }),
    { tokens, insecure: false },
    bearer('admin'),
  );
  const writer = new Admin(url, 'shop', bearer('writer'));
  const repair = { machine: '$machines', value: { op: 'drop', machine: 'shop' } };
  for (const request of [
    ...[() => writer.listed(), () => writer.all('rows'), () => writer.all('timers'), () => writer.drop('pin')],
    ...[() => writer.put('pin', null, '1'), () => writer.delete('all', 'a')],
    () => writer.propose(repair.value, { 'paxmesh-machine': repair.machine }),
  ])
    await assert.rejects(request, { code: 'forbidden' });
  const watch = app.paxmesh
    .machine('shop')
    .watch(idOf(({ pin }) => pin))
    [Symbol.asyncIterator]();
  assert.equal((await watch.next()).value, 0);
  await admin.put('pin', null, '"private"');
  assert.equal((await watch.next()).value, 'private');
  await watch.return?.();
  await admin.put('all', 'private', 'true');
  await assert.rejects(admin.delete('all', 'private-too'), { code: 'key-not-found' });
  const log = JSON.stringify(await writer.send('GET /instances', { from: 0, all: true, machines: '$machines' }));
  assert.match(log, /"op":"put","machine":"shop"/);
  assert.doesNotMatch(log, /private/);
});

test('a search covers a large Map in several pages, unless the Map is replaced in between', async () => {
  const { admin, apply } = await start(() => ({ all: new Map() }));
  for (let round = 0; round < 3; round++)
    await apply(({ all }) => Array.from({ length: 10_000 }, () => all.set(all.size, 'x'.repeat(10))));
  const search = { field: 'all', prefix: '2999', preview: 3 };
  const first = await admin.send('GET /machines/shop/rows', search);
  assert.deepEqual([first.size, first.searched < first.size, first.items[0].preview], [30_000, true, '"xx']);
  const keys = (await admin.all('rows', search)).map(({ key }) => key);
  assert.deepEqual(keys, ['2999', ...Array.from({ length: 10 }, (_, digit) => `2999${digit}`)]);
  await apply(({ all }) => all.clear());
  await assert.rejects(admin.all('rows', { ...search, after: first.next }), /replaced since the last page/);
});

test('timers are listed in the order in which they are due, and the failing ones also by themselves', async () => {
  const { admin, apply, idOf } = await start(() => ({}));
  const bug = idOf(() => assert.fail('a bug'));
  await apply((_, { setTimer, wallMs }) => {
    for (const hours of [3, 1, 5]) setTimer(`in ${hours}`, hours * 3_600_000, 0);
    for (const hours of [4, 2]) setTimer(`in ${hours}`, new Date(wallMs + hours * 3_600_000), 0);
    setTimer('bug', 0, bug);
  });
  type Timer = { name: string; command: unknown; failures: number };
  await eventually('the timer has failed', async () => (await admin.listed()).failingTimers > 0);
  const failing = await admin.all<Timer>('timers', { failing: true });
  assert.deepEqual(
    failing.map(({ name, command, failures }) => [name, command, failures > 0]),
    [['bug', bug, true]],
  );
  const names = (await admin.all<Timer>('timers', { limit: 2 })).map(({ name }) => name);
  assert.deepEqual(names, ['bug', 'in 1', 'in 2', 'in 3', 'in 4', 'in 5']);
  const { timers, failingTimers, lastFailure } = await admin.listed();
  assert.deepEqual([timers, failingTimers, lastFailure.isTimer], [6, 1, true]);
});
