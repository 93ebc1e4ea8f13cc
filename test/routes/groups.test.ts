import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { buildEdge, type Edge } from '../helper.js';

let edge: Edge;
before(async () => {
  edge = await buildEdge();
});
after(() => edge.app.close());

test('a group is removed only when its name is confirmed', async () => {
  const removed: string[] = [];
  edge.node.groups.remove = async (name) => void removed.push(name);
  for (const query of ['', '?confirm=main']) {
    const answer = await edge.app.inject({ method: 'DELETE', url: `/v1/groups/orders${query}` });
    assert.deepEqual([answer.statusCode, answer.json().code], [400, 'invalid-request']);
  }
  const answer = await edge.app.inject({ method: 'DELETE', url: '/v1/groups/orders?confirm=orders' });
  assert.deepEqual([answer.statusCode, answer.json().group, removed], [200, 'orders', ['orders']]);
});

test('a group needs a name that can be part of an address', async () => {
  const added: string[] = [];
  edge.node.groups.add = async (name) => {
    added.push(name);
    return { instanceId: 1, index: 0, result: edge.main.status(), replayed: false };
  };
  const add = (name: string) => edge.app.inject({ method: 'POST', url: '/v1/groups', payload: { name } });
  assert.equal((await add('a/b')).statusCode, 400);
  assert.equal((await add('acme')).statusCode, 201);
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  const typed = await edge.app.inject({ method: 'POST', url: '/v1/groups', headers, payload: '{"name":"of-curl"}' });
  assert.equal(typed.statusCode, 201);
  assert.deepEqual(added, ['acme', 'of-curl']);
});

test('in a pool, each status has the address of the process that has claimed a node', async (t) => {
  const claimed = 'http://10.0.0.7:8080';
  edge.app.pool = { addressOf: () => claimed };
  t.after(() => {
    edge.app.pool = undefined;
  });
  const get = async (path: string) => (await edge.app.inject(`/v1${path}`)).json();
  const { nodes } = await get('/cluster');
  const views = [await get('/groups/main'), ...(await get('/groups')).groups, ...nodes[0].groups];
  const urls = [...nodes, ...views.flatMap(({ members }) => members)].map(({ url }) => url);
  assert.deepEqual(new Set(urls), new Set([claimed]));
});
