// Keeps one cluster running under load, while it goes through what an operator would do to it.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { commit, fail, works } from '../../../scripts/program.js';
import { Random } from '../../../src/core/random.js';
import { masterAt } from '../../cluster/cluster.js';
import { paxmesh, type Ran } from '../../cluster/command.js';
import { eventually, type NodeProcess, pause } from '../../cluster/node-process.js';
import { readiness, urlsOf } from '../../cluster/pool.js';
import { clockFault } from '../clocks.js';
import { namespaceFault } from '../machines.js';
import { type Run, scenario } from '../scenario.js';
import { volumeFault } from '../volume.js';
import { Clients } from './clients.js';
import { type Deployment, NODES, startPool, startWithFiles } from './deployments.js';
import { checkGrowth, Samples } from './samples.js';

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

export const life = scenario({
  summary: 'the two-hour soak test: keeps a cluster under load, and checks a server that is never restarted for leaks',
  description: `The soak test of a cluster. Runs it nonstop while clients use the log, keys, locks, state machines with events, timers, indexes and
live queries, streams whose old values are archived, and consumers with and without partitions. Servers are killed and cut off, stores
crash, fill up and are lost, scrubs repair damaged files, backups are restored into a second cluster, and deploys are rolled back. Each
kind of incident happens at least once, and two servers have clocks that run 4% fast and slow. One server, the veteran, is never
restarted, because a leak only shows in an old process. At the end, every acknowledged value is compared, and compared again after all
servers were killed and upgraded. The figures and plots go to dist/life-*. Needs Linux, root, iproute2, faketime and gnuplot.`,
  defaults: { seed: 1, minutes: 120, thinkMs: 100, pool: false },
  async run({ seed, minutes, thinkMs, pool }, run) {
    const obstacle = works('gnuplot')
      ? (clockFault() ?? (await namespaceFault()) ?? volumeFault())
      : 'gnuplot is missing';
    if (obstacle !== null) fail(`this scenario needs Linux, root, iproute2, faketime and gnuplot: ${obstacle}`);
    const title = `${pool ? 'A pool on Redis' : 'Three servers with files'}, commit ${commit()}`;
    const output = join(import.meta.dirname, '..', '..', '..', pool ? 'life-pool' : 'life-files');
    const samples = new Samples(output);
    const deployment = await (pool ? startPool : startWithFiles)(samples.settings);
    run.use({ directories: [], close: () => samples.plot(title) });
    // After a violation, the stores stay as they are.
    run.use({ directories: [deployment.directory], close: (keepsEvidence) => keepsEvidence || deployment.close() });
    run.note('plots', `${output}.svg`);
    await new Life(run, deployment, samples, seed, minutes * 60_000).live(thinkMs);
  },
});

class Life {
  readonly #run: Run;
  readonly #deployment: Deployment;
  readonly #samples: Samples;
  readonly #random: Random;
  readonly #durationMs: number;
  readonly #clients: Clients;
  readonly #servers: readonly NodeProcess[];
  readonly #veteran: NodeProcess;
  readonly #others: readonly NodeProcess[];
  readonly #otherNodes: (typeof NODES)[number][];

  readonly #incidents: Readonly<Record<string, () => Promise<void>>> = {
    kill: () => this.#kill([this.#pick(this.#others)]),
    'kill of a majority': () => this.#kill(this.#others),
    cut: async () => {
      const server = this.#pick(this.#servers);
      this.#deployment.cutOff(server);
      await (server === this.#veteran ? pause(SHORT_CUT_MS) : this.#outage());
    },
    'full stores': async () => {
      const first = this.#pick(NODES);
      for (const node of NODES) if (node === first || this.#random.next() < 0.5) await this.#deployment.fill(node);
      await eventually('a server reports its full store', async () =>
        (await Promise.all(this.#servers.map(readiness))).some((answer) => answer.includes('store is full')),
      );
      await this.#outage();
    },
    'crash of two stores': async () => {
      await Promise.all(this.#otherNodes.map((node) => this.#deployment.crashStore(node)));
    },
    'empty store': () => this.#deployment.renew(this.#pick(this.#otherNodes)),
    scrub: async () => {
      await this.#deployment.decay(this.#pick(NODES), this.#random);
      const report = await this.#scrub();
      this.#run.count({ 'errors that a scrub repaired': report.split('repaired').length - 1 });
      assert.doesNotMatch(await this.#scrub(), /repaired/, 'a scrub leaves no damage');
    },
    'new master': async () => {
      const master = await masterAt(this.#veteran);
      const next = this.#pick(NODES.filter((node) => node !== master.node));
      // The cluster refuses while that node lags.
      await eventually(
        `${next} becomes the master`,
        async () => (await this.#command('master', 'transfer', next)).status === 0,
      );
    },
    'backup and restore': async () => {
      const file = join(this.#deployment.directory, 'backup');
      const compare = this.#clients.remember();
      const { status, stderr } = await this.#command('backup', file);
      assert.equal(status, 0, stderr);
      const copy = await this.#deployment.restore(file);
      await compare(urlsOf(copy.nodes));
      checkLogs(copy.nodes);
      await copy.close();
    },
    /** The deploy never reaches the veteran, so the machine doesn't switch to the new version. */
    'deploy and rollback': async () => {
      for (const version of [2, 1]) {
        for (const server of this.#others) {
          assert.deepEqual(await server.stop(), { status: 0, signal: null }, server.stderr);
          start(server, version);
          await this.#deployment.untilReady();
        }
      }
    },
  };

  constructor(run: Run, deployment: Deployment, samples: Samples, seed: number, durationMs: number) {
    this.#run = run;
    this.#deployment = deployment;
    this.#samples = samples;
    this.#random = new Random(seed);
    this.#durationMs = durationMs;
    this.#clients = new Clients(urlsOf(deployment.servers), new Random(seed));
    this.#servers = deployment.servers;
    [this.#veteran, ...this.#others] = deployment.servers;
    this.#otherNodes = NODES.filter((node) => node !== deployment.veteranNode);
  }

  async live(thinkMs: number): Promise<void> {
    this.#run.restartClock();
    await this.#deployment.untilReady();
    await this.#clients.prepare();
    await Promise.race([this.#writeAndVerify(thinkMs), this.#clients.read()]);
  }

  async #writeAndVerify(thinkMs: number): Promise<void> {
    const end = new AbortController();
    await Promise.all([
      this.#operate().then(() => end.abort()),
      this.#clients.write(thinkMs, this.#durationMs, end.signal),
      this.#measure(end.signal),
    ]);
    this.#run.count({ 'nodes that the veteran lost': this.#veteran.log.split('"note":"node-lost"').length - 1 });
    await this.#clients.verify(1);
    await Promise.all(this.#servers.map((server) => server.kill()));
    for (const server of this.#servers) start(server, 2);
    await this.#deployment.untilReady();
    await this.#clients.verify(2);
    checkLogs(this.#servers);
    this.#run.note('clients', this.#clients.summary);
    const movedBytes = await this.#clients.movedBytes();
    assert.ok(movedBytes > 0, 'old values of streams were moved into pages');
    this.#run.note('moved into pages', `${Math.round(movedBytes / 1000)} KB`);
    this.#run.note('veteran', checkGrowth(this.#samples.all));
  }

  /** Causes the incidents in rounds, each of which has all kinds in a random order. */
  async #operate(): Promise<void> {
    for (const round of this.#run.rounds()) {
      const left = Object.keys(this.#incidents);
      while (left.length > 0 && (round === 1 || !this.#run.isTimeUp)) {
        await pause(this.#random.next() * Math.min(CALM_MS_MAX, this.#durationMs / 50));
        const [name = ''] = left.splice(this.#random.below(left.length), 1);
        this.#run.fault(name);
        await this.#incidents[name]?.();
        await this.#deployment.heal();
        await this.#deployment.untilReady();
        await this.#clients.progress();
        checkLogs(this.#servers);
      }
    }
  }

  async #measure(signal: AbortSignal): Promise<void> {
    const intervalMs = Math.max(SAMPLE_MS_MIN, this.#durationMs / SAMPLES);
    while (await setTimeout(intervalMs, true, { signal }).catch(() => false))
      await this.#samples.take(this.#run.elapsedMs / 60_000, this.#deployment, this.#clients.commitTimes.splice(0));
  }

  async #kill(victims: readonly NodeProcess[]): Promise<void> {
    for (const server of victims) assert.ok(server.isRunning, `${server.id} exited: ${server.stderr}`);
    await Promise.all(victims.map((server) => server.kill()));
    await this.#outage();
    for (const server of victims) server.start();
  }

  /** Scrubs the store of each node, and returns the output. */
  async #scrub(): Promise<string> {
    const urls = urlsOf(await this.#deployment.holders());
    const { status, stdout, stderr } = await paxmesh(['scrub', '--url', urls.join()]);
    assert.equal(status, 0, stderr);
    return stdout;
  }

  #command(...words: readonly string[]): Promise<Ran> {
    return paxmesh([...words, '--url', this.#pick(this.#servers).url]);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item;
  }

  #outage(): Promise<void> {
    return pause(this.#random.between(2000, OUTAGE_MS_MAX));
  }
}

function start(server: NodeProcess, version: number): void {
  server.settings = { ...server.settings, TALLY_VERSION: String(version) };
  server.start();
}

function checkLogs(processes: readonly NodeProcess[]): void {
  for (const { id, log } of processes) assert.equal(ALARMS.exec(log)?.[0], undefined, `${id} logged an alarm`);
}
