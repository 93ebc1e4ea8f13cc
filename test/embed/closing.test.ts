// What ends first when an app closes, with the Fastify plugin and with `attach`.
// in its own process, because `cluster` needs the only node
import assert from 'node:assert/strict';
import { createServer, type RequestListener } from 'node:http';
import { attach, cluster, defineMachine, type Paxmesh } from '../../src/index.js';
import { pause } from '../cluster/node-process.js';
import { inWorld } from '../world/tests.js';
import { ALONE, host } from './hosts.js';

const { test } = inWorld();

const counter = defineMachine({
  name: 'counter',
  initial: () => ({ count: 0 }),
  apply: (state) => ++state.count,
  query: ({ count }) => count,
});

interface App {
  readonly node: Paxmesh;
  close(): Promise<unknown>;
}

const APPS: Readonly<Record<string, (port: number, answer: RequestListener) => Promise<App>>> = {
  async Fastify(port, answer) {
    const app = await host({ machines: [counter] });
    app.get('/*', (request, reply) => answer(request.raw, reply.hijack().raw));
    await app.listen({ port, host: '127.0.0.1' });
    return { node: app.paxmesh, close: () => app.close() };
  },
  async attach(port, answer) {
    const node = await attach(createServer(answer).listen(port, '127.0.0.1'), { ...ALONE, machines: [counter] });
    return { node, close: () => node.close() };
  },
};

const WATCHES: Readonly<Record<string, (node: Paxmesh) => AsyncIterable<unknown>>> = {
  machine: (node) => node.machine(counter).watch(),
  keys: (node) => node.kv.watch(),
  stream: (node) => node.stream('empty').watch(),
  log: (node) => node.follow(),
  master: (node) => node.watchMaster(),
  cluster: () => cluster.kv.watch(),
};

for (const [index, [name, start]] of Object.entries(APPS).entries()) {
  const port = 3020 + index;
  const read = async (path: string): Promise<string> => (await fetch(`http://127.0.0.1:${port}/${path}`)).text();

  test(`with ${name}, watches end before the running requests, which can still use mirrors and consumers`, async () => {
    const ended = new Set<string>();
    const app = await start(port, async ({ url = '' }, response) => {
      const watch = WATCHES[url.slice(1)];
      if (watch === undefined) return void response.end(JSON.stringify(await slowRequest()));
      for await (const _ of watch(node)) response.write('.');
      ended.add(url.slice(1));
      response.end('ended');
    });
    const { node } = app;
    const mirror = await node.kv.mirror('');
    const consumed = node.consume('orders', { streamPrefix: 'order/' }, (_events, transaction) => {
      transaction.put('handled', true);
    });
    const slowRequest = async (): Promise<unknown> => {
      const counted = node.machine(counter).read(null, { until: (count) => count > 0 });
      await pause(5000);
      const watches = [...ended].sort();
      await node.consumer('orders').reached(await node.stream('order/1').append(1));
      await node.machine(counter).propose(null);
      await pause(1000);
      return { watches, count: await counted, handled: mirror.get('handled') };
    };
    const [slow, pages] = [read('slow'), Promise.all(Object.keys(WATCHES).map(read))];
    await pause(1000);
    await app.close();
    assert.deepEqual(JSON.parse(await slow), { watches: Object.keys(WATCHES).sort(), count: 1, handled: true });
    for (const page of await pages) assert.match(page, /ended$/);
    await consumed;
  });
}
