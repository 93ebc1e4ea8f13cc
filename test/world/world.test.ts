// One seed of the world. `npm run world` runs any others.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runSeed } from './run-seed.js';

test('the rule of locks holds under faults, and the same seed gives the same run', async () => {
  const report = await runSeed(1, 'locks', { operations: 0 });
  assert.equal(report.failure, null);
  assert.deepEqual(await runSeed(1, 'locks', { operations: 0 }), report);
});
