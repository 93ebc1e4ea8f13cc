import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { JobRun, type JobStore, jobAround } from '../src/jobs/job-run.js';

const store: JobStore = { submit: () => assert.fail('no step was run') };

/** Runs a job for some turns, and returns the job that an update would then belong to. */
function idAfter(id: string, turns: number): Promise<string | undefined> {
  return new JobRun(store, ['mails', id, 'token'], id, async () => []).do(async () => {
    for (let count = 0; count < turns; count++) await turn();
    return jobAround(store)?.[1];
  });
}

test('an update belongs to its job while other jobs end, and after a time without jobs', async () => {
  assert.deepEqual(await Promise.all([idAfter('short', 1), idAfter('long', 5)]), ['short', 'long']);
  assert.equal(await idAfter('immediately', 2), 'immediately');
  await turn();
  assert.equal(jobAround(store), undefined);
  assert.equal(await idAfter('later', 2), 'later');
});
