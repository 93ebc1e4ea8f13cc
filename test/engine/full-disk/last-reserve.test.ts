// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxmeshError } from '../../../src/engine/errors.js';
import { componentsOf } from '../../sim/components.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

/** A portion of its last reserve is 16 KB. */
const FULL = { total: 4 * 1024 * 1024, free: 0 };
const EMPTY = { total: 1e9, free: 1e9 };
const REFUSED = { code: 'store-unavailable', outcome: 'none' };
const DELETE = { op: 'delete', key: 'absent' };

function send(cluster: VirtualCluster, id: string, machine: string, command: object) {
  const bytes = Buffer.from(JSON.stringify(command));
  return cluster.result(cluster.group(id).proposals.submit({ machine, encoding: 'json', bytes }));
}

/** Starts a cluster whose log begins with kept values, so that trimming frees nothing. */
async function start(nodes = ['a', 'b', 'c']): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start({ nodes });
  for (const stream of ['audit', 'orders'])
    await send(cluster, 'a', 'stream', { op: 'append', stream, value: 'x'.repeat(30_000) });
  await cluster.run(100);
  return cluster;
}

/** Repeats the call until it's refused for lack of space, and returns how often it was accepted. */
async function untilRefused(call: () => Promise<unknown>): Promise<number> {
  for (let count = 0; count < 300; count++) {
    const error = await call().then(
      () => null,
      (failure: unknown) => failure,
    );
    if (error === null || (error instanceof PaxmeshError && error.code === 'key-not-found')) continue;
    assert.ok(error instanceof PaxmeshError);
    assert.deepEqual({ code: error.code, outcome: error.outcome }, REFUSED);
    return count;
  }
  return assert.fail('nothing was refused');
}

async function useUp(cluster: VirtualCluster, id: string, full = cluster.ids): Promise<void> {
  for (const each of full) cluster.setSpace(each, FULL);
  assert.ok((await untilRefused(() => send(cluster, id, 'kv', DELETE))) > 20, 'deletes work at first');
}

test('deletes leave the last reserve to the commands that end the shortage', async () => {
  const cluster = await start();
  await cluster.result(cluster.node('a').groups.add('old', { timeoutMs: 5000 }));
  const { result } = await send(cluster, 'a', 'lock', { op: 'acquire', name: 'l', owner: 'me', ttlMs: 600_000 });
  const renewal = { op: 'renew', name: 'l', fence: (result as { fence: number }).fence, ttlMs: 600_000 };
  await cluster.join('d');
  const [other = ''] = cluster.others.filter((id) => id !== 'd');
  await useUp(cluster, other, ['a', 'b', 'c']);
  for (const id of ['a', 'b', 'c']) await assert.rejects(send(cluster, id, 'lock', renewal), REFUSED);
  await assert.rejects(cluster.result(cluster.node(other).groups.add('new', { timeoutMs: 5000 })), REFUSED);
  await send(cluster, other, 'stream', { op: 'delete', stream: 'orders' });
  await cluster.result(cluster.node(other).groups.remove('old', { timeoutMs: 5000 }));
  await cluster.result(cluster.group(other).checkpoints.setRetention({ keepDays: 1 }));
  await cluster.result(cluster.group(other).members.add({ id: 'd', url: 'http://d' }));
});

test('at the last reserve, the master keeps its lease and nothing is written, not even for timers', async () => {
  const cluster = await start();
  await send(cluster, 'a', 'kv', { op: 'put', key: 'session', value: 1, ttlMs: 20_000 });
  await useUp(cluster, 'a');
  await cluster.run(3000);
  const { master } = cluster;
  const { log } = cluster.group(master);
  const { applied } = log;
  await cluster.run(120_000);
  assert.equal(log.applied, applied);
  assert.ok(cluster.group(master).master.view().self);
  for (const id of cluster.ids) cluster.setSpace(id, EMPTY);
  await cluster.until('the log continues', () => log.applied > applied);
});

test('removals of streams leave space for a change of the retention, and a restart only makes more for those', async () => {
  const cluster = await start(['a']);
  await useUp(cluster, 'a');
  await untilRefused(() => send(cluster, 'a', 'stream', { op: 'delete', stream: 'absent' }));
  const change = () => cluster.result(cluster.group('a').checkpoints.setRetention({ keepDays: 1 }));
  assert.ok((await untilRefused(change)) > 10);
  cluster.kill('a');
  await cluster.startNode('a');
  await cluster.until('a is ready', () =>
    cluster
      .node('a')
      .ready()
      .every(({ ok }) => ok),
  );
  await assert.rejects(send(cluster, 'a', 'kv', DELETE), REFUSED);
  await change();
});

test('a voter at its last reserve stays behind while the others have space', async () => {
  const cluster = await start();
  const [full = ''] = cluster.others;
  const { master } = cluster;
  cluster.setSpace(full, FULL);
  const before = cluster.group(full).log.applied;
  for (let count = 0; count < 200; count++) await send(cluster, master, 'kv', { op: 'put', key: 'k', value: count });
  await cluster.run(1000);
  assert.ok(cluster.group(full).log.applied < before + 70);
  await send(cluster, full, 'kv', { op: 'put', key: 'k', value: 'passed on' });
  await cluster.result(cluster.group(master).checkpoints.setRetention({ keepDays: 1 }));
  const retention = await cluster.result(cluster.group(full).checkpoints.setRetention({ keepInstances: 500 }));
  assert.deepEqual(retention, { ...cluster.group(master).checkpoints.retention, keepDays: 1, keepInstances: 500 });
  await assert.rejects(cluster.result(cluster.group(full).members.remove(master, { force: true })), /use one of them/);
  cluster.setSpace(full, EMPTY);
  await cluster.until('it has caught up', () => cluster.group(full).log.applied > before + 200);
});

test('a voter trims its log before large values take the space of its next checkpoint', async () => {
  const cluster = await VirtualCluster.start();
  const [full = ''] = cluster.others;
  const put = (key: string) => send(cluster, cluster.master, 'kv', { op: 'put', key, value: 'x'.repeat(50_000) });
  for (let key = 0; key < 20; key++) await put(`k${key}`);
  await cluster.run(1000);
  // That's far above the low-water mark, but only just enough for a checkpoint.
  cluster.setSpace(full, { total: FULL.total, free: 1_200_000 });
  const { instanceId } = await put('large');
  await cluster.until('it has the value', () => cluster.group(full).log.applied >= instanceId);
  assert.ok(componentsOf(cluster.node(full).main).logCache.logStart > 0);
});

test('a node with space stops when a majority is at its last reserve, and continues when that has space', async () => {
  const cluster = await start();
  const { master, others } = cluster;
  await useUp(cluster, master, others);
  await cluster.result(cluster.group(master).checkpoints.setRetention({ keepDays: 1 }));
  for (const id of others) cluster.setSpace(id, EMPTY);
  await cluster.run(2000);
  await send(cluster, master, 'kv', { op: 'put', key: 'k', value: 1 });
});

test('a batch of deletes that is larger than the free space does not block the log', async () => {
  const cluster = await start();
  for (const id of cluster.ids) cluster.setSpace(id, FULL);
  const command = { machine: 'kv', encoding: 'json' as const, bytes: Buffer.from(JSON.stringify(DELETE)) };
  const answers = await cluster.result(cluster.group('a').proposals.submitEach(Array(300).fill(command)));
  assert.deepEqual([...new Set(answers.map((answer) => (answer as PaxmeshError).code))], ['key-not-found']);
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepDays: 1 }));
});

/** Returns a cluster in which c is at its last reserve, lags, and is the only server of the group acme. */
async function withFullServer(writes = 200): Promise<VirtualCluster> {
  const cluster = await start();
  await cluster.result(cluster.group('a').master.transfer('a'));
  await cluster.result(cluster.group('a').checkpoints.setRetention({ trimming: 'paused' }));
  await cluster.result(cluster.node('a').groups.add('acme', { members: ['c'], timeoutMs: 5000 }));
  cluster.setSpace('c', FULL);
  for (let count = 0; count < writes; count++) await send(cluster, 'a', 'kv', { op: 'put', key: 'k', value: count });
  await cluster.run(1000);
  assert.ok(cluster.node('c').main.health.isStoreAway);
  return cluster;
}

async function checkFullVoterVotes(breakStore: (cluster: VirtualCluster) => () => void): Promise<void> {
  const cluster = await withFullServer(80);
  const resume = breakStore(cluster);
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepDays: 1 }, { timeoutMs: 9000 }));
  await assert.rejects(send(cluster, 'a', 'kv', { op: 'put', key: 'k', value: 0 }), REFUSED);
  resume();
  await cluster.run(5000);
  await send(cluster, 'a', 'kv', { op: 'put', key: 'k', value: 0 });
}

test('a full voter votes for a shorter retention while the store of another one is away', () =>
  checkFullVoterVotes((cluster) => cluster.failStore('b')));

test('a full voter votes for a shorter retention while the disk of another one hangs', () =>
  checkFullVoterVotes((cluster) => cluster.hangDisk('b')));

test('a node that stays behind learns of a shorter retention', async () => {
  const cluster = await withFullServer();
  await cluster.result(cluster.group('a').checkpoints.setRetention({ trimming: 'running' }));
  await cluster.until('c trims', () => cluster.group('c').checkpoints.retention.trimming === 'running');
});

test('a node that stays behind learns that a stream no longer holds the log', async () => {
  const cluster = await withFullServer();
  for (let count = 0; count < 200; count++) await send(cluster, 'a', 'kv', { op: 'add', key: 'k', by: 1 });
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepInstances: 300, keepDays: 0 }));
  await cluster.until('c has the retention', () => cluster.group('c').checkpoints.retention.keepDays === 0);
  await cluster.run(1000);
  await send(cluster, 'a', 'stream', { op: 'delete', stream: 'audit' });
  await cluster.until(
    'c has the deletion',
    () => cluster.node('c').main.replicated.features.oldestValue('stream')?.name === 'orders',
  );
});

test('a node that stays behind learns that a group was removed', async () => {
  const cluster = await withFullServer();
  await cluster.result(cluster.node('a').groups.remove('acme', { timeoutMs: 5000 }));
  assert.equal(cluster.node('c').group('acme'), undefined);
});

test('a node that stays behind opens its groups after a restart', async () => {
  const cluster = await withFullServer();
  cluster.kill('c');
  await cluster.startNode('c');
  await cluster.until('c has the group', () => cluster.node('c').group('acme') !== undefined);
  await cluster.result(cluster.group('c', 'acme').checkpoints.setRetention({ keepDays: 1 }));
});

test('a checkpoint of a peer does not renew the last reserve', async () => {
  const cluster = await withFullServer();
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepDays: 1 }));
  await cluster.until('c has the checkpoint', () => cluster.group('c').checkpoints.retention.keepDays === 1);
  await cluster.run(100);
  const { applied } = cluster.group('c').log;
  await send(cluster, 'a', 'kv', { op: 'put', key: 'k', value: 1 });
  await cluster.run(1000);
  assert.equal(cluster.group('c').log.applied, applied);
});

test('a full node gives up the copy that it had before a checkpoint of a peer', async () => {
  const cluster = await withFullServer();
  const { id } = cluster.node('c').main;
  await cluster.result(cluster.group('a').checkpoints.setRetention({ trimming: 'running', keepStreams: false }));
  await cluster.until('c trims', () => cluster.group('c').checkpoints.retention.trimming === 'running');
  await cluster.run(2500);
  cluster.kill('c');
  const store = cluster.storeOf('c');
  await store.inspect();
  assert.deepEqual((await store.load(id, Number.MAX_SAFE_INTEGER)).detached ?? [], []);
  await store.close();
});
