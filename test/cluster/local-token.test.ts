// `paxmesh serve` without tokens only answers its own user.
// only in test:all
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';
import { DEV_NODE } from '../../src/node/config/dev-node.js';
import { ProcessCluster } from './cluster.js';
import { paxmesh } from './command.js';

// Node c acts like an earlier release, which needs no token.
const cluster = await ProcessCluster.start({ envOf: (id) => (id === 'c' ? {} : { [DEV_NODE]: '' }) });
after(() => cluster.close());
const node = cluster.node('a');
const statusOf = async (url: string, token: string): Promise<number> =>
  (await fetch(`${url}/v1/groups/main`, { headers: { authorization: `Bearer ${token}` } })).status;

test('a caller without a token is refused, and the commands give the user one', async () => {
  const refused = await fetch(`${node.url}/v1/backup`);
  assert.equal(refused.status, 401);
  assert.match(await refused.text(), /paxmesh tokens add/);
  const added = await paxmesh(['tokens', 'add', 'curl', '--url', node.url]);
  assert.equal(await statusOf(node.url, added.stdout.trim()), 200);

  const links = (await paxmesh(['dashboard'])).stdout.split('\n');
  const [, token = ''] = links.find((link) => link.startsWith(`${node.url}/`))?.split('#token=') ?? [];
  assert.deepEqual([await statusOf(node.url, token), await statusOf(cluster.node('b').url, token)], [200, 401]);
  assert.ok(!node.log.includes(token));
  const [, path = ''] = /saved a token in (.*?\.json)/.exec(node.log) ?? [];
  assert.equal(statSync(path).mode & 0o777, 0o600);
});

test('a client works through every node, and a retry on another one is applied once', async () => {
  for (const url of cluster.urls) {
    await using client = new Paxmesh({ urls: url.replace('127.0.0.1', 'localhost'), timeoutMs: 60_000 });
    assert.equal(await client.kv.add('invoice', 1, { idempotencyKey: 'first' }), 1);
  }
});

test('a program that takes the port of a dead node gets no token, and the client works again after the restart', async () => {
  await using client = new Paxmesh({ urls: node.url, timeoutMs: 60_000 });
  await client.kv.put('seat', 'ada');
  await node.kill();
  const seen = new Set<string | undefined>();
  const other = createServer(({ headers }, response) => {
    seen.add(headers.authorization);
    response.writeHead(401, { connection: 'close' }).end();
  });
  await once(other.listen(Number(new URL(node.url).port), '127.0.0.1'), 'listening');
  await paxmesh(['status', '--url', node.url]);
  await assert.rejects(client.kv.get('seat', { timeoutMs: 200 }));
  await once(other.close(), 'close');
  assert.deepEqual([...seen], [undefined]);
  node.start();
  assert.equal(await client.kv.get('seat'), 'ada');
});
