import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cluster } from 'paxmesh';
import { createTestNode } from 'paxmesh/test';
import { Paxmesh } from '../../packages/client/src/index.js';
import { host } from './hosts.js';

const { kv } = cluster;

test('cluster waits for the node of the process, and then for the next one', async () => {
  const early = kv.put('k', 1);
  const leading = cluster.lead(
    'x',
    ({ signal }) => new Promise((resolve) => signal.addEventListener('abort', () => resolve('over'))),
  );
  const first = await createTestNode();
  await early;
  assert.equal(await cluster.kv.get('k'), 1);
  assert.equal(await cluster.once('job', () => undefined), true);
  await first.close();
  assert.equal(await leading, 'over');
  await using _second = await createTestNode();
  assert.equal(await kv.get('k'), undefined);
});

test('cluster has the rights of the app, and its address', async () => {
  const app = await host({ tokens: `ops:admin:${'x'.repeat(32)}`, prefix: '/cluster' });
  await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  assert.equal(await cluster.kv.add('count', 1), 1);
  assert.deepEqual(
    (await cluster.members()).members.map(({ id }) => id),
    ['a'],
  );
});

test('calls to the local node share no objects with the state, and are checked like any other', async () => {
  const state = { list: [1] };
  await using node = await createTestNode({
    machines: [{ name: 'mine', apply: () => ({ result: state }), query: () => state }],
  });
  const value = { count: 1 };
  const written = kv.put('k', value);
  value.count = 2;
  await written;
  assert.deepEqual(await kv.get('k'), { count: 1 });
  const mine = node.machine('mine');
  (await mine.propose<typeof state>(null)).result.list.push(2);
  (await mine.read<typeof state>()).list.push(3);
  assert.deepEqual(state, { list: [1] });
  const calls = [mine.propose(1, { ifMaster: -1 }), mine.propose('\ud800'), kv.get(7 as never), kv.get('\0')];
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'invalid-request', outcome: 'none' })));
  await assert.rejects(mine.read('?'.repeat(70_000)), { code: 'value-too-large' });
});

test('the local node gets arguments as if they had been sent as JSON', async () => {
  await using node = await createTestNode({
    machines: [{ name: 'echo', apply: () => ({ result: null }), query: (query) => [typeof query, query] }],
  });
  const echo = node.machine('echo');
  const query = { seat: 1 };
  const answer = echo.read(query as never);
  query.seat = 2;
  assert.deepEqual(await answer, ['object', { seat: 1 }]);
  assert.deepEqual(await echo.read(writtenAs('text')), ['string', 'text']);
  await kv.put(writtenAs('id'), 1);
  assert.equal(await kv.get(writtenAs('id')), 1);
  await assert.rejects(echo.read('é'.repeat(40_000)), { code: 'value-too-large' });
  const deep = JSON.parse(`${'['.repeat(600)}${']'.repeat(600)}`);
  for (const json of [deep, undefined]) {
    await assert.rejects(echo.propose(writtenAs(json)), { code: 'invalid-request', outcome: 'none' });
    await assert.rejects(node.propose(writtenAs(json)), { code: 'invalid-request', outcome: 'none' });
  }
});

/** Returns an object like the id or the model of a database library. */
function writtenAs(json: unknown): never {
  return Object.create({ toJSON: () => json }) as never;
}

test('an argument that JSON cannot write fails no other call of the same request', async () => {
  const app = await host({ insecure: true });
  const urls = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const client = new Paxmesh({ urls });
  const big = 1n as never;
  const calls = [client.kv.get('a'), client.kv.get(big), client.kv.put('b', 1), client.propose(1, { ifMaster: big })];
  const outcomes = (await Promise.allSettled(calls)).map(({ status }) => status);
  await client.close();
  assert.deepEqual(outcomes, ['fulfilled', 'rejected', 'fulfilled', 'rejected']);
});

test('without a node, the cause of a failed call says what to do', async () => {
  const explains = ({ cause }: { readonly cause: Error }): boolean => /start one with attach/.test(cause.message);
  await assert.rejects(cluster.kv.put('k', 1, { timeoutMs: 100 }), explains);
});
