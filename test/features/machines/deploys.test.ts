// Edits of a machine, and new versions with `migrate`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AnyMachine, defineMachine } from 'paxmesh';
import { z } from 'zod';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { threeNodes } from './three-nodes.js';

const first = defineMachine({
  name: 'users',
  initial: () => ({ users: new Map<number, { name: string }>(), kept: new Set(['k']) }),
  apply({ users }, count: number) {
    for (let at = 0; at < count; at++) users.set(users.size, { name: 'ada' });
    return users.size;
  },
  query: ({ users, kept }) => `${users.size} ${users.get(0)?.name} ${[...kept]}`,
});

type State = ReturnType<typeof first.initial>;

function second(name: () => string): AnyMachine {
  const migrate = ({ users, kept }: State) => {
    const next = name();
    return { kept, users: new Map([...users.keys()].map((id) => [id, { name: next }])) };
  };
  return { ...first, version: 2, upgrade: { from: first, migrate } };
}

test('a field that a deploy adds starts with its initial value, survives a rollback, and stays deleted', async () => {
  const edited = defineMachine({
    name: 'users',
    initial: (): { total?: number } => ({ ...first.initial(), total: 10 }),
    apply: (state, by: number) =>
      by === 0 ? delete state.total : Object.assign(state, { total: (state.total ?? 0) + by }).total,
    query: (state) => state.total,
  });
  const { deploy, propose, read } = await threeNodes(first);
  await propose(1);
  await deploy([edited]);
  assert.deepEqual([await read(), await propose(5)], [10, 15]);
  await deploy([first]);
  assert.equal(await propose(1), 2);
  await deploy([edited]);
  assert.deepEqual([await read(), await propose(0), await read(), await propose(1)], [15, true, null, 1]);
});

test('a new field that migrate leaves out starts with its initial value', async () => {
  const next = defineMachine({
    name: 'users',
    version: 2,
    initial: () => ({ ...first.initial(), waiting: new Set(['ada']) }),
    upgrade: { from: first, migrate: (state) => state as never },
    apply: ({ users, waiting }, name: string) => [users.size, ...waiting.add(name)],
  });
  const { deploy, propose } = await threeNodes(first);
  await propose(2);
  await deploy([next]);
  assert.deepEqual(await propose('bob', { version: 2 }), [2, 'ada', 'bob']);
});

test('a command works on every node while only one has its machine, its function or its schema', async () => {
  const counter = (apply: object, more = {}) =>
    defineMachine({ name: 'users', initial: () => ({ n: 0 }), apply, ...more } as never) as AnyMachine;
  const add = (state: { n: number }) => ++state.n;
  const cases: [AnyMachine[], AnyMachine][] = [
    [[], counter({ add })],
    [[counter({ other: add })], counter({ other: add, add })],
  ];
  for (const [old, next] of cases) {
    const { cluster, deploy, propose } = await threeNodes(next);
    await deploy(old);
    await deploy([next], cluster.others.slice(0, 1));
    for (const [at, node] of cluster.ids.entries()) assert.equal(await propose({ type: 'add' }, { node }), at + 1);
  }
  const { cluster, deploy, propose } = await threeNodes(counter(add, { schema: z.enum(['old']) }));
  const [node = ''] = cluster.others;
  await deploy([counter(add, { schema: z.enum(['old', 'new']) })], [node]);
  assert.equal(await propose('new', { node, idempotencyKey: 'k' }), 1);
  await assert.rejects(propose('neither', { node }), { code: 'invalid-request' });
});

test('a node without the code stores the rows, and passes them on in its checkpoint', async () => {
  const { cluster, deploy, propose, read } = await threeNodes(first);
  await propose(3);
  await deploy([]);
  await cluster.results(cluster.ids.map((id) => cluster.group(id).checkpoints.take()));
  assert.deepEqual(cluster.group('a').status().machineVersions, { users: 1 });
  await deploy([first]);
  assert.equal(await read(), '3 ada k');
});

test('migrate runs once, beside the master, in several instances, while commands wait and everything else continues', async () => {
  const { activity, cluster, deploy, propose, read, submit } = await threeNodes(first, { valueBytesMax: 1024 * 1024 });
  for (let round = 0; round < 4; round++) await propose(5000);
  let runs = 0;
  await deploy([second(() => `run ${++runs}`)]);
  assert.deepEqual([await propose(1), runs], [20_001, 0]);
  const { replicated } = cluster.node(cluster.master).main;
  const bytesBefore = replicated.stateBytes;
  let answers = 0;
  const waiting = [submit(1, { version: 2 })];
  await cluster.until('it has begun', () => Boolean(activity()?.migration?.node));
  assert.notEqual(activity()?.migration?.node, cluster.master);
  waiting.push(...cluster.ids.map((node) => submit(1, { node })));
  for (const each of waiting) void each.then(() => answers++);
  await cluster.results(
    cluster.ids.map((id) => cluster.group(id).proposals.submit({ machine: 'log', ...jsonDraft(1) })),
  );
  assert.deepEqual([await read(), answers], ['20001 ada k', 0]);
  await cluster.results(waiting);
  for (const node of cluster.ids) assert.equal(await read(null, node), '20005 run 1 k');
  assert.deepEqual([runs, activity()?.migration], [1, null]);
  assert.ok(replicated.stateBytes < 1.1 * bytesBefore, 'the former rows are gone');
});

test('a repair is refused while migrate runs, which would lose it, and its retry works', async () => {
  const { activity, cluster, deploy, propose, read, repair, submit } = await threeNodes(first, {
    valueBytesMax: 1024 * 1024,
  });
  await propose(5000);
  await deploy([second(() => 'migrated')]);
  const switched = submit(0, { version: 2 });
  await cluster.until('it has begun', () => Boolean(activity()?.migration?.node));
  const put = { op: 'put', field: 'users', key: 0, value: { name: 'repaired' } };
  await assert.rejects(repair(put, 'k'), { code: 'overloaded', message: /is being migrated/ });
  await cluster.result(switched);
  await repair(put, 'k');
  assert.equal(await read(), '5000 repaired k');
});

test('a migrate that throws leaves the former version in force, until its fix is deployed', async () => {
  const { activity, cluster, deploy, propose, read } = await threeNodes(first);
  await propose(1);
  await deploy([second(() => assert.fail('no name'))]);
  await assert.rejects(propose(1, { version: 2 }), { code: 'needs-upgrade', message: /migrate has thrown.*no name/ });
  await cluster.run(700_000);
  assert.deepEqual([await propose(1), await read()], [2, '2 ada k']);
  assert.match(String(activity()?.migration?.failure), /no name/);
  await deploy([second(() => 'fixed')]);
  await propose(1, { version: 2 });
  assert.deepEqual([await read(), activity()?.migration], ['3 fixed k', null]);
});

test('a migration whose node dies leaves nothing behind, and another node repeats it', async () => {
  const { activity, cluster, deploy, propose, read, submit } = await threeNodes(first, { valueBytesMax: 1024 * 1024 });
  for (let round = 0; round < 4; round++) await propose(5000);
  await deploy([second(() => 'next')]);
  const { master } = cluster;
  const { replicated } = cluster.node(master).main;
  const bytesBefore = replicated.stateBytes;
  const switching = submit(0, { version: 2 }).catch((error) => error);
  await cluster.until('some rows are written', () => replicated.stateBytes > 1.2 * bytesBefore);
  cluster.kill(String(activity(master)?.migration?.node));
  await cluster.until('it is given up on', () => activity(master)?.migration?.node === null);
  assert.match(String(activity(master)?.migration?.failure), /stopped while it computed/);
  assert.ok(replicated.stateBytes < bytesBefore + 2000);
  await cluster.result(switching);
  assert.equal(await read(null, master), '20000 ada k');
  await cluster.run(6000);
  await propose(0, { version: 2, node: master });
  assert.equal(await read(null, master), '20000 next k');
});
