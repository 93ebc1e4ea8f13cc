// Converts real servers of commit 0928266f that were killed under load, and what that build has stored in Redis.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import type { ProcessCluster } from '../cluster/cluster.js';
import { Load } from '../cluster/load.js';
import { verify } from '../cluster/verify.js';
import { RedisServer } from '../redis-server.js';
import { answersOf, send } from './answers.js';
import {
  assertConverted,
  convertAsPrinted,
  inFiles,
  inRedis,
  printedCommand,
  refusalOf,
  sampleCluster,
  shell,
  startConverted,
  storeOf,
  useStore,
} from './converting.js';
import { unpackBuild, unpackRedis } from './samples.js';

async function redisFor(t: TestContext): Promise<RedisServer> {
  const redis = await RedisServer.start();
  t.after(() => redis.stop());
  return redis;
}

/** Returns the keys of the old cluster with their values. */
async function oldKeysIn(redis: RedisServer): Promise<readonly unknown[]> {
  const keys = ((await redis.call('KEYS', 'paxmesh:{main/*')) as string[]).sort();
  return Promise.all(keys.map(async (key) => [key, await redis.call('DUMP', key)]));
}

/** Returns the options of Node.js with which a program gets SIGKILL once it has written this many bytes of a load's values. */
function killedAfter(bytes: number): readonly string[] {
  const code = `
    import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    import { Socket } from 'node:net';
    let left = ${bytes};
    for (const [object, at] of [[fs, 1], [Socket.prototype, 0]]) {
      const { write } = object;
      object.write = function (...args) {
        if (left < 0) process.kill(process.pid, 'SIGKILL');
        if (args[at].includes('"pad"')) left -= args[at].length;
        return write.apply(this, args);
      };
    }
    syncBuiltinESMExports();`;
  return ['--import', `data:text/javascript,${encodeURIComponent(code)}`];
}

/** Writes to three old nodes, of which each has another checkpoint, and a misses the end. Then kills them all. */
async function runOldBuild(cluster: ProcessCluster): Promise<readonly [values: Load, keys: Load]> {
  const old = [await unpackBuild('unnumbered', cluster.directory), 'serve'];
  const programs = cluster.nodes.map(({ program }) => program);
  for (const node of cluster.nodes) node.program = old;
  cluster.startAll();
  await cluster.untilReady();
  const b = cluster.node('b');
  await send(b.url, { line: 'POST /v1/groups', body: { name: 'keys' } });
  const options = { urls: cluster.urls, clients: 3, rotates: true };
  const loads = [
    new Load({ ...options, padding: 4000 }),
    new Load({ ...options, group: 'keys', hasKeys: true }),
  ] as const;
  const progress = () => Promise.all(loads.map((load) => load.progress(30, b.url)));
  for (const { url } of cluster.nodes) {
    await progress();
    for (const group of ['main', 'keys']) await send(url, { line: `POST /v1/groups/${group}/checkpoints` });
  }
  await cluster.node('a').kill();
  await progress();
  await cluster.killAll();
  await Promise.all(loads.map((load) => load.stop()));
  for (const [at, node] of cluster.nodes.entries()) node.program = programs[at] as string[];
  return loads;
}

async function convertUnderKills(cluster: ProcessCluster, storeFor: (old: string) => string): Promise<void> {
  const [values, keys] = await runOldBuild(cluster);
  const a = cluster.node('a');
  const [old, command] = [storeOf(a), await printedCommand(cluster, a)];
  assert.equal((await shell(command, killedAfter(4000 * values.acknowledged.length * 0.4))).status, 'SIGKILL');
  useStore(a, storeFor(old));
  assert.match(await refusalOf(a), /paxmesh convert has filled this store only in part; run the same command again/);
  assert.match((await shell(`paxmesh recover --node a --store '${storeOf(a)}'`)).stderr, /only in part/);
  useStore(a, old);

  const { status, stderr } = await shell(command);
  assert.equal(status, 0, stderr);
  await startConverted(cluster, a, storeFor);
  await verify(cluster, [values]);
  for (const { url } of cluster.nodes) {
    const { items } = Object((await send(url, { line: 'GET /v1/groups/keys/kv?limit=1000' })).answer);
    const found = new Set(items.map(({ key }: { key: string }) => key));
    assert.deepEqual(
      keys.acknowledged.filter(({ value }) => !found.has(value)),
      [],
    );
  }
}

describe('servers of the format before protocol 1', { concurrency: 2 }, () => {
  const env = { PAXMESH_TOKENS: '' };

  test('keep every acknowledged value in files, even if the conversion is killed halfway', async (t) => {
    await convertUnderKills(await sampleCluster(t, { env }), inFiles);
  });

  test('keep every acknowledged value in Redis, even if the conversion is killed halfway', async (t) => {
    const { url } = await redisFor(t);
    await convertUnderKills(await sampleCluster(t, { env: { ...env, PAXMESH_STORE: url } }), inRedis);
  });

  test('open whole from Redis, where their keys stay untouched', async (t) => {
    const redis = await redisFor(t);
    const cluster = await sampleCluster(t, { env: { PAXMESH_STORE: redis.url } });
    for (const { id } of cluster.nodes) await unpackRedis(`unnumbered/redis/${id}`, redis.url);
    const before = await oldKeysIn(redis);
    await convertAsPrinted(cluster, inRedis);
    await assertConverted(cluster, await answersOf('unnumbered/redis'));
    assert.deepEqual(await oldKeysIn(redis), before);
  });
});
