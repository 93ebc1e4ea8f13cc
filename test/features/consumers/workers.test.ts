// Loans of callers that name their process, in a cluster with tokens. All times are simulated.
// only in test:all
import assert from 'node:assert/strict';
import { Cluster } from '../../cluster/cluster.js';
import { keeper } from '../../cluster/keeper.js';
import { pause } from '../../cluster/node-process.js';
import { inWorld } from '../../world/tests.js';

const { after, before, simulation, test } = inWorld();
const keep = keeper(after);
const OPS = 'a-token-of-the-settings';
let url = '';

before(async () => {
  const cluster = keep(await Cluster.start({ nodes: 1, env: { PAXMESH_TOKENS: `ops:admin:${OPS}` } }));
  url = `${cluster.urls[0]}/v1`;
});

async function call(method: string, path: string, { body = undefined as unknown, token = OPS } = {}) {
  const headers = {
    authorization: `Bearer ${token}`,
    ...(body !== undefined && { 'content-type': 'application/json' }),
  };
  const answer = await fetch(url + path, { method, headers, body: body === undefined ? null : JSON.stringify(body) });
  const text = await answer.text();
  assert.ok(answer.ok, text);
  return text === '' ? null : JSON.parse(text);
}

const newToken = async (name: string): Promise<string> =>
  (await call('POST', '/tokens', { body: { name, role: 'write' } })).token;

const borrow = (name: string, query: string, token = OPS) =>
  call('POST', `/groups/main/batches/${name}?${query}`, { token });

const save = (name: string, { cursor }: { readonly cursor: string }) =>
  call('PATCH', `/groups/main/consumers/${name}`, { body: { cursor } });

async function createWithValue(name: string): Promise<void> {
  await call('PUT', `/groups/main/consumers/${name}`, { body: { streamPrefix: name } });
  await call('POST', `/groups/main/streams/${name}`, { body: 1 });
}

/** Creates a consumer whose value was abandoned once, so that the next attempt is the last one for a caller with `attempts=2`. */
async function createAbandoned(name: string): Promise<void> {
  await createWithValue(name);
  await borrow(name, 'lendMs=100');
  await pause(1000);
}

test('during the last attempt of an abandoned value, its process gets nothing else, unless it has another token', async () => {
  await Promise.all([createAbandoned('suspect'), createWithValue('bystander')]);
  const last = await borrow('suspect', 'worker=web-1&attempts=2');
  assert.equal(last.abandoned, 1);
  assert.equal((await borrow('bystander', 'worker=web-1&waitMs=3000')).cursor, null);
  const ofTenant = await borrow('bystander', 'worker=web-1', await newToken('tenant'));
  assert.equal(ofTenant.values.length, 1);
  await Promise.all([save('suspect', last), save('bystander', ofTenant)]);
});

test('the last attempt waits for the other batches of its process, but for two seconds at most', async () => {
  const { world } = simulation;
  await Promise.all([createAbandoned('waiting'), createWithValue('endless')]);
  await borrow('endless', 'worker=web-2&lendMs=3600000');
  const askedAt = world.now;
  const { values } = await borrow('waiting', 'worker=web-2&attempts=2&waitMs=60000');
  assert.deepEqual([values.length, Math.round((world.now - askedAt) / 1000)], [1, 2]);
});

test('a loan whose token was removed ends without an attempt, because its caller could not return it', async () => {
  await createWithValue('revoked');
  await borrow('revoked', 'loan=some-random-id', await newToken('leaving'));
  await call('DELETE', '/tokens?name=leaving');
  const { values, attempts } = await borrow('revoked', 'waitMs=60000');
  assert.deepEqual([values.length, attempts], [1, 0]);
});
