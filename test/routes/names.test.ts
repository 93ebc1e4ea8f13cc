// Names of things in a group: in the path or in the query, and repeated by every answer.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, beforeEach, describe, it } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

const G = '/v1/groups/main';
const NAMES = [
  'a//b',
  './report',
  '..',
  '.',
  'https://shop.example/?q=1&r=2#top',
  'a+b c',
  '100%',
  'é \u{1f600}',
  '%2F',
];

describe('names in addresses', () => {
  let served: ServedNode;
  let app: ServedNode['app'];
  before(async () => {
    served = await serveNode({ stopsTime: true });
    ({ app } = served);
  });
  beforeEach(() => served.renew());
  after(() => app.close());

  const call = (method: 'GET' | 'PUT' | 'POST' | 'DELETE', path: string, payload?: object) =>
    app.inject({ method, url: G + path, ...(payload === undefined ? {} : { payload }) });

  it('any name is the same in the path and in the query, and every answer repeats it', async () => {
    for (const name of NAMES) {
      const text = encodeURIComponent(name);
      const put = await call('PUT', `/kv?timeoutMs=1000&key=${text}`, { name });
      assert.equal(put.statusCode, 201, name);
      const missing = await call('GET', `/locks?name=${text}`);
      assert.equal(missing.statusCode, 404);
      const lock = await call('PUT', `/locks?name=${text}&waitMs=10`, { owner: 'me', ttlMs: 60_000 });
      assert.equal(lock.statusCode, 200, name);
      const read = await call('GET', `/kv?key=${text}`);
      assert.deepEqual(read.json(), { name });
      for (const answer of [put, missing, lock, read]) assert.equal(answer.headers['paxmesh-name'], text);
      assert.equal((await call('DELETE', `/locks?name=${text}&fence=${lock.json().fence}`)).statusCode, 200);
    }
    const { items } = (await call('GET', '/kv')).json() as { items: { key: string }[] };
    assert.deepEqual(items.map(({ key }) => key).toSorted(), NAMES.toSorted());
    assert.deepEqual((await call('GET', `/kv/${encodeURIComponent('a//b')}`)).json(), { name: 'a//b' });
  });

  it('names that end the path may contain slashes', async () => {
    for (const path of ['/kv/a//b', '/locks/gpu/0', '/proposals/order/17']) {
      const answer = await call('GET', path);
      const name = path.slice(path.indexOf('/', 1) + 1);
      assert.equal(answer.json().code, 'key-not-found', path);
      assert.equal(answer.headers['paxmesh-name'], encodeURIComponent(name));
    }
  });

  it('a name in the query serves every method, and the routes behind the name', async () => {
    const added = await app.inject({ method: 'PATCH', url: `${G}/kv?key=a%2F%2Fb`, payload: { add: 2 } });
    assert.deepEqual([added.json().value, added.headers['paxmesh-name']], [2, 'a%2F%2Fb']);
  });

  it('a # in an address is part of the name', async () => {
    await app.listen({ host: '127.0.0.1', port: 0 });
    const { port } = app.server.address() as AddressInfo;
    for (const path of ['/kv?key=a#b', '/kv/a#b']) {
      // Most libraries leave out what follows a #.
      const [answer] = await once(get({ port, path: G + path }), 'response');
      assert.equal((answer as IncomingMessage).headers['paxmesh-name'], 'a%23b');
    }
  });

  it('a failed condition repeats the name, and a list has none', async () => {
    const headers = { 'if-match': '"7.0"', 'content-type': 'application/json' };
    const refused = await app.inject({ method: 'PUT', url: `${G}/kv?key=a%2Fb`, headers, payload: '1' });
    assert.deepEqual([refused.statusCode, refused.headers['paxmesh-name']], [412, 'a%2Fb']);
    assert.equal((await call('GET', '/kv?prefix=a')).headers['paxmesh-name'], undefined);
  });

  it('refuses a name that is empty or given twice', async () => {
    const long = 'x'.repeat(9000);
    for (const [path, reason] of [
      ['/kv?key=', /the key is empty/],
      ['/kv/', /the key is empty/],
      ['/kv?key=a&key=b', /the key is given twice/],
      ['/kv?key=a&key=a', /the key is given twice/],
      ['/kv/a?key=b', /the key is given twice/],
      ['/locks?name=', /the name is empty/],
      ['/locks/a?name=a', /the name is given twice/],
      ['/proposals?key=a&key=b', /the key is given twice/],
      [`/kv?key=${long}`, /1024 bytes/],
      ['/kv?key=%ff', /./],
    ] as const) {
      const answer = await call('GET', path);
      assert.deepEqual([answer.statusCode, answer.json().code], [400, 'invalid-request'], path.slice(0, 40));
      assert.match(answer.json().detail, reason);
    }
  });
});
