// A restore keeps the ids of the instances in its backup, and skips those that the old group may have used afterwards.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import type { InstanceId, NodeId } from '../../../src/core/ids.js';
import { checkBackup } from '../../../src/state/snapshot/backup-format.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { KEEP_INSTANCES, VirtualCluster } from '../../virtual-cluster/cluster.js';
import { Journal } from '../journal-machine.js';
import { backupOf } from '../kept-log/clusters.js';

const machines = () => [new Journal()];

async function post(cluster: VirtualCluster, value: string, machine = 'log'): Promise<InstanceId> {
  return (await cluster.result(cluster.group('a').proposals.submit({ machine, ...jsonDraft(value) }))).instanceId;
}

async function restored(backup: Buffer, seed = 2, backupAgeMs?: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start({ backup, machines, seed, backupAgeMs });
  const isReady = (id: NodeId) =>
    cluster
      .node(id)
      .ready()
      .every(({ ok }) => ok);
  await cluster.until('all nodes are ready', () => cluster.ids.every(isReady));
  return cluster;
}

/** Returns what a feed shows up to the end of the log: the values with their ids, and a gap. */
async function followed(
  cluster: VirtualCluster,
  node: NodeId,
  from: InstanceId | 'earliest',
): Promise<readonly string[]> {
  await cluster.run(100);
  const { log } = cluster.group(node);
  const subscription = log.subscribe({ from, machines: ['log', 'journal'] });
  const seen: string[] = [];
  for (let through = -1; through < log.applied; ) {
    for (const event of await cluster.result(subscription.next(10))) {
      if (event.type === 'gap') return [...seen, `gap until ${event.firstKept}`];
      if (event.type === 'commit') seen.push(`${event.instanceId} ${JSON.parse(String(event.values[0]?.valueJson))}`);
      if (event.type === 'commit' || event.type === 'bookmark') through = event.instanceId;
    }
  }
  subscription.close();
  return seen;
}

test('values keep their ids on every member through two restores, and refused ones stay refused', async () => {
  const old = await VirtualCluster.start({ machines });
  const expected = [`${await post(old, 'one')} one`, `${await post(old, 'two', 'journal')} two`];
  await old.answers([old.group('a').proposals.submit({ machine: 'log', ...jsonDraft('refused'), ifMaster: 999 })]);
  const second = await restored(await backupOf(old));
  expected.push(`${await post(second, 'three')} three`);
  const third = await restored(await backupOf(second), 3);
  expected.push(`${await post(third, 'four')} four`);
  for (const id of third.ids) {
    assert.deepEqual(await followed(third, id, 'earliest'), expected, id);
    third.kill(id);
    await third.startNode(id);
  }
  // The last entry is only a vote on the disk of c, so a peer must confirm it.
  await third.run(100);
  for (const id of ['a', 'b']) third.kill(id);
  assert.deepEqual(await followed(third, 'c', 0), expected);
  assert.ok([second, third].every(({ events }) => events.every(({ name }) => name !== 'values-lost')));
});

test('a reader continues after the end of the backup, unless it has seen an instance that is lost', async () => {
  const old = await VirtualCluster.start({ machines });
  const last = await post(old, 'saved');
  const backup = await backupOf(old);
  const lost = await post(old, 'lost');
  assert.equal(lost, last + 1);
  const cluster = await restored(backup);
  const next = await post(cluster, 'new');
  const { log } = cluster.group('c');
  const firstKept = (await cluster.result(log.page(lost, 1))).items[0]?.instanceId ?? 0;
  assert.ok(firstKept > lost + 100_000 && firstKept < next);
  assert.deepEqual(await followed(cluster, 'c', last + 1), [`${next} new`]);
  assert.deepEqual(await followed(cluster, 'c', lost + 1), [`gap until ${firstKept}`]);
  const { items } = await cluster.result(log.page(last, 2));
  assert.deepEqual(
    items.map(({ instanceId }) => instanceId),
    [last, firstKept],
  );
  for (const answer of await cluster.answers([log.instance(lost), log.page(lost + 1, 1)] as Promise<unknown>[])) {
    const { code, details } = answer.status === 'rejected' ? answer.reason : assert.fail('it has answered');
    assert.deepEqual([code, details.firstKept], ['instance-trimmed', firstKept]);
  }
});

test('a reader at the end of a backup without values continues on every member, even on a later one', async () => {
  const put = { machine: 'kv', ...jsonDraft({ op: 'put', key: 'k', value: 1 }) };
  const old = await VirtualCluster.start({ machines });
  const { instanceId: last } = await old.result(old.group('a').proposals.submit(put));
  const cluster = await restored(await backupOf(old));
  const { firstKept } = cluster.group('a').log;
  await cluster.result(cluster.group('a').proposals.submit(put));
  await cluster.run(100);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await cluster.wipe('c');
  await cluster.until('c has the state', () => cluster.group('c').log.applied >= cluster.group('a').log.applied);
  for (const id of cluster.ids) {
    const { log } = cluster.group(id);
    const { items } = await cluster.result(log.page(last + 1, 1));
    assert.equal(items[0]?.instanceId, firstKept, id);
    const hasGap = async (from: InstanceId) =>
      (await cluster.result(log.subscribe({ from }).next(10)))[0]?.type === 'gap';
    assert.deepEqual([await hasGap(last), await hasGap(last + 1), await hasGap(last + 2)], [true, false, true], id);
  }
});

test('the retention counts restored instances, and trims them when they expire', async () => {
  const old = await VirtualCluster.start({ machines });
  await old.result(old.group('a').checkpoints.setRetention({ keepInstances: KEEP_INSTANCES, keepDays: 0 }));
  const ids: InstanceId[] = [];
  while (ids.length < KEEP_INSTANCES) ids.push(await post(old, 'old'));
  const cluster = await restored(await backupOf(old));
  while (ids.length < 1.5 * KEEP_INSTANCES) ids.push(await post(cluster, 'new'));
  await cluster.run(100);
  const { checkpoints, log } = cluster.group('c');
  await cluster.result(checkpoints.take());
  await cluster.until('the log is trimmed', () => log.firstKept > (ids[1] ?? 0));
  const seen = await followed(cluster, 'c', ids.at(-KEEP_INSTANCES) ?? 0);
  assert.deepEqual(
    seen.map((line) => Number.parseInt(line, 10)),
    ids.slice(-KEEP_INSTANCES),
  );
});

test('the age of a backup does not count toward keepDays', async () => {
  const old = await VirtualCluster.start({ machines });
  await old.result(old.group('a').checkpoints.setRetention({ keepInstances: KEEP_INSTANCES, keepDays: 1 }));
  const ids: InstanceId[] = [];
  while (ids.length < 2 * KEEP_INSTANCES) ids.push(await post(old, 'old'));
  const cluster = await restored(await backupOf(old), 2, 3 * 24 * 3_600_000);
  await post(cluster, 'new');
  for (const id of cluster.ids) {
    await cluster.result(cluster.group(id).checkpoints.take());
    assert.equal((await followed(cluster, id, ids[0] ?? 0)).length, ids.length + 1, id);
  }
});

test('a backup names the groups without a majority, and a partial one is restored without them', async () => {
  const old = await VirtualCluster.start({ machines });
  const placed = { here: ['b', 'c'], there: ['a', 'c'], gone: ['c'], well: ['a'] };
  for (const [name, members] of Object.entries(placed)) await old.result(old.node('a').groups.add(name, { members }));
  const saved = await post(old, 'saved');
  old.kill('c');
  await assert.rejects(backupOf(old), {
    code: 'no-quorum',
    message: /^the group here can't be saved: .*; neither can there, gone; .* --partial/,
  });
  const backup = await backupOf(old, 'b', true);
  const { missing = [] } = await checkBackup(Readable.from([backup]));
  assert.deepEqual(
    missing.map(({ group }) => group),
    ['here', 'there', 'gone'],
  );
  const cluster = await restored(backup);
  assert.deepEqual(await followed(cluster, 'c', 'earliest'), [`${saved} saved`]);
  for (const id of cluster.ids) assert.deepEqual(cluster.node(id).hosts.names, ['main', 'well']);
});
