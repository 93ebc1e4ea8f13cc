// Leaving a stream must never cause an uncaught error, which would fail these tests, as it would end an app.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { createTestNode } from 'paxmesh/test';
import { Paxmesh } from '../../packages/client/src/index.js';

type Open = (paxmesh: Paxmesh, signal: AbortSignal) => AsyncGenerator<unknown, void>;

const STREAMS: Readonly<Record<string, Open>> = {
  follow: (paxmesh, signal) => paxmesh.follow({ from: 'earliest', signal }),
  watch: (paxmesh, signal) => paxmesh.kv.watch('', { signal }),
  machine: (paxmesh, signal) => paxmesh.machine('seats').watch(undefined, { signal }),
};

/** Each reads the first item, and leaves. */
const WAYS: Readonly<Record<string, (open: Open, paxmesh: Paxmesh) => Promise<unknown>>> = {
  break: async (open, paxmesh) => {
    for await (const _ of open(paxmesh, new AbortController().signal)) break;
  },
  return: async (open, paxmesh) => {
    const stream = open(paxmesh, new AbortController().signal);
    await stream.next();
    await setImmediate();
    await stream.return();
  },
  throw: (open, paxmesh) =>
    assert.rejects(async () => {
      for await (const _ of open(paxmesh, new AbortController().signal)) throw new RangeError('of the app');
    }, RangeError),
  abort: async (open, paxmesh) => {
    const leaving = new AbortController();
    for await (const _ of open(paxmesh, leaving.signal)) leaving.abort();
  },
  close: async (open, paxmesh) => {
    for await (const _ of open(paxmesh, new AbortController().signal)) void paxmesh.close();
  },
};

async function leaveAll(newClient: () => Paxmesh, ways = WAYS): Promise<void> {
  for (const open of Object.values(STREAMS)) for (const leave of Object.values(ways)) await leave(open, newClient());
  await setImmediate();
}

const VALUE = { encoding: 'json', value: 1 };
const FRAMES: Readonly<Record<string, object>> = {
  events: { type: 'commit', instanceId: 1, values: [{ index: 0, machine: 'log', ...VALUE }] },
  kv: { type: 'put', key: 'k', etag: '1', id: '1', ...VALUE },
  machines: { type: 'answer', id: '1', value: 1 },
};

for (const moment of ['while it runs', 'at its last message', 'after a gap']) {
  test(`a stream over HTTP can be closed in any way ${moment}`, async (t) => {
    const server = createServer(({ url = '' }, response) => {
      const { pathname, searchParams } = new URL(url, 'http://node');
      const isGap = searchParams.get('from') === '1';
      const frame = isGap ? { type: 'gap', requested: 1, firstKept: 5 } : FRAMES[pathname.split('/').at(-1) ?? ''];
      response.writeHead(200, { 'content-type': 'text/event-stream', 'paxmesh-name': 'seats' });
      // The end must arrive together with the frame.
      response[moment === 'while it runs' ? 'write' : 'end'](`data: ${JSON.stringify(frame)}\n\n`, 'utf8');
    });
    t.after(() => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const newClient = () => new Paxmesh({ urls: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
    if (moment === 'after a gap') {
      await assert.rejects(newClient().follow({ from: 1 }).next(), { code: 'instance-trimmed' });
    }
    await leaveAll(newClient);
  });
}

test('a stream inside a node can be closed in any way, and ends with its node', async () => {
  const seats = { name: 'seats', apply: () => ({ result: null }), query: () => 1 };
  const node = await createTestNode({ machines: [seats] });
  await node.propose(1);
  await node.kv.put('k', 1);
  const { close: _, ...whileOpen } = WAYS;
  await leaveAll(() => node, whileOpen);
  const streams = Object.values(STREAMS).map((open) => open(node, new AbortController().signal));
  await Promise.all(streams.map((stream) => stream.next()));
  await node.close();
  for (const stream of streams) for await (const _ of stream);
});
