// Restarts of nodes whose checkpoint and log might not fit together.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../src/core/ids.js';
import { planRecovery } from '../../src/engine/offline/recover-group.js';
import { jsonDraft } from '../../src/state/state-machine.js';
import { Cluster } from '../sim/cluster.js';
import { componentsOf } from '../sim/components.js';
import { isReady, post } from './kept-log.js';

const submit = (cluster: Cluster, id: NodeId, text: string) =>
  cluster.group(id).proposals.submit({ machine: 'log', ...jsonDraft(text) });

async function restart(cluster: Cluster, id: NodeId): Promise<void> {
  cluster.kill(id);
  cluster.isLost = () => false;
  await cluster.startNode(id);
  await cluster.until(`${id} is ready`, () => isReady(cluster, id));
}

/** Returns a cluster in which one node has applied entries that its store lacks. In their place, it has a vote for another value. */
async function withStateAheadOfLog() {
  const cluster = await Cluster.start();
  const [id, other = ''] = [cluster.master, ...cluster.others];
  await post(cluster, 5, id);
  cluster.mute(id);
  submit(cluster, id, 'never chosen').catch(() => undefined);
  await cluster.run(20);
  cluster.kill(id);
  cluster.reconnect(id);
  const { instanceId } = await cluster.result(submit(cluster, other, 'acknowledged'));
  await post(cluster, 10, other);
  const hasLogged = (event: string) => cluster.events.some(({ name }) => name === event);
  cluster.isLost = ({ to, message }) => {
    if (to !== id || message.type !== 'teach' || message.entries.length === 0) return false;
    if (!hasLogged('store-failed')) cluster.failNextCommit(id, 'before');
    return hasLogged('store-failed');
  };
  await cluster.startNode(id);
  await cluster.until('the store is back', () => hasLogged('store-back'));
  assert.equal(cluster.disk(id).last, instanceId);
  assert.ok(cluster.group(id).log.applied > instanceId);
  return { cluster, id, instanceId };
}

test('a checkpoint after a failed write does not turn an old vote into a chosen value', async () => {
  const { cluster, id, instanceId } = await withStateAheadOfLog();
  await cluster.result(cluster.group(id).checkpoints.take());
  await restart(cluster, id);
  const { values } = await cluster.result(cluster.group(id).log.instance(instanceId));
  assert.deepEqual(
    values.map(({ valueJson }) => String(valueJson)),
    ['"acknowledged"'],
  );
});

test('a node can take a checkpoint after a failed write even if its store is too full for new entries', async () => {
  const { cluster, id } = await withStateAheadOfLog();
  cluster.setSpace(id, { total: 2e6, free: 0 });
  const { instanceId } = await cluster.result(cluster.group(id).checkpoints.take());
  assert.equal(cluster.disk(id).last, instanceId);
});

/** Returns a cluster in which c has replaced its damaged checkpoint with one that ends long before its log begins. */
async function withOlderCheckpoint() {
  const cluster = await Cluster.start();
  await post(cluster, 5);
  const older = await cluster.result(cluster.group('a').checkpoints.take());
  const values = await post(cluster, 30);
  await cluster.run(100);
  const own = await cluster.result(cluster.group('c').checkpoints.take());
  await cluster.result(componentsOf(cluster.node('c').main).copier.freeSpace(own.instanceId));
  cluster.kill('c');
  cluster.damageCheckpoints('c');
  cluster.isLost = ({ message }) => message.type === 'teach' || message.type === 'log-reply';
  await cluster.startNode('c');
  await cluster.run(100);
  cluster.node('a').main.checkpoints.offer('c', 0);
  await cluster.until('c has the older checkpoint', () => cluster.disk('c').checkpoint === older.instanceId);
  return { cluster, values };
}

test('a node that has replaced its damaged checkpoint with one from before its log can restart', async () => {
  const { cluster, values } = await withOlderCheckpoint();
  await restart(cluster, 'c');
  assert.equal(cluster.group('c').log.applied, cluster.group('a').log.applied);
  assert.ok(values.every((instance) => cluster.disk('c').record(instance)));
});

test('a recovery refuses a store whose checkpoint ends before its log begins', async () => {
  const { cluster } = await withOlderCheckpoint();
  cluster.kill('c');
  const store = cluster.storeOf('c');
  const { identity: storeId } = await store.open();
  const plan = planRecovery(store, 'main', { self: 'c', storeId, url: null, newGid: 'new', atMs: 0 });
  await assert.rejects(cluster.result(plan), /no readable checkpoint with the state before that/);
  await store.close();
});
