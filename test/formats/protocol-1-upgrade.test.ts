// Upgrades servers with a machine from `defineMachine` from commit 260645b4, directly and through commit 5f8ffe5c.
// only in test:all
// needs: redis-server
// budget: 120 s
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import type { GroupStatus } from '../../src/engine/views.js';
import { ProcessCluster } from '../cluster/cluster.js';
import { CLI, eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { poolOf, readiness, SECRET } from '../cluster/pool.js';
import { RedisServer } from '../redis-server.js';
import { scratchDirectory } from '../scratch.js';
import { send } from './answers.js';
import { contentsOf, convertAsPrinted, inFiles, inRedis, refusalOf, shell, storeOf } from './converting.js';
import {
  APP_ENV,
  call,
  command,
  convert,
  eventsAt,
  OLD,
  PREVIOUS,
  protocolAt,
  run,
  shopAt,
  startOld,
  untilConverted,
} from './old-app.js';
import { runProgram, SAMPLE_ENV, startNodes } from './sample-nodes.js';
import { machinesOf, unpackBackup } from './samples.js';

const YEAR_MS = 365 * 86_400_000;

/** Pays orders through the nodes in `targets`, without retries. Each sets a timer, so some are always pending. */
class Buyer {
  readonly paid: string[];
  targets: readonly NodeProcess[];
  #isStopped = false;
  #last: Promise<unknown> = Promise.resolve();
  readonly #running: Promise<void>;

  constructor(targets: readonly NodeProcess[], paid: string[] = []) {
    this.paid = paid;
    this.targets = targets;
    this.#running = this.#run();
    this.#running.catch(() => undefined);
  }

  async #run(): Promise<void> {
    for (; !this.#isStopped; await pause(20)) {
      const id = `order-${this.paid.length}`;
      const node = this.targets[this.paid.length % this.targets.length] as NodeProcess;
      this.#last = command(node, { type: 'pay', id, remindInMs: 1500 });
      await this.#last;
      this.paid.push(id);
    }
  }

  /** Continues with these nodes, until each has had some orders. */
  async use(targets: readonly NodeProcess[]): Promise<void> {
    this.targets = targets;
    const count = this.paid.length + 3 * targets.length;
    await Promise.race([
      this.#running,
      eventually('orders are paid', () => this.#isStopped || this.paid.length > count),
    ]);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  /** Asserts that each order, its event and its timer have happened once. */
  async verify(node: NodeProcess): Promise<void> {
    await this.stop();
    const { length } = this.paid;
    await eventually('all timers have fired', async () => (await shopAt(node)).reminded >= length);
    assert.deepEqual(await shopAt(node), { orders: length, refunded: 0, reminded: length });
    assert.deepEqual(await eventsAt(node, 'paid'), this.paid);
    assert.deepEqual((await eventsAt(node, 'reminded')).toSorted(), this.paid.toSorted());
  }
}

function assertNoDifference({ nodes }: Pick<ProcessCluster, 'nodes'>): void {
  for (const { log } of nodes) assert.doesNotMatch(log, /state-differs|"halted"|machine-failed|checkpoint-failed/);
}

const NOT_IN_ROWS = /has the state of machine shop in protocol 1, and not in rows; /;

function useBuild({ nodes }: ProcessCluster, build: string): void {
  for (const node of nodes) node.program = [build, 'serve'];
}

/** Writes to three servers of protocol 1, of which one has a checkpoint, kills them, and converts their stores. */
async function convertServers(t: TestContext, storeFor: (old: string) => string, env = {}): Promise<void> {
  const cluster = await startOld(t, { env });
  const [a, b, c] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  // Each group is called on a server that has it. A request that's passed on fails if a busy machine stalls a node for a second.
  const hosts = Object.entries({ idle: b, 'on-c': c });
  for (const [name, host] of hosts) {
    await call(host, 'POST /v1/groups', { name, members: name === 'idle' ? undefined : [host.id] });
    await command(host, { type: 'pay', id: name, remindInMs: YEAR_MS }, name);
    await assert.rejects(command(host, { type: 'refund', id: name }, name), /command-rejected/);
  }
  const buyer = new Buyer(cluster.nodes);
  t.after(() => buyer.stop());
  await buyer.use(cluster.nodes);
  await call(a, 'POST /v1/groups/main/checkpoints', {});
  await buyer.use(cluster.nodes);
  await buyer.stop();
  await cluster.killAll();

  useBuild(cluster, CLI);
  assert.match(
    await convertAsPrinted(cluster, storeFor, { 'on-c': ['c'] }),
    /^ {2}machine {2}shop: \d+ rows and \d+ timers?$/m,
  );
  await buyer.verify(c);
  await cluster.killAll();
  for (const node of cluster.nodes) run(node, CLI, { EDIT: 'refunds' });
  await cluster.untilReady();
  await buyer.verify(b);
  for (const [name, host] of hosts) {
    assert.deepEqual(await shopAt(host, name), { orders: 1, refunded: 0, reminded: 0 });
    assert.equal((await call<GroupStatus>(host, `GET /v1/groups/${name}`)).machineActivity['shop']?.timers, 1);
    await command(host, { type: 'refund', id: name }, name);
    assert.deepEqual(await eventsAt(host, 'payouts', name), [name]);
  }
  assertNoDifference(cluster);
}

test('servers are converted in files with every group, and the rules can be edited afterwards', (t) =>
  convertServers(t, inFiles));

test('servers are converted in Redis', async (t) => {
  const redis = await RedisServer.start();
  t.after(() => redis.stop());
  await convertServers(t, inRedis, { PAXMESH_STORE: redis.url });
});

test('a pool is converted with the command that its process prints', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = { ...APP_ENV, PAXMESH_CLUSTER_SECRET: SECRET, PAXMESH_TIMEOUT_MS: '60000' };
  pool.program = [OLD, 'serve'];
  const old = await pool.start(3, settings);
  const buyer = new Buyer(old);
  t.after(() => buyer.stop());
  await buyer.use(old);
  await buyer.stop();
  await Promise.all(old.map((process) => process.stop()));
  const [first = assert.fail()] = old;
  run(first, CLI);
  let printed: RegExpExecArray | null = null;
  await eventually('the process prints the command', () => {
    printed = /paxmesh convert --node [^"]*--store '([^']+)'/.exec(first.log + first.stderr);
    return printed !== null;
  });
  await first.kill();
  const [line = '', stores = ''] = printed ?? [];
  assert.equal((await shell(line)).stderr, '');
  pool.program = [CLI, 'serve'];
  const [converted = assert.fail()] = await pool.start(3, { ...settings, PAXMESH_STORE: stores });
  await buyer.verify(converted);
});

test('a rolling upgrade from the previous release fails no command, and an empty node skips the old commands', async (t) => {
  const cluster = await startOld(t);
  const [a, b, c] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await command(a, { type: 'pay', id: 'order-0', remindInMs: 1500 });
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  for (const node of cluster.nodes) run(node, PREVIOUS, { PAXMESH_VERSION_PAUSE_MS: '0' });
  await cluster.untilReady();
  await untilConverted(a);
  const buyer = new Buyer(cluster.nodes, ['order-0']);
  t.after(() => buyer.stop());
  const restart = async (node: NodeProcess, build: string): Promise<void> => {
    await buyer.use(cluster.others(node));
    await node.stop();
    run(node, build);
    await cluster.untilReady();
    await buyer.use(cluster.nodes);
  };
  for (const node of [a, b]) await restart(node, CLI);
  await call(a, 'POST /v1/groups/main/master/transfer', { to: 'b' });
  await call(a, 'POST /v1/groups/main/checkpoints', {});
  await restart(a, PREVIOUS);
  assert.equal(await protocolAt(a), 2);
  for (const node of [a, c]) await restart(node, CLI);
  await eventually('the cluster has switched', async () => (await protocolAt(a)) === 3);
  await buyer.verify(c);
  assertNoDifference(cluster);

  await c.stop();
  await rm(join(cluster.directory, 'c'), { recursive: true });
  run(c, CLI, { EDIT: 'refuses' });
  await eventually('c has the state', async () => (await shopAt(c).catch(() => null))?.orders === buyer.paid.length);
  await buyer.verify(c);
});

test('a store that the previous release has left in the middle of its conversion is converted whole', async (t) => {
  const cluster = await startOld(t, { nodes: 1 });
  const node = cluster.node('a');
  await command(node, { type: 'pay', id: 'one', remindInMs: YEAR_MS });
  await command(node, { type: 'fill', count: 10_000 });
  await call(node, 'PUT /v1/groups/main/kv/key', 1);
  await node.kill();
  run(node, PREVIOUS, { CRASH: 'yes' });
  assert.equal((await node.untilExit()).signal, 'SIGKILL');
  const before = contentsOf(join(cluster.directory, 'a'));
  useBuild(cluster, CLI);
  assert.match(await refusalOf(node), new RegExp(`${NOT_IN_ROWS.source}run the previous release until`));
  const { stderr } = await convert(node, { PAXMESH_STATE_BYTES_MAX: '1100000' });
  assert.match(stderr, /the converted state needs \d MB, but .* room for 1 MB; raise PAXMESH_STATE_BYTES_MAX/);
  assert.equal((await convert(node)).stderr, '');
  assert.deepEqual(contentsOf(join(cluster.directory, 'a')), before);
  run(node, CLI);
  await node.untilReady();
  await command(node, { type: 'pay', id: 'two' });
  assert.deepEqual(await shopAt(node), { orders: 10_003, refunded: 0, reminded: 0 });
  assert.deepEqual(await eventsAt(node, 'paid'), ['one', 'two']);
  const { machines } = await call<{ machines: { rows: number; timers: number }[] }>(
    node,
    'GET /v1/groups/main/machines',
  );
  assert.deepEqual(
    machines.map(({ rows, timers }) => [rows, timers]),
    [[10_005, 1]],
  );
});

test('a conversion that the previous release has finished, but not saved in a checkpoint, keeps the later commands', async (t) => {
  const cluster = await startOld(t, { nodes: 1 });
  const node = cluster.node('a');
  await command(node, { type: 'pay', id: 'one', remindInMs: YEAR_MS });
  await node.stop();
  run(node, PREVIOUS);
  await node.untilReady();
  await untilConverted(node);
  await command(node, { type: 'pay', id: 'two' });
  await node.kill();
  await rm(join(cluster.directory, 'a', 'checkpoints'), { recursive: true });
  assert.equal((await convert(node)).stderr, '');
  run(node, CLI);
  await node.untilReady();
  assert.deepEqual(await shopAt(node), { orders: 2, refunded: 0, reminded: 0 });
  assert.deepEqual(await eventsAt(node, 'paid'), ['one', 'two']);
});

test('a class in a state is named, and a new version replaces it during the conversion', async (t) => {
  const node = (await startOld(t, { nodes: 1, env: { PAXMESH_GROUPS: 'main,other' } })).node('a');
  await command(node, { type: 'voucher' }, 'other');
  await node.stop();
  assert.match(
    (await convert(node)).stderr,
    /group other: .*state.orders.get\("gift"\).voucher is .* Voucher.* upgrade.migrate/,
  );
  assert.match(
    (await convert(node, { VERSION: '2' })).stdout,
    /shop: 3 rows and 0 timers; migrated to version 2, because/,
  );
  run(node, CLI, { VERSION: '2' });
  await node.untilReady();
  await command(node, { type: 'pay', id: 'one' }, 'other');
  assert.equal((await shopAt(node, 'other')).orders, 2);
});

test('stores without such machines open after a stop of all nodes, and can go back before that', async (t) => {
  const cluster = await startOld(t, { env: { PAXMESH_MACHINES: '' } });
  const [a, b] = cluster.nodes as [NodeProcess, NodeProcess];
  const { instanceId } = await call<{ instanceId: number }>(a, 'POST /v1/groups/main/proposals', { order: 17 });
  await a.stop();
  run(a, CLI);
  await eventually('a says what to do', async () => /too far apart/.test((await readiness(a)) + a.log));
  await call(b, 'PUT /v1/groups/main/kv/plan', 'gold');
  await a.stop();
  run(a, OLD);
  await a.untilReady();

  await Promise.all(cluster.nodes.map((node) => node.stop()));
  useBuild(cluster, CLI);
  await startNodes(cluster);
  await call(a, 'PUT /v1/groups/main/kv/seat', 1);
  assert.match(JSON.stringify(await call(a, 'GET /v1/groups/main/kv/plan')), /gold/);
  assert.match(JSON.stringify(await call(b, `GET /v1/groups/main/instances/${instanceId}`)), /"order":17/);
  assert.equal(await protocolAt(a), 2);
});

test('a conversion on two servers yields one cluster that accepts writes', async (t) => {
  const cluster = await startOld(t);
  const [a, b, c] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await command(a, { type: 'pay', id: 'one' });
  await Promise.all(cluster.nodes.map((node) => node.stop()));
  const from = cluster.nodes.map((node) => `--from ${storeOf(node)}`).join(' ');
  for (const node of [a, b]) {
    const line = `paxmesh convert --node ${node.id} ${from} --store ${inFiles(storeOf(node))}`;
    assert.equal((await shell(line, [], APP_ENV)).stderr, '');
  }
  const start = (node: NodeProcess) => run(node, CLI, { PAXMESH_STORE: inFiles(storeOf(node)) });
  const sell = async ({ url, id }: NodeProcess, timeoutMs: number) => {
    const line = `PUT /v1/groups/main/kv/seat?timeoutMs=${timeoutMs}`;
    return (await send(url, { line, body: id, headers: { 'if-none-match': '*' } })).status;
  };
  for (const node of [a, b]) {
    start(node);
    await eventually('it waits', async () => /waits until a majority of/.test(await readiness(node)));
    assert.equal(await sell(node, 200), 503);
  }
  start(c);
  await c.untilReady();
  await eventually('the seat is sold', async () => (await sell(c, 60_000)) < 300);
  assert.deepEqual((await Promise.all([sell(a, 2000), sell(b, 2000)])).sort(), [412, 503]);
});

test('a restore erases the events of a stream that still wait in a backup of protocol 1', async (t) => {
  const backup = await unpackBackup('protocol-1/files', join(scratchDirectory(), 'backup'));
  const cluster = await ProcessCluster.make({
    nodes: 1,
    env: { ...SAMPLE_ENV, PAXMESH_MACHINES: machinesOf('protocol-1') },
  });
  t.after(() => cluster.close());
  const node = cluster.node('a');
  const { PAXMESH_STORE: store = '', PAXMESH_MEMBERS: members = '' } = node.settings;
  await runProgram(
    CLI,
    'restore',
    backup,
    '--node',
    'a',
    '--store',
    store,
    '--members',
    members,
    '--erase-stream',
    'rung',
  );
  await startNodes(cluster);
  assert.doesNotMatch(JSON.stringify(await eventsAt(node, 'rung')), /waits-in-log|fired/);
  // The command has other events, which must stay.
  assert.equal((await eventsAt(node, 'rung/bytes')).length, 4);
});
