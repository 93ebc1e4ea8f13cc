// Redis fails over while no node of a cluster is running.
// only in test:all
// needs: redis-server
import { type TestContext, test } from 'node:test';
import Fastify, { type FastifyInstance } from 'fastify';
import { paxmesh } from 'paxmesh';
import { reasonFor } from '../../packages/client/src/errors.js';
import { freePort } from '../free-port.js';
import { RedisServer } from '../redis-server.js';
import { ReplicatedRedis } from '../replicated-redis.js';
import { eventually } from './node-process.js';
import { loadOn, poolOf, SECRET, urlsOf } from './pool.js';
import { verify } from './verify.js';

test('a pool that was stopped cleanly survives a failover that lost nothing', async (t) => {
  const [pool, redis] = await Promise.all([poolOf(t, 3, { servers: 1 }), ReplicatedRedis.start(t)]);
  const settings = { PAXMESH_STORE: [redis.url, redis.url, redis.url].join() };
  const load = loadOn(t, urlsOf(await pool.start(3, settings)));
  await load.progress(10);
  await load.finish();
  await Promise.all(pool.nodes.map((each) => each.stop()));
  await redis.detach();
  await redis.failOver();
  const nodes = await pool.start(3, settings);
  const untilReady = async () => void (await Promise.all(nodes.map((each) => each.untilReady())));
  await verify({ nodes, untilReady }, [load]);
});

/** Returns a function that starts a node for each store, in this process. */
async function starter(t: TestContext, stores: readonly string[]): Promise<() => Promise<FastifyInstance[]>> {
  const nodes = await Promise.all(
    stores.map(async (store, at) => ({ store, id: 'abc'.charAt(at), port: await freePort() })),
  );
  const members = nodes.map(({ id, port }) => `${id}=http://127.0.0.1:${port}`);
  const start = async ({ id, port, store }: (typeof nodes)[number]) => {
    const app = Fastify({ pluginTimeout: 600_000 });
    t.after(() => app.close());
    await app.register(paxmesh, { node: id, store, members, clusterSecret: SECRET, drainMs: 0 });
    await app.listen({ port, host: '127.0.0.1' });
    return app;
  };
  return () => Promise.all(nodes.map(start));
}

test('the other nodes notice a promoted replica that has missed a whole run', async (t) => {
  const [intact, redis] = await Promise.all([RedisServer.start(), ReplicatedRedis.start(t)]);
  t.after(() => intact.stop());
  const start = await starter(t, [intact.url, intact.url, redis.url]);
  for (const after of [() => redis.detach(), () => redis.failOver()]) {
    const apps = await start();
    await Promise.all(apps.map((app) => app.paxmesh.whenReady()));
    for (const app of apps) await app.paxmesh.kv.put('key', 1);
    await Promise.all(apps.map((app) => app.close()));
    await after();
  }
  const apps = await start();
  const problem = async () => String(await apps[2]?.paxmesh.whenReady({ timeoutMs: 100 }).catch(reasonFor));
  await eventually('c stops voting', async () => /remembers votes that are missing/.test(await problem()));
  await Promise.all(apps.map((app) => app.close()));
});
