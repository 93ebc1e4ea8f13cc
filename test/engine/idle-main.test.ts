import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jsonDraft } from '../../src/state/state-machine.js';
import { Cluster } from '../sim/cluster.js';

const MINUTE_MS = 60_000;

for (const leaseMs of [1000, 10_000, 45_000, 3_600_000]) {
  test(`with a lease of ${leaseMs} ms, an idle main commits once a minute, which reveals a broken disk`, async () => {
    const cluster = await Cluster.start({ leaseMs });
    await cluster.run(3 * MINUTE_MS);
    const { log, master } = cluster.group('a');
    const [before, { version }] = [log.applied, master.view()];
    await cluster.run(10 * MINUTE_MS);
    const { applied } = log;
    assert.ok([10, 11].includes(applied - before), `${applied - before} commits`);
    assert.equal(master.view().version, version);

    while (log.applied === applied) await cluster.run(100);
    // The writes that follow a commit must be over.
    await cluster.run(3000);
    const [voter = ''] = cluster.others;
    cluster.failNextCommit(voter, 'before');
    await cluster.run(MINUTE_MS - 3000);
    assert.ok(cluster.events.some(({ node, name }) => node === voter && name === 'store-failed'));
  });
}

test('an expiry only makes an idle main commit more often in its last hour', async () => {
  const cluster = await Cluster.start({ leaseMs: 10_000 });
  const { log, proposals } = cluster.group('a');
  const append = jsonDraft({ op: 'append', stream: 'cart', value: 1, ttlMs: 70 * MINUTE_MS });
  await cluster.result(proposals.submit({ machine: 'stream', ...append }));
  const commitsIn = async (minutes: number) => {
    const before = log.applied;
    await cluster.run(minutes * MINUTE_MS);
    return log.applied - before;
  };
  assert.ok((await commitsIn(10)) < 15);
  assert.ok((await commitsIn(10)) > 50);
});
