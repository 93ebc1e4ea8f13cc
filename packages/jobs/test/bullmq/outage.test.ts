// What an app sees of an outage. The simulated faults and test/chaos look for lost jobs.
// only in test:all
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Paxmesh } from '@paxmesh/client';
import { withBackend } from 'bullmq';
import { Cluster } from '../../../../test/cluster/cluster.js';
import { eventually, pause } from '../../../../test/cluster/node-process.js';
import { createPaxmeshBackend } from '../../src/index.js';

const { FlowProducer, Queue, Worker } = withBackend(createPaxmeshBackend);
let cluster: Cluster;
before(async () => {
  cluster = await Cluster.start({ nodes: 1 });
});
after(() => cluster.close());

test('add says that the job was not added', async () => {
  const connection = { urls: 'http://127.0.0.1:1' };
  const mails = new Queue('mails', { connection });
  mails.on('error', () => undefined);
  const flows = new FlowProducer({ connection });
  const flow = { name: 'welcome', queueName: 'mails', children: [{ name: 'sign', queueName: 'contracts' }] };
  await Promise.all([
    assert.rejects(mails.add('welcome', {}), /^PaxmeshError: the job was not added: /),
    assert.rejects(flows.add(flow), /^PaxmeshError: 2 of 2 jobs were not added: /),
  ]);
  await Promise.all([mails.close(), flows.close()]);
});

test('add fails with the status of the cluster, so that a route of the app answers 503', async () => {
  const problem = { status: 503, code: 'no-quorum', detail: 'no majority', outcome: 'none', retryable: true };
  const fetch = async () => new Response(JSON.stringify(problem));
  const mails = new Queue('mails', { connection: new Paxmesh({ urls: 'http://a', fetch, timeoutMs: 500 }) });
  mails.on('error', () => undefined);
  await assert.rejects(mails.add('welcome', {}), { code: 'no-quorum', status: 503, outcome: 'none' });
  await mails.close();
});

test('jobs whose answers are lost until the end of the call are added, and have their ids', async () => {
  const connection = new Paxmesh({
    urls: cluster.urls,
    // The client only uses the end of this time to ask for the outcome, which must succeed on a busy machine.
    timeoutMs: 25_000,
    fetch: async (...call: Parameters<typeof fetch>) => {
      const answer = await fetch(...call);
      if (call[1]?.method !== 'POST') return answer;
      await answer.text();
      throw new TypeError('fetch failed');
    },
  });
  const queue = new Queue('letters', { connection });
  const jobs = ['first', 'second'].map((jobId) => ({ name: 'mail', data: {}, opts: { jobId } }));
  assert.deepEqual(
    (await queue.addBulk(jobs)).map(({ id }) => id),
    ['first', 'second'],
  );
  await queue.close();
});

test('a worker finishes its job after an outage, and takes the next one', async () => {
  const connection = { urls: cluster.urls };
  const mails = new Queue('mails', { connection });
  const done: string[] = [];
  const errors: string[] = [];
  const worker = new Worker(
    'mails',
    async ({ data }) => {
      if (data.to === 'ada') {
        await cluster.killAll();
        setTimeout(() => cluster.startAll(), 3000);
      }
      done.push(data.to);
    },
    { connection },
  );
  worker.on('error', ({ message }) => errors.push(message));
  await mails.addBulk(['ada', 'bob', 'eve'].map((to) => ({ name: 'welcome', data: { to } })));
  await eventually('all jobs are done', async () => (await mails.getCompletedCount().catch(() => 0)) === 3);
  assert.deepEqual(done, ['ada', 'bob', 'eve']);
  assert.deepEqual(errors, []);
  // It is idle now. The next outage ends its wait.
  await pause(500);
  await cluster.killAll();
  cluster.startAll();
  await cluster.untilReady();
  await mails.add('welcome', { to: 'tim' });
  await eventually('the job is done', () => done.length === 4);
  await Promise.all([worker.close(), mails.close()]);
});
