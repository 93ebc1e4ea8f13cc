import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { either } from '../../packages/client/src/abort.js';
import { collectGarbage } from '../live-memory.js';
import { until } from '../until.js';

test('a call ends at the timeout of its caller, even after a garbage collection', async () => {
  const signal = either(AbortSignal.timeout(200), new AbortController().signal);
  for (let run = 0; run < 2; run++) {
    await pause(20);
    collectGarbage();
  }
  await until('it fires', () => signal.aborted);
  assert.equal(signal.reason.name, 'TimeoutError');
});
