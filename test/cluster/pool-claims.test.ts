// What the processes of a pool conclude from Redis and from each other. They run inside this process, without nodes.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { loadConfig } from '../../src/node/config/config.js';
import { machinesOf } from '../../src/node/machines.js';
import { Pool } from '../../src/node/pool/pool.js';
import { type Abilities, type Requirements, unmet } from '../../src/node/pool/preflight.js';
import { PROOF_HEADER, Proofs } from '../../src/node/pool/proofs.js';
import { createStore } from '../../src/store/open-store.js';
import type { RedisServer } from '../redis-server.js';
import { eventually } from './node-process.js';
import { poolOf, SECRET, storeOf } from './pool.js';

type Servers = readonly (RedisServer | undefined)[];

async function open(t: TestContext, servers: Servers, settings: Readonly<Record<string, string>> = {}): Promise<Pool> {
  const config = loadConfig({ PAXMESH_STORE: storeOf(servers), PAXMESH_CLUSTER_SECRET: SECRET, ...settings });
  const pool = new Pool(config, config.pool ?? assert.fail(), { tls: () => ({}), warn: () => {} });
  t.after(() => pool.close());
  await pool.open();
  await Promise.all(pool.nodes.map((node) => node.checkStore()));
  return pool;
}

const storeKey = (index: number) => `paxmesh:{main/${'abc'[index]}}:store`;
const recordsIn = (servers: Servers) =>
  Promise.all(servers.map((each, at) => each?.call('HGET', storeKey(at), 'pool')));
const lookAgain = ({ nodes }: Pool) => Promise.all(nodes.map((node) => node.poll()));

async function serversWith(t: TestContext, records: readonly (string | null)[]): Promise<readonly RedisServer[]> {
  const { servers } = await poolOf(t, records.length);
  for (const [at, record] of records.entries())
    if (record !== null) await servers[at]?.call('HSET', storeKey(at), 'pool', record);
  return servers;
}

/** Opens a store as a node does, and gives it a cluster. */
async function openStore(t: TestContext, servers: Servers, node = 'a') {
  const store = await createStore(storeOf(servers), { node });
  t.after(() => store.close());
  const { notes } = await store.open();
  await store.commit([{ group: 'main', writes: [{ type: 'variable', name: 'membership', json: '{}' }] }]);
  return { store, notes };
}

test('processes whose nodes have different clusters agree on one of them', async (t) => {
  const servers = await serversWith(t, [null, null, null]);
  const pools = await Promise.all([open(t, servers), open(t, servers)]);
  await eventually('both have a cluster', async () => {
    await Promise.all(pools.map(({ record }, at) => record.settle(`gid${at}`)));
    return pools.every(({ record }) => record.gid !== null);
  });
  assert.equal(new Set([...pools.map(({ record }) => record.text), ...(await recordsIn(servers))]).size, 1);
});

test('the only record is copied into the other Redis servers', async (t) => {
  const servers = await serversWith(t, [null, 'one 3', null]);
  assert.equal((await open(t, servers)).record.gid, 'one');
  assert.deepEqual(await recordsIn(servers), ['one 3', 'one 3', 'one 3']);
});

test('no cluster is founded or adopted while a Redis that could decide is down', async (t) => {
  for (const first of [null, 'one 3']) {
    const servers = await serversWith(t, [first, null, 'other 3']);
    await servers[2]?.kill();
    const { record } = await open(t, servers);
    assert.deepEqual([record.mayFound, record.gid], [false, null]);
  }
});

test('a process that has seen conflicting records says so, and founds no cluster when they are gone', async (t) => {
  const servers = await serversWith(t, ['one 3', null, 'other 3']);
  const pool = await open(t, servers);
  assert.match(pool.record.failed?.detail ?? '', /node a .* and node c .* belong to different clusters/);
  for (const server of servers) await server.call('FLUSHALL');
  await lookAgain(pool);
  assert.equal(pool.record.mayFound, false);
});

test('another record in one Redis keeps its node out, and in a majority, the process', async (t) => {
  const servers = await serversWith(t, ['one 3', 'one 3', 'other 1']);
  const pool = await open(t, servers);
  assert.deepEqual(
    pool.nodes.map(({ isFree }) => isFree),
    [true, true, false],
  );
  assert.equal(await pool.claim(pool.nodes[2] ?? assert.fail()), false);
  assert.deepEqual(await servers[2]?.call('KEYS', '*'), [storeKey(2)]);
  await servers[1]?.call('HSET', storeKey(1), 'pool', 'other 1');
  await lookAgain(pool);
  assert.deepEqual([pool.record.isReplaced, pool.record.gid], [true, 'one']);
});

test('a process refuses addresses that do not fit the record, and changes nothing', async (t) => {
  const [a, b, c] = await serversWith(t, ['one 3', 'one 3', 'one 3']);
  const [single] = await serversWith(t, ['single 1']);
  for (const [servers, expected] of [
    [[b, c, a], /list the addresses in their former order/],
    [[a, c, b], /list the addresses in their former order/],
    [[a], /has 1 address, but this pool has 3/],
    [[b], /has 1 address, but this pool has 3/],
    [[single, single, single], /has 3 addresses, but this pool has 1/],
  ] as const)
    await assert.rejects(open(t, servers), expected);
  for (const server of [a, b, c, single]) assert.equal(await server?.call('DBSIZE'), 1);
});

test('a process refuses to begin a cluster beside the store of a named node', async (t) => {
  const servers = await serversWith(t, [null]);
  await openStore(t, servers, 'web');
  await assert.rejects(open(t, servers), /has the store of node web.*take a backup/);
});

test('a process without the node marks a store that has lost writes, which fences its owner', async (t) => {
  const servers = await serversWith(t, ['one 1']);
  const pool = await open(t, servers);
  await lookAgain(pool);
  const { store } = await openStore(t, servers);
  await lookAgain(pool);
  await servers[0]?.call('HSET', storeKey(0), 'changes', '1');
  await lookAgain(pool);
  await assert.rejects(store.holds(), /another process has opened/);
  assert.match((await openStore(t, servers)).notes.join(), /lost writes/);
  await lookAgain(pool);
  assert.equal(pool.nodes[0]?.keys?.hasLostWrites, false, 'the log has the mark now');
});

test('a store that was away is accepted, unless a process has only seen its successor serve', async (t) => {
  const servers = await serversWith(t, ['one 1']);
  const swap = () => servers[0]?.call('SWAPDB', '0', '1');
  const older = await open(t, servers);
  await lookAgain(older);
  await (await openStore(t, servers)).store.close();
  await lookAgain(older);
  await swap();
  await lookAgain(older);
  for (let count = 0; count < 2; count++) await (await openStore(t, servers)).store.close();
  const later = await open(t, servers);
  await Promise.all([older, later].map(lookAgain));
  await swap();
  for (const pool of [later, older]) await lookAgain(pool);
  assert.equal(older.nodes[0]?.keys?.hasLostWrites, false);
  await swap();
  const newer = await open(t, servers);
  await newer.claim(newer.nodes[0] ?? assert.fail());
  await newer.publish('ready');
  await swap();
  await lookAgain(newer);
  assert.equal(newer.nodes[0]?.keys?.hasLostWrites, true);
});

test('a copy of a store is marked when another process has seen more changes in the original', async (t) => {
  const servers = await serversWith(t, ['one 1']);
  await openStore(t, servers);
  await servers[0]?.call('HSET', storeKey(0), 'generation', '17');
  const [node = assert.fail()] = (await open(t, servers)).nodes;
  await node.compare('17', 1000);
  assert.equal(node.keys?.hasLostWrites, true);
});

test('a forged claim is reported, and the last holder keeps the node', async (t) => {
  const [redis = assert.fail()] = await serversWith(t, ['one 1']);
  const [holder, other] = await Promise.all([open(t, [redis], { PAXMESH_LISTEN: '127.0.0.1:9' }), open(t, [redis])]);
  const key = 'paxmesh:{main/a}:claim';
  for (const [command, ...words] of [
    ['HSET', key, 'url', 'http://127.0.0.1:8'],
    ['HSET', key, 'process', 'other', 'url', '10.0.0.7:7001', 'renewed-at', 'nan'],
    ['HSET', key, 'process', 'é'.repeat(999).padStart(1000), 'renewed-at', '9'.repeat(400)],
    ['SET', key, 'text'],
  ] as const) {
    await lookAgain(holder);
    assert.ok(await holder.claim(holder.nodes[0] ?? assert.fail()));
    await lookAgain(other);
    await redis.call(command, ...words);
    await lookAgain(other);
    assert.match(other.nodes[0]?.check.detail ?? '', /malformed/);
    assert.deepEqual([other.addressOf('a'), other.free], [holder.url, []]);
  }
  await eventually('the holder has replaced it', async () => (await redis.call('TYPE', key)) === 'hash');
});

test('a program that has taken over the address in a valid claim only gets the challenge', async (t) => {
  const paths = new Set<string | undefined>();
  const server = createServer(({ url, headers }, response) => {
    paths.add(url);
    response.setHeader(PROOF_HEADER, String(headers[PROOF_HEADER]).split(' ')[1] ?? '');
    response.end('{"gid":"one","node":"a","failed":null}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  const servers = await serversWith(t, ['one 1']);
  const holder = await open(t, servers, { PAXMESH_LISTEN: `127.0.0.1:${(server.address() as AddressInfo).port}` });
  await holder.claim(holder.nodes[0] ?? assert.fail());
  await holder.publish('ready');
  assert.equal((await open(t, servers)).upstream('ready'), null);
  assert.deepEqual([...paths], ['/livez']);
});

test('a challenge is only answered by the process that it names, with a secret that both have', () => {
  const proofsOf = (...secrets: string[]) => new Proofs(secrets.map((secret) => Buffer.from(secret)));
  const address = { process: 'one', url: 'http://10.0.0.1:7001' };
  const { header, isAnsweredBy } = proofsOf('old', 'new').challenge(address);
  const answer = proofsOf('new').answer(address, header);
  assert.ok(isAnsweredBy(answer));
  assert.ok(!proofsOf('new').challenge(address).isAnsweredBy(answer), 'an answer cannot be replayed');
  assert.equal(proofsOf('other').answer(address, header), null);
  assert.equal(proofsOf('new').answer({ ...address, process: 'two' }, header), null);
});

test('a new process names what it lacks for a node', () => {
  const build = { version: '0.2.0', oldest: 1, newest: 2 };
  const bank = (version: number) =>
    machinesOf(['main'], [() => ({ name: 'bank', version, apply: () => ({ result: null }) })]);
  const required: Requirements = {
    node: 'a',
    build,
    protocol: 2,
    groups: [{ name: 'shop', machines: [['bank', 2]], inRows: [] }],
    state: { bytes: 110e6, bytesMax: 100e6 },
    stores: [],
    unreachable: null,
  };
  const own: Abilities = { build, machines: bank(3), stateBytesMax: 100e6 };
  assert.equal(unmet(required, own), null);
  for (const [change, expected] of [
    [{ build: { version: '0.1.0', oldest: 1, newest: 1 } }, /switched to protocol 2; upgrade this process/],
    [{ machines: bank(1) }, /version 2 of machine bank, but this process has version 1/],
    [{ machines: undefined }, /lacks that machine/],
    [{ stateBytesMax: 50e6 }, /the state uses 105 MB, but this process only has room for 47 MB/],
  ] as const)
    assert.match(unmet(required, { ...own, ...change })?.[1] ?? '', expected);
});
