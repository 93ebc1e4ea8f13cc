// Adds a sample, written by real nodes. `npm run release` does this too.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { fail, parseOptions, print } from '../../scripts/program.js';
import { eventually, pause } from '../cluster/node-process.js';
import { RedisServer } from '../redis-server.js';
import { type Answers, assertReads, sendAll } from './answers.js';
import { build, ROOT } from './builds.js';
import { fill, fillArchive, G, SampleWriter } from './contents.js';
import { FUTURE_MS, startRestored, untilSettled } from './sample-nodes.js';
import { addSample, hasSample } from './samples.js';
import {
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

type SetFull = (isFull: boolean) => Promise<void>;

const [name = '--help', ...args] = process.argv.slice(2);
const options = parseOptions(USAGE, { build: { type: 'string', default: ROOT } }, name === '--help' ? [name] : args);
if (hasSample(name)) fail(`the sample ${name} exists, and samples never change; add one with another topic`);
const checkout = resolve(options.build);
const { PROTOCOLS } = await import(pathToFileURL(join(checkout, 'dist/src/state/format/protocol.js')).href);
const prefix = `protocol-${PROTOCOLS.newest}`;
if (!new RegExp(`^${prefix}(?:-[a-z0-9.-]+)?$`).test(name))
  fail(`the build writes protocol ${PROTOCOLS.newest}; name the sample ${prefix} or ${prefix}-TOPIC`);

const command = commandOf(checkout);
const directory = await mkdtemp(join(tmpdir(), 'paxmesh-sample-'));
const [sample, fullFlag] = [join(directory, 'sample'), join(directory, 'full')];
/** Makes a node see a nearly full disk while the file `fullFlag` exists. */
const FULL_DISK = `import fs from 'node:fs';
  import { syncBuiltinESMExports } from 'node:module';
  const { statfs } = fs.promises;
  fs.promises.statfs = async (path) =>
    fs.existsSync(${JSON.stringify(fullFlag)}) ? { bsize: 4096, blocks: 16384, bavail: 960 } : statfs(path);
  syncBuiltinESMExports();`;

const dyingMachines = join(directory, 'dying.mjs');
await writeFile(
  dyingMachines,
  `export * from '${pathToFileURL(MACHINES)}';
  import { alarms } from '${pathToFileURL(MACHINES)}';
  const { ring } = alarms.apply;
  alarms.apply.ring = (...args) => (args[1].name === 'waits-in-log' ? process.kill(process.pid, 'SIGKILL') : ring(...args));`,
);

await writePart('files', 3, {}, (isFull) => (isFull ? writeFile(fullFlag, '') : rm(fullFlag)));
const redis = await RedisServer.start();
await writePart('redis', 1, { PAXMESH_STORE: redis.url }, async (isFull) => {
  const used = Number(/used_memory:(\d+)/.exec(String(await redis.call('INFO', 'memory')))?.[1]);
  await redis.call('CONFIG', 'SET', 'maxmemory', String(isFull ? Math.floor(used * 1.05) : 0));
}).finally(() => redis.stop());
await saveCode(await build({}, checkout), sample);
await addSample(name, sample);
await rm(directory, { recursive: true });
print(`wrote test/formats/${name}`);

/**
 * Events normally leave the outbox with the next instance. To catch some in the checkpoint and the backup, the store is made
 * full, and for those at the end of the log, the node dies while it applies their command.
 */
async function writePart(part: string, nodes: number, env: Record<string, string>, setFull: SetFull): Promise<void> {
  const folder = join(sample, part);
  const program = ['--import', `data:text/javascript,${encodeURIComponent(FULL_DISK)}`, command, 'serve'];
  const cluster = await startFirstVersions(nodes, program, env);
  const writer = new SampleWriter(cluster.node('a').url);
  const checkpoint = async (group = 'main'): Promise<void> => {
    for (const url of cluster.urls) await new SampleWriter(url).call(`POST /v1/groups/${group}/checkpoints`);
  };
  const addSpace = async (): Promise<void> => {
    await setFull(false);
    for (const url of cluster.urls)
      await eventually('a node has space', async () => (await new SampleWriter(url).call(`GET ${G}`)).store.available);
    // The nodes also have to tell each other.
    await pause(3000);
    await untilSettled(writer.url);
  };
  const mustHaveEvents = async (): Promise<void> => {
    const { machineActivity } = await writer.call(`GET ${G}`);
    if (!machineActivity['alarms']?.pendingEvents) fail('the events were appended too soon; try again');
  };

  // This comes first, because a node keeps its log while an upgrade can be rolled back.
  await fillArchive(writer, checkpoint);
  await upgradeMachines(cluster, dyingMachines);
  await fill(writer, 'early');
  await writer.command('alarms', { type: 'set', name: 'waits-in-checkpoint', when: 8000, stream: 'rung' });
  await setFull(true);
  await writer.untilRung('waits-in-checkpoint');
  for (const group of ['main', 'early']) await checkpoint(group);
  await mustHaveEvents();
  await addSpace();

  await fill(writer, 'late');
  await writer.call(`DELETE ${G}/streams/moved/shortened?before=3`);
  const [ends, writtenAtMs] = [await writer.ends(), Date.now()];
  const live = { ends, writtenAtMs, reads: await sendAll(writer.url, await writer.allReads(ends)), writes: [] };
  await writer.command('alarms', { type: 'ring', name: 'waits-in-log', stream: 'rung' }).catch(() => undefined);
  await saveStores(cluster, folder);

  await setFull(true);
  await startWith(cluster, MACHINES);
  await writer.untilRung('waits-in-log');
  const backup = part === 'files' ? await saveBackup(cluster, command, folder) : null;
  await mustHaveEvents();
  await addSpace();
  // The recorded answers are those after a restart, so make sure that the writer itself has lost nothing.
  await assertReads(writer.url, live, { except: /alarms|rung|main\/streams / });
  const answers = await writer.record({ ...ends, main: (ends['main'] ?? 0) + 1 }, writtenAtMs);
  await saveAnswers(answers, folder);
  await cluster.killAll();
  if (backup !== null) await saveAnswers(await futureOf(answers, backup), folder, 'future');
  await cluster.close();
}

/** Returns the answers of a node that has restored the backup after all timers and expiries were due. */
async function futureOf(answers: Answers, backup: string): Promise<Answers> {
  const cluster = await startRestored(command, backup, MACHINES, FUTURE_MS);
  const { url } = cluster.node('a');
  await untilSettled(url, true);
  const requests = answers.reads.filter(({ line }) => /main\/(?:kv|locks|machines|streams\/rung$)/.test(line));
  const reads = await sendAll(url, requests);
  await cluster.close();
  return { ...answers, reads, writes: [] };
}
