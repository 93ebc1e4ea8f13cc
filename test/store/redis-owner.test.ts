// Whose store a Redis holds: other clusters and other nodes are refused, and keys that were deleted are noticed.
// needs: redis-server
// only in test:all
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { after, before, describe, test } from 'node:test';
import { Redis } from 'ioredis';
import { StoreFenced, StoreUnusable } from '../../src/engine/errors.js';
import type { LogStore } from '../../src/engine/log-store.js';
import { createStore, isOriginal, type StoreOptions } from '../../src/store/open-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import { RedisServer } from '../redis-server.js';

const PRODUCTION = { secrets: ['the secret of production'], addresses: ['http://a:1', 'http://b:1'] };

let server: RedisServer;
let redis: Redis;
let clusters = 0;

before(async () => {
  server = await RedisServer.start();
  redis = new Redis(server.url, { replyMapping: 'legacy' });
});
after(async () => {
  redis.disconnect();
  await server.stop();
});

/** Names a new cluster for each test, because the tests share a server. */
function newCluster(): { readonly name: string; readonly url: string; readonly key: string } {
  const name = `test-${clusters++}`;
  return { name, url: `${server.url}?name=${name}`, key: `paxmesh:{${name}/a}:` };
}

async function open(url: string, options: Partial<StoreOptions> = {}): Promise<LogStore> {
  const store = await createStore(url, { node: 'a', cluster: PRODUCTION, ...options });
  await store.open();
  return store;
}

async function refuses(url: string, options: Partial<StoreOptions>, why: RegExp): Promise<void> {
  const store = await createStore(url, { node: 'a', cluster: PRODUCTION, ...options });
  await assert.rejects(store.open(), (error) => error instanceof StoreUnusable && why.test(error.message));
  await store.close();
}

describe('redis: the owner of a store', () => {
  test('the store of another cluster is refused, and its owner keeps running', async () => {
    const { url, key } = newCluster();
    const owner = await open(url);
    const others = [
      { ...PRODUCTION, secrets: ['the secret of staging'] },
      { ...PRODUCTION, addresses: ['http://a:2', 'http://b:2'] },
      { secrets: [], addresses: ['http://a:2'] },
    ];
    for (const cluster of others) await refuses(url, { cluster }, /belongs to another cluster/);
    await owner.commit(one('main', record(0, 'x')));
    await owner.close();
    await redis.hdel(`${key}store`, 'secret');
    await (await open(url, { cluster: { ...PRODUCTION, secrets: ['a new secret'] } })).close();
  });

  test('a node that knows the old and the new secret records both, so that its settings can change step by step', async () => {
    const { url } = newCluster();
    const [former = ''] = PRODUCTION.secrets;
    for (const secrets of [[former], ['a new one', former], ['a new one']]) {
      await (await open(url, { cluster: { ...PRODUCTION, secrets } })).close();
    }
    await refuses(url, {}, /different cluster secret/);
  });

  test('a node takes its store over from an older process, even when it has moved', async () => {
    const { url } = newCluster();
    const older = await open(url);
    await older.commit(one('main', record(0, 'x')));
    const moved = await open(url, { cluster: { ...PRODUCTION, addresses: ['http://a:2', 'http://b:1'] } });
    await assert.rejects(older.commit(one('main', record(1, 'y'))), StoreFenced);
    const { last, damage } = await moved.load('main');
    assert.deepEqual([last?.instance, damage, moved.lostStore], [0, [], null]);
    await Promise.all([older.close(), moved.close()]);
  });

  test('the owner of a store may move, but not with a copy of it in another Redis', async () => {
    const { url } = newCluster();
    const elsewhere = url.replace('127.0.0.1', 'localhost');
    for (const [address, canMove] of [
      [url, true],
      [elsewhere, false],
      [elsewhere, false],
      [url, true],
    ] as const) {
      const store = await open(address);
      assert.equal(store.canMove, canMove);
      await store.close();
      assert.equal(await isOriginal(address, 'a'), canMove);
    }
  });

  test('nodes of a cluster that share a Redis say so at each start, even in different databases', async () => {
    const { name, url } = newCluster();
    const first = await open(url);
    assert.equal(first.warnings.join(), '');
    const second = await open(`${server.url}/5?name=${name}`, { node: 'b' });
    assert.match(second.warnings.join(), /single failure domain.*the stores of a \(database 0\)/);
    await first.close();
    const again = await open(url);
    assert.match(again.warnings.join(), /single failure domain.*the stores of b \(database 5\)/);
    await Promise.all([again.close(), second.close()]);
  });

  test('clusters with names of their own do not see each other', async () => {
    const [shop, blog] = [
      await open(newCluster().url),
      await open(newCluster().url, { cluster: { secrets: [], addresses: [] } }),
    ];
    await shop.commit(one('main', record(0, 'shop')));
    assert.equal((await blog.load('main')).last, null);
    await Promise.all([shop.close(), blog.close()]);
    assert.ok((await redis.keys('*')).every((key) => /^paxmesh:\{test-\d+\/[ab]\}:/.test(key)));
  });

  test('the error for a running server that refuses a command does not advise starting it', async () => {
    const { url, key } = newCluster();
    await redis.set(`${key}store`, 'a string');
    await refuses(url, {}, /WRONGTYPE (?!.*start it).*no other program writes to the keys/);
  });

  test('a database that the server does not have is refused', async () => {
    await refuses(`${server.url}/16`, {}, /it has no database 16/);
    for (const database of ['prod', '-1', '1.5', '0x1']) {
      await assert.rejects(createStore(`${server.url}/${database}`, { node: 'a' }), /Redis database must be a number/);
    }
  });
});

describe('redis: keys that are deleted', () => {
  const segment = 'file:0000000001.segment';
  const losses: readonly (readonly [string, (key: string) => Promise<unknown>])[] = [
    ['a deleted segment', (key) => redis.del(key + segment)],
    [
      'a segment that was cut',
      async (key) => redis.set(key + segment, (await redis.getBuffer(key + segment))?.subarray(0, 600) ?? ''),
    ],
    ['the deleted record of the store', (key) => redis.del(`${key}store`)],
    ['a store without keys', async (key) => redis.del(...(await redis.keys(`${key}*`)))],
  ];

  /** Whether the node may vote with what is left. */
  const votes = async (store: LogStore) => {
    try {
      await store.open();
      const { damage } = await store.load('main');
      return store.lostStore === null && !damage.some(({ hidesVote }) => hidesVote);
    } catch (error) {
      assert.ok(error instanceof StoreUnusable, String(error));
      return false;
    }
  };

  for (const [what, strike] of losses) {
    test(`${what} fails the next commit, and is noticed when the node starts again`, async () => {
      const { url, key } = newCluster();
      const store = await open(url);
      await store.commit(one('main', record(0, 'x')));
      await strike(key);
      await assert.rejects(store.commit(one('main', record(1, 'y'))), /lost its log or a part of it/);
      assert.equal(await votes(store), false);
      await store.close();
      // The log is complete without the record.
      const again = await createStore(url, { node: 'a', cluster: PRODUCTION });
      assert.equal(await votes(again), what === 'the deleted record of the store');
      await again.close();
    });
  }

  const deleteInParts = async (from: Redis): Promise<void> => {
    const [first = '', ...others] = await from.keys('*');
    await from.del(...others, ...'abcdefghij');
    await from.del(first);
  };
  const recipes: readonly (readonly [string, (from: Redis) => Promise<unknown>])[] = [
    ['FLUSHALL', (from) => from.flushall()],
    ['FLUSHDB', (from) => from.flushdb()],
    ['several DELs with many keys', deleteInParts],
    ['the deletion of another key', (from) => from.set('other', 1).then(() => from.del('other'))],
  ];
  for (const [what, strike] of recipes) {
    test(`the recipe in the documentation brings the log back after ${what}`, async (t) => {
      const page = await readFile('docs/operations/redis.md', 'utf8');
      const [recipe = assert.fail()] = /^cd appendonlydir[^`]*/m.exec(page) ?? [];
      const emptied = await RedisServer.start();
      t.after(() => emptied.stop());
      const client = new Redis(emptied.url, { replyMapping: 'legacy' });
      t.after(() => client.disconnect());
      const store = await open(emptied.url);
      await store.commit(one('main', record(0, 'a value with FLUSHALL')));
      await store.close();
      await strike(client);
      client.disconnect();
      await emptied.kill();
      spawnSync('sh', ['-c', recipe], { cwd: emptied.directory });
      await emptied.restart();
      const again = await open(emptied.url);
      const { last, damage } = await again.load('main');
      assert.deepEqual([last?.instance, damage], [0, []]);
      await again.close();
    });
  }

  test('a node whose server was emptied founds no cluster before it has joined one', async () => {
    const { url } = newCluster();
    await (await open(url)).close();
    await redis.flushall();
    await (await open(url)).close();
    const store = await open(url);
    assert.match(store.lostStore ?? '', /was lost, and a new cluster would be empty/);
    await store.commit(one('main', { type: 'variable', name: 'membership', json: '{}' }));
    assert.equal(store.lostStore, null);
    await store.close();
    const again = await open(url);
    assert.equal(again.lostStore, null);
    await again.close();
  });
});
