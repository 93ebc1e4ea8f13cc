// The deploy that upgrades from protocol 1 also edits a machine, whose old commands are then replayed with other rules.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CLI, eventually, type NodeProcess } from '../cluster/node-process.js';
import { readiness } from '../cluster/pool.js';
import { call, command, eventsAt, run, shopAt, startOld, untilConverted } from './old-app.js';

const WAY_OUT = /machine shop other outcomes .* with the former rules first/;

async function untilHalted(node: NodeProcess): Promise<void> {
  const { length } = node.log;
  await eventually('the node has halted', async () => {
    const answer = await readiness(node);
    assert.doesNotMatch(answer, /"ready":true/);
    return answer.includes('"halted"');
  });
  assert.match(node.log.slice(length), WAY_OUT);
}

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
  test(`an edit halts the upgrade, and the former rules finish it, if it changes ${name}`, async (t) => {
    const node = (await startOld(t, { nodes: 1 })).node('a');
    await command(node, { type: 'pay', id: 'one', remindInMs: 0 });
    await eventually('the timer has fired', async () => (await eventsAt(node, 'reminded')).length === 1);
    await history(node);
    await node.kill();
    for (const _ of ['first start', 'restart']) {
      run(node, CLI, { EDIT });
      await untilHalted(node);
      await node.stop();
    }
    run(node, CLI);
    await node.untilReady();
    await untilConverted(node);
    assert.deepEqual(await shopAt(node), { orders: 1, refunded: 0, reminded: 1 });
    assert.deepEqual([await eventsAt(node, 'payouts'), await eventsAt(node, 'looks')], [[], []]);
  });
}

test('an operator can accept what the log contradicts, and is not asked again', async (t) => {
  const node = (await startOld(t, { nodes: 1 })).node('a');
  await command(node, { type: 'pay', id: 'one' });
  for (let count = 0; count < 20; count++) await refund(node);
  await node.kill();
  for (const PAXMESH_ALLOW_CHANGED_REPLAY of ['shop', '']) {
    run(node, CLI, { EDIT: 'refunds', PAXMESH_ALLOW_CHANGED_REPLAY });
    await node.untilReady();
    assert.equal((await shopAt(node)).refunded, 1);
    await node.kill();
  }
});
