// Opens more connections than a node accepts. Idle ones are closed, busy ones are kept.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, it, test } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { type ServedNode, serveNode } from './served-node.js';

const CONNECTIONS_MAX = 10;

describe('connections above the limit', () => {
  let served: ServedNode;
  let url: string;
  const sockets: Socket[] = [];

  beforeEach(async () => {
    served = await serveNode({ connectionsMax: CONNECTIONS_MAX });
    url = `http://127.0.0.1:${await served.listen()}`;
  });

  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await served.app.close();
  });

  async function until(holds: () => boolean): Promise<void> {
    while (!holds()) await sleep(5);
  }

  it('the oldest idle connections are closed, and requests are answered', async () => {
    for (let i = 0; i < 200; i++) {
      const socket = connect(Number(new URL(url).port), '127.0.0.1');
      socket.on('error', () => undefined);
      sockets.push(socket);
    }
    await until(() => sockets.filter(({ closed }) => closed).length >= 100);
    assert.equal(sockets.at(-1)?.closed, false);
    assert.equal((await fetch(`${url}/v1/node`)).status, 200);
    await until(() => sockets.filter(({ closed }) => !closed).length <= CONNECTIONS_MAX);
  });

  it('when all connections are busy, requests are refused except health checks', async () => {
    const waiting = Array.from({ length: CONNECTIONS_MAX }, () =>
      fetch(`${url}/v1/groups/main/instances?from=${served.first}&waitMs=60000`),
    );
    await until(() => served.longPolls === CONNECTIONS_MAX);
    const refused = await fetch(`${url}/v1/node`);
    const { code, detail } = (await refused.json()) as Record<string, unknown>;
    assert.deepEqual([refused.status, code, detail], [503, 'overloaded', 'all 10 connections of this node are busy']);
    assert.equal((await fetch(`${url}/livez`)).status, 200);
    await served.commit('1');
    for (const answer of await Promise.all(waiting)) assert.equal(answer.status, 200);
    assert.equal((await fetch(`${url}/v1/node`)).status, 200);
  });

  it('one token keeps at most half of the connections busy, so that others can write', async () => {
    await served.app.close();
    const digest = (token: string) => createHash('sha256').update(token).digest();
    served = await serveNode({
      connectionsMax: CONNECTIONS_MAX,
      tokens: [
        { name: 'page', role: 'read', digest: digest('page-token') },
        { name: 'app', role: 'write', digest: digest('app-token') },
      ],
    });
    url = `http://127.0.0.1:${await served.listen()}`;
    const call = (token: string, path: string, init = {}) =>
      fetch(`${url}${path}`, { ...init, headers: { authorization: `Bearer ${token}` } });
    const feeds = Array.from({ length: CONNECTIONS_MAX / 2 }, () => call('page-token', '/v1/groups/main/events'));
    for (const feed of await Promise.all(feeds)) assert.equal(feed.status, 200);
    const refused = await call('page-token', '/v1/groups/main/events');
    const { code, detail } = (await refused.json()) as Record<string, unknown>;
    assert.deepEqual(
      [refused.status, code, detail],
      [503, 'overloaded', 'the token page already keeps 5 of the 10 connections of this node busy'],
    );
    assert.equal((await call('app-token', '/v1/groups/main/proposals', { method: 'POST', body: '1' })).status, 201);
    await (await feeds[0])?.body?.cancel();
    await until(() => served.subscriptions < CONNECTIONS_MAX / 2);
    assert.equal((await call('page-token', '/v1/groups/main/events')).status, 200);
  });

  it('a token gets its connections back when clients leave the server of an app', async (t) => {
    await served.app.close();
    const digest = createHash('sha256').update('page-token').digest();
    served = await serveNode({ connectionsMax: CONNECTIONS_MAX, tokens: [{ name: 'page', role: 'read', digest }] });
    await served.app.ready();
    const server = createServer(served.app.routing).listen(0, '127.0.0.1');
    t.after(() => server.close().closeAllConnections());
    await once(server, 'listening');
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/groups/main/events`;
    for (let visit = 0; visit < CONNECTIONS_MAX; visit++) {
      const feed = await fetch(address, { headers: { authorization: 'Bearer page-token' } });
      assert.equal(feed.status, 200);
      await feed.body?.cancel();
      await until(() => served.subscriptions === 0);
    }
  });

  it("a token gets its connection to an app's server back even if the first request on it was refused", async (t) => {
    await served.app.close();
    const digest = createHash('sha256').update('page-token').digest();
    served = await serveNode({ connectionsMax: CONNECTIONS_MAX, tokens: [{ name: 'page', role: 'read', digest }] });
    const server = createServer(served.app.routing).listen(0, '127.0.0.1');
    t.after(() => server.close().closeAllConnections());
    await once(server, 'listening');
    for (let visit = 0; visit < CONNECTIONS_MAX; visit++) {
      const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
      const statusWith = async (token: string) => {
        socket.write(
          `GET /v1/groups/main/events HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\n\r\n`,
        );
        return String(await once(socket, 'data')).split(' ')[1];
      };
      assert.deepEqual([await statusWith('wrong'), await statusWith('page-token')], ['401', '200']);
      socket.destroy();
      await until(() => served.subscriptions === 0);
    }
  });

  it('a client that is refused while it sends gets its answer', async () => {
    const waiting = Array.from({ length: CONNECTIONS_MAX }, () =>
      fetch(`${url}/v1/groups/main/instances?from=${served.first}&waitMs=60000`),
    );
    await until(() => served.longPolls === CONNECTIONS_MAX);
    const socket = connect(Number(new URL(url).port), '127.0.0.1').pause();
    sockets.push(socket);
    const half = 'a'.repeat(1000);
    socket.write(`PUT /v1/groups/main/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000\r\n\r\n${half}`);
    const [answer] = await once(socket.resume(), 'data');
    assert.match(String(answer), /^HTTP\/1\.1 503 /);
    for (let others = 0; others < 3; others++) assert.equal((await fetch(`${url}/livez`)).status, 200);
    assert.equal(socket.closed, false);
    socket.write(half);
    await served.commit('1');
    for (const each of await Promise.all(waiting)) assert.equal(each.status, 200);
  });

  it('a connection with more requests than the limit is closed', async () => {
    const socket = connect(Number(new URL(url).port), '127.0.0.1');
    sockets.push(socket);
    socket.on('error', () => undefined);
    const wait = `GET /v1/groups/main/instances?from=${served.first}&waitMs=60000 HTTP/1.1\r\nHost: localhost\r\n\r\n`;
    socket.write(wait.repeat(100));
    await until(() => served.longPolls === 100);
    assert.equal(socket.closed, false);
    socket.write(wait);
    await once(socket, 'close');
  });

  it('streams on one WebSocket count, too', async () => {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/socket`);
    await once(socket, 'open');
    for (let id = 0; id < CONNECTIONS_MAX; id++) socket.send(JSON.stringify({ id, path: '/groups/main/events' }));
    await until(() => served.subscriptions === CONNECTIONS_MAX);
    socket.send(JSON.stringify({ id: CONNECTIONS_MAX, path: '/groups/main/events' }));
    const [code] = await once(socket, 'close');
    assert.equal(code, 1013);
    await until(() => served.subscriptions === 0);
  });

  it('a stream can be started and ended in the same packet', async () => {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/socket`);
    const upgraded = once(socket, 'upgrade');
    await once(socket, 'open');
    const [{ socket: wire }] = await upgraded;
    wire.cork();
    socket.send(JSON.stringify({ id: 1, path: '/groups/main/events' }));
    socket.send(JSON.stringify({ id: 1 }));
    socket.send(JSON.stringify({ id: 2, path: '/groups/main/events' }));
    wire.uncork();
    await until(() => served.subscriptions === 1);
    socket.terminate();
    await until(() => served.subscriptions === 0);
  });
});

test('a node does other work while a client starts a thousand streams', async () => {
  const served = await serveNode({ connectionsMax: 2000 });
  await served.app.listen({ host: '127.0.0.1', port: 0 });
  const socket = new WebSocket(`ws://127.0.0.1:${(served.app.server.address() as AddressInfo).port}/v1/socket`);
  const upgraded = once(socket, 'upgrade');
  await once(socket, 'open');
  const [{ socket: wire }] = await upgraded;
  wire.cork();
  for (let id = 0; id < 1000; id++) socket.send(JSON.stringify({ id, path: '/groups/main/events' }));
  wire.uncork();
  const [server] = served.app.websocketServer.clients;
  let wasPaused = false;
  let most = 0;
  for (let before = 0; before < 1000; ) {
    await nextTurn();
    if (server?.isPaused && !wasPaused) {
      wasPaused = true;
      for (let beat = 0; beat < 3; beat++) served.app.feed.beat();
      assert.equal(server.readyState, WebSocket.OPEN, 'the node does not expect pongs while it does not read');
    }
    const now = served.subscriptions;
    most = Math.max(most, now - before);
    before = now;
  }
  assert.ok(most < 200, `${most} streams were started in one turn`);
  assert.deepEqual([wasPaused, server?.isPaused], [true, false]);
  socket.terminate();
  await served.app.close();
});
