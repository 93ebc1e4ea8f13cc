// Replaces, kills, freezes and doubles the processes of a pool under load, with `npm run chaos:pool`.
import assert from 'node:assert/strict';
import { inspect } from 'node:util';
import { fail, parseCount, parseOptions, print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import { SocketFollower } from '../cluster/followers.js';
import { Load } from '../cluster/load.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { TestPool } from '../cluster/pool.js';
import { verify } from '../cluster/verify.js';
import { namespaceFault } from './machines.js';

const USAGE = `usage: npm run chaos:pool -- [--namespaces] [--only-deploys] [--seed N] [--minutes N] [--think-ms N]

Runs a pool with a process to spare, while clients write and follow the log. Processes are replaced, killed, frozen and doubled,
each new one has a new address, and Redis servers are killed. After each round, all processes must show the same log, with every
acknowledged value in it exactly once, and the follower must have got that. The pools take turns: three Redis servers, one that is
listed three times, a single node, and five nodes. The first violation ends the run with status 1, and the logs are kept.

  --namespaces   gives each process its own network namespace, and also cuts holders off from the other processes. Needs Linux,
                 root and iproute2
  --only-deploys only replaces the processes one by one, and then no write may fail
  --seed N       selects the faults of the first pool; the next pool takes the next seed (default 1)
  --minutes N    begins no new round after this time, but runs at least one (default 10)
  --think-ms N   makes each client wait this long between its calls (default 10)`;

/** Each round compares the whole log, so a new pool begins after this many. */
const ROUNDS_PER_POOL = 8;
/** Nodes, and Redis servers. */
const SHAPES = [
  [5, 5],
  [3, 3],
  [3, 1],
  [1, 1],
] as const;
/** Longer than a claim lasts. */
const FREEZE_MS_MAX = 16_000;
const TIMEOUT_MS = 20_000;

const values = parseOptions(USAGE, {
  namespaces: { type: 'boolean', default: false },
  'only-deploys': { type: 'boolean', default: false },
  seed: { type: 'string', default: '1' },
  minutes: { type: 'string', default: '10' },
  'think-ms': { type: 'string', default: '10' },
});
const minutes = Number(values.minutes);
if (!(minutes > 0)) fail(`--minutes must be a number above 0, not ${values.minutes}`);
const thinkMs = parseCount('think-ms', values['think-ms']);
const noNamespaces = values.namespaces ? await namespaceFault() : null;
if (noNamespaces !== null) fail(`--namespaces needs Linux, root and iproute2: ${noNamespaces}`);

/** One pool with its clients. */
class Run {
  /** The addresses behind the load balancer. */
  readonly urls: string[] = [];
  readonly pool: TestPool;
  readonly random: Random;

  constructor(pool: TestPool, seed: number) {
    this.pool = pool;
    this.random = new Random(seed);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.random.below(items.length)] ?? assert.fail('there is nothing to choose from');
  }

  /** Waits until the node has a running process. */
  async holderOf(node: string): Promise<NodeProcess> {
    await eventually(`a process has ${node}`, async () => (await this.pool.holderOf(node)) !== undefined);
    return (await this.pool.holderOf(node)) ?? this.holderOf(node);
  }

  async start(count: number): Promise<void> {
    const started = await this.pool.start(count, { PAXMESH_TIMEOUT_MS: String(TIMEOUT_MS) });
    this.urls.push(...started.map(({ url }) => url));
  }

  async end(processes: readonly NodeProcess[], how: 'stop' | 'kill'): Promise<void> {
    const staying = this.urls.filter((url) => !processes.some((each) => each.url === url));
    // The clients need an address, even if it's dead.
    if (staying.length > 0) this.urls.splice(0, this.urls.length, ...staying);
    for (const exit of await Promise.all(processes.map((each) => each[how]()))) assert.equal(exit?.status ?? 0, 0);
  }

  /** Starts processes until there is one to spare, as a platform would. */
  async refill(): Promise<void> {
    await this.start(this.pool.ids.length + 1 - this.pool.nodes.length);
    this.urls.splice(0, this.urls.length, ...this.pool.nodes.map(({ url }) => url));
  }
}

const FAULTS: Readonly<Record<string, (run: Run) => Promise<void>>> = {
  async deploy(run) {
    for (const old of run.pool.nodes) {
      await run.start(1);
      await run.end([old], 'stop');
    }
  },
  async 'replacement of all'(run) {
    const old = run.pool.nodes;
    await run.start(old.length);
    await run.end(old, 'stop');
  },
  'stop of all': (run) => run.end(run.pool.nodes, 'stop'),
  'kill of all': (run) => run.end(run.pool.nodes, 'kill'),
  kill: (run) => run.end([...new Set([run.pick(run.pool.nodes), run.pick(run.pool.nodes)])], 'kill'),
  async freeze(run) {
    const frozen = await run.holderOf(run.pick(run.pool.ids));
    await frozen.freeze();
    await pause(run.random.below(FREEZE_MS_MAX));
    frozen.thaw();
  },
  /** As if the clock of Redis had jumped: the holder wakes up while another process opens its store. */
  async double(run) {
    const node = run.pick(run.pool.ids);
    const holder = await run.holderOf(node);
    await holder.freeze();
    await run.pool.onClaim(node, 'HSET', 'renewed-at', '0');
    await pause(run.random.below(1000));
    holder.thaw();
  },
  async 'Redis kill'(run) {
    const redis = run.pick(run.pool.servers);
    await redis.kill();
    await pause(run.random.below(FREEZE_MS_MAX));
    await run.pool.restart(redis);
  },
  async cut(run) {
    const node = run.pick(run.pool.ids);
    const holder = await run.holderOf(node);
    run.pool.cutOff(holder);
    // A single node needs no other process.
    if (run.pool.ids.length === 1) await pause(run.random.below(FREEZE_MS_MAX));
    else await eventually(`another process has ${node}`, async () => (await run.holderOf(node)) !== holder);
    await run.end([holder], 'kill');
    run.pool.heal();
  },
};

const kinds = values['only-deploys']
  ? ['deploy']
  : Object.keys(FAULTS).filter((kind) => values.namespaces || kind !== 'cut');
const counts = new Map(kinds.map((kind) => [kind, 0]));
const totals = { rounds: 0, pools: 0, processes: 0, acknowledged: 0, none: 0, unknown: 0, violations: 0 };
const began = performance.now();

for (let seed = parseCount('seed', values.seed); isTimeLeft() && totals.violations === 0; seed++) await runPool(seed);

print(
  `${totals.rounds} rounds in ${((performance.now() - began) / 60_000).toFixed(1)} minutes, with ${totals.processes} processes in ` +
    `${totals.pools} pools; faults: ${[...counts].map((pair) => pair.join(' ')).join(', ')}; ${totals.acknowledged} acknowledged, ` +
    `${totals.none} refused, ${totals.unknown} unknown; ${totals.violations} violations`,
);
process.exit(totals.violations === 0 ? 0 : 1);

function isTimeLeft(): boolean {
  return totals.rounds === 0 || performance.now() - began < minutes * 60_000;
}

async function runPool(seed: number): Promise<void> {
  const [nodes, servers] = SHAPES[seed % SHAPES.length] ?? SHAPES[0];
  const pool = await TestPool.make(nodes, { servers, hasNamespaces: values.namespaces });
  const run = new Run(pool, seed);
  const { urls } = run;
  const loads: Load[] = [];
  const follower = new SocketFollower({
    get url() {
      return urls.at(-1) ?? 'http://127.0.0.1:9';
    },
  });
  try {
    await run.refill();
    for (let round = 1; round <= ROUNDS_PER_POOL && isTimeLeft(); round++) {
      const kind = run.pick(kinds);
      print(`seed ${seed}, ${nodes} nodes on ${servers} Redis, round ${round}: ${kind}`);
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      const options = { urls, clients: 2, rotates: true, thinkMs, timeoutMs: TIMEOUT_MS };
      const current = [new Load(options), new Load({ ...options, retries: true })];
      loads.push(...current);
      await Promise.all(current.map((load) => load.progress(10)));
      await FAULTS[kind]?.(run);
      await run.refill();
      await pool.untilReady();
      await Promise.all(current.map((load) => load.progress(10).then(() => load.finish())));
      await verify(pool, loads, [follower]);
      const failed = current.flatMap(({ calls }) => calls).flatMap(({ failures = [] }) => failures);
      if (values['only-deploys']) assert.deepEqual(failed, [], 'no write fails in a deploy');
      totals.rounds++;
    }
  } catch (error) {
    totals.violations++;
    print(`\nVIOLATION with seed ${seed}: ${inspect(error)}\n\nevidence: ${pool.directory}\n`);
  }
  await Promise.all([follower.close(), ...loads.map((load) => load.stop())]);
  for (const { outcome } of loads.flatMap(({ calls }) => calls)) totals[outcome.type]++;
  totals.pools++;
  totals.processes += pool.launched;
  await pool.close(totals.violations > 0);
}
