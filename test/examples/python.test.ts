// The program of docs/other-languages.md.
// only in test:all
// needs: python3
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Paxmesh } from '../../packages/client/src/index.js';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';

const ROOT = import.meta.resolve('#package.json');
const PROGRAM = fileURLToPath(new URL('docs/recipes/shop.py', ROOT));

test('a shop in Python has a quota, a consumer and a lock', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const paxmesh = new Paxmesh({ urls: url });
  const env = cleanEnvironment({ PAXMESH_URL: `http://127.0.0.1:9,${url}` });
  const order = async () => (await promisify(execFile)('python3', [PROGRAM, 'order', 'ada'], { env })).stdout;
  await paxmesh.kv.add('orders/ada', 9, { ttlMs: 600_000 });
  const printer = await paxmesh.lock('printer');
  const program = watched(spawn('python3', [PROGRAM, 'work'], { env, stdio: ['ignore', 'pipe', 'inherit'] }));
  const lines: string[] = [];
  createInterface({ input: program.stdout }).on('line', (line) => lines.push(line));
  try {
    assert.equal(await order(), 'ada has ordered\n');
    await assert.rejects(order(), /ada must wait/);
    await eventually('the worker waits for the printer', async () => {
      const answer = await fetch(`${url}/v1/groups/main/locks`);
      const { items } = (await answer.json()) as {
        readonly items: readonly { readonly waiting?: readonly unknown[] }[];
      };
      return items[0]?.waiting?.length === 1;
    });
    assert.deepEqual(lines, []);
    await printer.release();
    await eventually('the invoice is printed', () => lines.join() === 'invoice for ada');
    await eventually('the position is saved', async () => (await paxmesh.consumer('invoices').status())?.lagMs === 0);
  } finally {
    const ended = once(program, 'exit');
    program.kill();
    await ended;
    await paxmesh.close();
  }
});
