// Opens the samples in files and their backups. If one of these tests fails, fix the sources: a sample never changes.
// only in test:all
// budget: 90 s
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { CLI, eventually } from '../cluster/node-process.js';
import { readiness } from '../cluster/pool.js';
import { scratchDirectory } from '../scratch.js';
import { answersOf, assertReads, send } from './answers.js';
import { convertAsPrinted, inFiles } from './converting.js';
import {
  assertWhole,
  FUTURE_MS,
  runProgram,
  startNodes,
  startRestored,
  stoppedSample,
  untilExpired,
} from './sample-nodes.js';
import { machinesOf, numberedSamples, unpackBackup } from './samples.js';

test('write.js refuses to replace a sample, or to name one after another protocol', async () => {
  const write = (name: string) => runProgram(join(import.meta.dirname, 'write.js'), name);
  await assert.rejects(write('protocol-1'), /the sample protocol-1 exists, and samples never change/);
  await assert.rejects(write('protocol-0-old'), /the build writes protocol \d+; name the sample/);
});

for (const sample of numberedSamples()) {
  const [part, machines] = [`${sample}/files`, machinesOf(sample)];
  const backup = () => unpackBackup(part, join(scratchDirectory(), 'backup'));

  describe(`the sample ${sample}`, () => {
    test('opens whole from files', async (t) => {
      const cluster = await stoppedSample(t, part);
      const isNewHistory = sample === 'protocol-1';
      await (isNewHistory ? convertAsPrinted(cluster, inFiles) : startNodes(cluster));
      await assertWhole(cluster, await answersOf(part), { isNewHistory });
    });

    test('opens whole from its backup', async (t) => {
      const answers = await answersOf(part);
      const cluster = await startRestored(CLI, await backup(), machines, answers.writtenAtMs + 60_000);
      t.after(() => cluster.close());
      await assertWhole(cluster, answers, { isNewHistory: true });
    });

    test('fires its timers once, and expires its keys, locks and streams, when their time has come', async (t) => {
      const cluster = await startRestored(CLI, await backup(), machines, FUTURE_MS);
      t.after(() => cluster.close());
      await untilExpired(cluster.node('a').url);
      await assertReads(cluster.node('a').url, await answersOf(part, 'future'), { isNewHistory: true });
    });
  });
}

for (const part of ['converted', 'waiting']) {
  test(`the ${part} store of protocol 3 waits for its voters, and has all that protocol 1 had`, async (t) => {
    const cluster = await stoppedSample(t, `protocol-3-converted/${part}`, 'protocol-1');
    const { url } = cluster.node('a');
    cluster.startAll();
    await eventually('it waits', async () => /a majority of a, b and c/.test(await readiness(cluster.node('a'))));
    for (const id of ['b', 'c']) await send(url, { line: `DELETE /v1/groups/main/members/${id}` });
    await startNodes(cluster);
    await assertWhole(cluster, await answersOf('protocol-1/files'), { isNewHistory: true });
  });
}
