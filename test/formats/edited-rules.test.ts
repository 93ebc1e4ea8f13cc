// A conversion from protocol 1 gets a machine with edited rules, which would give its old commands other effects.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLI, eventually, type NodeProcess } from '../cluster/node-process.js';
import { call, command, convert, eventsAt, PREVIOUS, run, shopAt, startOld } from './old-app.js';

const WAY_OUT = /machine shop other outcomes .* convert with the former rules/;

const refund = (node: NodeProcess) => assert.rejects(command(node, { type: 'refund', id: 'one' }), /command-rejected/);
const look = (node: NodeProcess) => command(node, { type: 'look', id: 'one' });

async function putKeys(node: NodeProcess): Promise<void> {
  for (let count = 0; count < 10; count++) await call(node, `PUT /v1/groups/main/kv/key-${count}`, count);
}

/** What 260645b4 does after the first order, and how it ends. */
const CASES: Record<string, readonly [edit: string, history: (node: NodeProcess) => Promise<unknown>]> = {
  'refused commands, after a clean stop': ['refunds', (node) => refund(node).then(() => node.stop())],
  'refused commands that end the log, after a crash': [
    'refunds',
    async (node) => {
      for (let count = 0; count < 20; count++) await refund(node);
    },
  ],
  'a refused command before other writes, after a crash': [
    'refunds',
    async (node) => {
      await refund(node);
      await putKeys(node);
    },
  ],
  'a command without events before one with events, after a crash': [
    'adds-events',
    async (node) => {
      await look(node);
      await command(node, { type: 'pay', id: 'one' });
      await call(node, 'PUT /v1/groups/main/kv/key', 1);
    },
  ],
  'a command without events, after a clean stop': [
    'adds-events',
    (node) =>
      look(node)
        .then(() => putKeys(node))
        .then(() => node.stop()),
  ],
  'an acknowledged command, after a crash': ['refuses', (node) => look(node)],
  'a timer that has fired, after a crash': ['drops-timers', (node) => look(node)],
};

for (const [name, [EDIT, history]] of Object.entries(CASES)) {
  test(`an edit is refused, and the former rules are converted, if it changes ${name}`, async (t) => {
    const node = (await startOld(t, { nodes: 1 })).node('a');
    await command(node, { type: 'pay', id: 'one', remindInMs: 0 });
    await eventually('the timer has fired', async () => (await eventsAt(node, 'reminded')).length === 1);
    await history(node);
    await node.kill();
    assert.match((await convert(node, { EDIT })).stderr, WAY_OUT);
    assert.equal((await convert(node)).stderr, '');
    run(node, CLI, { EDIT });
    await node.untilReady();
    assert.deepEqual(await shopAt(node), { orders: 1, refunded: 0, reminded: 1 });
    assert.deepEqual([await eventsAt(node, 'payouts'), await eventsAt(node, 'looks')], [[], []]);
  });
}

test('an operator can accept what the log contradicts', async (t) => {
  const node = (await startOld(t, { nodes: 1 })).node('a');
  await command(node, { type: 'pay', id: 'one' });
  for (let count = 0; count < 20; count++) await refund(node);
  await node.kill();
  assert.equal((await convert(node, { EDIT: 'refunds', PAXMESH_ALLOW_CHANGED_REPLAY: 'shop' })).stderr, '');
  run(node, CLI, { EDIT: 'refunds' });
  await node.untilReady();
  assert.equal((await shopAt(node)).refunded, 1);
});

test('an edit is refused if only the records of commit 5f8ffe5c show it', async (t) => {
  const node = (await startOld(t, { nodes: 1 })).node('a');
  // The class keeps that build in protocol 1.
  await command(node, { type: 'voucher' });
  await command(node, { type: 'pay', id: 'one' });
  await node.stop();
  run(node, PREVIOUS);
  await node.untilReady();
  await refund(node);
  await node.stop();
  assert.match((await convert(node, { EDIT: 'refunds' })).stderr, WAY_OUT);
});
