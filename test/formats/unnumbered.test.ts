// Converts what commit 0928266f has stored in files and in backups.
// only in test:all
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import type { ProcessCluster } from '../cluster/cluster.js';
import { answersOf, assertReads, send } from './answers.js';
import {
  assertConverted,
  contentsOf,
  convertAsPrinted,
  inFiles,
  refusalOf,
  sampleCluster,
  shell,
  startConverted,
  storeOf,
} from './converting.js';
import { clockAt } from './sample-nodes.js';
import { machinesOf, unpackBackup, unpackBuild, unpackFiles } from './samples.js';

const answers = await answersOf('unnumbered/files');
const CLOCK = clockAt(answers.writtenAtMs + 60_000);

async function stopped(t: TestContext, part: string, nodes = 1): Promise<ProcessCluster> {
  const cluster = await sampleCluster(t, { nodes });
  for (const { id } of cluster.nodes) await unpackFiles(`unnumbered/${part}/${id}`, join(cluster.directory, id));
  return cluster;
}

function convert(cluster: ProcessCluster, ...nodes: string[]) {
  const from = nodes.map((id) => `--from ${storeOf(cluster.node(id))}`).join(' ');
  return shell(
    `paxmesh convert --node a --machines ${machinesOf('unnumbered')} ${from} --store embedded:${cluster.directory}/a-converted`,
  );
}

async function restore(cluster: ProcessCluster, part: string, options = '') {
  const backup = await unpackBackup(`unnumbered/${part}`, join(cluster.directory, 'backup'));
  const members = cluster.node('a').settings['PAXMESH_MEMBERS'];
  const store = `embedded:${cluster.directory}/restored`;
  return shell(`paxmesh restore ${backup} --node a --store ${store} --members ${members} ${options}`, CLOCK);
}

describe('the format before protocol 1', { concurrency: 2 }, () => {
  test('the command that a node prints converts its cluster, with the values that only others have', async (t) => {
    const cluster = await stopped(t, 'files', 3);
    const stores = () => cluster.nodes.map(({ id }) => contentsOf(join(cluster.directory, id)));
    const before = stores();
    const stdout = await convertAsPrinted(cluster, inFiles);
    assert.match(stdout, /^group main {2}gid \w+ {2}converted through instance \d+, from the store of b$/m);
    assert.match(stdout, /dropped {2}queue \S*early, with 2 finished jobs/);
    assert.match(stdout, /dropped {2}consumer of-notes, which has handled all commands of notes/);
    assert.match(stdout, /start a with the new store, then b and c with empty stores/);
    await assertConverted(cluster, answers);
    assert.deepEqual(stores(), before);
  });

  test('a store that an earlier release has converted to protocol 1 is converted again', async (t) => {
    const cluster = await sampleCluster(t, { nodes: 1 });
    await unpackFiles('converted/a', join(cluster.directory, 'a'));
    await convertAsPrinted(cluster, inFiles);
    await assertConverted(cluster, answers);
  });

  test('a conversion fails if the code of the app ends its process', async (t) => {
    const cluster = await stopped(t, 'plain');
    const [old, file] = [storeOf(cluster.node('a')), join(cluster.directory, 'exits.mjs')];
    writeFileSync(file, 'process.exit(0);');
    const { status, stderr } = await shell(
      `paxmesh convert --node a --machines ${file} --from ${old} --store ${old}-new`,
    );
    assert.deepEqual([status, /has called process.exit/.test(stderr)], [1, true]);
  });

  test('a conversion names the mistake in its options', async (t) => {
    const cluster = await stopped(t, 'plain');
    const old = storeOf(cluster.node('a'));
    for (const [options, reason] of [
      [`--from ${old} --store memory:`, /memory: would be gone/],
      [`--from ${old} --store ${old}/new`, /--store must be apart from store 1 of --from/],
      [`--from ${old} --store ${old}/..`, /--store must be apart from store 1 of --from/],
      [`--from ${old} --from ${old}/ --store ${old}-new`, /store 2 of --from is named twice/],
      [`--from ${cluster.directory}/a --store ${old}-new`, /store 1 of --from must be embedded:DIR or/],
      [`--from redis://one,redis://two --store ${old}-new`, /store 2 of --from lacks its node/],
    ] as const) {
      const { status, stderr } = await shell(`paxmesh convert --node a ${options}`);
      assert.equal(status, 2, stderr);
      assert.match(stderr, reason);
    }
    const { stderr } = await shell(`paxmesh convert --node z --from ${old} --store ${old}-new`);
    assert.equal(stderr, 'paxmesh: z was not a member (a); check --node, or add its address with --members\n');
  });

  test('a restore converts a backup', async (t) => {
    const cluster = await sampleCluster(t, { nodes: 1 });
    const { status, stdout, stderr } = await restore(cluster, 'files');
    assert.equal(status, 0, stderr);
    assert.match(stdout, /group main {2}dropped consumer of-notes/);
    await startConverted(cluster, cluster.node('a'), () => `embedded:${cluster.directory}/restored`);
    await assertConverted(cluster, answers);
  });

  test('a restore erases a stream in a backup that it converts', async (t) => {
    const cluster = await sampleCluster(t, { nodes: 1 });
    assert.match((await restore(cluster, 'files', '--erase-stream both')).stdout, /ERASED 8 values of stream both/);
  });

  test('a majority of the stores is enough, and fewer are refused', async (t) => {
    const cluster = await stopped(t, 'files', 3);
    const { status, stderr } = await convert(cluster, 'b');
    assert.equal(status, 1);
    assert.match(stderr, /group main: acknowledged values might only be in the stores of a and c; add those to --from/);
    assert.ok(!existsSync(join(cluster.directory, 'a-converted')));
    const [a, c] = ['a', 'c'].map((id) => storeOf(cluster.node(id)));
    assert.match(
      (await shell(`paxmesh convert --node a --from ${a} --from ${c} --store ${a}-new`)).stderr,
      /group main: the log has commands of machine \w+; pass --machines FILE/,
    );
    assert.match((await convert(cluster, 'a', 'c')).stdout, /from the store of c/);
    assert.match((await convert(cluster, 'a', 'c')).stderr, /--store already has a finished conversion/);
  });

  test('unfinished jobs are refused in a store and in a backup, and the old build still has them', async (t) => {
    const cluster = await stopped(t, 'jobs');
    for (const { status, stderr } of [await convert(cluster, 'a'), await restore(cluster, 'jobs')]) {
      assert.equal(status, 1);
      assert.match(stderr, /queue \S*mails has 2 unfinished jobs/);
    }
    assert.ok(!existsSync(join(cluster.directory, 'a-converted')) && !existsSync(join(cluster.directory, 'restored')));
    const a = cluster.node('a');
    a.program = [await unpackBuild('unnumbered', cluster.directory), 'serve'];
    a.start();
    await a.untilReady();
    await assertReads(a.url, await answersOf('unnumbered/jobs'), { isUnnumbered: true, except: /queues/ });
    assert.match((await convert(cluster, 'a')).stderr, /is in use by another process: stop it first/);
  });

  for (const [part, what, reason] of [
    [
      'mixed',
      'needs both formats',
      /needs two formats, .*: instance \d+ of group main has protocol 1, and instance \d+ of group main the format before/,
    ],
    [
      'older',
      'an even older build has written',
      /has a format that this version of paxmesh can't read .*; use the build that wrote it/,
    ],
    ['older-index', 'has an index of an even older build', /can't read \(an index or a frame\); use the build/],
  ] as const) {
    test(`every command refuses a store that ${what}, and leaves it untouched`, async (t) => {
      const cluster = await stopped(t, part);
      const a = cluster.node('a');
      const before = contentsOf(join(cluster.directory, 'a'));
      assert.match(await refusalOf(a), reason);
      assert.match((await convert(cluster, 'a')).stderr, reason);
      assert.match((await shell(`paxmesh recover --copy --node a --store ${storeOf(a)}`)).stderr, reason);
      const backup = await unpackBackup('unnumbered/files', join(cluster.directory, 'backup'));
      assert.match(
        (await shell(`paxmesh restore ${backup} --node a --store ${storeOf(a)}`)).stderr,
        /already has data|use the build/,
      );
      assert.deepEqual(contentsOf(join(cluster.directory, 'a')), before);
    });
  }

  test('a store that protocol 1 reads completely needs no conversion', async (t) => {
    const cluster = await stopped(t, 'plain');
    const a = cluster.node('a');
    a.start();
    await a.untilReady();
    await assertReads(a.url, await answersOf('unnumbered/plain'), { isUnnumbered: true });
    await send(a.url, { line: 'PUT /v1/groups/main/kv/plan', body: 'gold' });
    await a.kill();
    assert.match((await convert(cluster, 'a')).stderr, /these stores need no conversion/);
  });
});
