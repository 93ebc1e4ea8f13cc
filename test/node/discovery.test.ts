// Asking the seeds: who is invited, when it is asked again, and when it ends.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, test } from 'node:test';
import { Seeds, type SeedsOptions } from '../../src/node/discovery.js';
import { freePort } from '../free-port.js';
import { until } from '../until.js';

const open: { close(): unknown }[] = [];
afterEach(() => {
  for (const each of open.splice(0)) each.close();
});

/** What answers under an address: a node of this name, or something else. */
async function answering(
  name: () => string | null,
  port = 0,
): Promise<{ url: string; asked: string[]; server: Server }> {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url} ${request.headers.authorization ?? 'no token'}`);
    const id = name();
    if (id !== null) response.setHeader('Paxmesh-Node', id);
    response.end('{"live":true}');
  });
  open.push(server);
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked, server };
}

class Asker {
  readonly invited: string[] = [];
  readonly events: string[] = [];
  isDone = false;

  constructor(seeds: readonly string[], more: Partial<SeedsOptions> = {}) {
    const asker = new Seeds({
      seeds,
      self: 'me',
      ca: () => null,
      waitMs: 1,
      isDone: () => this.isDone,
      invite: ({ id, url }) => {
        const peer = `${id}=${url}`;
        this.invited.push(peer);
        return () => this.invited.splice(this.invited.indexOf(peer), 1);
      },
      found: (seed, id) => this.events.push(`${seed} ${id}`),
      failed: (seed, reason) => this.events.push(`${seed} ${reason}`),
      ...more,
    });
    open.push(asker);
    asker.start();
  }
}

test('every seed that answers is invited once, without a token, until the members include this node', async () => {
  const a = await answering(() => 'a');
  const b = await answering(() => 'b');
  const asker = new Asker([a.url, b.url]);
  await until('both seeds were asked three times', () => a.asked.length >= 3 && b.asked.length >= 3);
  assert.deepEqual(asker.invited.sort(), [`a=${a.url}`, `b=${b.url}`]);
  assert.deepEqual(new Set(a.asked), new Set(['GET /mesh no token']));
  assert.equal(asker.events.length, 2);
  asker.isDone = true;
  await until('the invited nodes are forgotten', () => asker.invited.length === 0);
});

test('a node that is a member already asks no seed', async () => {
  const a = await answering(() => 'a');
  let askedWhetherNamed = 0;
  const asker = new Asker([a.url], { isDone: () => ++askedWhetherNamed > 0 });
  await until('it has checked whether it is a member', () => askedWhetherNamed === 1);
  await new Promise((resolve) => setTimeout(resolve, 30));
  assert.deepEqual([a.asked, asker.invited], [[], []]);
});

test('a seed that is down is asked again, and the reason is logged once', async () => {
  const gone = await answering(() => 'a', await freePort());
  const { port } = gone.server.address() as AddressInfo;
  gone.server.close();
  await once(gone.server, 'close');
  const asker = new Asker([gone.url]);
  await until('the failure is logged', () => asker.events.length > 0);
  await new Promise((resolve) => setTimeout(resolve, 30));
  assert.deepEqual(asker.events, [`${gone.url} ECONNREFUSED`]);
  await answering(() => 'a', port);
  await until('the seed is invited', () => asker.invited.length > 0);
  assert.deepEqual(asker.invited, [`a=${gone.url}`]);
});

test('a seed that is this node itself, or is not a node, is not invited', async () => {
  const me = await answering(() => 'me');
  const outsider = await answering(() => null);
  const odd = await answering(() => 'Not An Id');
  const asker = new Asker([me.url, outsider.url, odd.url]);
  await until('each seed was asked twice', () => [me, outsider, odd].every(({ asked }) => asked.length >= 2));
  assert.deepEqual(asker.invited, []);
  assert.equal(asker.events.filter((event) => event.endsWith('not a Paxmesh node')).length, 2);
});

test('another node at the address of a seed replaces the previous one', async () => {
  let name = 'a';
  const { url } = await answering(() => name);
  const asker = new Asker([url]);
  await until('the first node is invited', () => asker.invited.length === 1);
  name = 'b';
  await until('the second node is invited', () => asker.invited.includes(`b=${url}`));
  assert.deepEqual(asker.invited, [`b=${url}`]);
});

test('after close all invited nodes are forgotten and no seed is asked', async () => {
  const a = await answering(() => 'a');
  const asker = new Asker([a.url]);
  await until('the seed is invited', () => asker.invited.length === 1);
  open.at(-1)?.close();
  assert.deepEqual(asker.invited, []);
  const asked = a.asked.length;
  await new Promise((resolve) => setTimeout(resolve, 50));
  assert.ok(a.asked.length <= asked + 1);
  assert.deepEqual(asker.invited, []);
});
