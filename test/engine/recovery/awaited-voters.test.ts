// A restored cluster serves nothing until a majority of the voters that it names has joined (Membership.awaited).
import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { defineMachine } from '../../../packages/client/src/define-machine.js';
import type { NodeId } from '../../../src/core/ids.js';
import { planRecovery } from '../../../src/engine/offline/recover-group.js';
import { isLending } from '../../../src/features/consumers/lending-node.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';
import { backupOf, isReady } from '../kept-log/clusters.js';

const GROUPS = ['main', 'shop'];
const WAITS = /waits until a majority of \w, \w and \w has joined/;

const alarm = defineMachine({
  name: 'alarm',
  initial: () => ({ rings: 0 }),
  apply(state, order: 'set' | 'ring', { setTimer }) {
    if (order === 'set') setTimer('ring', 60_000, 'ring');
    else state.rings++;
  },
  query: ({ rings }) => rings,
});

const OPTIONS = { groups: GROUPS, definitions: () => [alarm], leaseMs: 2000 };
/** Each group has a timer, which is overdue after the restore. */
let backup: Buffer;

before(async () => {
  const old = await VirtualCluster.start({ ...OPTIONS, nodes: ['a'] });
  await old.until('a is ready', () => isReady(old, 'a'));
  for (const group of GROUPS)
    await old.result(old.group('a', group).proposals.submit({ machine: 'alarm', ...jsonDraft('set') }));
  backup = await backupOf(old, 'a');
});

/** Restores the backup on the first of these voters, and only starts that one. */
async function restored(voters = 'abc') {
  const cluster = await VirtualCluster.start({ ...OPTIONS, nodes: [...voters], started: ['a'], backup, seed: 2 });
  await cluster.run(1000);
  const put = (id: NodeId, group = 'main') =>
    cluster.group(id, group).proposals.submit({ machine: 'kv', ...jsonDraft({ op: 'put', key: 'k', value: 1 }) });
  const rings = (id: NodeId, group: string, read: 'local' | 'linearizable') =>
    cluster.result(cluster.group(id, group).machines.query('alarm', null, { read })).then(({ answer }) => answer);
  return {
    cluster,
    put,
    rings,
    async start(ids: string): Promise<void> {
      for (const id of ids) await cluster.startNode(id);
      await cluster.run(3000);
    },
    async assertWaits(id: NodeId, message = WAITS): Promise<void> {
      for (const group of GROUPS) {
        await assert.rejects(cluster.result(put(id, group)), { code: 'no-quorum', outcome: 'none', message });
        await assert.rejects(rings(id, group, 'linearizable'), { code: 'no-quorum', message });
      }
      assert.equal(isReady(cluster, id), false);
    },
    async assertServes(id: NodeId): Promise<void> {
      await cluster.until(`${id} is ready`, () => isReady(cluster, id));
      for (const group of GROUPS) {
        await cluster.result(put(id, group));
        assert.equal(await rings(id, group, 'linearizable'), 1);
      }
    },
  };
}

test('of two servers that have restored the same backup, only the one that the third joins serves', async () => {
  const { assertServes, assertWaits, cluster, start } = await restored();
  cluster.allowsOtherClusters = true;
  await cluster.restore(backup, 'b');
  await start('b');
  for (const id of 'ab') await assertWaits(id);
  await start('c');
  const [winner, loser] =
    cluster.node('c').gid === cluster.node('a').gid ? (['a', 'b'] as const) : (['b', 'a'] as const);
  await assertServes(winner);
  await assertWaits(loser);
});

test('a node that is getting the checkpoint of one restored server does not join the other', async () => {
  const { assertServes, cluster } = await restored();
  await cluster.startNode('c');
  const { main } = cluster.node('c');
  await cluster.until('c fetches a checkpoint', () => main.checkpoints.receiving !== null);
  main.engineMessage({ id: 'b', store: 'B' }, { type: 'recovery', gid: 'other', instance: 1 }, cluster.time.now);
  assert.equal(main.gid, null);
  await cluster.run(3000);
  await assertServes('c');
});

test('overdue timers and consumers wait for a majority of the named voters', async () => {
  const { assertServes, cluster, rings, start } = await restored();
  const lends = (ids: string, group: string) => [...ids].some((id) => isLending(cluster.group(id, group), id));
  await cluster.run(5000);
  for (const group of GROUPS) assert.deepEqual([await rings('a', group, 'local'), lends('a', group)], [0, false]);
  await start('b');
  for (const group of GROUPS) assert.deepEqual([await rings('a', group, 'local'), lends('ab', group)], [1, true]);
  await assertServes('b');
});

test('a restored node still waits after a restart, even from a later checkpoint', async () => {
  const { assertServes, assertWaits, cluster, start } = await restored();
  for (const hasCheckpoint of [false, true]) {
    if (hasCheckpoint) await cluster.result(cluster.group('a').checkpoints.take());
    cluster.kill('a');
    await start('a');
    await assertWaits('a');
  }
  await start('c');
  await assertServes('a');
});

test('five named voters need three', async () => {
  const { assertServes, assertWaits, start } = await restored('abcde');
  await start('d');
  for (const id of 'ad') await assertWaits(id, /a majority of a, b, c, d and e has joined/);
  await start('e');
  await assertServes('d');
});

test('a write that arrives shortly before the majority succeeds', async () => {
  const { cluster, put } = await restored();
  const writes = GROUPS.map((group) => put('a', group));
  await cluster.run(100);
  await cluster.startNode('b');
  await cluster.results(writes);
});

test('removing the absent members ends the wait', async () => {
  const { assertServes, assertWaits, cluster } = await restored();
  await cluster.result(cluster.group('a').members.remove('b'));
  await assertWaits('a', /a majority of a and c has joined/);
  await cluster.result(cluster.group('a').members.remove('c'));
  await assertServes('a');
});

test('a restore with one member does not wait', async () => {
  await (await restored('a')).assertServes('a');
});

test('a recovered node does not wait, even if its store did', async () => {
  const { assertServes, cluster, start } = await restored();
  cluster.kill('a');
  const store = cluster.storeOf('a');
  const { identity: storeId } = await store.open();
  const recovery = await planRecovery(store, 'main', { self: 'a', storeId, url: null, newGid: 'new', atMs: 0 });
  await store.commit([{ group: 'main', writes: recovery?.writes ?? assert.fail('there is nothing to recover') }]);
  await store.close();
  await start('a');
  await assertServes('a');
});
