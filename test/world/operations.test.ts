// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeed } from './run-seed.js';

test('an operation after a workload keeps all values, and the same seed gives the same run', async () => {
  const report = await runSeed(1, 'locks', { operations: 1 });
  assert.equal(report.failure, null);
  assert.deepEqual(await runSeed(1, 'locks', { operations: 1 }), report);
});
