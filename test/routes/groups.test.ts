import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

let served: ServedNode;
before(async () => {
  served = await serveNode({ groups: ['main', 'orders'] });
});
after(() => served.app.close());

test('a group is removed only when its name is confirmed', async () => {
  for (const query of ['', '?confirm=main']) {
    const answer = await served.app.inject({ method: 'DELETE', url: `/v1/groups/orders${query}` });
    assert.deepEqual([answer.statusCode, answer.json().code], [400, 'invalid-request']);
  }
  assert.equal((await served.app.inject('/v1/groups/orders')).statusCode, 200);
  const answer = await served.app.inject({ method: 'DELETE', url: '/v1/groups/orders?confirm=orders' });
  assert.deepEqual([answer.statusCode, answer.json().group], [200, 'orders']);
  assert.equal((await served.app.inject('/v1/groups/orders')).statusCode, 404);
});

test('a repeated removal does not remove a new group with the same name', async () => {
  const { app } = served;
  const keyed = (key: string) => ({ method: 'POST', headers: { 'idempotency-key': key } }) as const;
  const add = (key: string) => app.inject({ ...keyed(key), url: '/v1/groups', payload: { name: 'shop' } });
  const remove = async (key: string) => {
    const answer = await app.inject({ ...keyed(key), method: 'DELETE', url: '/v1/groups/shop?confirm=shop' });
    return [answer.statusCode, answer.json().outcome];
  };
  await add('add-1');
  // Only one of the two commands finds the group, but both requests succeed.
  for (const answer of await Promise.all([remove('remove-1'), remove('remove-2')]))
    assert.deepEqual(answer, [200, undefined]);
  assert.deepEqual(await remove('remove-1'), [404, 'committed']);

  const { gid } = (await add('add-2')).json();
  for (const key of ['remove-1', 'remove-2']) assert.deepEqual(await remove(key), [404, 'committed']);
  assert.deepEqual(await remove('add-2'), [422, 'none']);
  assert.equal((await app.inject('/v1/groups/shop')).json().gid, gid);
  assert.deepEqual(await remove('remove-3'), [200, undefined]);
});

test('a group needs a name that can be part of an address', async () => {
  const add = (name: string) => served.app.inject({ method: 'POST', url: '/v1/groups', payload: { name } });
  assert.equal((await add('a/b')).statusCode, 400);
  assert.equal((await add('acme')).statusCode, 201);
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  const typed = await served.app.inject({ method: 'POST', url: '/v1/groups', headers, payload: '{"name":"of-curl"}' });
  assert.equal(typed.statusCode, 201);
  for (const name of ['acme', 'of-curl']) assert.equal((await served.app.inject(`/v1/groups/${name}`)).statusCode, 200);
});

test('in a pool, each status has the address of the process that has claimed a node', async (t) => {
  const claimed = 'http://10.0.0.7:8080';
  served.app.pool = { addressOf: () => claimed };
  t.after(() => {
    served.app.pool = undefined;
  });
  const get = async (path: string) => (await served.app.inject(`/v1${path}`)).json();
  const { nodes } = await get('/cluster');
  const views = [await get('/groups/main'), ...(await get('/groups')).groups, ...nodes[0].groups];
  const urls = [...nodes, ...views.flatMap(({ members }) => members)].map(({ url }) => url);
  assert.deepEqual(new Set(urls), new Set([claimed]));
  assert.equal((await get('/groups/main/members')).pool, true);
});
