// A lost event stays in the status and in every backup, wherever its hole has moved.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { FIRST_ID, plainId } from '../../../src/state/format/public-id.js';
import { checkBackup, checkDownload } from '../../../src/state/snapshot/backup-format.js';
import {
  addGarbage,
  append,
  archiveOf,
  instanceIn,
  load,
  remove,
  retain,
  started,
} from '../../features/streams/archived.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';
import { backupOf, damage } from '../kept-log/clusters.js';

const LEASE_MS = 1000;

const warningOf = (cluster: VirtualCluster, id: string): string => cluster.group(id).status().store.warnings.join();

async function holesOfBackup(cluster: VirtualCluster): Promise<readonly (readonly [first: number, next: number])[]> {
  const backup = await backupOf(cluster);
  const { holes } = await checkDownload(Readable.from([backup]));
  assert.deepEqual((await checkBackup(Readable.from([backup]))).holes, holes);
  return holes.map(({ first, next }) => [first, next]);
}

async function lose(cluster: VirtualCluster, instance: number): Promise<void> {
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await addGarbage(cluster, 2, 10);
  await damage(cluster, cluster.ids, instance);
  await cluster.run(2 * LEASE_MS);
}

/** Returns a cluster that has moved five events, of which the third is lost. No reader has asked for it. */
async function withMovedHole(): Promise<{ cluster: VirtualCluster; ids: readonly number[]; lost: number }> {
  const cluster = await started({ leaseMs: LEASE_MS });
  const ids = (await append(cluster, 's', 5)).map(instanceIn);
  const lost = ids[2] ?? 0;
  await lose(cluster, lost);
  await addGarbage(cluster, 150);
  assert.ok(cluster.ids.every((id) => cluster.disk(id).first > lost));
  return { cluster, ids, lost };
}

test('a hole that was moved into a page is in the status of every node, and in a backup', async () => {
  const { cluster, ids, lost } = await withMovedHole();
  const named = `values-lost: no member can read some events in instances ${ids[0]} to ${ids[4]};`;
  cluster.kill('c');
  await cluster.startNode('c');
  await cluster.run(1000);
  for (const id of cluster.ids) assert.ok(warningOf(cluster, id).includes(named), warningOf(cluster, id));
  assert.deepEqual(await holesOfBackup(cluster), [[lost, lost + 1]]);
});

test('a hole in the log is still in the status after all nodes have restarted', async () => {
  const cluster = await started({ leaseMs: LEASE_MS });
  const lost = instanceIn((await append(cluster, 's', 5))[2]);
  await lose(cluster, lost);
  await assert.rejects(load(cluster, 'b', 's'), { code: 'instance-lost' });
  await cluster.run(1000);
  for (const id of cluster.ids) cluster.kill(id);
  for (const id of cluster.ids) await cluster.startNode(id);
  await cluster.run(10_000);
  assert.match(warningOf(cluster, 'b'), RegExp(`no member can read instance ${lost};`));
});

test('a scrub fails as long as a page has a hole', async () => {
  const { cluster } = await withMovedHole();
  const scrub = cluster.result(cluster.node('a').scrub({ deadline: Infinity }));
  await assert.rejects(scrub, { message: /group main: values-lost: no member can read some events/ });
});

test('a restored cluster still knows the holes in its pages, by their original ids', async () => {
  const { cluster, lost } = await withMovedHole();
  const restored = await VirtualCluster.start({ backup: await backupOf(cluster) });
  assert.equal(warningOf(restored, 'a'), warningOf(cluster, 'a'));
  assert.deepEqual(await holesOfBackup(restored), [[lost, lost + 1]]);
});

test('a hole is no longer reported once all events around it are deleted', async () => {
  const { cluster } = await withMovedHole();
  await remove(cluster, 's');
  await addGarbage(cluster, 2, 10);
  assert.doesNotMatch(warningOf(cluster, 'a'), /values-lost/);
  assert.deepEqual(await holesOfBackup(cluster), []);
});

test('a lost page is reported with the events that it had', async () => {
  const cluster = await started({ leaseMs: LEASE_MS });
  const ids = (await append(cluster, 's', 5)).map(instanceIn);
  await addGarbage(cluster);
  await retain(cluster, { trimming: 'paused' });
  const [row = assert.fail()] = archiveOf(cluster).pagesFrom(FIRST_ID);
  const page = plainId(row.instance);
  await lose(cluster, page);
  await assert.rejects(load(cluster, 'b', 's'), { code: 'instance-lost' });
  assert.match(warningOf(cluster, 'b'), RegExp(`can read instances ${ids[0]} to ${ids[4]}, instance ${page};`));
  assert.deepEqual(await holesOfBackup(cluster), [
    [ids[0], (ids[4] ?? 0) + 1],
    [page, page + 1],
  ]);
});
