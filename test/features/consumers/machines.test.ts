import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine, reject } from '../../../src/index.js';
import { createTestNode } from '../../../src/test.js';

const doors = defineMachine({
  name: 'doors',
  initial: () => new Set<string>(),
  apply: {
    reserve(taken, { door }: { door: string }, { setTimer }) {
      if (taken.has(door)) reject(`${door} is taken`);
      taken.add(door);
      setTimer(door, 60_000, { type: 'expire', door });
    },
    expire: (taken, { door }: { door: string }) => taken.delete(door),
  },
});

test("a caller can wait for a machine's commands and timers to pass through two consumers", async (t) => {
  const node = await createTestNode({ machines: [doors] });
  const running = [
    node.consume('history', { machines: [doors] }, (commands, transaction) => {
      for (const { value } of commands) transaction.append(`door/${value.door}`, value.type);
    }),
    node.consume<string>('counts', { streamPrefix: 'door/' }, (events, transaction) => {
      for (const { value } of events) transaction.add(`count/${value}`, 1);
    }),
  ];
  t.after(() => Promise.all([node.close(), ...running]));
  const counts = async () => {
    for (const name of ['history', 'counts']) await node.consumer(name).reached();
    return Promise.all([node.kv.get('count/reserve'), node.kv.get('count/expire')]);
  };
  const reserve = () => node.machine(doors).propose({ type: 'reserve', door: 'A1' });
  await reserve();
  await assert.rejects(reserve(), { code: 'command-rejected' });
  assert.deepEqual(await counts(), [1, undefined]);
  await node.advance(60_000);
  assert.deepEqual(await counts(), [1, 1]);
  const lags: string[] = [];
  for await (const { name, lagMs } of node.consumers()) lags.push(`${name} ${lagMs}`);
  assert.deepEqual(lags, ['counts 0', 'history 0']);
});
