// Queues of the client on a node of their own.
import assert from 'node:assert/strict';
import { Paxmesh } from '../../packages/client/src/index.js';
import { host } from '../embed/hosts.js';
import { endJob, takeJob, takenIn } from '../worker-commands.js';
import { inWorld } from '../world/tests.js';

const { test } = inWorld();

async function client(): Promise<Paxmesh> {
  const app = await host({}, { forceCloseConnections: true });
  const urls = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  return new Paxmesh({ urls });
}

/** Takes a job as a BullMQ worker does, and fails it for good. */
async function fail(paxmesh: Paxmesh, queue: string): Promise<void> {
  const send = async (command: readonly unknown[]) => (await paxmesh.machine('job').propose(command)).result;
  const job = takenIn(await send(takeJob(queue)));
  await send(endJob(queue, job?.id ?? assert.fail('there is no job'), ['failed', 'down']));
}

test('jobs that are added at once share commands, and each has an id of its own', async () => {
  const mail = (await client()).queue('mail');
  const ids = await Promise.all(Array.from({ length: 2000 }, (_, number) => mail.add({ number })));
  assert.equal(new Set(ids).size, 2000);
  const listed: string[] = [];
  for await (const { id, data, state } of mail.list<{ number: number }>()) {
    assert.deepEqual([state, ids[data.number]], ['waiting', id]);
    listed.push(id);
  }
  assert.deepEqual(listed.sort(), ids.sort());
});

test('failed jobs are listed with the reason, tried again, and can be cancelled', async () => {
  const paxmesh = await client();
  const mail = paxmesh.queue('mail');
  await mail.addAll([1, 2].map((data) => ({ id: `o${data}`, data, attempts: 1 })));
  const failed = async () => {
    const ids: string[] = [];
    for await (const { id, reason } of mail.list({ state: 'failed' })) {
      assert.equal(reason, 'down');
      ids.push(id);
    }
    return ids;
  };
  for (let count = 0; count < 2; count++) await fail(paxmesh, 'mail');
  assert.deepEqual(await failed(), ['o1', 'o2']);
  assert.equal(await mail.retry('o1'), 1);
  assert.deepEqual(await failed(), ['o2']);
  assert.equal(await mail.cancel('o2'), true);
  assert.equal(await mail.cancel('o2'), false);
  assert.deepEqual(await failed(), []);
  assert.equal(await mail.retry(), 0);
});

test('one wrong job does not fail the others that are added with it', async () => {
  const queue = (await client()).queue('w');
  const [first, wrong, last] = await Promise.allSettled([queue.add(1), queue.add(2, { attempts: 0 }), queue.add(3)]);
  assert.deepEqual([first.status, wrong.status, last.status], ['fulfilled', 'rejected', 'fulfilled']);
});
