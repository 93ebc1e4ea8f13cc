// The consumer of docs/other-languages.md.
// only in test:all
// needs: python libraries
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { watched } from '../children.js';
import { paxmesh as cli } from '../cluster/command.js';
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

test('copies share the batches, count each value once through kill -9, isolate a bad value, and stop when values were trimmed', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const env = cleanEnvironment({ PAXMESH_URL: `http://127.0.0.1:9,${url}` });
  const start = () => watched(spawn(PYTHON, [PROGRAM], { env, stdio: 'ignore' }));
  const deposit = (name: string, amount: number) => send(url, 'POST', `/streams/account/${name}`, { amount });
  const consumer = app.paxmesh.consumer('balances');
  /** The connections on which batches were saved. Each copy has one. */
  const savers = new Set<unknown>();
  let onLoan = (_response: ServerResponse): void => undefined;
  subscribe('http.server.request.start', (message) => {
    const { request, response } = message as { readonly request: IncomingMessage; readonly response: ServerResponse };
    if (request.url?.endsWith('/kv')) savers.add(request.socket);
    if (request.url?.includes('/batches/')) onLoan(response);
  });
  await deposit('bob', 50);
  let total = 1;
  await deposit('ada', 1);

  // This copy is frozen before its request is answered, and killed when it has the loan.
  const doomed = start();
  await new Promise((answered) => {
    onLoan = (response) => {
      doomed.kill('SIGSTOP');
      response.once('finish', answered);
    };
  });
  onLoan = () => undefined;
  await kill(doomed);
  await eventually('its death counts', async () =>
    /not saved within/.test(`${(await consumer.status()).failures[0]?.error}`),
  );

  let older = start();
  for (let round = 0; round < 2; round++) {
    const newer = start();
    savers.clear();
    await eventually('both copies save batches', async () => {
      for (let count = 0; count < 20; count++, total++) await deposit('ada', 1);
      return savers.size > 1;
    });
    await kill(older);
    older = newer;
  }
  await Promise.all([deposit('eve', 3), deposit('dan', 19.99)]);
  await eventually('the bad value is isolated', async () => {
    const [failure] = (await consumer.status()).failures;
    return failure?.stream === 'account/dan' && failure.attempts > 0 && failure.error.includes('balance/account/dan');
  });
  await eventually(
    'it is skipped',
    async () => (await cli(['consumers', 'skip', 'balances', '--url', url])).status === 0,
  );
  // Python reads this as infinity, which it can't send.
  await fetch(`${url}/v1/groups/main/streams/account/ian`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"amount":1e999}',
  });
  await eventually('the value that cannot be sent is isolated', async () =>
    /^ValueError/.test(`${(await consumer.status()).failures[0]?.error}`),
  );
  await eventually(
    'it is skipped, too',
    async () => (await cli(['consumers', 'skip', 'balances', '--url', url])).status === 0,
  );
  await send(url, 'DELETE', '/streams/account/bob');
  await deposit('bob', 7);
  await eventually(
    'the consumer has caught up',
    async () => JSON.parse(await send(url, 'GET', '/consumers/balances')).lagMs === 0,
  );
  await kill(older);
  const balances = await Promise.all(
    ['ada', 'bob', 'eve'].map((name) => send(url, 'GET', `/kv/balance/account/${name}`)),
  );
  assert.deepEqual(balances.map(Number), [total, 7, 3]);

  await deposit('ada', 1);
  await exceedRetention(url, { keepStreams: false });
  await assert.rejects(promisify(execFile)(PYTHON, [PROGRAM], { env }), {
    code: 1,
    stderr: /reset it from next\n$/,
  });
});
