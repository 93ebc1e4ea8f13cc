// A consumer of plain values holds the log from its oldest unhandled value.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heldLogWarning } from '../../../src/health/space.js';
import { type ClusterOptions, VirtualCluster } from '../../virtual-cluster/cluster.js';
import { addGarbage, MEGABYTE, retain, send, started } from '../streams/archived.js';

const FULL = { code: 'store-unavailable' };
const TOTAL = 16 * MEGABYTE;

const create = (cluster: VirtualCluster, start = {}) =>
  send(cluster, 'consumer', { op: 'create', name: 'shipping', machines: 'log', ...start });
const order = async (cluster: VirtualCluster) => (await send(cluster, 'log', { order: 1 })).instanceId;
const firstKept = (cluster: VirtualCluster) => cluster.ids.map((id) => cluster.group(id).log.firstKept);

async function withOrder(options: ClusterOptions = {}) {
  const cluster = await started(options);
  await create(cluster);
  return { cluster, first: await order(cluster) };
}

test('unhandled values outlast the retention on every node, and the status names their consumer', async () => {
  const { cluster, first } = await withOrder();
  assert.equal(cluster.group('a').status().heldFor, undefined);
  await addGarbage(cluster);
  cluster.kill('b');
  await cluster.startNode('b');
  await addGarbage(cluster, 100);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).log.instance(first));
  const warning = heldLogWarning(cluster.group('a').status());
  assert.match(warning?.summary ?? '', /^consumer shipping holds \d+ MB of log beyond the retention/);
  assert.equal(warning?.advice[1]?.command, 'paxmesh consumers reset shipping --from now');

  await send(cluster, 'consumer', { op: 'reset', name: 'shipping' });
  await cluster.run(1000);
  assert.ok(Math.min(...firstKept(cluster)) > first);
  assert.equal(heldLogWarning(cluster.group('a').status()), null);
});

test('a consumer with nothing to handle holds nothing, even if it was started in the past', async () => {
  for (const start of [{}, { instance: 0 }]) {
    const cluster = await started({ nodes: ['a'] });
    const { instanceId } = await create(cluster, start);
    await addGarbage(cluster);
    assert.ok(cluster.group('a').log.firstKept > instanceId);
  }
});

for (const op of ['reset', 'delete']) {
  test(`a store that a consumer has filled names it, and accepts its ${op} from the last reserve`, async () => {
    const cluster = await VirtualCluster.start({ nodes: ['a'], segmentBytes: TOTAL / 128, diskBytes: { a: TOTAL } });
    await retain(cluster, { keepBytes: MEGABYTE });
    await create(cluster);
    const first = await order(cluster);
    const message =
      /"shipping" holds the log of main.*paxmesh consumers reset shipping --from now.*paxmesh consumers delete/;
    await assert.rejects(addGarbage(cluster, 1000, 50_000), { ...FULL, message });
    assert.doesNotMatch(JSON.stringify(cluster.node('a').ready()), /shipping/);
    const useReserve = async () => {
      for (;;)
        await send(cluster, 'kv', { op: 'delete', key: 'absent' }).catch(
          (error) => error.code === FULL.code && Promise.reject(error),
        );
    };
    await assert.rejects(useReserve(), FULL);
    await cluster.result(cluster.group('a').log.instance(first));
    await send(cluster, 'consumer', { op, name: 'shipping' });
    await cluster.run(10_000);
    await addGarbage(cluster, 100, 50_000);
  });
}
