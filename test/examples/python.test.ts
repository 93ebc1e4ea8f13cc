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
import { freePort } from '../free-port.js';

const ROOT = import.meta.resolve('#package.json');
const PROGRAM = fileURLToPath(new URL('docs/recipes/shop.py', ROOT));
const WORKER = fileURLToPath(new URL('dist/packages/jobs/recipes/http-worker.js', ROOT));

test('a shop in Python has a quota, jobs and a lock', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const paxmesh = new Paxmesh({ urls: url });
  const port = await freePort();
  const env = cleanEnvironment({
    PAXMESH_URL: `http://127.0.0.1:9,${url}`,
    PORT: String(port),
    PROGRAM_URL: `http://127.0.0.1:${port}`,
  });
  const order = async () => (await promisify(execFile)('python3', [PROGRAM, 'order', 'ada'], { env })).stdout;
  await paxmesh.kv.add('orders/ada', 9, { ttlMs: 600_000 });
  const printer = await paxmesh.lock('printer');
  await paxmesh.queue('invoices').add({ client: 'ada' }, { id: 'wrong' });
  const program = watched(spawn('python3', [PROGRAM, 'work'], { env, stdio: ['ignore', 'pipe', 'ignore'] }));
  const worker = watched(spawn(process.execPath, [WORKER], { env, stdio: 'inherit' }));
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
    await eventually('both jobs are reported', async () => {
      const answer = await fetch(`${url}/v1/groups/main/jobs?queue=invoices`);
      const { items } = (await answer.json()) as { readonly items: readonly { id: string; reason: string | null }[] };
      return items.length === 1 && items[0]?.id === 'wrong' && items[0].reason === "KeyError('customer')";
    });
  } finally {
    const ended = [program, worker].map((child) => once(child, 'exit'));
    worker.kill();
    program.kill();
    await Promise.all(ended);
    await paxmesh.close();
  }
});
