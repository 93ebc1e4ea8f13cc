// The client finds members that its user has not named, and sends its token to no others.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Paxmesh } from '../../packages/client/src/index.js';
import { clock } from '../../packages/client/src/platform.js';

interface Standin {
  readonly url: string;
  readonly asked: string[];
  close(): void;
}

/** A node that has the key `a` with its own name as the value. `gid`: the cluster that it belongs to. */
async function standIn(
  name: string,
  gid: string,
  members: () => readonly string[] = () => [],
  more = {},
): Promise<Standin> {
  const asked: string[] = [];
  const server: Server = createServer(({ url = '' }, answer) => {
    const { pathname, searchParams } = new URL(url, 'http://node');
    asked.push(pathname);
    const wanted = searchParams.get('gid');
    answer.setHeader('paxmesh-gid', gid);
    answer.setHeader('paxmesh-name', 'a');
    if (wanted !== null && wanted !== gid) {
      answer.writeHead(412, { 'content-type': 'application/problem+json' });
      answer.end(JSON.stringify({ code: 'precondition-failed', outcome: 'none', status: 412, gid }));
      return;
    }
    answer.setHeader('content-type', 'application/json');
    const list = { members: members().map((member) => ({ url: member })), ...more };
    answer.end(JSON.stringify(pathname.endsWith('/members') ? list : name));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const close = (): void => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, asked, close };
}

/** Moves the client's clock forward, because it only asks for the members after five seconds. */
function skipToMembers(context: TestContext): void {
  const { now } = clock;
  context.mock.method(clock, 'now', () => now() + 5000);
}

test('a client fails over to members that it has discovered, but not to a node of another cluster', async (t) => {
  const foreign = await standIn('foreign', 'gid-2');
  const later = await standIn('later', 'gid-1');
  const named = await standIn('named', 'gid-1', () => [named.url, foreign.url, later.url]);
  t.after(() => {
    for (const node of [foreign, later, named]) node.close();
  });
  const paxmesh = new Paxmesh({ urls: named.url, token: 'secret' });
  skipToMembers(t);
  while (!named.asked.some((path) => path.endsWith('/members'))) {
    assert.equal(await paxmesh.kv.get('a'), 'named');
    await pause(100);
  }
  assert.deepEqual([later.asked, foreign.asked], [[], []], 'others are asked only when no named node answers');
  named.close();
  assert.equal(await paxmesh.kv.get('a'), 'later');
  assert.equal(await paxmesh.kv.get('a'), 'later');
  assert.equal(foreign.asked.length, 1);
});

for (const [what, path, more] of [
  ['an address with a path', '/paxmesh', {}],
  ['a pool', '', { pool: true }],
] as const) {
  test(`a client that was told of ${what} does not use other addresses`, async (t) => {
    const node = await standIn('node', 'gid-1', () => [other.url], more);
    const other = await standIn('other', 'gid-1');
    t.after(() => {
      for (const each of [node, other]) each.close();
    });
    const paxmesh = new Paxmesh({ urls: node.url + path });
    skipToMembers(t);
    while (!node.asked.some((path) => path.endsWith('/members'))) {
      await paxmesh.kv.get('a');
      await pause(100);
    }
    node.close();
    await assert.rejects(paxmesh.kv.get('a', { timeoutMs: 500 }), { code: 'unreachable' });
    assert.deepEqual(other.asked, []);
  });
}

test('a client keeps the newer members if a node lists older ones', async (t) => {
  const later = await standIn('later', 'gid-1');
  const list = { gid: 'gid-1', version: 2 };
  const named = await standIn('named', 'gid-1', () => (list.version === 2 ? [later.url] : [named.url]), list);
  t.after(() => {
    for (const node of [later, named]) node.close();
  });
  const paxmesh = new Paxmesh({ urls: named.url });
  // The third request shows that the client has read the second answer.
  for (const count of [1, 2, 3]) {
    while (named.asked.filter((path) => path.endsWith('/members')).length < count) {
      skipToMembers(t);
      await paxmesh.kv.get('a');
    }
    list.version = 1;
  }
  named.close();
  assert.equal(await paxmesh.kv.get('a'), 'later');
});
