// What the client does in Node.js, where it sends its requests with node:http.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { exchange } from '../../packages/client/src/exchange.js';
import { httpFetch } from '../../packages/client/src/http-fetch.js';
import { Paxmesh } from '../../packages/client/src/index.js';
import { clock } from '../../packages/client/src/platform.js';
import { until } from '../until.js';

async function urlOf(context: TestContext, server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket));
  context.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const serve = (context: TestContext, listener: RequestListener) => urlOf(context, createServer(listener));
const JSON_TYPE = { 'content-type': 'application/json', etag: '"1.0"', 'paxmesh-name': 'key' };

test("calls follow a proxy's redirects", async (t) => {
  const node = await serve(t, (_request, response) => response.writeHead(200, JSON_TYPE).end('17'));
  const proxy = await serve(t, (request, response) => {
    response.writeHead(307, { location: `http://${node}${request.url}` }).end();
  });
  assert.equal(await new Paxmesh({ urls: `http://${proxy}` }).kv.get('key'), 17);
});

test('an address without the prefix of the API is refused with the advice to add it', async (t) => {
  const app = await serve(t, (_request, response) => response.writeHead(404).end('not found'));
  await assert.rejects(new Paxmesh({ urls: `http://${app}` }).propose(1), {
    status: 404,
    message: /has a prefix, add that/,
  });
});

test('a request whose response is cut off is retried', async (t) => {
  let requests = 0;
  const node = await serve(t, (_request, response) => {
    requests += 1;
    response.writeHead(200, { ...JSON_TYPE, 'content-length': 6 }).write('"te');
    if (requests === 1) setImmediate(() => response.destroy());
    else response.end('xt"');
  });
  assert.equal(await new Paxmesh({ urls: `http://${node}` }).kv.get('key'), 'text');
  assert.equal(requests, 2);
});

test('a request that was cut before it had a connection has no effect', async (t) => {
  // It takes connections, and never answers the greeting of TLS.
  const silent = await urlOf(t, createTcpServer());
  const request = { url: `https://${silent}`, method: 'POST', headers: {}, timeoutMs: 100 };
  await assert.rejects(exchange(httpFetch() ?? fetch, request), { code: 'unreachable', outcome: 'none' });
});

test('a write that a node may have received has an unknown outcome', async (t) => {
  // The time is up when the request has arrived, however long that takes.
  let timeOut = (): void => undefined;
  t.mock.method(clock, 'setTimeout', (work: () => void) => {
    timeOut = work;
  });
  const silent = await serve(t, () => timeOut());
  const request = { url: `http://${silent}`, method: 'POST', headers: {}, timeoutMs: 100 };
  await assert.rejects(exchange(httpFetch() ?? fetch, request), { code: 'unreachable', outcome: 'unknown' });
});

test("calls retry and time out even if the app's tests use fake timers", async (t) => {
  let requests = 0;
  const node = await serve(t, (_request, response) => {
    requests += 1;
    if (requests < 3) response.writeHead(502).end();
    else response.writeHead(200, JSON_TYPE).end('17');
  });
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] });
  assert.equal(await new Paxmesh({ urls: `http://${node}` }).kv.get('key'), 17);
  const silent = await serve(t, () => undefined);
  await assert.rejects(new Paxmesh({ urls: `http://${silent}`, timeoutMs: 100 }).kv.get('key'), {
    code: 'unreachable',
  });
});

test('the error for an invalid address does not include its password', () => {
  for (const urls of ['http://ada:secret@web', 'ada:secret@web:7001', 'http://ada:sec/ret@web']) {
    assert.throws(
      () => new Paxmesh({ urls }),
      ({ message }: Error) => !message.includes('sec'),
    );
  }
});

test('a server that answers a large request early and resets the connection does not end the process', async (t) => {
  const server = createTcpServer((socket) =>
    socket.once('data', () => {
      socket.write('HTTP/1.1 413 Content Too Large\r\nContent-Length: 2\r\n\r\nno');
      socket.resetAndDestroy();
    }),
  );
  // The body must be too large for the buffers of the kernel.
  const body = Buffer.alloc(32 * 1024 * 1024);
  const answer = await httpFetch()?.(`http://${await urlOf(t, server)}`, { method: 'POST', body });
  assert.deepEqual([answer?.status, await answer?.text()], [413, 'no']);
  await new Promise(setImmediate);
});

test('the client closes an idle connection before the server does, but not one that waits for its answer', async (t) => {
  const delaysMs = [0, 1500];
  const server = createServer({ keepAliveTimeout: 0 }, (_request, response) => {
    const answer = () => response.writeHead(200, { ...JSON_TYPE, 'keep-alive': 'timeout=2' }).end('17');
    setTimeout(answer, delaysMs.shift());
  });
  const sockets: Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  const paxmesh = new Paxmesh({ urls: `http://${await urlOf(t, server)}` });
  assert.deepEqual([await paxmesh.kv.get('key'), await paxmesh.kv.get('key'), sockets.length], [17, 17, 1]);
  await until('the client has closed its connections', () => sockets.every(({ destroyed }) => destroyed));
});
