// Upgrades from a release with protocol 2 to one with protocol 3. test/formats/upgrade.test.ts does it with real builds.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../src/core/ids.js';
import { REPORT_COUNTS_MS, VERSION_PAUSE_MS } from '../../../src/engine/limits.js';
import { planRecovery } from '../../../src/engine/offline/recover-group.js';
import { PROTOCOLS } from '../../../src/state/format/protocol.js';
import { type ClusterOptions, KEEP_INSTANCES, LEASE_MS, VirtualCluster } from '../../virtual-cluster/cluster.js';

const VALUE = { machine: 'log', encoding: 'utf8', bytes: Buffer.from('a write') } as const;
const [OLD, NEW] = [2, 3];
const TOO_OLD = /the cluster has switched to protocol 3, and this version of paxmesh only knows protocol 2; upgrade/;

async function servers(first: Readonly<Record<NodeId, number>> = {}, options: ClusterOptions = {}) {
  const releases = new Map(Object.entries(first));
  const protocols = (id: NodeId) => {
    const newest = releases.get(id) ?? OLD;
    return { oldest: Math.max(newest - 1, OLD), newest };
  };
  const cluster = await VirtualCluster.start({ protocols, ...options });
  const main = (id: NodeId) => cluster.node(id).main;
  const write = (id: NodeId) => cluster.result(cluster.group(id).proposals.submit(VALUE));
  const restart = (id: NodeId, release: number) => {
    cluster.kill(id);
    releases.set(id, release);
    return cluster.startNode(id);
  };
  return {
    cluster,
    releases,
    write,
    restart,
    async deploy(ids: string, release: number): Promise<void> {
      for (const id of ids) {
        await restart(id, release);
        await cluster.run(100);
        await write(id);
      }
    },
    /** Returns the protocol after a write through each of these nodes. */
    async used(ids = 'abc'): Promise<number> {
      for (const id of ids) await cluster.result(cluster.group(id).proposals.submit(VALUE, { route: 'local' }));
      return Math.max(...Array.from(ids, (id) => main(id).replicated.protocol));
    },
    view: (id: NodeId) => main(id).reports.protocolView,
  };
}

test('the cluster switches when all nodes have had the new release for the pause, and says when that is', async () => {
  const { cluster, deploy, used, view } = await servers();
  await deploy('ab', NEW);
  await cluster.run(2 * VERSION_PAUSE_MS);
  assert.equal(await used(), OLD);
  assert.deepEqual(view('a'), { used: OLD, newest: NEW, waitsFor: ['c'], switchInMs: null });
  await deploy('c', NEW);
  const leftMs = Math.min(...cluster.ids.map((id) => view(id).switchInMs ?? 0));
  assert.ok(leftMs > VERSION_PAUSE_MS - 5000);
  await cluster.run(leftMs - 1000);
  assert.equal(await used(), OLD);
  await cluster.run(1000 + LEASE_MS);
  for (const id of cluster.ids) assert.deepEqual(view(id), { used: NEW, newest: NEW, waitsFor: [], switchInMs: null });
  await deploy('a', NEW);
  const told = cluster.events
    .filter(({ name, fields }) => name === 'protocol-switched' && fields['protocol'] === NEW)
    .map(({ node }) => node);
  assert.deepEqual(told.sort(), ['a', 'b', 'c']);
});

test('an idle cluster switches within a lease after the pause', async () => {
  const { cluster, deploy, view } = await servers({}, { leaseMs: 4000 });
  await deploy('abc', NEW);
  await cluster.run(VERSION_PAUSE_MS - 30_000);
  await cluster.result(cluster.group('a').proposals.submit(VALUE));
  await cluster.run(30_000 + 4000);
  assert.equal(view('a').used, NEW);
});

test('a node that is rolled back cancels the switch, and the pause begins again when it returns', async () => {
  const { cluster, deploy, used } = await servers();
  await deploy('abc', NEW);
  await cluster.run(VERSION_PAUSE_MS - 10_000);
  await deploy('b', OLD);
  await cluster.run(2 * VERSION_PAUSE_MS);
  await deploy('b', NEW);
  await cluster.run(VERSION_PAUSE_MS - 10_000);
  assert.equal(await used(), OLD);
  await cluster.run(10_000);
  assert.equal(await used(), NEW);
});

test('old nodes that bring the majority back cancel a switch that is overdue', async () => {
  const { cluster, deploy, restart, used } = await servers();
  await deploy('abc', NEW);
  for (const id of 'bc') cluster.kill(id);
  await cluster.run(VERSION_PAUSE_MS + LEASE_MS);
  for (const id of 'bc') await restart(id, OLD);
  await cluster.run(2 * LEASE_MS);
  assert.equal(await used('a'), OLD);
});

test('the pause begins when the last old node leaves, because it may only be stopping for its upgrade', async () => {
  const { cluster, deploy, used } = await servers();
  await cluster.join('d', true);
  await cluster.until('d is a standby', () => cluster.group('d').members.list().members.length === 4);
  await deploy('abc', NEW);
  await cluster.run(2 * VERSION_PAUSE_MS);
  await cluster.result(cluster.node('d').leave(3000));
  await cluster.result(cluster.node('d').drain(3000));
  cluster.kill('d');
  assert.equal(cluster.group('a').members.list().members.length, 3);
  await cluster.run(VERSION_PAUSE_MS - 10_000);
  assert.equal(await used(), OLD);
  await cluster.run(10_000);
  assert.equal(await used(), NEW);
});

test('an old node that is down delays the switch for an hour, and stops alone when it returns', async () => {
  const { cluster, deploy, used, restart, write } = await servers();
  await deploy('ab', NEW);
  cluster.kill('c');
  await deploy('ab', NEW);
  await cluster.run(REPORT_COUNTS_MS - 10_000);
  assert.equal(await used('ab'), OLD);
  await cluster.run(20_000);
  assert.equal(await used('ab'), NEW);

  await restart('c', OLD);
  await cluster.until('c stops', () => cluster.group('c').status().halted !== null);
  await assert.rejects(write('c'), TOO_OLD);
  const before = cluster.sent.length;
  await write('a');
  await cluster.run(2 * LEASE_MS);
  const votes = cluster.sent.slice(before).filter(({ from, message }) => from === 'c' && message.type === 'accepted');
  assert.deepEqual(votes, [], 'it may no longer know the members');
  await assert.rejects(restart('c', OLD), TOO_OLD);
  await deploy('c', NEW);
  assert.equal(await used(), NEW);
});

test('an old node stops at a checkpoint from after the switch', async () => {
  const { cluster, deploy, releases, write } = await servers({ a: NEW, b: NEW, c: NEW });
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepInstances: KEEP_INSTANCES, keepDays: 0 }));
  for (let count = 0; count < 4 * KEEP_INSTANCES; count++) await write('a');
  for (const id of 'ab') await cluster.result(cluster.group(id).checkpoints.take());
  await cluster.until('the logs are trimmed', () => [...'ab'].every((id) => cluster.group(id).log.firstKept > 0));
  releases.set('c', OLD);
  await cluster.wipe('c');
  await cluster.until('c stops', () => cluster.group('c').status().halted !== null);
  assert.match(String(cluster.group('c').status().halted), TOO_OLD);
  assert.equal(cluster.group('c').log.applied, -1);
  await deploy('a', NEW);
});

test('an old release neither starts nor recovers a store that has switched', async () => {
  // A recovery always has the protocols of these sources.
  const [own, next] = [PROTOCOLS.newest, PROTOCOLS.newest + 1];
  const tooOld = new RegExp(
    `switched to protocol ${next}, and this version of paxmesh only knows protocol ${own}; upgrade`,
  );
  const { cluster, restart } = await servers({ a: next, b: next, c: next });
  await cluster.run(2000);
  await assert.rejects(restart('c', own), tooOld);
  cluster.kill('a');
  const store = cluster.storeOf('a');
  const { identity: storeId } = await store.open();
  await assert.rejects(planRecovery(store, 'main', { self: 'a', storeId, url: null, newGid: 'new', atMs: 0 }), tooOld);
});

test('a new cluster begins with the protocol that all its founders know', async () => {
  assert.equal(await (await servers({ a: NEW, b: NEW, c: NEW })).used(), NEW);
  assert.equal(await (await servers({ a: NEW, b: NEW, c: OLD })).used(), OLD);
});

test('a group on upgraded servers, even a new one, waits for the other servers and then follows main', async () => {
  const { cluster, deploy, used } = await servers();
  const protocolOf = async (name: string) => {
    const group = cluster.node('a').group(name);
    assert.ok(group !== undefined);
    await cluster.result(group.proposals.submit(VALUE));
    return group.replicated.metadata.protocol;
  };
  await deploy('ab', NEW);
  await cluster.run(LEASE_MS * 2);
  await cluster.result(cluster.node('a').groups.add('acme', { members: ['a', 'b'] }));
  await cluster.run(2 * VERSION_PAUSE_MS);
  assert.equal(await protocolOf('acme'), OLD);
  await deploy('c', NEW);
  await cluster.run(VERSION_PAUSE_MS);
  assert.equal(await used(), NEW);
  assert.equal(await protocolOf('acme'), NEW);
});

test('no write during an upgrade takes longer than one during a master failover', async () => {
  const slowestWrite = async (release: number) => {
    const { cluster, restart, write } = await servers({}, { leaseMs: 10_000 });
    let slowest = 0;
    const timed = async (id: NodeId) => {
      const { now } = cluster.time;
      await write(id);
      slowest = Math.max(slowest, cluster.time.now - now);
    };
    for (const id of cluster.ids) {
      cluster.kill(id);
      for (const other of cluster.ids) if (other !== id) await timed(other);
      await restart(id, release);
      await cluster.run(30_000);
    }
    await cluster.run(VERSION_PAUSE_MS - 31_000);
    for (const until = cluster.time.now + 2000; cluster.time.now < until; await cluster.run(100)) await timed('a');
    assert.equal(cluster.node('a').main.replicated.protocol, release);
    return slowest;
  };
  assert.ok((await slowestWrite(NEW)) <= (await slowestWrite(OLD)));
});
