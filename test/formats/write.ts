// Adds a sample, written by real nodes. `npm run release` does this too.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { fail, parseOptions, print } from '../../scripts/program.js';
import { GROUP_LIMITS } from '../../src/state/limits.js';
import { ProcessCluster } from '../cluster/cluster.js';
import { eventually } from '../cluster/node-process.js';
import { RedisServer } from '../redis-server.js';
import { type Answers, assertReads, send, sendAll } from './answers.js';
import { build, ROOT } from './builds.js';
import { fill, fillArchive, G, SampleWriter, YEARS_MS } from './contents.js';
import { FUTURE_MS, runProgram, SAMPLE_ENV, startRestored, untilExpired } from './sample-nodes.js';
import { addSample, hasSample, machinesOf, packStore, unpackBuild, unpackFiles } from './samples.js';
import {
  addressesOf,
  commandOf,
  MACHINES,
  saveAnswers,
  saveBackup,
  saveCode,
  saveStores,
  startFirstVersions,
  startWith,
  upgradeMachines,
} from './writing.js';

const USAGE = `usage: node dist/test/formats/write.js NAME [--build CHECKOUT]

Writes the sample test/formats/NAME, which needs redis-server. NAME is protocol-NUMBER or protocol-NUMBER-TOPIC.

  --build  the built checkout whose nodes write it (default: this one)`;

const [name = '--help', ...args] = process.argv.slice(2);
const options = parseOptions(USAGE, { build: { type: 'string', default: ROOT } }, name === '--help' ? [name] : args);
if (hasSample(name)) fail(`the sample ${name} exists, and samples never change; add one with another topic`);
const checkout = resolve(options.build);
const { PROTOCOLS } = await import(pathToFileURL(join(checkout, 'dist/src/state/format/protocol.js')).href);
const prefix = `protocol-${PROTOCOLS.newest}`;
if (!new RegExp(`^${prefix}(?:-[a-z0-9.-]+)?$`).test(name))
  fail(`the build writes protocol ${PROTOCOLS.newest}; name the sample ${prefix} or ${prefix}-TOPIC`);

const command = commandOf(checkout);
const rareCommand = join(checkout, 'dist/test/formats/rare-serve.js');
const directory = await mkdtemp(join(tmpdir(), 'paxmesh-sample-'));
const sample = join(directory, 'sample');
const oldCommand = await unpackBuild('protocol-1', directory);

const dyingMachines = join(directory, 'dying.mjs');
await writeFile(
  dyingMachines,
  `export * from '${pathToFileURL(MACHINES)}';
  import { flaky } from '${pathToFileURL(MACHINES)}';
  const { attempt } = flaky.apply;
  const now = performance.now.bind(performance);
  process.on('SIGUSR2', () => (performance.now = () => now() + ${2 * GROUP_LIMITS.keyMs}));
  let count = 0;
  flaky.apply.attempt = (...args) => (args[1].name === 'dies' && count++ > 0 ? process.kill(process.pid, 'SIGKILL') : attempt(...args));`,
);

await writePart('files', 3, {});
const redis = await RedisServer.start();
await writePart('redis', 1, { PAXMESH_STORE: redis.url }).finally(() => redis.stop());
await writeConverted();
await saveCode(await build({}, checkout), sample);
await addSample(name, sample);
await rm(directory, { recursive: true });
print(`wrote test/formats/${name}`);

/**
 * The cluster begins in protocol 1, so that it has a converted machine. At the end, a node dies in a timer, so that the stores have
 * its announcement.
 */
async function writePart(part: string, nodes: number, env: Record<string, string>): Promise<void> {
  const folder = join(sample, part);
  const cluster = await startFirstVersions(nodes, [oldCommand, 'serve'], {});
  const writer = new SampleWriter(cluster.node('a').url);
  const checkpoint = async (group = 'main'): Promise<void> => {
    for (const url of cluster.urls) await new SampleWriter(url).call(`POST /v1/groups/${group}/checkpoints`);
  };
  const upgrade = async (): Promise<void> => {
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    const from = cluster.nodes.flatMap(({ settings }) => ['--from', settings['PAXMESH_STORE'] ?? '']);
    for (const node of cluster.nodes) {
      node.program = [rareCommand, 'serve'];
      node.settings = { ...node.settings, PAXMESH_STORE: `${node.settings['PAXMESH_STORE']}-converted`, ...env };
    }
    const { PAXMESH_STORE: store = '', PAXMESH_MACHINES: machines = '' } = cluster.node('a').settings;
    await runProgram(command, 'convert', '--node', 'a', '--machines', machines, ...from, '--store', store);
    cluster.startAll();
    await cluster.untilReady();
    await eventually('all nodes vote', async () => {
      const { answer } = await send(writer.url, { line: `GET ${G}/members` });
      return !JSON.stringify(answer).includes('learner');
    });
  };

  for (const name of ['ada', 'bob']) await writer.command('members', { type: 'join', name, expiresInMs: YEARS_MS });
  await upgrade();
  // This comes early, because a node keeps its log while a new version of a machine can be rolled back.
  await fillArchive(writer, checkpoint);
  await writer.call('POST /v1/scrub');
  await writer.command('stuck', 'in version 1');
  for (const round of ['early', 'late']) await writer.command(`retired-${round}`, { type: 'fill', round });
  await upgradeMachines(cluster, dyingMachines);
  await fill(writer, 'early');
  // The nodes' clocks jump ahead, so that the checkpoint has late idempotency keys. They take that for a pause, and drop requests.
  for (const node of cluster.nodes) node.signal('SIGUSR2');
  await eventually('a write after the jump', () => writer.call(`PUT ${G}/kv/later`, 1).then(Boolean, () => false));
  for (const group of ['main', 'early']) await checkpoint(group);

  await fill(writer, 'late');
  await writer.call(`DELETE ${G}/streams/moved/shortened?before=3`);
  const [ends, writtenAtMs] = [await writer.ends(), Date.now()];
  const live = { ends, writtenAtMs, reads: await sendAll(writer.url, await writer.allReads(ends)), writes: [] };
  await writer.command('flaky', { type: 'set', name: 'dies' });
  await Promise.race(cluster.nodes.map((node) => node.untilExit()));
  await saveStores(cluster, folder);

  for (const node of cluster.nodes) node.program = [command, 'serve'];
  await startWith(cluster, MACHINES);
  const backup = part === 'files' ? await saveBackup(cluster, command, folder) : null;
  // The recorded answers are those after a restart, so make sure that the writer itself has lost nothing.
  await assertReads(writer.url, live, { except: /groups(?:\/main)? / });
  const answers = await writer.record(ends, writtenAtMs);
  await saveAnswers(answers, folder);
  await cluster.killAll();
  if (backup !== null) await saveAnswers(await futureOf(answers, backup), folder, 'future');
  await cluster.close();
}

/** Saves the store that the sample of protocol 1 becomes, before its first start, and with a checkpoint while it waits for b and c. */
async function writeConverted(): Promise<void> {
  const env = { ...SAMPLE_ENV, PAXMESH_MACHINES: machinesOf('protocol-1') };
  const cluster = await ProcessCluster.make({ program: [command, 'serve'], env, envOf: addressesOf(3) });
  const a = cluster.node('a');
  const { PAXMESH_STORE: store = '', PAXMESH_MEMBERS: members = '' } = a.settings;
  const from: string[] = [];
  for (const { id } of cluster.nodes)
    from.push('--from', await unpackFiles(`protocol-1/files/${id}`, join(directory, id)));
  await runProgram(
    command,
    'convert',
    '--node',
    'a',
    '--machines',
    env.PAXMESH_MACHINES,
    ...from,
    '--store',
    store,
    '--members',
    members,
  );
  await packStore(store, 'a', join(sample, 'converted', 'a'));
  a.start();
  await eventually('a checkpoint', () =>
    new SampleWriter(a.url).call(`POST ${G}/checkpoints`).then(Boolean, () => false),
  );
  await a.kill();
  await packStore(store, 'a', join(sample, 'waiting', 'a'));
  await cluster.close();
}

/** Returns the answers of a node that has restored the backup after all timers and expiries were due. */
async function futureOf(answers: Answers, backup: string): Promise<Answers> {
  const cluster = await startRestored(command, backup, MACHINES, FUTURE_MS);
  const { url } = cluster.node('a');
  await untilExpired(url);
  const requests = answers.reads.filter(({ line }) => /main\/(?:kv|locks|machines|streams\/rung$)/.test(line));
  const reads = await sendAll(url, requests);
  await cluster.close();
  return { ...answers, reads, writes: [] };
}
