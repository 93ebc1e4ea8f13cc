// A command that changes nothing is answered like a linearizable read, if its caller does without its position in the log.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../src/core/ids.js';
import type { NewCommand } from '../../src/engine/group/proposals/proposals.js';
import { Cluster } from '../sim/cluster.js';
import { takeJob, takenIn } from '../worker-commands.js';

const commandOf = (command: readonly unknown[]): NewCommand => {
  return { machine: 'job', encoding: 'json', bytes: Buffer.from(JSON.stringify(command)) };
};
const take = (worker: string): NewCommand => ({ ...commandOf(takeJob('mails', 0, worker)), ifChanged: true });
const ADD = commandOf(['addJobs', 'bull:mails', 0, ['{}'], [[null, 'welcome', '{}', 0, 0]]]);

async function send(cluster: Cluster, node: NodeId, command: NewCommand) {
  const [answer] = await cluster.result(cluster.group(node).proposals.submitEach([command]));
  if (answer === undefined || answer instanceof Error) throw answer;
  return answer;
}

test('a worker that finds no job writes nothing, on the master and elsewhere', async () => {
  const cluster = await Cluster.start();
  const { applied } = cluster.group(cluster.master).log;
  for (const node of cluster.ids) {
    const { index, result } = await send(cluster, node, take(node));
    assert.deepEqual([index, takenIn(result)], [-1, null]);
  }
  assert.equal(cluster.group(cluster.master).log.applied, applied);
  await send(cluster, cluster.master, ADD);
  const { index, result } = await send(cluster, cluster.others[0] as NodeId, take('early'));
  assert.deepEqual([index, takenIn(result)?.name], [0, 'welcome']);
});

test('a command with an idempotency key or a release is in the log, even if it changes nothing', async () => {
  const cluster = await Cluster.start();
  for (const more of [{ idempotencyKey: 'k' }, { release: 'worker/1' }]) {
    const { index } = await send(cluster, cluster.master, { ...take('w'), ...more });
    assert.equal(index, 0);
  }
});

test('a master that is cut off does not tell a worker that there is no job', async () => {
  const cluster = await Cluster.start();
  const { master, others } = cluster;
  cluster.mute(master);
  const early = cluster.group(master).proposals.submitEach([take('early')]);
  await cluster.results([cluster.group(others[0] as NodeId).proposals.submit(ADD, { route: 'local' })]);
  cluster.reconnect(master);
  const [answer] = await cluster.result(early);
  assert.ok(answer !== undefined && !(answer instanceof Error), String(answer));
  assert.equal(takenIn(answer.result)?.name, 'welcome');
});
