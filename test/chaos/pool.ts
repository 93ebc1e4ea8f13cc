import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import { SocketFollower } from '../cluster/followers.js';
import { Load } from '../cluster/load.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { OLD_COPY_REPORT, readiness, storeOf, TestPool, useMachine } from '../cluster/pool.js';
import { readLog, verify } from '../cluster/verify.js';
import { CLIENTS } from './machines.js';
import type { Options } from './options.js';
import { type Run, scenario } from './scenario.js';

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

export const pool = scenario({
  summary: 'replaces, kills and freezes the processes of a pool and their Redis servers',
  description: `Runs a pool with a process to spare, while clients write and follow the log. Processes are replaced, killed, frozen and doubled,
and each new one has a new address. Bad deploys are rolled back, backups are restored, claims are forged, and Redis servers are killed
or come back with an old copy. In namespaces, holders are also cut off from the other processes. After each round, all processes must
show the same log, with every acknowledged value in it exactly once, and the follower must have got that. The pools take turns: three
Redis servers, one that is listed three times, and a single node.`,
  defaults: { seed: 1, minutes: 10, thinkMs: 10, namespaces: false, onlyDeploys: false },
  async run(options, run) {
    const kinds = options.onlyDeploys
      ? ['deploy']
      : Object.keys(FAULTS).filter((kind) => options.namespaces || kind !== 'cut');
    run.expectFaults(kinds);
    await run.eachSeed((seed) => runPool(run, { ...options, seed }, kinds));
  },
});

type PoolOptions = Pick<Options, 'seed' | 'thinkMs' | 'namespaces' | 'onlyDeploys'>;

async function runPool(run: Run, options: PoolOptions, kinds: readonly string[]): Promise<void> {
  const [nodes, servers] = SHAPES[options.seed % SHAPES.length] ?? SHAPES[0];
  print(`a pool of ${nodes} on ${servers} Redis`);
  const pool = await TestPool.make(nodes, { servers, hasNamespaces: options.namespaces });
  run.use({ directories: [pool.directory], close: (keepsLogs) => pool.close(keepsLogs) });
  const trial = new Trial(run, pool, options, await pool.withMachine());
  run.use({
    directories: [],
    async close() {
      await trial.closeClients();
      run.count({ pools: 1, processes: pool.launched });
    },
  });
  // An old copy of a shared Redis loses acknowledged values.
  const possible = kinds.filter((kind) => servers > 1 || kind !== 'old copy');
  // These have the most variants.
  possible.push(...possible.filter((kind) => ['bad deploy', 'restore', 'forged claim'].includes(kind)));
  await trial.refill();
  await useMachine(trial.pick(pool.nodes));
  for (const _ of run.rounds(ROUNDS_PER_POOL)) {
    const kind = trial.pick(possible);
    run.fault(kind);
    trial.startClients();
    await trial.progress();
    await FAULTS[kind]?.(trial);
    await trial.refill();
    await pool.untilReady();
    await trial.progress();
    await trial.verify();
    if (options.onlyDeploys) trial.mustHaveNoFailures('no write fails in a deploy');
  }
}

/** One pool with its clients. */
class Trial {
  /** The addresses behind the load balancer. */
  readonly urls: string[] = [];
  readonly pool: TestPool;
  readonly options: PoolOptions;
  readonly random: Random;
  readonly settings: Readonly<Record<string, string>>;
  /** The clients of this round, and all since the last restore. */
  current: readonly Load[] = [];
  loads: Load[] = [];
  /** The first instance since the last restore. */
  first = 0;
  readonly #run: Run;
  #follower: SocketFollower | null = null;

  constructor(run: Run, pool: TestPool, options: PoolOptions, settings: Readonly<Record<string, string>>) {
    this.pool = pool;
    this.#run = run;
    this.options = options;
    this.random = new Random(options.seed);
    this.settings = settings;
  }

  startClients(): void {
    const { urls } = this;
    const options = { urls, clients: 2, rotates: true, thinkMs: this.options.thinkMs, timeoutMs: TIMEOUT_MS };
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
    for (const { outcome } of this.loads.flatMap(({ calls }) => calls))
      this.#run.count({ [outcome.type === 'none' ? 'refused' : outcome.type]: 1 });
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

const FAULTS: Readonly<Record<string, (trial: Trial) => Promise<void>>> = {
  async deploy(trial) {
    for (const old of trial.pool.nodes) {
      await trial.start(1);
      await trial.end([old], 'stop');
    }
  },
  async 'replacement of all'(trial) {
    const old = trial.pool.nodes;
    await trial.start(old.length);
    await trial.end(old, 'stop');
  },
  'stop of all': (trial) => trial.end(trial.pool.nodes, 'stop'),
  'kill of all': (trial) => trial.end(trial.pool.nodes, 'kill'),
  kill: (trial) => trial.end([...new Set([trial.pick(trial.pool.nodes), trial.pick(trial.pool.nodes)])], 'kill'),
  async freeze(trial) {
    const frozen = await trial.holderOf(trial.pick(trial.pool.ids));
    await frozen.freeze();
    await pause(trial.random.below(FREEZE_MS_MAX));
    frozen.thaw();
  },
  /** As if the clock of Redis had jumped: the holder wakes up while another process opens its store. */
  async double(trial) {
    const node = trial.pick(trial.pool.ids);
    const holder = await trial.holderOf(node);
    await holder.freeze();
    await trial.pool.onClaim(node, 'HSET', 'renewed-at', '0');
    await pause(trial.random.below(1000));
    holder.thaw();
  },
  async 'Redis kill'(trial) {
    const redis = trial.pick(trial.pool.servers);
    await redis.kill();
    await pause(trial.random.below(FREEZE_MS_MAX));
    await trial.pool.restart(redis);
  },
  'bad deploy': deployAndRollBack,
  restore,
  'forged claim': forgeClaim,
  async 'old copy'(trial) {
    const { pool } = trial;
    const node = trial.pick(pool.ids);
    const useCopy = await pool.copy(pool.servers[pool.ids.indexOf(node)] ?? assert.fail());
    await trial.end([await trial.holderOf(node)], 'stop');
    await pool.untilReady();
    await useCopy();
    await eventually(`${node} stops voting`, async () => OLD_COPY_REPORT.test(await readiness(trial.pick(pool.nodes))));
    // The copy has the claim of the stopped process. Until another one has replaced that, a new process could get the node itself.
    await trial.holderOf(node);
    // A new process must not wait for a node that needs an operator.
    await trial.start(1);
    await trial.progress();
    await pool.deleteKeys(node);
  },
  async cut(trial) {
    const node = trial.pick(trial.pool.ids);
    const holder = await trial.holderOf(node);
    trial.pool.cutOff(holder);
    // A single node needs no other process.
    if (trial.pool.ids.length === 1) await pause(trial.random.below(FREEZE_MS_MAX));
    else await eventually(`another process has ${node}`, async () => (await trial.holderOf(node)) !== holder);
    await trial.end([holder], 'kill');
    trial.pool.heal();
  },
};

/** Replaces one process at a time, as a platform does, until a new one isn't ready. */
async function deployAndRollBack(trial: Trial): Promise<void> {
  const { pool } = trial;
  for (const redis of pool.servers) await redis.call('ACL', 'SETUSER', 'new', 'on', 'nopass', '~*', '+@all', '-rename');
  const mistakes = [
    { PAXMESH_STORE: storeOf(pool.servers).replaceAll('//', '//new:x@') },
    { PAXMESH_CLUSTER_SECRET: 'the secret of another pool' },
    { PAXMESH_MACHINES: '' },
    { PAXMESH_STATE_BYTES_MAX: '1' },
  ];
  // Half of the faults only show when a node starts.
  const mistake = trial.pick<Record<string, string>>(
    trial.random.below(2) === 0 ? mistakes : [{ FAULT: 'halt' }, { FAULT: 'crash' }],
  );
  print(`  with ${inspect(mistake, { breakLength: Number.POSITIVE_INFINITY })}`);
  const holders = await Promise.all(pool.ids.map((id) => trial.holderOf(id)));
  await trial.end(
    pool.nodes.filter((each) => !holders.includes(each)),
    'stop',
  );
  const [bad, stops] = [[] as NodeProcess[], [] as Promise<void>[]];
  for (const old of holders) {
    const started = await pool.launch({ ...trial.settings, ...mistake });
    bad.push(started);
    const isReady = await eventually('it is ready', () => started.isReady(), STALLED_MS).then(
      () => true,
      () => false,
    );
    if (!isReady) break;
    stops.push(trial.end([old], 'stop'));
  }
  assert.ok(stops.length <= ('FAULT' in mistake ? 1 : 0), `a bad deploy has stopped ${stops.length} processes`);
  await Promise.all(stops);
  if (stops.length < holders.length) {
    await trial.progress();
    trial.mustHaveNoFailures('no write fails in a bad deploy');
  } else await pause(trial.random.below(STALLED_MS));
  // Some platforms start the former version first, and others stop the new one first.
  if (trial.random.below(2) === 0) await trial.start(1);
  await Promise.all(bad.map((each) => each.stop()));
}

/** The new processes start seconds apart, and get requests before they're ready. */
async function restore(trial: Trial): Promise<void> {
  const { pool, first } = trial;
  const { log } = await trial.verify();
  const backup = `${pool.launched}.backup`;
  await pool.command('backup', backup, '--url', trial.pick(trial.urls));
  await trial.closeClients();
  await trial.end(pool.nodes, trial.pick(['stop', 'kill'] as const));
  for (const redis of pool.servers) await Promise.all([redis.call('FLUSHALL'), redis.call('FUNCTION', 'FLUSH')]);
  const [{ gid, instanceId }] = JSON.parse(await pool.command('restore', backup, '--json')).groups;
  trial.first = instanceId;
  // This keeps the restored node from starting for ten seconds.
  if (trial.random.below(2) === 0) await pool.onClaim('a', 'HSET', 'renewed-at', String(Date.now()), 'process', 'slow');
  trial.startClients();
  for (const _ of pool.ids) {
    trial.urls.push((await pool.launch(trial.settings)).url);
    await pause(trial.random.below(3000));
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
async function forgeClaim(trial: Trial): Promise<void> {
  let connections = 0;
  const thief = createServer((_request, response) => response.end()).on('connection', () => connections++);
  const host = trial.options.namespaces ? CLIENTS : '127.0.0.1';
  await once(thief.listen(0, host), 'listening');
  const url = `http://${host}:${(thief.address() as AddressInfo).port}`;
  const node = trial.pick(trial.pool.ids);
  const fields = trial.pick([
    ['url', url],
    ['url', url, 'process', 'thief'],
    ['url', '10.0.0.7:7001', 'state', '?'],
  ]);
  const processes = trial.pool.nodes;
  for (let count = 1 + trial.random.below(20); count > 0; count--) {
    await trial.pool.onClaim(node, 'HSET', 'renewed-at', String(Date.now()), ...fields);
    await pause(trial.random.below(1500));
  }
  await trial.holderOf(node);
  thief.close();
  assert.equal(connections, 0, 'no process connects to a forged address');
  assert.ok(
    processes.every(({ isRunning }) => isRunning),
    'no process ends',
  );
}
