// A proxy that resets and refuses connections looks like the end of a process. Others may then take its jobs, but never its locks.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ALONE_CHECK_MS } from '../../src/engine/limits.js';
import { Cluster } from '../sim/cluster.js';

const TTL_MS = 60_000;

/** Returns a function that says whether the node has taken this process for dead. */
function watchEnd({ mock }: TestContext, cluster: Cluster, node: string, process: string | undefined): () => boolean {
  const ended = mock.method(cluster.node(node).main.components.replicated.features, 'processEnded');
  return () => ended.mock.calls.some((call) => call.arguments[0] === process);
}

test('a lock lasts for its time, although its process is taken for dead or has restarted', async (t) => {
  for (const restarts of [false, true]) {
    const cluster = await Cluster.start();
    const { master, others } = cluster;
    const [holder = ''] = others;
    const { proposals, process } = cluster.group(holder);
    const hasEnded = watchEnd(t, cluster, master, process);
    const isFree = () => cluster.group(master).machines.present('lock', { name: 'l' }) === null;
    const bytes = Buffer.from(JSON.stringify({ op: 'acquire', name: 'l', owner: holder, ttlMs: TTL_MS }));
    await cluster.result(proposals.submit({ machine: 'lock', encoding: 'json', bytes }, { process }));
    if (!restarts) cluster.refuse(holder, cluster.ids);
    cluster.kill(holder);
    if (restarts) await cluster.startNode(holder);
    await cluster.run(5000);
    assert.ok(hasEnded());
    await cluster.run(TTL_MS - 10_000);
    assert.ok(!isFree());
    await cluster.until('the lock has expired', isFree);
  }
});

test('a process that only one node has lost is not taken for dead', async (t) => {
  const cluster = await Cluster.start();
  const { master, others } = cluster;
  const [worker = ''] = others;
  const hasEnded = watchEnd(t, cluster, master, cluster.group(worker).process);
  cluster.refuse(worker, [master]);
  for (let checks = 0; checks < 100; checks++) {
    await cluster.run(ALONE_CHECK_MS);
    assert.ok(!cluster.node(worker).giveUpIfCutOff());
  }
  assert.ok(!hasEnded());
});

test('a process gives up its jobs before it is taken for dead, and continues under another name', async (t) => {
  const cluster = await Cluster.start();
  const { master, others } = cluster;
  const [worker = ''] = others;
  const { process } = cluster.group(worker);
  const hasEnded = watchEnd(t, cluster, master, process);
  cluster.refuse(worker, cluster.ids);
  let hasGivenUp = false;
  while (!hasEnded()) {
    hasGivenUp ||= cluster.node(worker).giveUpIfCutOff();
    await cluster.run(ALONE_CHECK_MS);
  }
  assert.ok(hasGivenUp);
  assert.notEqual(cluster.group(worker).process, process);
});
