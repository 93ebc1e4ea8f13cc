// A proxy that resets and refuses connections looks like the end of a process. Others may then take its jobs, but never its locks.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { GroupApi } from '../../src/engine/api.js';
import { Group } from '../../src/engine/group/group.js';
import { ALONE_CHECK_MS, ENDED_MS_MAX } from '../../src/engine/limits.js';
import { Cluster } from '../sim/cluster.js';

const TTL_MS = 60_000;

/** Returns a function that says whether a node's copy of a group has taken this process for dead. */
function watchEnd({ mock }: TestContext, group: GroupApi, process: string | undefined): () => boolean {
  assert.ok(group instanceof Group);
  const ended = mock.method(group.replicated.features, 'processEnded');
  return () => ended.mock.calls.some((call) => call.arguments[0] === process);
}

test('a lock lasts for its time, although its process is taken for dead or has restarted', async (t) => {
  for (const restarts of [false, true]) {
    const cluster = await Cluster.start();
    const { master, others } = cluster;
    const [holder = ''] = others;
    const { proposals, process } = cluster.group(holder);
    const hasEnded = watchEnd(t, cluster.group(master), process);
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
  const hasEnded = watchEnd(t, cluster.group(master), cluster.group(worker).process);
  cluster.refuse(worker, [master]);
  for (let checks = 0; checks < 100; checks++) {
    await cluster.run(ALONE_CHECK_MS);
    assert.deepEqual(cluster.node(worker).giveUpIfCutOff(), []);
  }
  assert.ok(!hasEnded());
});

test('a process gives up its jobs before it is taken for dead, and continues under another name', async (t) => {
  const cluster = await Cluster.start();
  const { master, others } = cluster;
  const [worker = ''] = others;
  const { process } = cluster.group(worker);
  const hasEnded = watchEnd(t, cluster.group(master), process);
  cluster.refuse(worker, cluster.ids);
  let hasGivenUp = false;
  while (!hasEnded()) {
    hasGivenUp ||= cluster.node(worker).giveUpIfCutOff().includes('main');
    await cluster.run(ALONE_CHECK_MS);
  }
  assert.ok(hasGivenUp);
  assert.notEqual(cluster.group(worker).process, process);
});

/** Returns a cluster where a, b and c vote in `main`, and d, e and f in the group `shop`. */
async function withShop(): Promise<Cluster> {
  const cluster = await Cluster.start();
  const members = ['d', 'e', 'f'];
  for (const id of members) await cluster.join(id, true);
  const isReady = (id: string) =>
    cluster
      .node(id)
      .ready()
      .every(({ ok }) => ok);
  await cluster.until('they have joined', () => members.every(isReady));
  await cluster.result(cluster.node('a').groups.add('shop', { members, timeoutMs: 5000 }));
  await cluster.until('they have the group', () =>
    members.every((id) => cluster.node(id).group('shop') && isReady(id)),
  );
  const value = { machine: 'log', encoding: 'utf8', bytes: Buffer.from('an order') } as const;
  await cluster.result(cluster.group('d', 'shop').proposals.submit(value, { timeoutMs: 5000 }));
  return cluster;
}

for (const { lost, group } of [
  { lost: ['a', 'b', 'c', 'e'], group: 'main' },
  { lost: ['e', 'f'], group: 'shop' },
]) {
  test(`a process without the majority of ${group} gives up its jobs, and is taken for dead, only there`, async (t) => {
    const cluster = await withShop();
    const { process } = cluster.group('d');
    const watches = ['main', 'shop'].map((name) => ({
      name,
      hasEnded: watchEnd(t, cluster.group('e', name), process),
    }));
    const ended = () => watches.filter(({ hasEnded }) => hasEnded()).map(({ name }) => name);
    const givenUp = new Set<string>();
    cluster.refuse('d', lost);
    for (let ms = 0; ms < ENDED_MS_MAX; ms += ALONE_CHECK_MS) {
      for (const name of cluster.node('d').giveUpIfCutOff()) givenUp.add(name);
      await cluster.run(ALONE_CHECK_MS);
      for (const name of ended()) assert.ok(givenUp.has(name), `it still runs its jobs in ${name}`);
    }
    assert.deepEqual({ givenUp: [...givenUp], ended: ended() }, { givenUp: [group], ended: [group] });
  });
}
