// Groups keep working without `main`, and so do their jobs.
// in its own process, because the package of the jobs keeps the timers of the world in which it's loaded
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { FastifyInstance } from 'fastify';
import { ENDED_MS } from '../../../src/engine/limits.js';
import { MemoryDisk } from '../../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../../src/store/segments/segment-store.js';
import { keeper } from '../../../test/cluster/keeper.js';
import { host } from '../../../test/embed/hosts.js';
import { inWorld } from '../../../test/world/tests.js';
import type { SharedFunctions } from '../src/shared-functions.js';

const { after, test } = inWorld();
const keep = keeper(after);
const PORTS = { a: 3001, b: 3002, c: 3003 };

async function server(node: keyof typeof PORTS): Promise<FastifyInstance> {
  const members = Object.entries(PORTS).map(([id, port]) => `${id}=http://127.0.0.1:${port}`);
  // Like files, and unlike `memory:`, this store lets others take its process for dead.
  const store = new SegmentStore(new MemoryDisk(undefined, { canMove: false }));
  const app = keep(await host({ node, members, store, timeoutMs: 2000 }));
  await app.listen({ port: PORTS[node], host: '127.0.0.1' });
  return app;
}

/** Resolves with the signal of a job that runs until the signal fires. */
function beginJob({ job }: Pick<SharedFunctions, 'job'>): Promise<AbortSignal> {
  return new Promise((resolve, reject) => {
    const add = job('report', async (_: null, { signal }) => {
      resolve(signal);
      await once(signal, 'abort');
    });
    add(null)?.catch(reject);
  });
}

test('a server only gives up the jobs of groups whose majority it cannot reach', async () => {
  const [a, b, c] = await Promise.all([server('a'), server('b'), server('c')]);
  await a.paxmesh.whenReady();
  const added = await a.inject({ method: 'POST', url: '/v1/groups', payload: { name: 'shop', members: ['a'] } });
  assert.equal(added.statusCode, 201, added.body);
  const shop = a.paxmesh.group('shop');
  const [inMain, inShop] = [await beginJob(a.paxmesh), await beginJob(shop)];
  const isCancelled = once(inMain, 'abort');
  await Promise.all([b.close(), c.close()]);
  await isCancelled;
  await pause(ENDED_MS);
  assert.equal(inShop.aborted, false);
  const stock = shop.shared('stock', { pears: 0 });
  assert.equal(await shop.update(() => ++stock.pears), 1);
});
