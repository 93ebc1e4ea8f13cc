// Opens the newest sample. samples.test.ts and redis-samples.test.ts open all of them, in every form.
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { test } from 'node:test';
import { answersOf } from './answers.js';
import { SAMPLES } from './builds.js';
import { assertWhole, startNodes, stoppedSample } from './sample-nodes.js';
import { hashesOf, manifest, numberedSamples, samples } from './samples.js';

test('no file of a sample was changed, removed or added', () => {
  const folders = readdirSync(SAMPLES, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  assert.deepEqual(folders.map(({ name }) => name).sort(), [...samples()].sort());
  assert.deepEqual(samples().flatMap(hashesOf), manifest());
});

test('the newest sample opens whole from files', async (t) => {
  const part = `${numberedSamples().at(-1)}/files`;
  const cluster = await stoppedSample(t, part);
  await startNodes(cluster);
  await assertWhole(cluster, await answersOf(part));
});
