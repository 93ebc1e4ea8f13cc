// Stores and claims follow the master of a Redis Cluster with one shard.
// needs: redis-server
// only in test:all
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { LogStore } from '../../src/engine/log-store.js';
import { createStore } from '../../src/store/open-store.js';
import { RedisClaims } from '../../src/store/redis/claims.js';
import { one, record, textsOf } from '../../src/testing/conformance/log-store-world.js';
import { eventually } from '../cluster/node-process.js';
import { EmulatedRedis } from '../emulated-redis.js';
import { freePort } from '../free-port.js';
import { RedisServer } from '../redis-server.js';

const shows = async (server: RedisServer, text: string, command: string, ...words: string[]): Promise<boolean> =>
  String(await server.call(command, ...words)).includes(text);

/** Starts a server in cluster mode, with these slots. */
async function clusterServer(t: TestContext, ...slots: string[]): Promise<RedisServer & { readonly bus: string }> {
  const bus = String(await freePort());
  const settings = { 'cluster-enabled': 'yes', 'cluster-port': bus, 'cluster-node-timeout': '2000' };
  const server = await RedisServer.start({ ...settings, 'repl-diskless-sync': 'no' });
  t.after(() => server.stop());
  if (slots.length > 0) await server.call('CLUSTER', 'ADDSLOTSRANGE', ...slots);
  return Object.assign(server, { bus });
}

async function onlyMaster(t: TestContext): ReturnType<typeof clusterServer> {
  const master = await clusterServer(t, '0', '16383');
  await eventually('the cluster is up', () => shows(master, 'cluster_state:ok', 'CLUSTER', 'INFO'));
  return master;
}

async function addReplica(t: TestContext, master: RedisServer & { readonly bus: string }): Promise<RedisServer> {
  const replica = await clusterServer(t);
  const id = String(await master.call('CLUSTER', 'MYID'));
  await replica.call('CLUSTER', 'MEET', '127.0.0.1', String(master.port), master.bus);
  await eventually('they have met', () => shows(replica, id, 'CLUSTER', 'NODES'));
  await replica.call('CLUSTER', 'REPLICATE', id);
  await eventually('the replica has its copy', () => shows(replica, 'master_link_status:up', 'INFO'));
  await eventually('the master knows it', () => shows(master, 'slave', 'CLUSTER', 'NODES'));
  return replica;
}

async function opened(t: TestContext, url: string): Promise<LogStore> {
  const store = await createStore(url, { node: 'a' });
  t.after(() => store.close());
  await store.open();
  return store;
}

const reopen = (store: LogStore): Promise<void> =>
  eventually('the store opens', async () => (await store.open().catch(() => null)) !== null);

test('redis: a store that is given a replica finds the master, and keeps its vote through a planned failover', async (t) => {
  const master = await onlyMaster(t);
  const replica = await addReplica(t, master);
  const store = await opened(t, replica.url);
  await store.commit(one('main', record(0, 'before')));
  // Redis gives a failover up after five seconds.
  let askedAt = Number.NEGATIVE_INFINITY;
  await eventually('the roles have changed', async () => {
    if (performance.now() - askedAt > 6000 && (await shows(replica, 'role:slave', 'INFO'))) {
      askedAt = performance.now();
      await replica.call('CLUSTER', 'FAILOVER');
    }
    return shows(master, 'role:slave', 'INFO');
  });
  await assert.rejects(store.commit(one('main', record(1, 'refused'))));
  await reopen(store);
  await store.commit(one('main', record(1, 'after')));
  assert.deepEqual([(await store.load('main')).damage, await textsOf(store, 'main')], [[], ['before', 'after']]);
});

test('redis: stores and claims find a replica that joined later, when the server in the address is gone', async (t) => {
  const master = await onlyMaster(t);
  const store = await opened(t, master.url);
  const claims = new RedisClaims(master.url, 'process');
  t.after(() => claims.close());
  await claims.writeRecord('a', 'the record');
  const replica = await addReplica(t, master);
  await store.commit(one('main', record(0, 'before')));
  await eventually('the replica is listed', () => shows(master, String(replica.port), 'CLUSTER', 'SLOTS'));
  const asked = async (): Promise<number> =>
    Number(/cluster\|slots:calls=(\d+)/.exec(String(await master.call('INFO', 'commandstats')))?.[1]);
  const before = await asked();
  await eventually('both have asked again', async () => (await asked()) >= before + 3);
  await master.kill();
  await replica.call('CLUSTER', 'FAILOVER', 'TAKEOVER');
  await reopen(store);
  assert.deepEqual(await textsOf(store, 'main'), ['before']);
  await eventually('the claims follow', async () => (await claims.readRecord('a').catch(() => null)) === 'the record');

  // Another cluster inherits the remembered address.
  const other = await onlyMaster(t);
  await replica.kill();
  await other.call('CONFIG', 'SET', 'port', String(replica.port));
  for (const _ of ['broken', 'new']) await assert.rejects(claims.readRecord('a'));
});

test('redis: a cluster with several shards is refused', async (t) => {
  const [first, second] = await Promise.all([clusterServer(t, '0', '8000'), clusterServer(t, '8001', '16383')]);
  await second.call('CLUSTER', 'MEET', '127.0.0.1', String(first.port), first.bus);
  await eventually('they have met', () => shows(first, String(second.port), 'CLUSTER', 'SLOTS'));
  await assert.rejects(opened(t, first.url), /several shards: use one with a single shard/);
});

test('redis: a user without the rights for CLUSTER can use a master, and is told what a replica needs', async (t) => {
  const master = await onlyMaster(t);
  const replica = await addReplica(t, master);
  for (const server of [master, replica])
    await server.call('ACL', 'SETUSER', 'node', 'on', 'nopass', '~*', '+@all', '-cluster');
  await opened(t, master.url.replace('//', '//node:x@'));
  await assert.rejects(opened(t, replica.url.replace('//', '//node:x@')), /ACL SETUSER node \+cluster\|slots/);
});

test('redis: Sentinel is refused', async (t) => {
  const redis = await EmulatedRedis.start(t, { waitAof: 'refused', isSentinel: true });
  await assert.rejects(opened(t, redis.url), /is a Redis Sentinel, which is not supported/);
});
