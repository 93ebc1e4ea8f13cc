import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine, defineStreams, reject } from '../../../src/index.js';
import { createTestNode } from '../../../src/test.js';

const events = defineStreams<'reserved' | 'expired'>('door/');

const doors = defineMachine({
  name: 'doors',
  initial: () => new Set<string>(),
  apply: {
    reserve(taken, { door }: { door: string }, { append, setTimer }) {
      if (taken.has(door)) reject(`${door} is taken`);
      taken.add(door);
      append(events.name(door), 'reserved');
      setTimer(door, 60_000, { type: 'expire', door });
    },
    expire(taken, { door }: { door: string }, { append }) {
      taken.delete(door);
      append(events.name(door), 'expired');
    },
  },
});

test("a caller can wait for a consumer to handle the events of a machine's commands and timers", async (t) => {
  const node = await createTestNode({ machines: [doors] });
  const running = node.consume('counts', { streamPrefix: events.prefix }, (batch, transaction) => {
    for (const { value } of batch) transaction.add(`count/${value}`, 1);
  });
  t.after(() => Promise.all([node.close(), running]));
  const counts = async (written?: { instanceId: number }) => {
    await node.consumer('counts').reached(written);
    return Promise.all([node.kv.get('count/reserved'), node.kv.get('count/expired')]);
  };
  const reserve = () => node.machine(doors).propose({ type: 'reserve', door: 'A1' });
  assert.deepEqual(await counts(await reserve()), [1, undefined]);
  await assert.rejects(reserve(), { code: 'command-rejected' });
  await node.advance(60_000);
  assert.deepEqual(await counts(), [1, 1]);
});

test('reached waits for the events of a command, and not for those of later ones', async (t) => {
  const node = await createTestNode({ machines: [doors] });
  let handled: string[] = [];
  const options = { streamPrefix: events.prefix, batchSize: 1, onError: () => {} };
  const running = node.consume('picky', options, (batch) => {
    const streams = batch.map(({ stream }) => stream);
    assert.ok(!streams.includes('door/bad'));
    handled = [...handled, ...streams];
  });
  t.after(() => Promise.all([node.close(), running]));
  const good = await node.machine(doors).propose({ type: 'reserve', door: 'good' });
  const bad = await node.machine(doors).propose({ type: 'reserve', door: 'bad' });
  await node.consumer('picky').reached({ instanceId: good.instanceId });
  assert.deepEqual(handled, ['door/good']);
  await assert.rejects(node.consumer('picky').reached(bad, { timeoutMs: 200 }), {
    code: 'catching-up',
    message: /it has failed/,
  });
});

test("a consumer of a machine's commands is refused, with what to do instead", async () => {
  await using node = await createTestNode({ machines: [doors] });
  const consuming = node.consume('commands', { machines: ['doors' as 'log'] }, () => {});
  await assert.rejects(consuming, { code: 'invalid-request', message: /append events in its apply/ });
});
