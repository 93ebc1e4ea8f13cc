// Keeps one cluster running under load, while it goes through what an operator would do to it: `npm run chaos:life`.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import { commit, fail, parseCount, parseOptions, print, works } from '../../../scripts/program.js';
import { Random } from '../../../src/core/random.js';
import { masterAt } from '../../cluster/cluster.js';
import { paxmesh, type Ran } from '../../cluster/command.js';
import { eventually, type NodeProcess, pause } from '../../cluster/node-process.js';
import { readiness, urlsOf } from '../../cluster/pool.js';
import { namespaceFault } from '../machines.js';
import { volumeFault } from '../volume.js';
import { Clients } from './clients.js';
import { NODES, startPool, startWithFiles } from './deployments.js';
import { checkGrowth, Samples } from './samples.js';

const USAGE = `usage: npm run chaos:life -- [--pool] [--seed N] [--minutes N] [--think-ms N]

Runs one cluster without a pause, while clients use the log, streams, consumers, keys, locks and a state machine. Servers are
killed and cut off, stores crash, fill up and are lost, backups are restored into a second cluster, and deploys are rolled back.
One server, the veteran, is never restarted, and must not leak. At the end, every acknowledged value is compared, and compared
again after all servers were killed and upgraded. The figures and plots go to dist/life-*. Needs Linux, root, iproute2 and gnuplot.

  --pool       uses a pool of four processes on three Redis servers, instead of three servers with files
  --seed N     selects the incidents (default 1)
  --minutes N  how long the cluster runs, although each kind of incident happens at least once (default 120)
  --think-ms N average pause of the busiest client; the others pause in proportion (default 100)`;

const SAMPLES = 240;
const SAMPLE_MS_MIN = 5000;
const CALM_MS_MAX = 45_000;
/** Longer than a lease, a claim, and the time after which a process that is cut off gives up its node. */
const OUTAGE_MS_MAX = 25_000;
/** The veteran of a pool keeps its node during a cut of this length, so that the node's leaks show, too. */
const SHORT_CUT_MS = 8000;
/** No incident is a reason for a server to log one of these events. */
const ALARMS =
  /"note":"(?:values-lost|state-differs|log-differs|diverged|invariant-broken|checkpoint-damaged|machine-failed)".*/;

const options = parseOptions(USAGE, {
  pool: { type: 'boolean', default: false },
  seed: { type: 'string', default: '1' },
  minutes: { type: 'string', default: '120' },
  'think-ms': { type: 'string', default: '100' },
});
const seed = parseCount('seed', options.seed);
const thinkMs = parseCount('think-ms', options['think-ms']);
const durationMs = Number(options.minutes) * 60_000;
if (!(durationMs > 0)) fail(`--minutes must be a number above 0, not ${options.minutes}`);
const obstacle = works('gnuplot') ? ((await namespaceFault()) ?? volumeFault()) : 'gnuplot is missing';
if (obstacle !== null) fail(`this program needs Linux, root, iproute2 and gnuplot: ${obstacle}`);

const title = `${options.pool ? 'A pool on Redis' : 'Three servers with files'}, commit ${commit()}`;
const output = join(import.meta.dirname, '..', '..', '..', options.pool ? 'life-pool' : 'life-files');
const random = new Random(seed);
const samples = new Samples(output);
const deployment = await (options.pool ? startPool : startWithFiles)(samples.settings);
const { servers } = deployment;
const [veteran, ...others] = servers;
const otherNodes = NODES.filter((node) => node !== deployment.veteranNode);
const clients = new Clients(urlsOf(servers), new Random(seed));
const startedAt = performance.now();
const elapsedMs = () => performance.now() - startedAt;
const pick = <Item>(items: readonly Item[]) => items[random.below(items.length)] as Item;
const outage = () => pause(random.between(2000, OUTAGE_MS_MAX));

const INCIDENTS: Readonly<Record<string, () => Promise<void>>> = {
  kill: () => kill([pick(others)]),
  'kill of a majority': () => kill(others),
  async cut() {
    const server = pick(servers);
    deployment.cutOff(server);
    await (server === veteran ? pause(SHORT_CUT_MS) : outage());
  },
  async 'full stores'() {
    const first = pick(NODES);
    for (const node of NODES) if (node === first || random.next() < 0.5) await deployment.fill(node);
    await eventually('a server reports its full store', async () =>
      (await Promise.all(servers.map(readiness))).some((answer) => answer.includes('store is full')),
    );
    await outage();
  },
  async 'crash of two stores'() {
    await Promise.all(otherNodes.map((node) => deployment.crashStore(node)));
  },
  'empty store': () => deployment.renew(pick(otherNodes)),
  async 'new master'() {
    const master = await masterAt(veteran);
    const next = pick(NODES.filter((node) => node !== master.node));
    // The cluster refuses while that node lags.
    await eventually(
      `${next} becomes the master`,
      async () => (await command('master', 'transfer', next)).status === 0,
    );
  },
  async 'backup and restore'() {
    const file = join(deployment.directory, 'backup');
    const compare = clients.remember();
    const { status, stderr } = await command('backup', file);
    assert.equal(status, 0, stderr);
    const copy = await deployment.restore(file);
    await compare(urlsOf(copy.nodes));
    checkLogs(copy.nodes);
    await copy.close();
  },
  /** The deploy never reaches the veteran, so the machine doesn't switch to the new version. */
  async 'deploy and rollback'() {
    for (const version of [2, 1]) {
      for (const server of others) {
        assert.deepEqual(await server.stop(), { status: 0, signal: null }, server.stderr);
        start(server, version);
        await deployment.untilReady();
      }
    }
  },
};
const counts = new Map(Object.keys(INCIDENTS).map((name) => [name, 0]));

try {
  await deployment.untilReady();
  await clients.prepare();
  await Promise.race([live(), clients.read()]);
  await deployment.close();
} catch (error) {
  print(`VIOLATION with seed ${seed}: ${inspect(error, { depth: 4 })}\n\nevidence: ${deployment.directory}`);
  process.exitCode = 1;
}
samples.plot(title);
process.exit();

async function live(): Promise<void> {
  const end = new AbortController();
  await Promise.all([
    operate().then(() => end.abort()),
    clients.write(thinkMs, durationMs, end.signal),
    measure(end.signal),
  ]);
  const minutes = Math.round(elapsedMs() / 60_000);
  const lostNodes = veteran.log.split('"note":"node-lost"').length - 1;
  await clients.verify(1);
  await Promise.all(servers.map((server) => server.kill()));
  for (const server of servers) start(server, 2);
  await deployment.untilReady();
  await clients.verify(2);
  checkLogs(servers);
  print(`${minutes} minutes; all acknowledged writes are there; the plots are in ${output}.svg`);
  print(`  incidents: ${[...counts].map((pair) => pair.join(' ')).join(', ')}`);
  print(`  clients: ${clients.summary}`);
  print(`  veteran: ${checkGrowth(samples.all)}${options.pool ? `; lost its node ${lostNodes} times` : ''}`);
}

/** Causes the incidents in rounds, each of which has all kinds in a random order. */
async function operate(): Promise<void> {
  for (let rounds = 0; rounds === 0 || elapsedMs() < durationMs; rounds = Math.min(...counts.values())) {
    await pause(random.next() * Math.min(CALM_MS_MAX, durationMs / 50));
    const name = pick([...counts.keys()].filter((each) => counts.get(each) === rounds));
    print(`minute ${(elapsedMs() / 60_000).toFixed(1)}: ${name}`);
    await INCIDENTS[name]?.();
    await deployment.heal();
    await deployment.untilReady();
    await clients.progress();
    checkLogs(servers);
    counts.set(name, rounds + 1);
  }
}

async function measure(signal: AbortSignal): Promise<void> {
  const intervalMs = Math.max(SAMPLE_MS_MIN, durationMs / SAMPLES);
  while (await setTimeout(intervalMs, true, { signal }).catch(() => false))
    await samples.take(elapsedMs() / 60_000, deployment, clients.commitTimes.splice(0));
}

async function kill(victims: readonly NodeProcess[]): Promise<void> {
  for (const server of victims) assert.ok(server.isRunning, `${server.id} exited: ${server.stderr}`);
  await Promise.all(victims.map((server) => server.kill()));
  await outage();
  for (const server of victims) server.start();
}

function start(server: NodeProcess, version: number): void {
  server.settings = { ...server.settings, TALLY_VERSION: String(version) };
  server.start();
}

function command(...words: readonly string[]): Promise<Ran> {
  return paxmesh([...words, '--url', pick(servers).url]);
}

function checkLogs(processes: readonly NodeProcess[]): void {
  for (const { id, log } of processes) assert.equal(ALARMS.exec(log)?.[0], undefined, `${id} logged an alarm`);
}
