// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { withBackend } from 'bullmq';
import Fastify from 'fastify';
import { cluster, paxmesh } from '../../../../src/index.js';
import { scratchDirectory } from '../../../../test/scratch.js';
import { createPaxmeshBackend } from '../../src/index.js';

const { Queue, Worker } = withBackend(createPaxmeshBackend);
const PROGRAM = `
  import { createPaxmeshBackend } from '@paxmesh/jobs';
  import { withBackend } from 'bullmq';
  import Fastify from 'fastify';
  import { paxmesh } from 'paxmesh';
  const { QueueEvents, Worker } = withBackend(createPaxmeshBackend);
  const app = Fastify();
  await app.register(paxmesh, { node: 'a', members: 'a=http://127.0.0.1:1', store: 'memory:', allowUnsafeStore: true });
  await app.listen({ host: '127.0.0.1', port: 0 });
  await app.paxmesh.whenReady();
  const connection = app.paxmesh;
  const users = [new Worker('mails', async () => undefined, { connection }), new QueueEvents('mails', { connection })];
  await Promise.all(users.map((user) => user.waitUntilReady()));
  await new Promise((resolve) => setTimeout(resolve, 300));
  await Promise.all(users.map((user) => user.close()));
  await app.close();
  console.log('closed');
`;
const ENDS_MS = 5000;

test('a process with an idle worker ends soon after its app was closed', async () => {
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  await once(child.stdout, 'data');
  const late = setTimeout(() => child.kill('SIGKILL'), ENDS_MS);
  assert.deepEqual(await ended, [0, null]);
  clearTimeout(late);
});

/** Returns an app with a node, not started yet. */
async function appWithNode(store = 'memory:') {
  const app = Fastify();
  const members = 'a=http://127.0.0.1:1';
  await app.register(paxmesh, { node: 'a', members, store, allowUnsafeStore: true });
  return app;
}

test('closing an app waits for its running jobs and starts no others, even if the worker is closed later', async () => {
  const app = await appWithNode();
  const connection = app.paxmesh;
  const started: string[] = [];
  const work = async ({ name }: { readonly name: string }) => {
    started.push(name);
    await new Promise((resolve) => setTimeout(resolve, 500));
  };
  const worker = new Worker('mails', work, { connection });
  app.addHook('onClose', () => worker.close());
  await app.listen({ host: '127.0.0.1', port: 0 });
  await app.paxmesh.whenReady();
  const completed: string[] = [];
  worker.on('completed', ({ name }) => completed.push(name));
  const queue = new Queue('mails', { connection });
  const active = once(worker, 'active');
  await queue.addBulk(['first', 'second'].map((name) => ({ name, data: null })));
  await active;
  await app.close();
  assert.deepEqual([started, completed], [['first'], ['first']]);
});

test('queues and workers with the connection `cluster` use each node of the process, and can be closed after it', async () => {
  for (const name of ['first', 'second']) {
    const app = await appWithNode();
    await app.listen({ host: '127.0.0.1', port: 0 });
    const worker = new Worker('mails', async () => undefined, { connection: cluster });
    const queue = new Queue('mails', { connection: cluster });
    const completed = once(worker, 'completed');
    await queue.add(name, null);
    assert.equal((await completed)[0].name, name);
    await app.close();
    const closed = Promise.all([worker.close(), queue.close()]);
    assert.notEqual(await Promise.race([closed, pause(ENDS_MS, 'late')]), 'late');
  }
});

test('an app closes even if a job never ends, and the next one does the job', async () => {
  const folder = scratchDirectory();
  const stalled: string[] = [];
  for (const round of ['first', 'second']) {
    const app = await appWithNode(`embedded:${folder}`);
    await app.listen({ host: '127.0.0.1', port: 0 });
    await app.paxmesh.whenReady();
    const connection = app.paxmesh;
    if (round === 'first') await new Queue('mails', { connection }).add('endless', null);
    const worker = new Worker('mails', () => new Promise(() => undefined), { connection });
    worker.on('stalled', (id) => stalled.push(id));
    await once(worker, 'active');
    await app.close();
    await worker.close(true);
  }
  assert.deepEqual(stalled, []);
});
