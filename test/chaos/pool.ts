// Attacks the processes of a pool and their Redis servers under load, with `npm run chaos:pool`.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { fail, parseCount, parseOptions, print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import { SocketFollower } from '../cluster/followers.js';
import { Load } from '../cluster/load.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { OLD_COPY_REPORT, readiness, storeOf, TestPool, useMachine } from '../cluster/pool.js';
import { readLog, verify } from '../cluster/verify.js';
import { CLIENTS, namespaceFault } from './machines.js';

const USAGE = `usage: npm run chaos:pool -- [--namespaces] [--only-deploys] [--seed N] [--minutes N] [--think-ms N]

Runs a pool with a process to spare, while clients write and follow the log. Processes are replaced, killed, frozen and doubled,
and each new one has a new address. Bad deploys are rolled back, backups are restored, claims are forged, and Redis servers are killed
or come back with an old copy. After each round, all processes must show the same log, with every acknowledged value in it exactly
once, and the follower must have got that. The pools take turns: three Redis servers, one that is listed three times, and a single
node. The first violation ends the run with status 1, and the logs are kept.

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
  [1, 1],
  [3, 3],
  [3, 1],
] as const;
/** Longer than a claim lasts. */
const FREEZE_MS_MAX = 16_000;
const TIMEOUT_MS = 20_000;
/** A deploy is rolled back if a new process isn't ready within this time. */
const STALLED_MS = 12_000;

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
  readonly settings: Readonly<Record<string, string>>;
  /** The clients of this round, and all since the last restore. */
  current: readonly Load[] = [];
  loads: Load[] = [];
  /** The first instance since the last restore. */
  first = 0;
  #follower: SocketFollower | null = null;

  constructor(pool: TestPool, seed: number, settings: Readonly<Record<string, string>>) {
    this.pool = pool;
    this.random = new Random(seed);
    this.settings = settings;
  }

  startClients(): void {
    const { urls } = this;
    const options = { urls, clients: 2, rotates: true, thinkMs, timeoutMs: TIMEOUT_MS };
    this.current = [new Load(options), new Load({ ...options, retries: true })];
    this.loads.push(...this.current);
    this.#follower ??= new SocketFollower({
      from: String(this.first),
      get url() {
        return urls.at(-1) ?? 'http://127.0.0.1:9';
      },
    });
  }

  async progress(): Promise<void> {
    await Promise.all(this.current.map((load) => load.progress(10)));
  }

  /** Ends the clients of this round, and compares the logs with all answers. */
  async verify(): ReturnType<typeof verify> {
    await Promise.all(this.current.map((load) => load.finish()));
    return verify(this.pool, this.loads, [this.#follower ?? assert.fail()], this.first);
  }

  mustHaveNoFailures(why: string): void {
    assert.deepEqual(
      this.current.flatMap(({ calls }) => calls).flatMap(({ failures = [] }) => failures),
      [],
      why,
    );
  }

  async closeClients(): Promise<void> {
    await Promise.all([this.#follower?.close(), ...this.loads.map((load) => load.stop())]);
    for (const { outcome } of this.loads.flatMap(({ calls }) => calls)) totals[outcome.type]++;
    [this.#follower, this.loads] = [null, []];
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
    const started = await this.pool.start(count, this.settings);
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
  'bad deploy': deployAndRollBack,
  restore,
  'forged claim': forgeClaim,
  async 'old copy'(run) {
    const { pool } = run;
    const node = run.pick(pool.ids);
    const useCopy = await pool.copy(pool.servers[pool.ids.indexOf(node)] ?? assert.fail());
    await run.end([await run.holderOf(node)], 'stop');
    await pool.untilReady();
    await useCopy();
    await eventually(`${node} stops voting`, async () => OLD_COPY_REPORT.test(await readiness(run.pick(pool.nodes))));
    // A new process must not wait for a node that needs an operator.
    await run.start(1);
    await run.progress();
    await pool.deleteKeys(node);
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

/** Replaces one process at a time, as a platform does, until a new one isn't ready. */
async function deployAndRollBack(run: Run): Promise<void> {
  const { pool } = run;
  for (const redis of pool.servers) await redis.call('ACL', 'SETUSER', 'new', 'on', 'nopass', '~*', '+@all', '-rename');
  const mistakes = [
    { PAXMESH_STORE: storeOf(pool.servers).replaceAll('//', '//new:x@') },
    { PAXMESH_CLUSTER_SECRET: 'the secret of another pool' },
    { PAXMESH_MACHINES: '' },
    { PAXMESH_STATE_BYTES_MAX: '1' },
  ];
  // Half of the faults only show when a node starts.
  const mistake = run.pick<Record<string, string>>(
    run.random.below(2) === 0 ? mistakes : [{ FAULT: 'halt' }, { FAULT: 'crash' }],
  );
  print(`  with ${inspect(mistake, { breakLength: Number.POSITIVE_INFINITY })}`);
  const holders = await Promise.all(pool.ids.map((id) => run.holderOf(id)));
  await run.end(
    pool.nodes.filter((each) => !holders.includes(each)),
    'stop',
  );
  const [bad, stops] = [[] as NodeProcess[], [] as Promise<void>[]];
  for (const old of holders) {
    const started = await pool.launch({ ...run.settings, ...mistake });
    bad.push(started);
    const isReady = await eventually('it is ready', () => started.isReady(), STALLED_MS).then(
      () => true,
      () => false,
    );
    if (!isReady) break;
    stops.push(run.end([old], 'stop'));
  }
  assert.ok(stops.length <= ('FAULT' in mistake ? 1 : 0), `a bad deploy has stopped ${stops.length} processes`);
  await Promise.all(stops);
  if (stops.length < holders.length) {
    await run.progress();
    run.mustHaveNoFailures('no write fails in a bad deploy');
  } else await pause(run.random.below(STALLED_MS));
  // Some platforms start the former version first, and others stop the new one first.
  if (run.random.below(2) === 0) await run.start(1);
  await Promise.all(bad.map((each) => each.stop()));
}

/** The new processes start seconds apart, and get requests before they're ready. */
async function restore(run: Run): Promise<void> {
  const { pool, first } = run;
  const { log } = await run.verify();
  const backup = `${totals.rounds}.backup`;
  await pool.command('backup', backup, '--url', run.pick(run.urls));
  await run.closeClients();
  await run.end(pool.nodes, run.pick(['stop', 'kill'] as const));
  for (const redis of pool.servers) await Promise.all([redis.call('FLUSHALL'), redis.call('FUNCTION', 'FLUSH')]);
  const [{ gid, instanceId }] = JSON.parse(await pool.command('restore', backup, '--json')).groups;
  run.first = instanceId;
  // This keeps the restored node from starting for ten seconds.
  if (run.random.below(2) === 0) await pool.onClaim('a', 'HSET', 'renewed-at', String(Date.now()), 'process', 'slow');
  run.startClients();
  for (const _ of pool.ids) {
    run.urls.push((await pool.launch(run.settings)).url);
    await pause(run.random.below(3000));
  }
  for (const each of pool.nodes) {
    await each.untilReady();
    assert.equal((await fetch(`${each.url}/v1/groups/main/instances?limit=1`)).headers.get('paxmesh-gid'), gid);
    const restored = await readLog(each, first + log.length - 1, first);
    assert.deepEqual(
      restored.map(({ values }) => values),
      log.map(({ values }) => values),
      `${each.id} has the restored log`,
    );
  }
}

/** An attacker without the secret repeatedly writes a forged or malformed address into a claim. */
async function forgeClaim(run: Run): Promise<void> {
  let connections = 0;
  const thief = createServer((_request, response) => response.end()).on('connection', () => connections++);
  const host = values.namespaces ? CLIENTS : '127.0.0.1';
  await once(thief.listen(0, host), 'listening');
  const url = `http://${host}:${(thief.address() as AddressInfo).port}`;
  const node = run.pick(run.pool.ids);
  const fields = run.pick([
    ['url', url],
    ['url', url, 'process', 'thief'],
    ['url', '10.0.0.7:7001', 'state', '?'],
  ]);
  const processes = run.pool.nodes;
  for (let count = 1 + run.random.below(20); count > 0; count--) {
    await run.pool.onClaim(node, 'HSET', 'renewed-at', String(Date.now()), ...fields);
    await pause(run.random.below(1500));
  }
  await run.holderOf(node);
  thief.close();
  assert.equal(connections, 0, 'no process connects to a forged address');
  assert.ok(
    processes.every(({ isRunning }) => isRunning),
    'no process ends',
  );
}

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
  const run = new Run(pool, seed, await pool.withMachine());
  // An old copy of a shared Redis loses acknowledged values.
  const possible = kinds.filter((kind) => servers > 1 || kind !== 'old copy');
  // These have the most variants.
  possible.push(...possible.filter((kind) => ['bad deploy', 'restore', 'forged claim'].includes(kind)));
  try {
    await run.refill();
    await useMachine(run.pick(pool.nodes));
    for (let round = 1; round <= ROUNDS_PER_POOL && isTimeLeft(); round++) {
      const kind = run.pick(possible);
      print(`seed ${seed}, ${nodes} nodes on ${servers} Redis, round ${round}: ${kind}`);
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      run.startClients();
      await run.progress();
      await FAULTS[kind]?.(run);
      await run.refill();
      await pool.untilReady();
      await run.progress();
      await run.verify();
      if (values['only-deploys']) run.mustHaveNoFailures('no write fails in a deploy');
      totals.rounds++;
    }
  } catch (error) {
    totals.violations++;
    print(`\nVIOLATION with seed ${seed}: ${inspect(error)}\n\nevidence: ${pool.directory}\n`);
  }
  await run.closeClients();
  totals.pools++;
  totals.processes += pool.launched;
  await pool.close(totals.violations > 0);
}
