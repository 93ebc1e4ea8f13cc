// What a web page may make a visitor's browser do to a node.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { WebSocket } from 'ws';
import { type ServedNode, serveNode } from './served-node.js';

describe('a node without tokens', () => {
  let served: ServedNode;
  beforeEach(async () => {
    served = await serveNode();
  });
  afterEach(() => served.app.close());

  const post = (host: string, origin?: string) =>
    served.app.inject({
      method: 'POST',
      url: '/v1/groups/main/proposals',
      headers: { host, 'content-type': 'application/json', ...(origin === undefined ? {} : { origin }) },
      payload: '1',
    });

  it('refuses another host name, even if the origin has the same', async () => {
    for (const host of [
      'evil.example',
      'evil.example:7001',
      'localhost.evil.example',
      '127.0.0.1.evil.example',
      '[evil',
    ]) {
      const answer = await post(host, `http://${host}`);
      assert.deepEqual([answer.statusCode, answer.json().code], [403, 'forbidden'], host);
    }
    assert.match((await post('evil.example')).json().detail, /does not answer to the host name evil\.example/);
    assert.equal(served.submitted.length, 0);
  });

  it('refuses an upgrade with another host name', async () => {
    const port = await served.listen();
    const socket = new WebSocket(`ws://127.0.0.1:${port}/v1/groups/main/feed`, { headers: { host: 'evil.example' } });
    socket.on('error', () => undefined);
    const [, answer] = (await once(socket, 'unexpected-response')) as [unknown, IncomingMessage];
    assert.equal(answer.statusCode, 403);
    answer.destroy();
  });

  it('refuses what a proxy passes on, except for health checks', async () => {
    const answer = (url: string, name: string) => {
      return served.app.inject({ url, headers: { host: '127.0.0.1', [name]: '203.0.113.7' } });
    };
    for (const name of ['x-forwarded-for', 'forwarded', 'via']) {
      const refusal = await answer('/v1/groups/main', name);
      assert.deepEqual([refusal.statusCode, refusal.json().code], [403, 'forbidden'], name);
      assert.equal((await answer('/readyz', name)).statusCode, 200);
    }
    const open = await serveNode({ insecure: true });
    const passed = await open.app.inject({ url: '/v1/groups/main', headers: { via: '1.1 proxy' } });
    assert.equal(passed.statusCode, 200);
    await open.app.close();
  });

  it('answers to IP addresses, localhost, its own name and those of members, on any port', async () => {
    await served.main.members.add({ id: 'b', url: 'http://b.test', role: 'observer' }, {});
    for (const name of ['127.0.0.1', '10.0.0.7', '[::1]', 'localhost', 'LOCALHOST', 'a', 'b.test']) {
      for (const host of [name, `${name}:9999`]) assert.equal((await post(host)).statusCode, 201, host);
    }
  });

  it('answers /livez, /readyz and /metrics under any name', async () => {
    for (const url of ['/livez', '/readyz', '/metrics']) {
      assert.equal((await served.app.inject({ url, headers: { host: 'node-7.monitoring' } })).statusCode, 200, url);
    }
  });
});

it('a node with tokens answers to any host name', async () => {
  const digest = createHash('sha256').update('secret').digest();
  const served = await serveNode({ tokens: [{ name: 'r', role: 'read', digest }] });
  const headers = { host: 'load-balancer.example', authorization: 'Bearer secret' };
  assert.equal((await served.app.inject({ url: '/v1/node', headers })).statusCode, 200);
  await served.app.close();
});

describe('a node with PAXMESH_ORIGINS', () => {
  const shop = 'https://shop.example';
  const url = '/v1/groups/main/kv/a';

  it('lets pages of these origins write, and read the headers of answers', async () => {
    const digest = createHash('sha256').update('secret').digest();
    const { app } = await serveNode({ origins: [shop], tokens: [{ name: 'w', role: 'write', digest }] });
    const asked = { 'access-control-request-method': 'PUT', 'access-control-request-headers': 'authorization' };
    const preflight = await app.inject({ method: 'OPTIONS', url, headers: { origin: shop, ...asked } });
    assert.equal(preflight.statusCode, 204);
    assert.match(String(preflight.headers['access-control-allow-methods']), /PUT/);
    assert.match(String(preflight.headers['access-control-allow-headers']), /authorization/);
    assert.equal((await app.inject({ method: 'OPTIONS', url })).statusCode, 204);

    const headers = { origin: shop, authorization: 'Bearer secret', 'content-type': 'application/json' };
    const answer = await app.inject({ method: 'POST', url: '/v1/groups/main/proposals', headers, payload: '1' });
    assert.equal(answer.statusCode, 201);
    assert.equal(answer.headers['access-control-allow-origin'], shop);
    assert.match(String(answer.headers['access-control-expose-headers']), /Paxmesh-Instance/);
    const refused = await app.inject({ method: 'POST', url: '/v1/groups/main/proposals', headers: { origin: shop } });
    assert.deepEqual([refused.statusCode, refused.headers['access-control-allow-origin']], [401, shop]);
    await app.close();
  });

  it('refuses writes of other pages, and names the setting', async () => {
    const { app } = await serveNode({ origins: [shop] });
    const headers = { origin: 'https://evil.example', 'content-type': 'application/json' };
    const answer = await app.inject({ method: 'POST', url: '/v1/groups/main/proposals', headers, payload: '1' });
    assert.deepEqual([answer.statusCode, answer.headers['access-control-allow-origin']], [403, undefined]);
    assert.match(answer.json().detail, /PAXMESH_ORIGINS/);
    await app.close();
  });
});
