// A node finds damage that no reader asks for, and has it repaired.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { InstanceId, NodeId } from '../../../src/core/ids.js';
import { damageOf } from '../../../src/engine/offline/check-store.js';
import type { ScrubView } from '../../../src/engine/views.js';
import { MemoryDisk } from '../../../src/store/segments/memory-disk.js';
import { segmentFile } from '../../../src/store/segments/segment.js';
import { SegmentStore } from '../../../src/store/segments/segment-store.js';
import { componentsOf } from '../../sim/components.js';
import { type ClusterOptions, VirtualCluster } from '../../virtual-cluster/cluster.js';
import { isReady, post } from '../kept-log/clusters.js';

const PASS_MS = 100_000;

/** Returns a cluster whose log has several segments, and a value in the first one. */
async function filled(options: ClusterOptions = {}): Promise<{ cluster: VirtualCluster; old: InstanceId }> {
  const cluster = await VirtualCluster.start({ leaseMs: 2000, timeoutMs: PASS_MS, ...options });
  const ids = await post(cluster, 60, 'a', 5000);
  await cluster.run(100);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  return { cluster, old: ids[5] ?? 0 };
}

async function scrub(cluster: VirtualCluster, id: NodeId): Promise<readonly string[]> {
  const { repaired } = await cluster.result(cluster.node(id).scrub({ deadline: Infinity }));
  return repaired.map(({ group, detail }) => `${group} ${detail}`);
}

const viewOf = (cluster: VirtualCluster, id: NodeId): ScrubView => cluster.node(id).status().scrub ?? assert.fail();

function breakRecord(cluster: VirtualCluster, id: NodeId, instance: InstanceId): Promise<void> {
  return cluster.medium(id).breakSectorOf((entry) => entry.kind === 'record' && entry.instance === instance);
}

/** Returns what `paxmesh inspect --check` would find. */
async function damageOn(cluster: VirtualCluster, id: NodeId): Promise<readonly string[]> {
  const store = new SegmentStore(new MemoryDisk(cluster.medium(id).copy().files));
  await store.inspect();
  return damageOf(store, 'main');
}

async function restart(cluster: VirtualCluster, id: NodeId): Promise<void> {
  cluster.kill(id);
  await cluster.startNode(id);
  await cluster.run(100);
}

test('a scrub of an intact store finds nothing, even while clients write and the log is trimmed', async () => {
  const { cluster } = await filled();
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepInstances: 60, keepDays: 0 }));
  for (let round = 0; round < 40; round++) {
    const scrubs = cluster.ids.map((id) => cluster.node(id).scrub({ deadline: Infinity }));
    await post(cluster, 10, 'a', 5000);
    for (const { repaired, bytes } of await cluster.results(scrubs)) assert.ok(repaired.length === 0 && bytes > 0);
  }
  assert.ok(cluster.disk('a').first > 0);
});

test('a scrub repairs a bad sector from the other members, and the next one finds nothing', async () => {
  const { cluster, old } = await filled();
  await breakRecord(cluster, 'c', old);
  await restart(cluster, 'c');
  const [repaired, ...others] = await scrub(cluster, 'c');
  assert.match(repaired ?? '', RegExp(`^main instances? .*${old}`));
  assert.deepEqual([others, await damageOn(cluster, 'c')], [[], []]);
  assert.equal(viewOf(cluster, 'c').last?.repaired, 1);
  assert.deepEqual(await scrub(cluster, 'c'), []);
});

test('damage that a read has found counts as repaired, until a scrub finds nothing', async () => {
  const { cluster, old } = await filled();
  await cluster.damageRecord('c', old);
  await restart(cluster, 'c');
  await cluster.result(cluster.group('c').log.instance(old));
  await cluster.run(5000);
  assert.deepEqual([viewOf(cluster, 'c').current.repaired, await damageOn(cluster, 'c')], [1, []]);
  assert.deepEqual(await scrub(cluster, 'c'), []);
  const { current, last } = viewOf(cluster, 'c');
  assert.deepEqual([current.repaired, last?.repaired], [0, 0]);
});

test('the status shows how far a requested scrub is', async () => {
  const { cluster } = await filled();
  let isDone = false;
  const scrubbed = cluster.node('a').scrub({ deadline: Infinity });
  void scrubbed.then(() => (isDone = true));
  let progress = 0;
  while (!isDone && progress === 0) {
    await cluster.run(0.1);
    ({ progress } = viewOf(cluster, 'a').current);
  }
  assert.ok(progress > 0 && progress < 1);
  await cluster.result(scrubbed);
  assert.equal(viewOf(cluster, 'a').current.progress, 0);
});

test('a scrub repairs a flipped bit, although the node still has the entry in memory', async () => {
  const { cluster, old } = await filled();
  await cluster.damageRecord('c', old);
  assert.deepEqual(await scrub(cluster, 'c'), [`main instance ${old}`]);
  assert.deepEqual(await damageOn(cluster, 'c'), []);
});

test('a single node finds a bad sector behind the page cache, and repairs it from there', async () => {
  const { cluster, old } = await filled({ nodes: ['a'] });
  await restart(cluster, 'a');
  cluster.medium('a').isCached = true;
  await breakRecord(cluster, 'a', old);
  assert.equal((await scrub(cluster, 'a')).length, 1);
  assert.deepEqual(await damageOn(cluster, 'a'), []);
  assert.ok(cluster.events.every(({ name }) => name !== 'values-lost'));
});

test('a scrub repairs a segment that is gone, with or without its index', async () => {
  for (const files of [[segmentFile(2)], [segmentFile(2), '0000000002.index']]) {
    const { cluster } = await filled();
    for (const file of files) cluster.medium('c').files.delete(file);
    await restart(cluster, 'c');
    assert.notDeepEqual(await damageOn(cluster, 'c'), []);
    assert.notDeepEqual(await scrub(cluster, 'c'), []);
    assert.deepEqual(await damageOn(cluster, 'c'), []);
  }
});

test('a scrub writes a damaged index again, so that a restart does not lose the record before a repaired sector', async () => {
  const { cluster, old } = await filled();
  await breakRecord(cluster, 'c', old);
  cluster.medium('c').flip('0000000001.index', 10);
  assert.equal((await scrub(cluster, 'c')).at(-1), 'null the index of segment 1');
  assert.deepEqual(await damageOn(cluster, 'c'), []);
});

test('a scrub has a damaged checkpoint replaced', async () => {
  const { cluster } = await filled();
  cluster.damageCheckpoints('c');
  assert.match((await scrub(cluster, 'c')).join(), /^main the checkpoint at instance \d+$/);
  assert.deepEqual(await damageOn(cluster, 'c'), []);
});

test('a scrub repairs the records of every group in a bad sector', async () => {
  const cluster = await VirtualCluster.start({ groups: ['main', 'other'] });
  await cluster.until('all have the group', () => cluster.ids.every((id) => isReady(cluster, id)));
  const value = { machine: 'log', encoding: 'utf8', bytes: Buffer.alloc(300, 'x') } as const;
  for (let count = 0; count < 200; count++)
    await cluster.results(['main', 'other'].map((name) => cluster.group('a', name).proposals.submit(value)));
  await breakRecord(cluster, 'c', 50);
  const groups = (await scrub(cluster, 'c')).map((line) => line.split(' ')[0]);
  assert.deepEqual(groups.sort(), ['main', 'other']);
  assert.deepEqual(await scrub(cluster, 'c'), []);
});

test('a scrub fails while the only intact copy is on a node that is down, and succeeds when that is back', async () => {
  const { cluster, old } = await filled();
  for (const id of ['a', 'c']) {
    await cluster.damageRecord(id, old);
    await restart(cluster, id);
  }
  cluster.kill('b');
  const message = RegExp(`group main: instance ${old}: b might have a copy, but is down`);
  await assert.rejects(scrub(cluster, 'c'), { code: 'store-unavailable', message });
  await cluster.run(3000);
  await restart(cluster, 'c');
  assert.equal(viewOf(cluster, 'c').last?.unrepaired, 1);
  await cluster.startNode('b');
  await scrub(cluster, 'c');
  assert.deepEqual([viewOf(cluster, 'c').last?.unrepaired, await damageOn(cluster, 'c')], [0, []]);
});

test('a scrub reports a value that no member has as lost', async () => {
  const { cluster, old } = await filled();
  for (const id of cluster.ids) {
    await cluster.damageRecord(id, old);
    await restart(cluster, id);
  }
  await assert.rejects(scrub(cluster, 'c'), { message: RegExp(`instance ${old}: no other member has an intact copy`) });
  assert.match(cluster.group('c').status().store.warnings.join(), RegExp(`values-lost: .* instance ${old};`));
});

test('a disk that is away only delays the scrub, and makes no hole on a single node', async () => {
  const { cluster } = await filled({ nodes: ['a'], scrubMs: PASS_MS });
  await restart(cluster, 'a');
  cluster.medium('a').failsReads = true;
  await assert.rejects(scrub(cluster, 'a'), { code: 'store-unavailable', message: /did not finish: EIO/ });
  await assert.rejects(cluster.result(cluster.group('a').log.instance(5)), { code: 'store-unavailable' });
  while (!cluster.events.some(({ name }) => name === 'scrub-failed')) await cluster.run(5);
  cluster.medium('a').failsReads = false;
  await cluster.run(PASS_MS);
  const { repaired, unrepaired } = viewOf(cluster, 'a').last ?? assert.fail();
  assert.deepEqual([repaired, unrepaired], [0, 0]);
  assert.ok(cluster.events.every(({ name }) => name !== 'values-lost' && name !== 'damage'));
});

test('a part that can never be read is reported, and does not keep the scrub from the others', async (t) => {
  const { cluster, old } = await filled({ scrubMs: PASS_MS });
  const { verifier } = componentsOf(cluster.node('c').main).store;
  t.mock.method(verifier ?? assert.fail(), 'hasBlock', () => Promise.reject(new Error('EACCES')));
  await cluster.damageRecord('c', old);
  await cluster.run(1.1 * PASS_MS);
  const { repaired, unrepaired } = viewOf(cluster, 'c').last ?? assert.fail();
  assert.deepEqual([repaired, unrepaired], [1, 1]);
});

test('a running node writes a damaged promise again from its memory, and keeps its vote', async () => {
  const { cluster } = await filled();
  await cluster.damagePromise('c');
  assert.deepEqual(await scrub(cluster, 'c'), ["null this node's promises and votes"]);
  await restart(cluster, 'c');
  assert.ok(isReady(cluster, 'c'));
});

test('a scrub does not give a node its vote back if it has started with a damaged promise', async () => {
  const { cluster } = await filled();
  cluster.kill('c');
  await cluster.damagePromise('c');
  await cluster.startNode('c');
  await cluster.run(100);
  await scrub(cluster, 'c');
  await restart(cluster, 'c');
  assert.ok(
    cluster
      .node('c')
      .ready()
      .some(({ code }) => code === 'needs-readmission'),
  );
});

test('a scrub never replaces an open vote with a value from another member', async () => {
  const { cluster } = await filled({ leaseMs: 60_000, valueBytesMax: 200_000 });
  // Node c votes, but never learns the outcome. The value is too large to be repeated in a new segment.
  cluster.isLost = ({ to, message }) => to === 'c' && ['chosen', 'teach'].includes(message.type);
  await cluster.result(cluster.group('a').master.transfer('a'));
  const [vote = 0] = await post(cluster, 1, 'a', 100_000);
  await cluster.run(100);
  assert.equal(cluster.group('c').status().open, vote);
  await cluster.damageRecord('c', vote);
  assert.deepEqual(await scrub(cluster, 'c'), []);
  await restart(cluster, 'c');
  assert.ok(
    cluster
      .node('c')
      .ready()
      .some(({ code }) => code === 'needs-readmission'),
  );
});

test('a pass is spread over its period, and continues after each restart', async () => {
  const { cluster, old } = await filled({ scrubMs: PASS_MS });
  await cluster.damageRecord('c', old);
  const { startedAt } = viewOf(cluster, 'c').current;
  await cluster.run(PASS_MS / 2);
  const half = viewOf(cluster, 'c');
  assert.ok(half.last === null && half.current.progress > 0.2 && half.current.progress <= 0.5);
  for (let count = 0; count < 12; count++) {
    await restart(cluster, 'c');
    await cluster.run(PASS_MS / 20);
  }
  const { last } = viewOf(cluster, 'c');
  assert.deepEqual([last?.startedAt, last?.repaired], [startedAt, 1]);
  assert.deepEqual(await damageOn(cluster, 'c'), []);
});

test('a wall clock that is set back by years does not stop the scrub', async () => {
  const { cluster } = await filled({ scrubMs: PASS_MS, wallMs: Date.UTC(2030) });
  cluster.setWallOffset('c', Date.UTC(2020) - Date.UTC(2030));
  await cluster.run(1.1 * PASS_MS);
  assert.notEqual(viewOf(cluster, 'c').last, null);
});

test('callers that arrive during a requested pass share the next one', async () => {
  const { cluster } = await filled();
  const request = () => cluster.node('c').scrub({ deadline: Infinity });
  const first = request();
  await cluster.run(2);
  await cluster.results([first, request(), request()]);
  assert.equal(cluster.events.filter(({ name }) => name === 'scrubbed').length, 2);
});
