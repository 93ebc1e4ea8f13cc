// Names what the world relies on although no documentation of Node.js promises it.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { WebSocket, WebSocketServer } from 'ws';
import { collectGarbage } from '../live-memory.js';
import { Simulation } from './index.js';
import { EVENTS_IN_A_ROW } from './time.js';

test('ticks and promises of an immediate run before the next immediate', async () => {
  const order: string[] = [];
  await new Promise<void>((resolve) => {
    setImmediate(() => {
      order.push('first');
      process.nextTick(() => order.push('tick'));
      void Promise.resolve().then(() => order.push('promise'));
    });
    setImmediate(() => {
      order.push('second');
      resolve();
    });
  });
  assert.deepEqual(order, ['first', 'tick', 'promise', 'second']);
});

test('node:http, fetch and ws use the sockets that net.connect and Server.listen give them', async () => {
  const simulation = new Simulation(1);
  await simulation.run(async () => {
    const server = createServer((_, response) => response.end('answer'));
    const sockets = new WebSocketServer({ server });
    sockets.on('connection', (socket) => socket.on('message', (text) => socket.send(`${text} back`)));
    await new Promise<void>((resolve) => server.listen(7001, resolve));
    assert.equal(await (await fetch('http://127.0.0.1:7001')).text(), 'answer');
    const socket = new WebSocket('ws://127.0.0.1:7001');
    const message = await new Promise((resolve) => {
      socket.on('open', () => socket.send('there and')).on('message', (text) => resolve(String(text)));
    });
    assert.equal(message, 'there and back');
    assert.ok(simulation.network.sockets.size > 0);
  });
});

test('garbage collection does not cancel an unread response', async () => {
  await new Simulation(1).run(async () => {
    let isOpen = true;
    const server = createServer((_, response) => response.on('close', () => (isOpen = false)).write('unread'));
    await new Promise<void>((resolve) => server.listen(7001, resolve));
    await fetch('http://127.0.0.1:7001');
    // Finalizers only run between two batches of events, so the test lasts for several batches.
    for (let events = 0; events < 5 * EVENTS_IN_A_ROW; events++) {
      if (events % EVENTS_IN_A_ROW === 10) collectGarbage();
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    assert.ok(isOpen);
  });
});

test('a simulated hour passes instantly, and a seed always gives the same random numbers', async () => {
  const draw = (): Promise<unknown> =>
    new Simulation(7).run(async () => {
      const before = Date.now();
      await new Promise((resolve) => setTimeout(resolve, 3_600_000));
      return [Date.now() - before, Math.random(), crypto.randomUUID(), process.pid];
    });
  const first = await draw();
  assert.equal((first as number[])[0], 3_600_000);
  assert.deepEqual(await draw(), first);
});
