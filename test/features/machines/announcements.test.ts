// A retried command whose node disappears while it runs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine } from 'paxmesh';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { threeNodes } from './three-nodes.js';

/** Kills the master in the first run of a retried command, and returns once another node has taken over. */
async function killInApply() {
  let firstRun: (() => void) | null = null;
  const counter = defineMachine({
    name: 'counter',
    initial: () => ({ count: 0 }),
    apply(state) {
      firstRun?.();
      firstRun = null;
      return ++state.count;
    },
  });
  const { cluster, propose } = await threeNodes(counter);
  const { master, others } = cluster;
  const command = { machine: 'counter', ...jsonDraft(null), idempotencyKey: 'once' };
  const retry = (node = others[0] as string) => cluster.group(node).proposals.submit(command, { isRetry: true });
  firstRun = () => {
    cluster.isLost = ({ from, to }) => from === master || to === master;
  };
  const first = assert.rejects(retry(master));
  await cluster.run(100);
  cluster.kill(master);
  await cluster.run(20_000);
  await first;
  cluster.isLost = () => false;
  return { cluster, master, propose: (command: null) => propose(command, { node: others[0] as string }), retry };
}

test('a retry neither runs nor fails while its node is silent, and fails once that has a new process', async () => {
  const { cluster, master, propose, retry } = await killInApply();
  for (const _ of ['first retry', 'second'])
    await assert.rejects(cluster.result(retry()), {
      code: 'overloaded',
      retryable: true,
      message: /stopped answering/,
    });
  assert.equal(await propose(null), 1);
  await cluster.startNode(master);
  await cluster.run(5000);
  await assert.rejects(cluster.result(retry()), { code: 'machine-failed', message: /a process has ended/ });
  assert.equal(await propose(null), 2);
});
