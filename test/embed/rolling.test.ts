// only in test:all
import assert from 'node:assert/strict';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import express from 'express';
import { attach, type EmbeddedNode } from 'paxmesh';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { ALONE, host } from './hosts.js';

const CLIENTS = 60;
const ORDER_MS = 3000;
const CHECK_MS = 100;

/** Sends requests to the servers in turn, without those whose health check fails. */
class LoadBalancer {
  readonly #ports: readonly number[];
  readonly #agent = new Agent({ keepAlive: true });
  readonly #timer = setInterval(() => void this.#check(), CHECK_MS);
  #healthy: readonly number[];
  #next = 0;

  constructor(ports: readonly number[]) {
    this.#ports = ports;
    this.#healthy = ports;
  }

  /** Returns the status, or what went wrong. Tries the next server when a connection is refused. */
  async ask(path: string): Promise<string> {
    for (let attempts = 1; ; attempts++) {
      const ports = this.#healthy.length > 0 ? this.#healthy : this.#ports;
      const answer = await this.#send(ports[this.#next++ % ports.length] as number, 'POST', path);
      if (!answer.includes('ECONNREFUSED') || attempts === this.#ports.length) return answer;
    }
  }

  async #check(): Promise<void> {
    const answers = await Promise.all(this.#ports.map((port) => this.#send(port, 'GET', '/readyz')));
    this.#healthy = this.#ports.filter((_, index) => answers[index]?.startsWith('200'));
  }

  #send(port: number, method: string, path: string): Promise<string> {
    return new Promise((resolve) => {
      const sent = request({ host: '127.0.0.1', port, path, method, agent: this.#agent }, (answer) => {
        let body = '';
        answer.on('data', (piece) => {
          body += piece;
        });
        answer.on('end', () => resolve(answer.statusCode === 200 ? '200' : `${answer.statusCode} ${body}`));
      });
      sent.on('error', (error) => resolve(String(error))).end();
    });
  }

  close(): void {
    clearInterval(this.#timer);
    this.#agent.destroy();
  }
}

interface Shop {
  readonly node: EmbeddedNode;
  close(): Promise<unknown>;
}

test('no order fails while three servers restart one after the other, although each order takes seconds', async () => {
  const directory = scratchDirectory();
  const ports = [await freePort(), await freePort(), await freePort()];
  const members = ports.map((port, index) => `${'abc'[index]}=http://127.0.0.1:${port}`);
  const order = async (node: EmbeddedNode): Promise<string> => {
    await pause(ORDER_MS);
    return String(await node.kv.add('orders', 1));
  };
  const start = async (index: number): Promise<Shop> => {
    const id = 'abc'[index] as string;
    const port = ports[index] as number;
    const options = { ...ALONE, node: id, members, store: `embedded:${join(directory, id)}`, drainMs: undefined };
    // Servers of both kinds can be in one cluster.
    if (id === 'b') {
      const app = await host(options, { after: (own) => own.post('/orders', () => order(own.paxmesh)) });
      await app.listen({ port, host: '127.0.0.1' });
      return { node: app.paxmesh, close: () => app.close() };
    }
    const app = express();
    const server = app.listen(port, '127.0.0.1');
    const node = await attach(server, options);
    app.post('/orders', async (_request, response) => void response.send(await order(node)));
    return { node, close: () => node.close() };
  };
  const shops = await Promise.all([0, 1, 2].map(start));
  await Promise.all(shops.map(({ node }) => node.whenReady()));

  const proxy = new LoadBalancer(ports);
  const answers = new Map<string, number>();
  let sent = 0;
  let isOver = false;
  const clients = Array.from({ length: CLIENTS }, async () => {
    await pause(Math.random() * ORDER_MS);
    while (!isOver) {
      sent += 1;
      const answer = await proxy.ask('/orders');
      answers.set(answer, (answers.get(answer) ?? 0) + 1);
    }
  });
  for (const index of [0, 1, 2]) {
    await shops[index]?.close();
    const shop = await start(index);
    shops[index] = shop;
    await shop.node.whenReady();
  }
  isOver = true;
  await Promise.all(clients);
  assert.deepEqual([...answers], [['200', sent]]);
  assert.equal(await shops[0]?.node.kv.get('orders'), sent);
  proxy.close();
  await Promise.all(shops.map((shop) => shop.close()));
});
