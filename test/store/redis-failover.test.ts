// A replica takes the address of its master. The node keeps its vote only if no write was lost.
// needs: redis-server
// only in test:all
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { LogStore } from '../../src/engine/log-store.js';
import { createStore } from '../../src/store/open-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import { RedisServer } from '../redis-server.js';

const RECORD = 'paxmesh:{main/a}:store';
/** As a service with a log of its own. `CONFIG` stays, for the test to move the replica. */
const OWN_LOG = { appendonly: 'no', user: 'node on nopass ~* +@all -config' };

async function replicated(t: TestContext, settings: Readonly<Record<string, string>> = {}) {
  const master = await RedisServer.start({ ...settings, 'repl-diskless-sync-delay': '0' });
  const replica = await RedisServer.start({ ...settings, replicaof: `127.0.0.1 ${master.port}` });
  t.after(() => Promise.all([master.stop(), replica.stop()]));
  const url = settings === OWN_LOG ? `redis://node:x@127.0.0.1:${master.port}?durability=declared` : master.url;
  return {
    master,
    async open(): Promise<LogStore> {
      const store = await createStore(url, { node: 'a' });
      t.after(() => store.close());
      await store.open();
      return store;
    },
    /** The replica gets all writes so far, and no later ones. */
    async detach(): Promise<void> {
      const changesOn = (server: RedisServer) => server.call('HGET', RECORD, 'changes');
      while ((await changesOn(replica)) !== (await changesOn(master))) await pause(20);
      await replica.call('REPLICAOF', 'NO', 'ONE');
    },
    async failOver(): Promise<void> {
      await master.kill();
      await replica.call('CONFIG', 'SET', 'port', String(master.port));
    },
  };
}

async function keepsVote(store: LogStore): Promise<boolean> {
  return !(await store.load('main')).damage.some(({ hidesVote }) => hidesVote);
}

const losses: readonly (readonly [string, (store: LogStore) => Promise<void>])[] = [
  ['nothing', async () => {}],
  ['a commit', (store) => store.commit(one('main', record(1, 'y')))],
  ['a block of a checkpoint', (store) => store.putBlock('main', 'c', 0, Buffer.from('block'))],
];

for (const [what, write] of losses) {
  test(`redis: a running node knows that a failover has lost ${what}`, async (t) => {
    const redis = await replicated(t);
    const store = await redis.open();
    await store.commit(one('main', record(0, 'x')));
    // The store marks the end of its log after a second.
    await pause(2500);
    await redis.detach();
    await write(store);
    await redis.failOver();
    await store.open();
    assert.equal(await keepsVote(store), what === 'nothing');
    await store.close();
    assert.equal(await keepsVote(await redis.open()), what === 'nothing', 'the next process knows it, too');
  });
}

test('redis: a node notices that a failover has undone its takeover, and all that it wrote', async (t) => {
  const redis = await replicated(t);
  const older = await redis.open();
  await older.commit(one('main', record(0, 'x')));
  await redis.detach();
  const newer = await redis.open();
  await newer.commit(one('main', record(1, 'y')));
  await redis.failOver();
  await newer.open();
  assert.equal(await keepsVote(newer), false);
});

test('redis: a node that starts after a failover only trusts a service with a log of its own', async (t) => {
  for (const settings of [{}, OWN_LOG]) {
    const redis = await replicated(t, settings);
    const store = await redis.open();
    await store.commit(one('main', record(0, 'x')));
    await store.close();
    await redis.detach();
    await redis.failOver();
    assert.equal(await keepsVote(await redis.open()), settings === OWN_LOG);
  }
});

test('redis: a write that is lost while the connection stays open fails the next one', async (t) => {
  const { master, open } = await replicated(t);
  const store = await open();
  await store.commit(one('main', record(0, 'x')));
  await master.call('HINCRBY', RECORD, 'changes', '-1');
  await assert.rejects(store.commit(one('main', record(1, 'y'))), /has lost writes|Connection is closed/);
  await store.open();
  assert.equal(await keepsVote(store), false);
});
