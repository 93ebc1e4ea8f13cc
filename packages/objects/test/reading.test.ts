// Tests when the objects of a server can be read.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { type AttachedNode, attach } from 'paxmesh';
import { freePorts } from '../../../test/free-port.js';
import { scratchDirectory } from '../../../test/scratch.js';
import { shared } from '../src/index.js';
import { define } from '../src/shared-functions.js';

const stock = shared('stock', { apples: 0 });
const folder = scratchDirectory();
const started: AttachedNode[] = [];
after(async () => {
  for (const node of started) await node.close();
});
const port = await freePorts(2);
const members = ['a', 'b'].map((id, place) => `${id}=http://127.0.0.1:${port + place}`);

async function start(node = '', isListening = node !== ''): Promise<AttachedNode> {
  const server = createServer();
  if (isListening) server.listen(port + 'ab'.indexOf(node), '127.0.0.1');
  const options = node === '' ? {} : { node, members, clusterSecret: 'a secret for tests' };
  const attached = await attach(server, { store: `embedded:${join(folder, node)}`, drainMs: 0, ...options });
  started.push(attached);
  return attached;
}

test('an object is unknown until the node is ready, and can then be read until the process ends', async () => {
  const unknown = define('stock', { apples: 0 }, () => null);
  assert.throws(() => unknown.apples, /stock cannot be read until .*whenReady\(\)/);
  const node = await start();
  await node.whenReady();
  assert.equal(stock.apples, 0);
  await node.update(() => {
    stock.apples = 500;
  });
  await node.close();
  assert.deepEqual(stock, { apples: 500 });
  await assert.rejects(node.update(() => stock.apples));
  const next = await start();
  assert.equal(next.shared('stock', { apples: 0 }).apples, 500);
  assert.deepEqual({ ...next.shared('settings', { theme: 'dark' }) }, { theme: 'dark' });
  const other = await start();
  assert.equal(other.shared('stock', { apples: 0 }).apples, 500);
  await Promise.all([next.close(), other.close()]);
});

test('a server that starts alone shows what its store has, and never an initial value instead', async () => {
  const one = await start('a');
  assert.throws(() => one.shared('stock', { apples: 0 }).apples, /whenReady\(\)/);
  const two = await start('b');
  for (const apples of [500, 600]) {
    await one.update(() => {
      one.shared('stock', { apples: 0 }).apples = apples;
    });
  }
  await Promise.all([one.close(), two.close()]);
  for (const node of [await start('a'), await start('a', false)]) {
    assert.ok(node.shared('stock', { apples: 0 }).apples >= 500);
    assert.throws(() => Object.keys(node.shared('orders', {})), /whenReady\(\)/);
    assert.equal(node.isReady, false);
  }
});
