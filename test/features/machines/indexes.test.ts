// What indexes cost, and what happens while one is built or fails. index-model.test.ts checks their answers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineIndex, defineMachine } from 'paxmesh';
import { MachineIndexes } from '../../../src/features/machines/indexes/machine-indexes.js';
import { interrupter } from '../../../src/features/machines/time-limit.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { scripted } from './one-node.js';
import { threeNodes } from './three-nodes.js';

type User = { email: string; age: number };

const byEmail = defineIndex(({ email }: User) => {
  while (email === 'endless');
  return [email.toLowerCase()];
});
let calls = 0;
const byAge = defineIndex(({ age }: User) => {
  calls += 1;
  return [age];
});
const initial = () => ({ users: new Map<number, User>() });
const userOf = (id: number): User => ({ email: `u${id}@example.com`, age: id % 90 });

function appWith(...indexes: object[]) {
  return defineMachine({
    name: 'm',
    initial,
    indexes: { users: indexes as never[] },
    apply: {
      fill({ users }, { from, count }: { from?: number; count: number }) {
        for (let id = from ?? users.size, end = id + count; id < end; id++) users.set(id, userOf(id));
      },
      signUp({ users }, { from, to }: { from: number; to: number }) {
        for (let id = from; id < to; id++)
          if (!byEmail.first(users, [userOf(id).email])) users.set(users.size, userOf(id));
        return users.size;
      },
      dropYoungest({ users }, { count }: { count: number }) {
        for (let left = count; left > 0; left--) users.delete(byAge.first(users)?.[0] ?? -1);
        return [...users.keys()];
      },
      delete: ({ users }, { id }: { id: number }) => users.delete(id),
      put: ({ users }, { id, email }: { id: number; email: string }) => void users.set(id, { email, age: 0 }),
      find({ users }, { email }: { email: string }) {
        try {
          return byEmail.first(users, [email])?.[0] ?? null;
        } catch {
          return 'caught';
        }
      },
    },
    query: {
      email: ({ users }, { email }: { email: string }) => byEmail.first(users, [email])?.[0] ?? null,
      age: ({ users }, { age }: { age: number }) => byAge.first(users, [age])?.[0] ?? null,
    },
  });
}

test('one command can look up and add thousands of rows, or remove them in the order of an index', async () => {
  const { propose } = await threeNodes(appWith(byEmail, byAge), { nodes: ['a'], valueBytesMax: 2 ** 20 });
  assert.equal(await propose({ type: 'signUp', from: 0, to: 3000 }), 3000);
  assert.equal(await propose({ type: 'signUp', from: 1500, to: 4500 }), 4500);
  calls = 0;
  assert.deepEqual(await propose({ type: 'dropYoungest', count: 4499 }), [4499]);
  assert.ok(calls < 2 * 4500, `keyOf was called ${calls} times`);
});

test('commands and queries wait for the first build of their index, and other writes do not', async (t) => {
  const { cluster, deploy, propose, read, submit } = await threeNodes(appWith(), {
    nodes: ['a'],
    valueBytesMax: 2 ** 20,
  });
  for (let part = 0; part < 10; part++) await propose({ type: 'fill', count: 4000 });
  await cluster.result(cluster.group('a').checkpoints.take());
  const stalled = t.mock.method(MachineIndexes.prototype, 'update', () => false);
  await deploy([appWith(byEmail)]);
  const withoutIndex = cluster.node('a').memory.stateBytes;

  const email = userOf(39_999).email;
  const { machines, proposals } = cluster.group('a');
  const waiting = [submit({ type: 'find', email }), machines.query('m', { type: 'email', email })] as const;
  const early = machines.query('m', { type: 'email', email }, { timeoutMs: 100 });
  await assert.rejects(cluster.result(early), { code: 'catching-up', message: /still building an index of machine m/ });
  await cluster.result(proposals.submit({ machine: 'log', ...jsonDraft('meanwhile') }));
  stalled.mock.restore();
  assert.equal(await read({ type: 'email', email }), 39_999);
  const [{ result }, { answer }] = await cluster.result(Promise.all(waiting));
  assert.deepEqual([result, answer], [39_999, 39_999]);
  assert.ok(cluster.node('a').memory.stateBytes > withoutIndex + 40_000 * 100, 'the index counts as memory');
});

for (const [fault, email] of [
  ['throws', null],
  ['hangs', 'endless'],
] as const) {
  test(`if keyOf ${fault} for a row, only the lookups in its index fail, and name the row until it is repaired`, async () => {
    const { activity, deploy, propose, read } = await threeNodes(appWith(byAge), {
      nodes: ['a'],
      machineHooks: { interrupter },
    });
    await propose({ type: 'fill', count: 20 });
    await propose({ type: 'put', id: 7, email });
    await deploy([appWith(byEmail, byAge)]);
    const failure = {
      code: 'machine-failed',
      message: /an index has failed on state.users.get\(7\); repair that entry/,
    };
    await assert.rejects(read({ type: 'email', email: userOf(3).email }), failure);
    assert.equal(await read({ type: 'age', age: 19 }), 19);
    assert.deepEqual(activity()?.failedIndexes, ['users']);
    await propose({ type: 'put', id: 7, email: 'Ada' });
    assert.equal(activity()?.failedIndexes, undefined);
    assert.equal(await read({ type: 'email', email: 'ada' }), 7);
    assert.equal(await read({ type: 'email', email: userOf(19).email }), 19);
  });
}

test('a new index that would exceed the memory by far is not built until it fits', async () => {
  const options = { nodes: ['a'], stateBytesMax: { a: 1e9 } };
  const { cluster, deploy, propose, read } = await threeNodes(appWith(), options);
  for (let part = 0; part < 6; part++) await propose({ type: 'fill', count: 500 });
  await cluster.result(cluster.group('a').checkpoints.take());
  cluster.stateBytesMax.set('a', cluster.node('a').memory.stateBytes / 2);
  await deploy([appWith(byAge)]);
  await assert.rejects(read({ type: 'age', age: 5 }), /an index of state.users doesn't fit into memory/);
  cluster.stateBytesMax.set('a', 1e9);
  await deploy([appWith(byAge)]);
  assert.equal(await read({ type: 'age', age: 5 }), 5);
});

test('a lookup sees that its command has changed a shared object through another place', async (t) => {
  const { apply } = await scripted(t, () => ({ ...initial(), newest: null }), { indexes: { users: [byAge] } });
  await apply((state) => {
    for (const id of [1, 2]) state.users.set(id, userOf(id));
    state.newest = state.users.get(2);
  });
  const youngest = await apply(({ newest, users }) => {
    newest.age = 0;
    return byAge.first(users)?.[0];
  });
  assert.equal(youngest, 2);
});

test('an entry can take the place and the key of a deleted one', async () => {
  const { propose, read } = await threeNodes(appWith(byEmail, byAge), { nodes: ['a'] });
  for (const id of [1, 2]) await propose({ type: 'put', id, email: 'ada' });
  for (const id of [1, 2]) await propose({ type: 'delete', id });
  for (const id of [3, 1]) await propose({ type: 'put', id, email: 'ada' });
  // Enough changes for an update, which then finds entry 1 in the place of entry 2.
  await propose({ type: 'fill', from: 10, count: 200 });
  await propose({ type: 'delete', id: 3 });
  assert.equal(await read({ type: 'email', email: 'ada' }), 1);
});

test('a command only wakes the watches that have read what it changes', async () => {
  const { cluster, propose } = await threeNodes(appWith(byEmail), { nodes: ['a'], valueBytesMax: 2 ** 20 });
  await propose({ type: 'fill', count: 500 });
  const woken: string[] = [];
  const emails = [...Array.from({ length: 500 }, (_, id) => userOf(id).email), 'ada', 'bob'];
  const watches = emails.map((email) =>
    cluster.group('a').machines.watch('m', { type: 'email', email }, () => woken.push(email)),
  );
  await cluster.result(Promise.all(watches.map(({ answer }) => answer)));
  await propose({ type: 'put', id: 7, email: 'ada' });
  assert.deepEqual(woken.sort(), ['ada', userOf(7).email]);
  for (const { stop } of watches) stop();
  await propose({ type: 'put', id: 8, email: 'bob' });
  assert.equal(woken.length, 2);
});
