// Following the advice about Redis destroys no data, and `paxmesh wipe` only deletes what it was asked to.
// needs: redis-server
// only in test:all
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { type TestContext, test } from 'node:test';
import { wipe } from '../../src/cli/wipe.js';
import type { LogStore } from '../../src/engine/log-store.js';
import { createStore } from '../../src/store/open-store.js';
import { wipeStore } from '../../src/store/redis/wipe.js';
import { one, record, textsOf } from '../../src/testing/conformance/log-store-world.js';
import { CLI, eventually } from '../cluster/node-process.js';
import { RedisServer } from '../redis-server.js';

async function started(t: TestContext, settings: Readonly<Record<string, string>> = {}): Promise<RedisServer> {
  const server = await RedisServer.start(settings);
  t.after(() => server.stop());
  return server;
}

async function opened(t: TestContext, { url }: RedisServer, node = 'a', allowUnsafe = false): Promise<LogStore> {
  const store = await createStore(url, { node, allowUnsafe });
  t.after(() => store.close());
  await store.open();
  return store;
}

async function write(t: TestContext, server: RedisServer, node = 'a', allowUnsafe = false): Promise<void> {
  const store = await opened(t, server, node, allowUnsafe);
  await store.commit(one('main', record(0, 'kept')));
  await store.close();
}

const untilDisconnected = (server: RedisServer): Promise<void> =>
  eventually(
    'Redis has closed the connections',
    async () => !/paxmesh-main/.test(String(await server.call('CLIENT', 'LIST'))),
  );

test('redis: a server that was restarted without its append-only file must be restarted with it', async (t) => {
  const server = await started(t);
  await write(t, server);
  await server.restart({ appendonly: 'no' });
  await assert.rejects(
    opened(t, server),
    /appendonly is "no": restart it with "appendonly yes"(?!.*CONFIG SET appendonly)/,
  );
  await server.restart();
  assert.deepEqual(await textsOf(await opened(t, server), 'main'), ['kept']);
});

test('redis: a server with keys but without an append-only file is neither to be restarted nor reconfigured', async (t) => {
  const server = await started(t, { appendonly: 'no' });
  await write(t, server, 'a', true);
  await assert.rejects(
    opened(t, server),
    /appendonly is "no": (?!.*(restart|CONFIG SET)).*"Turn on the append-only file"/,
  );
  const page = await readFile('docs/operations/redis.md', 'utf8');
  assert.ok(page.includes('### Turn on the append-only file\n'));
});

test('redis: a replica is not to be promoted', async (t) => {
  const master = await started(t);
  const replica = await started(t, { replicaof: `127.0.0.1 ${master.port}` });
  await assert.rejects(opened(t, replica), /role is "slave": point PAXMESH_STORE at its master$/);
});

test('wipe deletes any number of keys of one node, but only after a confirmation', async (t) => {
  const server = await started(t);
  for (const node of ['b', 'b-2']) await write(t, server, node);
  await server.call('EVAL', "for at = 1, 9000 do redis.call('SET', 'paxmesh:{main/b}:file:x' .. at, 'x') end", '0');
  await untilDisconnected(server);
  const count = async (): Promise<number> => ((await server.call('KEYS', 'paxmesh:{main/b}:*')) as string[]).length;
  const before = await count();
  const options = ['--node', 'b', '--store', server.url];
  await assert.rejects(wipe.run(options), new RegExp(`would delete ${before} keys of node b .*--confirm b$`));
  await assert.rejects(wipe.run([...options, '--confirm', 'b-2']), /--confirm must repeat the node, b/);
  assert.equal(await count(), before);
  const output = execFileSync(process.execPath, [CLI, 'wipe', ...options, '--confirm', 'b'], { encoding: 'utf8' });
  assert.deepEqual([output, await count()], [`deleted ${before} keys of node b in Redis at ${server.url}\n`, 0]);
  await assert.rejects(wipe.run([...options, '--confirm', 'b']), /has no keys of node b; check the address/);
  assert.deepEqual(await textsOf(await opened(t, server, 'b-2'), 'main'), ['kept']);
  assert.match((await opened(t, server, 'b')).lostStore ?? '', /was lost, and a new cluster would be empty/);
});

test('wipe refuses the store of a running node, unless its pool reports that it is not ready', async (t) => {
  const server = await started(t);
  await opened(t, server);
  await assert.rejects(wipeStore(server.url, 'a', true), /stop it first/);
  await server.call('HSET', 'paxmesh:{main/a}:claim', 'state', 'ready');
  await assert.rejects(wipeStore(server.url, 'a', true), /it is ready/);
  await server.call('HSET', 'paxmesh:{main/a}:claim', 'state', 'unready');
  await wipeStore(server.url, 'a', true);
  assert.equal(await server.call('DBSIZE'), 0);
});
