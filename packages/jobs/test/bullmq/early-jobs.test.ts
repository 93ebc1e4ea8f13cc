// An idle worker takes a job in the commit in which its own process adds it.
// only in test:all
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Paxmesh } from '@paxmesh/client';
import { withBackend } from 'bullmq';
import Fastify, { type FastifyInstance } from 'fastify';
import { paxmesh } from 'paxmesh';
import { Random } from '../../../../src/core/random.js';
import { pause } from '../../../../test/cluster/node-process.js';
import { ALONE } from '../../../../test/embed/hosts.js';
import { until } from '../../../../test/until.js';
import { connect } from '../../src/bullmq/connection.js';
import { createPaxmeshBackend, type PaxmeshConnection } from '../../src/index.js';

const { Queue, Worker } = withBackend(createPaxmeshBackend);

let app: FastifyInstance;
let connection: PaxmeshConnection;
let url: string;
before(async () => {
  app = Fastify({ forceCloseConnections: true });
  await app.register(paxmesh, ALONE);
  url = await app.listen({ host: '127.0.0.1', port: 0 });
  await app.paxmesh.whenReady();
  connection = app.paxmesh;
});
after(() => app.close());

/** Waits until a worker of this queue waits for a job, so that it gets the next one with the commit that adds it. */
function untilIdle(name: string, by = connection): Promise<void> {
  const { idle } = connect(by);
  return until('a worker is idle', () => [...idle].some(({ qualifiedName }) => qualifiedName === `bull:${name}`));
}

test('a job takes two commits: one adds it and gives it to a worker, one ends it', async () => {
  const queue = new Queue('few-commits', { connection });
  let done = 0;
  const worker = new Worker('few-commits', async () => void done++, { connection });
  const finish = async (count: number) => {
    await until('the job is done', () => done === count);
    await untilIdle('few-commits');
  };
  await queue.add('first', {});
  await finish(1);
  const commits: number[] = [];
  for (let count = 2; count <= 11; count++) {
    const from = app.paxmesh.group('main').status().applied + 1;
    await queue.add('mail', {});
    await finish(count);
    const page = await fetch(`${url}/v1/groups/main/instances?from=${from}&machines=job`);
    commits.push(((await page.json()) as { readonly items: readonly unknown[] }).items.length);
  }
  // The worker's timers add a commit now and then.
  assert.equal(commits.sort()[commits.length / 2], 2, String(commits));
  await Promise.all([worker.close(), queue.close()]);
});

test('other processes can use the token of such a job', async () => {
  const queue = new Queue('tokens', { connection });
  const elsewhere = new Queue('tokens', { connection: { urls: url } });
  const extended: number[] = [];
  const work = async ({ id }: { readonly id?: string | undefined }, token = '') => {
    const job = await elsewhere.getJob(id as string);
    extended.push((await job?.extendLock(token, 30_000)) ?? 0);
  };
  const worker = new Worker('tokens', work, { connection });
  for (let count = 1; count <= 5; count++) {
    await untilIdle('tokens');
    // Afterwards, BullMQ numbers its tokens from 0 again.
    if (count === 3) {
      await worker.pause();
      worker.resume();
      await untilIdle('tokens');
    }
    await queue.add('mail', {});
    await until('the job is done', () => extended.length === count);
  }
  assert.deepEqual(extended, [1, 1, 1, 1, 1]);
  await Promise.all([worker.close(), queue.close(), elsewhere.close()]);
});

test('a job is done soon even if no worker was told about it', async () => {
  let isCut = false;
  const cut = async (...call: Parameters<typeof fetch>) => {
    const answer = await fetch(...call);
    if (!isCut || call[0].toString().includes('/machines')) return answer;
    await answer.text();
    throw new TypeError('fetch failed');
  };
  const client = new Paxmesh({ urls: url, timeoutMs: 3000, fetch: cut });
  const queue = new Queue('lost', { connection: client });
  queue.on('error', () => undefined);
  const done: unknown[] = [];
  const worker = new Worker('lost', async ({ name }) => void done.push(name), { connection: client });
  const stalled: string[] = [];
  worker.on('stalled', (id) => stalled.push(id));
  worker.on('error', () => undefined);
  const patient = new Queue('lost', { connection });
  await patient.add('first', {});
  await patient.close();
  await until('the first job is done', () => done.length === 1);
  await untilIdle('lost', client);
  isCut = true;
  await assert.rejects(queue.add('second', {}), { outcome: 'unknown' });
  isCut = false;
  await until('the second job is done', () => done.length === 2);
  assert.deepEqual([done, stalled], [['first', 'second'], []]);
  await Promise.all([worker.close(), queue.close()]);
  await client.close();
});

test('each job is done once while workers pause, close and begin', async () => {
  const random = new Random(Date.now());
  const queue = new Queue('restless', { connection });
  const times = new Map<string, number>();
  const work = async ({ id = '' }) => {
    times.set(id, (times.get(id) ?? 0) + 1);
    await pause(random.below(4));
  };
  const begin = () => new Worker('restless', work, { connection, concurrency: 1 + random.below(3) });
  const workers = [begin(), begin()];
  let isOver = false;
  const disturb = async () => {
    while (!isOver) {
      await pause(random.below(20));
      const [worker] = workers as [ReturnType<typeof begin>];
      if (random.below(2) === 0) {
        await worker.pause();
        worker.resume();
      } else {
        await worker.close();
        workers.splice(0, 1);
        workers.push(begin());
      }
    }
  };
  const disturbed = disturb();
  for (let count = 0; count < 300; count++) {
    await queue.add('job', {}, random.below(10) === 0 ? { delay: 5 } : {});
    if (random.below(3) === 0) await pause(random.below(8));
  }
  isOver = true;
  await disturbed;
  await until('all jobs are done', async () => (await queue.getCompletedCount()) === 300);
  assert.equal(times.size, 300);
  assert.deepEqual(
    [...times].filter(([, count]) => count !== 1),
    [],
  );
  await Promise.all([...workers, queue].map((each) => each.close()));
});

test('a paused queue gives nothing to an idle worker', async () => {
  const queue = new Queue('paused', { connection });
  const done: string[] = [];
  const worker = new Worker('paused', async ({ name }) => void done.push(name), { connection });
  await untilIdle('paused');
  await queue.pause();
  await queue.add('one', {});
  await queue.add('two', {});
  assert.deepEqual([await queue.getActiveCount(), done], [0, []]);
  await queue.resume();
  await until('both jobs are done', () => done.length === 2);
  await Promise.all([worker.close(), queue.close()]);
});
