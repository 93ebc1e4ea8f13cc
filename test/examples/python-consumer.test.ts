// The consumer of docs/other-languages.md.
// only in test:all
// needs: python libraries
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';
import { exceedRetention, send } from '../main-group.js';

const PYTHON = process.env['PYTHON'] ?? 'python3';
const PROGRAM = fileURLToPath(new URL('docs/recipes/balances.py', import.meta.resolve('#package.json')));

async function kill(copy: ChildProcess): Promise<void> {
  assert.equal(copy.exitCode, null);
  copy.kill('SIGKILL');
  await once(copy, 'exit');
}

test('two copies count each value once through kill -9, and stop when values were trimmed', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  let staleCursors = 0;
  subscribe('http.server.response.finish', (message) => {
    if ((message as { readonly response: ServerResponse }).response.statusCode === 412) staleCursors++;
  });
  const env = cleanEnvironment({ PAXMESH_URL: `http://127.0.0.1:9,${url}` });
  const start = () => watched(spawn(PYTHON, [PROGRAM], { env, stdio: 'ignore' }));
  const deposit = (name: string, amount: number) => send(url, 'POST', `/streams/account/${name}`, { amount });
  await deposit('bob', 50);
  let total = 0;
  let older = start();
  for (let round = 0; round < 4; round++) {
    const newer = start();
    staleCursors = 0;
    await eventually('both copies compete for batches', async () => {
      for (let count = 0; count < 20; count++, total++) await deposit('ada', 1);
      return staleCursors > 3;
    });
    await kill(older);
    older = newer;
  }
  await send(url, 'DELETE', '/streams/account/bob');
  await deposit('bob', 7);
  await eventually(
    'the consumer has caught up',
    async () => JSON.parse(await send(url, 'GET', '/consumers/balances')).lagMs === 0,
  );
  await kill(older);
  const balances = await Promise.all(['ada', 'bob'].map((name) => send(url, 'GET', `/kv/balance/account/${name}`)));
  assert.deepEqual(balances.map(Number), [total, 7]);

  await deposit('ada', 1);
  await exceedRetention(url, { keepStreams: false });
  await assert.rejects(promisify(execFile)(PYTHON, [PROGRAM], { env }), {
    code: 1,
    stderr: /reset it from next\n$/,
  });
});
