// A process that keeps its queues in a folder, without any server.
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { withBackend } from 'bullmq';
import { watched } from '../../../../test/children.js';
import { scratchDirectory } from '../../../../test/scratch.js';
import { createPaxmeshBackend } from '../../src/index.js';

const { Queue, Worker, QueueEvents } = withBackend(createPaxmeshBackend);

const LOCK_MS = 4000;
const directory = scratchDirectory();

/** Runs a program that begins as every app does, in a process of its own, and returns what it has printed. */
async function run(program: string): Promise<string> {
  const code = `
import { createPaxmeshBackend } from '@paxmesh/jobs';
import { withBackend } from 'bullmq';
const { Queue, Worker } = withBackend(createPaxmeshBackend);
const connection = { folder: process.argv[1] };
${program}`;
  const args = ['--input-type=module', '--eval', code, join(directory, 'killed')];
  const child = watched(spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] }));
  const [output] = await Promise.all([text(child.stdout), once(child, 'close')]);
  return output;
}

test('a job that was added before kill -9 is done by the next process', async () => {
  await run(`
await new Queue('mails', { connection }).add('welcome', { to: 'ada' });
process.kill(process.pid, 'SIGKILL');`);
  const output = await run(`
const worker = new Worker('mails', async ({ data }) => console.log('mail to ' + data.to), { connection });
worker.once('completed', () => worker.close());`);
  assert.equal(output, 'mail to ada\n');
});

test('the job of a worker that was killed comes back when its lock ends, and not before', async () => {
  const worker = (work: string) => `
const options = { connection, lockDuration: ${LOCK_MS}, stalledInterval: 200 };
const worker = new Worker('reports', async () => { console.log(Date.now()); ${work} }, options);`;
  const begunAt = await run(`
await new Queue('reports', { connection }).add('daily', {});
${worker("process.kill(process.pid, 'SIGKILL');")}`);
  const repeatedAt = await run(`${worker('')}
worker.once('completed', () => worker.close());`);
  // The lock begins a moment before the worker gets its job.
  assert.ok(Number(repeatedAt) - Number(begunAt) > LOCK_MS - 1000, `${begunAt} and ${repeatedAt}`);
  assert.notEqual(begunAt, '');
});

test('queues, workers and events of a process share a folder, which the last of them closes', async () => {
  const connection = { folder: join(directory, 'shared') };
  for (const round of [1, 2]) {
    const events = new QueueEvents('sums', { connection });
    await events.waitUntilReady();
    const sums = new Queue<{ a: number }, number>('sums', { connection });
    const worker = new Worker('sums', async ({ data }) => data.a + 1, { connection });
    const job = await sums.add('sum', { a: round });
    assert.equal(await job.waitUntilFinished(events), round + 1);
    assert.equal((await sums.getWorkers()).length, 1);
    await Promise.all([worker.close(), sums.close(), events.close()]);
  }
});

test('a queue that is closed while it opens its folder leaves it to the next one', async () => {
  const connection = { folder: join(directory, 'hasty') };
  const hasty = new Queue('mails', { connection });
  const closed = hasty.close();
  const next = new Queue('mails', { connection });
  assert.equal((await next.add('welcome', {})).id, '1');
  await closed;
  assert.equal(await next.getWaitingCount(), 1);
  await next.close();
});

test('a second process cannot use a folder, and learns what to do instead', async () => {
  const sums = new Queue('sums', { connection: { folder: join(directory, 'killed') } });
  await sums.waitUntilReady();
  const output = await run(`
const sums = new Queue('sums', { connection }).on('error', () => undefined);
await sums.add('sum', {}).catch((error) => console.log(error.message));`);
  assert.match(output, /is in use by another process: processes cannot share a folder, .*paxmesh serve .*urls/);
  assert.equal((await sums.add('sum', {})).id, '1');
  await sums.close();
});

test('the settings of a Redis are refused', () => {
  const connection = { host: 'localhost', port: 6379 } as unknown as { folder: string };
  assert.throws(
    () => new Queue('mails', { connection }),
    /^TypeError: .*{ urls: .* }, { folder: 'data' } or a Paxmesh client, without host or port$/,
  );
});
