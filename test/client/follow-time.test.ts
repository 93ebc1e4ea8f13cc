// Nodes trim at their own pace, so one can have the instance for a time when another can only report a gap.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';

/** The first instance since the time that the tests ask for. */
const WANTED = 5;

/** Serves a feed like a node whose log begins at `firstKept`, and returns its URL. See LogQueries.firstAt. */
async function nodeFrom(t: TestContext, firstKept: number): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    const asked = Number(new URL(url, 'http://node').searchParams.get('from'));
    const ofTime = firstKept < WANTED ? WANTED : 0;
    const from = Number.isNaN(asked) ? ofTime : asked;
    const values = [{ index: 0, machine: 'log', encoding: 'json', value: 1 }];
    const first =
      from < firstKept ? { type: 'gap', requested: from, firstKept } : { type: 'commit', instanceId: from, values };
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    response.end([{ type: 'hello', from }, first].map((frame) => `data: ${JSON.stringify(frame)}\n\n`).join(''));
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function firstInstance(t: TestContext, ...firstKept: readonly number[]): Promise<number | undefined> {
  const paxmesh = new Paxmesh({ urls: await Promise.all(firstKept.map((each) => nodeFrom(t, each))) });
  t.after(() => paxmesh.close());
  return (await paxmesh.follow({ from: new Date() }).next()).value?.instanceId;
}

test('a follower starts at its time on the next node if the first one has trimmed it', async (t) => {
  assert.equal(await firstInstance(t, 9, 0), WANTED);
  assert.equal(await firstInstance(t, 9, 2), WANTED);
});

test('a follower fails if all nodes have trimmed its time', async (t) => {
  await assert.rejects(firstInstance(t, 9, 7), { code: 'instance-trimmed' });
});
