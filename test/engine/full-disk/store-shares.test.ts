// Groups without a `keepBytes` of their own share half of the store. Its free space follows the size of its files.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { type ClusterOptions, VirtualCluster } from '../../virtual-cluster/cluster.js';

const MEGABYTE = 1024 * 1024;
const TOTAL = 16 * MEGABYTE;
const TENANTS = ['t1', 't2', 't3', 't4', 't5'];

async function start(options: ClusterOptions = {}): Promise<VirtualCluster> {
  const diskBytes = { a: TOTAL, b: TOTAL, c: TOTAL };
  const cluster = await VirtualCluster.start({
    groups: ['main', ...TENANTS],
    segmentBytes: TOTAL / 128,
    diskBytes,
    ...options,
  });
  await cluster.run(3000);
  return cluster;
}

/** Appends a plain value, which no shortage of space deletes. */
async function addValue(cluster: VirtualCluster, group: string): Promise<number> {
  const value = { machine: 'log', ...jsonDraft('order') };
  return (await cluster.result(cluster.group('a', group).proposals.submit(value))).instanceId;
}

/** Overwrites a key in each of these groups, until each has written this much. */
async function overwrite(cluster: VirtualCluster, groups: readonly string[], megabytes: number): Promise<void> {
  for (let at = 0; at < 20 * megabytes; at++) {
    const put = { machine: 'kv', ...jsonDraft({ op: 'put', key: 'k', value: `${at}`.padEnd(50_000) }) };
    await cluster.results(groups.map((group) => cluster.group('a', group).proposals.submit(put)));
    await cluster.run(250);
  }
}

const keepBytesOf = (cluster: VirtualCluster, group: string, id = 'a') =>
  cluster.group(id, group).checkpoints.retention.keepBytes;

test('the largest logs give way, so that garbage behind plain values never fills the store', async () => {
  const cluster = await start();
  const [quiet = '', ...busy] = TENANTS;
  const first = await addValue(cluster, quiet);
  await overwrite(cluster, [quiet], 0.5);
  for (let round = 0; round < 6; round++) {
    for (const group of busy) await addValue(cluster, group);
    await overwrite(cluster, busy, 1);
  }
  const sizes = cluster.ids.map((id) => keepBytesOf(cluster, 't2', id));
  assert.equal(new Set(sizes).size, 1);
  assert.ok(Math.max(...sizes) < TOTAL / 8 && Math.min(...sizes) > TOTAL / 12, `${sizes}`);
  assert.ok(cluster.group('a', quiet).log.firstKept <= first);
});

test('an idle group gives way, one with its own keepBytes does not, and the limit ends with the need', async () => {
  const cluster = await start({ nodes: ['a'] });
  await cluster.result(cluster.group('a', 't1').checkpoints.setRetention({ keepBytes: TOTAL / 4 }));
  const [own, idle] = [await addValue(cluster, 't1'), await addValue(cluster, 't2')];
  // The space for large checkpoints would make the store short, and all groups would then be asked to trim anyway.
  const overwriteInSteps = async (groups: readonly string[], steps: number) => {
    for (let step = 0; step < steps; step++) {
      await overwrite(cluster, groups, 0.2);
      await cluster.results(groups.map((group) => cluster.group('a', group).checkpoints.take()));
    }
  };
  await overwriteInSteps(['t1', 't2'], 10);
  await overwriteInSteps(['t2'], 4);
  for (const group of ['t3', 't4', 't5']) await addValue(cluster, group);
  await overwriteInSteps(['t3', 't4', 't5'], 9);
  await cluster.run(3000);
  assert.ok(cluster.group('a', 't1').log.firstKept <= own);
  assert.ok(cluster.group('a', 't2').log.firstKept > idle);
  for (const group of ['t3', 't4']) await cluster.result(cluster.node('a').groups.remove(group, { timeoutMs: 5000 }));
  await cluster.run(3000);
  assert.equal(keepBytesOf(cluster, 't2'), TOTAL / 4);
});

test('one small disk expires no value that a majority has space for', async () => {
  const cluster = await start({ diskBytes: { a: TOTAL, b: 100 * TOTAL, c: 100 * TOTAL } });
  const first = await addValue(cluster, 't1');
  for (const group of TENANTS) await addValue(cluster, group);
  await overwrite(cluster, TENANTS, 2);
  await cluster.run(3000);
  assert.deepEqual(
    cluster.node('b').main.replicated.settings.shares?.map(({ node }) => node),
    ['a'],
  );
  for (const id of cluster.ids) assert.ok(cluster.group(id, 't1').log.firstKept <= first);
});

test('a quota does not shrink the share of a group', async () => {
  const cluster = await start({ nodes: ['a'] });
  const first = await addValue(cluster, 't1');
  for (const group of TENANTS) await addValue(cluster, group);
  await overwrite(cluster, TENANTS, 1);
  cluster.setSpace('a', { total: cluster.logBytes('a'), free: 0 });
  await cluster.run(3000);
  assert.ok(cluster.group('a', 't1').log.firstKept <= first);
});
