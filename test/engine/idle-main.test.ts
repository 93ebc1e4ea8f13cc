import assert from 'node:assert/strict';
import { test } from 'node:test';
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
    assert.ok(cluster.notes.some(({ node, name }) => node === voter && name === 'store-failed'));
  });
}
