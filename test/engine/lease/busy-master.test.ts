import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../src/core/ids.js';
import type { EventLoopMeter } from '../../../src/engine/ports.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

const LEASE_MS = 2000;
const MINUTE_MS = 60_000;
const GROUPS = ['main', 'h', 'i', 'j', 'k', 'l'];

/** A cluster whose test says how often each node is late. */
async function start(groups: readonly string[] = ['main']) {
  const load = { shareOf: (_id: NodeId): number | null => 0 };
  const meter = (id: NodeId): EventLoopMeter => ({
    longestMs: 0,
    get view() {
      return { lateShare: load.shareOf(id), isBusy: false, isEmbedded: true };
    },
  });
  const cluster = await VirtualCluster.start({ leaseMs: LEASE_MS, groups, eventLoop: meter });
  const views = () => groups.map((group) => cluster.node('a').group(group)?.master.view());
  const counts = () => cluster.ids.map((id) => views().filter((view) => view?.node === id).length);
  const even = groups.length > 1 ? '2,2,2' : '0,0,1';
  await cluster.until('the masters are spread', () => counts().sort().join() === even);
  return {
    cluster,
    load,
    setShares(shares: Readonly<Record<NodeId, number | null>>): void {
      load.shareOf = (id) => (id in shares ? (shares[id] as number | null) : 0);
    },
    untilCounts: (wanted: string) => cluster.until(`the nodes have ${wanted} leases`, () => counts().join() === wanted),
    masterIs: (id: NodeId) => cluster.until(`${id} is master`, () => views()[0]?.node === id),
    async mustRest(ms = MINUTE_MS / 2): Promise<void> {
      const versions = () => views().map((view) => view?.version);
      const before = versions();
      await cluster.run(ms);
      assert.deepEqual(versions(), before);
    },
  };
}

test('a busy master hands over to the voter that is clearly better off, and the lease stays there', async () => {
  const { cluster, setShares, masterIs, mustRest } = await start();
  const [warm = '', calm = ''] = cluster.others;
  const busy = cluster.master;
  setShares({ [busy]: 0.6, [warm]: 0.3, [calm]: 0.1 });
  await masterIs(calm);
  const logged = cluster.events.findLast(({ name }) => name === 'master-hands-over');
  assert.deepEqual([logged?.node, logged?.fields?.to, logged?.fields?.reason], [busy, calm, 'load']);
  await mustRest();
});

test('a master keeps the lease if it is rarely late, or if the others are not known to be much better off', async () => {
  const { cluster, setShares, mustRest } = await start();
  const { master, others } = cluster;
  const [one = '', other = ''] = others;
  for (const [own, ofOthers] of [
    [0.3, 0],
    [0.7, 0.7],
    [0.6, 0.2],
    [0.9, null],
  ] as const) {
    setShares({ [master]: own, [one]: ofOthers, [other]: ofOthers });
    await mustRest();
  }
});

test('the preferred master keeps the lease although it is busy, and gets it back', async () => {
  const { cluster, setShares, masterIs, mustRest } = await start();
  const { master, others } = cluster;
  await cluster.result(cluster.group(master).master.prefer(master));
  setShares({ [master]: 0.9 });
  await mustRest();
  await cluster.result(cluster.group(master).master.transfer(others[0] ?? ''));
  await masterIs(others[0] ?? '');
  await masterIs(master);
});

test('a busy master hands over while the preferred node is down', async () => {
  const { cluster, setShares, masterIs } = await start();
  const { master, others } = cluster;
  const [calm = '', preferred = ''] = others;
  cluster.kill(preferred);
  await cluster.result(cluster.group(master).master.prefer(preferred));
  setShares({ [master]: 0.9 });
  await masterIs(calm);
});

test('a busy node gives up all its leases, and only gets its share back when it has calmed down', async () => {
  const { cluster, setShares, untilCounts, mustRest } = await start(GROUPS);
  setShares({ a: 0.6 });
  await untilCounts('0,3,3');
  await mustRest(2 * MINUTE_MS);
  setShares({});
  await untilCounts('2,2,2');
  setShares({ a: 0.6, b: 0.6, c: 0.6 });
  cluster.kill('c');
  await untilCounts('3,3,0');
  await cluster.startNode('c');
  await untilCounts('2,2,2');
});

test('a load that follows the lease moves it more and more rarely', async () => {
  const { cluster, load } = await start();
  load.shareOf = (id) => (cluster.group(id).master.view().self ? 0.9 : 0);
  const tenuresIn = async (minutes: number): Promise<number> => {
    const versions = new Set<number | null>([null]);
    for (let seconds = 0; seconds < 60 * minutes; seconds++) {
      await cluster.run(1000);
      versions.add(cluster.group('a').master.view().version);
    }
    return versions.size - 1;
  };
  assert.ok((await tenuresIn(1)) > 1);
  await tenuresIn(15);
  assert.ok((await tenuresIn(10)) <= 4);
});
