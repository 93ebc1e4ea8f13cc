// Tests the adapter on three servers with a client each.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, before, beforeEach, describe, test } from 'node:test';
import type { AttachedNode } from 'paxmesh';
import { Server, type Socket as ServerSocket } from 'socket.io';
import { io, type Socket } from 'socket.io-client';
import { watched } from '../../../test/children.js';
import { createAdapter } from '../src/socket.io.js';
import { type Three, threeNodes, until } from './servers.js';

/** Doubles a time limit until the outcome is as expected. A long limit would keep the process running after the test. */
function untilInTime(ask: (ms: number) => Promise<unknown>, expected: unknown): Promise<void> {
  let attempts = 0;
  return until(() => ask(250 * 2 ** attempts++), expected);
}

describe('the adapter for Socket.IO', () => {
  let nodes: Three<AttachedNode>;
  let servers: Three<Server>;
  let sockets: Three<ServerSocket>;
  let clients: Three<Socket>;
  const heard: string[] = [];

  before(async () => {
    nodes = await threeNodes();
    const opened = await Promise.all(
      nodes.map(async (node) => {
        const http = createServer().listen(0, '127.0.0.1');
        await once(http, 'listening');
        const server = new Server(http, { adapter: createAdapter({ node }) });
        const client = io(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, { transports: ['websocket'] });
        const [socket] = (await once(server, 'connection')) as [ServerSocket];
        return { server, client, socket };
      }),
    );
    servers = opened.map(({ server }) => server) as unknown as Three<Server>;
    clients = opened.map(({ client }) => client) as unknown as Three<Socket>;
    sockets = opened.map(({ socket }) => socket) as unknown as Three<ServerSocket>;
    for (const server of servers) await until(() => server.of('/').adapter.serverCount(), 3);
  });

  after(async () => {
    // Otherwise they would try to connect again.
    for (const client of clients) client.close();
    await Promise.all(servers.map((server) => server.close()));
    await Promise.all(nodes.map((node) => node.close()));
  });

  beforeEach(() => {
    heard.length = 0;
    for (const [place, client] of clients.entries()) {
      client.removeAllListeners();
      client.on('x', (...args) => heard.push(`${place}: ${JSON.stringify(args)}`));
    }
    for (const server of servers) server.removeAllListeners('x');
    for (const socket of sockets) for (const room of socket.rooms) if (room !== socket.id) socket.leave(room);
  });

  /** Each server sends a last event, so everything before it has arrived. */
  async function everythingElse(): Promise<readonly string[]> {
    let count = 0;
    for (const client of clients) client.on('last', () => count++);
    for (const server of servers) server.emit('last');
    await until(() => count, 9);
    return heard.sort();
  }

  test('broadcasts to all clients, with binary data and what JSON makes of a value', async () => {
    const bytes = new Promise((resolve) => void clients[2].once('binary', resolve));
    servers[0].emit('x', 1, 'two', { at: new Date(0) });
    servers[0].emit('binary', { part: Buffer.from([1, 2]) });
    await until(() => heard.length, 3);
    assert.deepEqual(heard.sort()[2], '2: [1,"two",{"at":"1970-01-01T00:00:00.000Z"}]');
    assert.deepEqual(await bytes, { part: Buffer.from([1, 2]) });
  });

  test('broadcasts to a room, to all but a room or the sender, and on one server only', async () => {
    sockets[1].join('room');
    servers[0].to('room').emit('x', 'room');
    servers[0].except('room').emit('x', 'others');
    sockets[2].broadcast.emit('x', 'not me');
    servers[2].local.emit('x', 'local');
    assert.deepEqual(await everythingElse(), [
      '0: ["not me"]',
      '0: ["others"]',
      '1: ["not me"]',
      '1: ["room"]',
      '2: ["local"]',
      '2: ["others"]',
    ]);
  });

  test('broadcasts once to clients in several rooms, in a room with a number, and to a single client', async () => {
    sockets[0].join(['red', 'green']);
    sockets[1].join(['red', 'green', 'blue']);
    sockets[2].join('red');
    sockets[2].join(7 as never);
    servers[0].to('red').to('green').except('blue').emit('x', 'once');
    servers[0].to(7 as never).emit('x', 'seven');
    servers[0].to(sockets[1].id).emit('x', 'you');
    assert.deepEqual(await everythingElse(), ['0: ["once"]', '1: ["you"]', '2: ["once"]', '2: ["seven"]']);
  });

  test('broadcasts in a namespace', async () => {
    for (const server of servers) server.of('/shop');
    const shops = clients.map((client) => client.io.socket('/shop'));
    const next = (event: string) =>
      Promise.all(shops.map((shop) => new Promise((resolve) => shop.once(event, resolve))));
    await next('connect');
    for (const server of servers) await until(() => server.of('/shop').adapter.serverCount(), 3);
    const sales = next('sale');
    servers[0].of('/shop').emit('sale', 'pears');
    assert.deepEqual(await sales, ['pears', 'pears', 'pears']);
    for (const shop of shops) shop.disconnect();
  });

  test('collects acknowledgements, or what there is of them when the time is over', async () => {
    for (const [place, client] of clients.entries()) client.on('ask', (answer) => answer(Buffer.from([place])));
    const ask = (room: string[], expected: object) =>
      untilInTime(async (ms) => {
        const asked = servers[0].to(room).timeout(ms).emitWithAck('ask');
        const { responses, message } = await asked.then((responses) => ({ responses })).catch((error) => error);
        return { places: responses.map(([place]: Buffer) => place).sort(), message };
      }, expected);
    await ask([], { places: [0, 1, 2], message: undefined });
    await ask(['nobody'], { places: [], message: undefined });
    clients[1].off('ask');
    await ask([], { places: [0, 2], message: 'operation has timed out' });
  });

  test('finds the sockets of other servers, and moves them between rooms', async () => {
    sockets[1].data = { name: 'ada' };
    const found = await servers[0].fetchSockets();
    assert.deepEqual(found.map(({ id }) => id).sort(), sockets.map(({ id }) => id).sort());
    const ada = found.find(({ id }) => id === sockets[1].id);
    assert.deepEqual(ada?.data, { name: 'ada' });
    assert.equal(ada.handshake.headers.host, sockets[1].handshake.headers.host);
    clients[1].on('ask', (answer) => answer('here'));
    await untilInTime((ms) => ada.timeout(ms).emitWithAck('ask').catch(String), 'here');
    assert.equal((await servers[0].local.fetchSockets()).length, 1);
    servers[0].socketsJoin('a');
    await until(() => sockets.map(({ rooms }) => rooms.has('a')), [true, true, true]);
    servers[0].in(sockets[2].id).socketsJoin('b');
    await until(() => sockets.map(({ rooms }) => rooms.has('b')), [false, false, true]);
    servers[0].in('b').socketsLeave('a');
    await until(() => sockets.map(({ rooms }) => rooms.has('a')), [true, true, false]);
    assert.equal((await servers[1].in('a').fetchSockets()).length, 2);
  });

  test('servers can send each other events, and answer them', async () => {
    for (const [place, server] of servers.entries()) {
      server.on('x', (value, answer) => {
        heard.push(`${place}: ${value}`);
        answer?.(place);
      });
    }
    servers[0].serverSideEmit('x', 'hello');
    await until(() => heard.slice().sort(), ['1: hello', '2: hello']);
    const answers: number[] = await servers[0].serverSideEmitWithAck('x', 'who?');
    assert.deepEqual(answers.sort(), [1, 2]);
  });

  test('a server that has just started gets the answers of the others', async () => {
    for (const [place, server] of servers.entries()) server.on('x', (answer) => answer(place));
    const late = new Server({ adapter: createAdapter({ node: nodes[0] }) });
    const [answers, found] = await Promise.all([late.serverSideEmitWithAck('x'), late.fetchSockets()]);
    late.of('/').adapter.close();
    assert.deepEqual(answers.sort(), [0, 1, 2]);
    assert.equal(found.length, 3);
  });

  test('disconnects clients of other servers, after what was sent to them before', async () => {
    clients[2].once('disconnect', (reason) => heard.push(reason));
    servers[0].emit('x', 'bye');
    servers[0].in(sockets[2].id).disconnectSockets(true);
    await until(() => heard.filter((each) => !/^[01]/.test(each)), ['2: ["bye"]', 'io server disconnect']);
  });

  test('two servers of an app stay apart, unless they have the same key', async () => {
    const [first, ...others] = [undefined, undefined, 'x', 'x'].map((key, place) => {
      const options = { node: nodes[place % 3], ...(key === undefined ? {} : { key }) };
      return new Server({ path: `/staff-${place}`, adapter: createAdapter(options) });
    });
    const all = [first, ...others] as Server[];
    const counts = await Promise.all(all.map((server) => server.of('/').adapter.serverCount()));
    for (const server of all) server.of('/').adapter.close();
    assert.deepEqual(counts, [1, 1, 2, 2]);
  });

  test('does not wait for the answer of a server that closes', async () => {
    servers[1].on('x', (answer) => answer('here'));
    servers[2].on('x', () => void servers[2].close());
    assert.deepEqual(await servers[0].serverSideEmitWithAck('x'), ['here']);
  });

  test('knows at once that a node has stopped', async () => {
    await nodes[1].close();
    servers[1].emit('x', 'left');
    assert.deepEqual(await servers[0].serverSideEmitWithAck('x'), []);
    assert.equal((await servers[0].fetchSockets()).length, 1);
  });
});

test('a script with an adapter ends when its node is closed', async () => {
  const script = `
    import { createAdapter } from '@paxmesh/adapters/socket.io';
    import { createTestNode } from 'paxmesh/test';
    import { Server } from 'socket.io';
    const node = await createTestNode();
    const server = new Server({ adapter: createAdapter() });
    server.emit('x');
    await node.close();
    server.of('/').adapter.close();`;
  const args = ['--input-type=module', '-e', script];
  const child = watched(spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'pipe'] }));
  const warnings = text(child.stderr as Readable);
  assert.deepEqual([await once(child, 'exit'), await warnings], [[0, null], '']);
});
