// A node that finds damage in its store repairs it while it still has the state in memory, or a member has the record.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../sim/cluster.js';
import { damage, isReady, post, trimmed, valuesAt } from './kept-log.js';

async function mustRestart(cluster: Cluster, id: string): Promise<void> {
  const { applied } = cluster.group(id).log;
  cluster.kill(id);
  await cluster.startNode(id);
  await cluster.until(`${id} is back`, () => isReady(cluster, id) && cluster.group(id).log.applied >= applied);
}

test('a node replaces a checkpoint that it finds damaged while it sends it', async () => {
  const { cluster, first } = await trimmed({ nodes: ['a'] });
  await cluster.join('b');
  await cluster.result(cluster.group('a').members.add({ id: 'b', url: 'http://b', role: 'observer' }));
  await cluster.until('b is ready', () => isReady(cluster, 'b'));
  // The new checkpoint is of the same instance.
  await cluster.result(cluster.group('a').checkpoints.take());
  cluster.damageCheckpoints('a');
  await cluster.wipe('b');
  await cluster.until('b has the values', () => cluster.disk('b').record(first) !== undefined);
  cluster.kill('b');
  await mustRestart(cluster, 'a');
});

test('a node replaces a checkpoint that it could not start from', async () => {
  const cluster = await Cluster.start({ nodes: ['a'] });
  await post(cluster, 3);
  await cluster.result(cluster.group('a').checkpoints.take());
  cluster.kill('a');
  cluster.damageCheckpoints('a');
  await cluster.startNode('a');
  await cluster.run(100);
  assert.ok(cluster.disk('a').isIntact());
});

test('a single node takes a checkpoint when it finds a damaged record that a restart would need', async () => {
  const cluster = await Cluster.start({ nodes: ['a'] });
  const [damaged = 0, next = 0] = await post(cluster, 3);
  cluster.kill('a');
  await cluster.startNode('a');
  await cluster.until('a is ready', () => isReady(cluster, 'a'));
  await cluster.damageRecord('a', damaged);
  await assert.rejects(valuesAt(cluster, 'a', damaged), { code: 'instance-lost' });
  await cluster.run(100);
  await mustRestart(cluster, 'a');
  assert.deepEqual(await valuesAt(cluster, 'a', next), ['log']);
});

test('an idle node repairs a record that it finds damaged when a member asks for it', async () => {
  const { cluster, first } = await trimmed();
  await damage(cluster, ['a', 'b'], first + 5);
  await cluster.run(1000);
  assert.deepEqual(await valuesAt(cluster, 'a', first + 5), ['log']);
  await cluster.run(500);
  for (const id of ['a', 'c']) cluster.kill(id);
  assert.deepEqual(await valuesAt(cluster, 'b', first + 5), ['log']);
});
