// Tests the WebSockets of a node inside an app that registers its own before the plugin, after it, or not at all.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import websocket from '@fastify/websocket';
import type { FastifyInstance } from 'fastify';
import { WebSocket, WebSocketServer } from 'ws';
import { host } from './hosts.js';

async function listen(app: FastifyInstance): Promise<string> {
  await app.listen({ port: 0, host: '127.0.0.1' });
  return `127.0.0.1:${(app.server.address() as AddressInfo).port}`;
}

async function firstFrame(url: string, headers: Record<string, string> = {}): Promise<unknown> {
  const socket = new WebSocket(url, { headers });
  const [data] = await once(socket, 'message');
  socket.close();
  await once(socket, 'close');
  return JSON.parse(`${data}`);
}

/** Returns the status with which the server refuses an upgrade. */
async function refusal(url: string): Promise<number | undefined> {
  const socket = new WebSocket(url);
  socket.on('error', () => {});
  const [, response] = await once(socket, 'unexpected-response');
  response.resume();
  return response.statusCode;
}

const echo = async (app: FastifyInstance): Promise<void> => {
  await app.register(websocket);
  app.get('/echo', { websocket: true }, (socket) => {
    socket.send('{"from":"the shop"}');
  });
};

const ordinary = (app: FastifyInstance): void => {
  app.get('/plain', () => ({ plain: true }));
  app.post('/echo', ({ body }) => body);
};

describe('a feed beside WebSockets of the host', () => {
  for (const [when, around] of Object.entries({
    'before the plugin': { before: echo },
    'after the plugin': { after: echo },
  })) {
    test(`the feed works with WebSockets that the host registers ${when}`, async () => {
      const app = await host({}, around);
      const at = await listen(app);
      const hello = (await firstFrame(`ws://${at}/v1/groups/main/feed?from=0`)) as { type: string; node: string };
      assert.deepEqual([hello.type, hello.node], ['hello', 'a']);
      assert.deepEqual(await firstFrame(`ws://${at}/echo`), { from: 'the shop' });
      // Only the mesh may answer this upgrade, because a second answer would break the socket.
      const peer = new WebSocket(`ws://${at}/mesh`);
      await once(peer, 'open');
      peer.send('no hello');
      // The host must not know the socket, because it closes its own sockets before the node is drained.
      assert.equal(app.websocketServer.clients.size, 0);
      const [code] = await once(peer, 'close');
      assert.notEqual(code, 1006);
    });
  }

  test('a page that ends its streams leaves no errors in the log of the app', async () => {
    const lines: string[] = [];
    const stream = { write: (line: string) => lines.push(line) };
    const app = await host({}, { logger: { level: 'warn', stream } });
    const page = new WebSocket(`ws://${await listen(app)}/v1/socket`);
    await app.paxmesh.whenReady();
    if (page.readyState !== WebSocket.OPEN) await once(page, 'open');
    for (let id = 1; id <= 20; id++) {
      page.send(JSON.stringify({ id, path: '/groups/main/trace' }));
      await pause(id);
      page.send(JSON.stringify({ id }));
    }
    await pause(300);
    page.close();
    assert.deepEqual(
      lines.filter((line) => !line.includes('store-warning')),
      [],
    );
  });

  test('the feed and the mesh work beside a WebSocketServer of the host', async () => {
    let sockets: WebSocketServer | undefined;
    const app = await host({}, { after: ({ server }) => (sockets = new WebSocketServer({ server, path: '/live' })) });
    sockets?.on('connection', (socket) => socket.send('{"from":"the shop"}'));
    const at = await listen(app);
    assert.deepEqual(await firstFrame(`ws://${at}/live`), { from: 'the shop' });
    const hello = (await firstFrame(`ws://${at}/v1/groups/main/feed?from=0`)) as { type: string };
    assert.equal(hello.type, 'hello');
    // The server of the host answers 400 to every path but its own.
    const peer = new WebSocket(`ws://${at}/mesh`);
    await once(peer, 'open');
    peer.close();
  });

  test('without WebSockets of the host the feed works, and other upgrades get a normal answer', async () => {
    const app = await host({}, { after: ordinary });
    const at = await listen(app);
    const hello = (await firstFrame(`ws://${at}/v1/groups/main/feed?from=0`)) as { type: string };
    assert.equal(hello.type, 'hello');
    assert.equal(await refusal(`ws://${at}/plain`), 200);
    assert.equal(await refusal(`ws://${at}/nowhere`), 404);
    const upgrade = { connection: 'upgrade', upgrade: 'h2c' };
    const plain = get(`http://${at}/plain`, { headers: upgrade });
    const [response] = await once(plain, 'response');
    assert.equal(response.statusCode, 200);
    response.resume();
    const posted = request(`http://${at}/echo`, {
      method: 'POST',
      headers: { ...upgrade, 'content-type': 'text/plain' },
    });
    posted.end('hi');
    const [echoed] = await once(posted, 'response');
    assert.equal(await text(echoed), 'hi');
  });

  test('hooks of the host can refuse followers but not peers', async () => {
    const before = (own: FastifyInstance): void => {
      own.addHook('onRequest', async (request, reply) => {
        if (request.headers['x-staff'] === undefined) return reply.code(403).send('staff only');
      });
    };
    const at = await listen(await host({}, { before }));
    assert.equal(await refusal(`ws://${at}/v1/groups/main/feed`), 403);
    await firstFrame(`ws://${at}/v1/groups/main/feed?from=0`, { 'x-staff': '1' });
    const peer = new WebSocket(`ws://${at}/mesh`);
    await once(peer, 'open');
    peer.terminate();
  });

  test('the feed needs a token if tokens are set', async () => {
    const at = await listen(await host({ tokens: 'eyes:read:hunter2' }));
    const [code] = await once(new WebSocket(`ws://${at}/v1/groups/main/feed`), 'close');
    assert.equal(code, 4401);
    await firstFrame(`ws://${at}/v1/groups/main/feed?from=0`, { authorization: 'Bearer hunter2' });
  });

  test('followers are disconnected with code 1001 when the app closes', async () => {
    const app = await host({}, { before: echo });
    const socket = new WebSocket(`ws://${await listen(app)}/v1/groups/main/feed?from=0`);
    await once(socket, 'message');
    const closed = once(socket, 'close');
    await app.close();
    assert.equal((await closed)[0], 1001);
  });
});
