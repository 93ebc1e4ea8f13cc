// Runs a seed of each workload.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeed } from './run-seed.js';
import { WORKLOADS } from './workloads/index.js';

for (const workload of Object.keys(WORKLOADS)) {
  test(`the rule of ${workload} holds under faults`, async () => {
    assert.equal((await runSeed(1, workload)).failure, null);
  });
}
