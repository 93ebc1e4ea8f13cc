// Consumers of a node that runs in the app's own process.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { ConsumerTransaction, Paxmesh } from '../../../packages/client/src/index.js';
import { cluster } from '../../../src/index.js';
import { createTestNode } from '../../../src/test.js';
import { host } from '../../embed/hosts.js';
import { scratchDirectory } from '../../scratch.js';

/** Calls `close` in the middle of a batch that still needs its client for longer than other calls may take in a shutdown. */
async function closeDuringBatch(client: Paxmesh, close: () => Promise<unknown>): Promise<void> {
  await client.stream('order/1').append(1);
  const errors: unknown[] = [];
  let closed: Promise<unknown> | undefined;
  let hasFinished = false;
  const options = { streamPrefix: 'order/', onError: (error: unknown) => errors.push(error) };
  await client.consume('mails', options, async (_events, transaction, { signal }) => {
    closed = close().then(() => assert.ok(hasFinished));
    await pause(1500, undefined, { signal });
    await using lock = await client.lock('mailer');
    await lock.kv.put('sent', 1);
    transaction.add('mails', 1);
    hasFinished = true;
  });
  await closed;
  assert.deepEqual(errors, []);
}

for (const name of ['app.paxmesh', 'cluster']) {
  test(`closing an app saves the running batch of ${name}`, async () => {
    const options = { store: `embedded:${scratchDirectory()}` };
    const app = await host(options);
    await app.ready();
    await closeDuringBatch(name === 'cluster' ? cluster : app.paxmesh, () => app.close());
    const next = await host(options);
    await next.ready();
    assert.deepEqual(
      [await next.paxmesh.kv.get('mails'), (await next.paxmesh.consumer('mails').status()).lagMs],
      [1, 0],
    );
    await next.close();
  });
}

test('closing a test node lets the running batch finish', async () => {
  const node = await createTestNode();
  await closeDuringBatch(node, () => node.close());
});

test('a consumer from now gets a value that is proposed right after the call', async (t) => {
  const node = await createTestNode();
  await node.propose('before');
  const values: unknown[] = [];
  const running = node.consume('log', { machines: ['log'], from: 'now' }, (batch) => {
    values.push(...batch.map(({ value }) => value));
  });
  t.after(() => Promise.all([node.close(), running]));
  await node.consumer('log').reached(await node.propose('after'));
  assert.deepEqual(values, ['after']);
});

test('onFailure gets the value as it was appended, and a transaction keeps the values that it was given', async (t) => {
  const node = await createTestNode();
  const written = await node.stream('order/1').append({ cents: 5 });
  const options = { streamPrefix: 'order/', attempts: 1, onError: () => undefined };
  const onFailure = ({ value }: { value: unknown }, _error: Error, transaction: ConsumerTransaction) => {
    const letter = { copy: 0, value };
    for (letter.copy = 1; letter.copy <= 2; letter.copy++) transaction.append('failed', letter);
  };
  const running = node.consume<{ cents: number }>('mails', { ...options, onFailure }, ([event]) => {
    if (event?.value) event.value.cents *= 100;
    assert.fail();
  });
  t.after(() => Promise.all([node.close(), running]));
  await node.consumer('mails').reached(written);
  const letters = (await node.stream('failed').read()).values.map(({ value }) => value);
  assert.deepEqual(
    letters,
    [1, 2].map((copy) => ({ copy, value: { cents: 5 } })),
  );
});

test('onError can close the client', async () => {
  const node = await createTestNode();
  await node.stream('order/1').append(1);
  await node.consume('mails', { streamPrefix: 'order/', onError: () => node.close() }, () => assert.fail());
});
