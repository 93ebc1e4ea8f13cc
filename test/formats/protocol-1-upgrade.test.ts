// Upgrades servers with a machine from `defineMachine` from commit 260645b4, which converts its state to rows.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import type { GroupStatus } from '../../src/engine/views.js';
import { ProcessCluster } from '../cluster/cluster.js';
import { CLI, eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { poolOf, SECRET } from '../cluster/pool.js';
import { scratchDirectory } from '../scratch.js';
import { APP_ENV, call, command, eventsAt, OLD, protocolAt, run, shopAt, startOld, untilConverted } from './old-app.js';
import { runProgram, SAMPLE_ENV, startNodes, startRestored, untilSettled } from './sample-nodes.js';
import { machinesOf, unpackBackup } from './samples.js';

const YEAR_MS = 365 * 86_400_000;

/** Pays orders through the nodes in `targets`, without retries. Each sets a timer, so some are always pending. */
class Buyer {
  readonly paid: string[] = [];
  targets: readonly NodeProcess[];
  #isStopped = false;
  #last: Promise<unknown> = Promise.resolve();
  readonly #running: Promise<void>;

  constructor(targets: readonly NodeProcess[]) {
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

  stop(): void {
    this.#isStopped = true;
  }

  /** Asserts that each order, its event and its timer have happened once. */
  async verify(node: NodeProcess): Promise<void> {
    this.stop();
    await this.#running;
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

test('a rolling upgrade converts every group and fails no command, and the rules can be edited afterwards', async (t) => {
  const cluster = await startOld(t);
  const [a, b, c] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  // Each group is called on a server that has it. A request that's passed on fails if a busy machine stalls a node for a second.
  const hosts = Object.entries({ idle: b, 'on-a': a, 'on-b': b, 'on-c': c });
  for (const [name, host] of hosts) {
    await call(host, 'POST /v1/groups', { name, members: name === 'idle' ? undefined : [host.id] });
    await command(host, { type: 'pay', id: name, remindInMs: YEAR_MS }, name);
    await assert.rejects(command(host, { type: 'refund', id: name }, name), /command-rejected/);
  }
  const buyer = new Buyer(cluster.nodes);
  t.after(() => buyer.stop());
  const restart = async (node: NodeProcess, build: string): Promise<void> => {
    await buyer.use(cluster.others(node));
    await node.stop();
    run(node, build);
    await cluster.untilReady();
    await buyer.use(cluster.nodes);
  };
  await restart(a, CLI);
  await restart(b, CLI);

  // Until the switch, 260645b4 opens the checkpoints and the backups of upgraded nodes.
  await call(a, 'POST /v1/groups/main/master/transfer', { to: 'b' });
  await call(a, 'POST /v1/groups/main/checkpoints', {});
  const [backup, before] = [join(cluster.directory, 'backup'), buyer.paid.length];
  await runProgram(CLI, 'backup', backup, '--url', a.url);
  await restart(a, OLD);
  const restored = await startRestored(OLD, backup, APP_ENV.PAXMESH_MACHINES, Date.now());
  t.after(() => restored.close());
  assert.ok((await shopAt(restored.node('a'))).orders >= before);
  await restored.close();
  assert.equal(await protocolAt(a), 1);

  await restart(a, CLI);
  await restart(c, CLI);
  await untilConverted(a);
  await buyer.use(cluster.nodes);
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
});

test('the processes of a pool are upgraded one by one, and no command fails', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = { ...APP_ENV, PAXMESH_CLUSTER_SECRET: SECRET, PAXMESH_TIMEOUT_MS: '60000' };
  pool.program = [OLD, 'serve'];
  const old = await pool.start(3, settings);
  const buyer = new Buyer(old);
  t.after(() => buyer.stop());
  pool.program = [CLI, 'serve'];
  for (const process of old) {
    await pool.start(1, settings);
    await buyer.use(pool.nodes.filter((each) => each !== process));
    await process.stop();
    await buyer.use(pool.nodes);
  }
  const [first = assert.fail()] = pool.nodes;
  await untilConverted(first);
  await buyer.use(pool.nodes);
  await buyer.verify(first);
  assertNoDifference(pool);
});

test('a crash in the middle of the conversion loses nothing', async (t) => {
  const node = (await startOld(t, { nodes: 1 })).node('a');
  await command(node, { type: 'pay', id: 'one', remindInMs: YEAR_MS });
  await command(node, { type: 'fill', count: 10_000 });
  await call(node, 'PUT /v1/groups/main/kv/key', 1);
  await node.kill();
  run(node, CLI, { CRASH: 'yes' });
  assert.equal((await node.untilExit()).signal, 'SIGKILL');
  run(node, CLI);
  await node.untilReady();
  await command(node, { type: 'pay', id: 'two' });
  await untilConverted(node);
  assert.deepEqual(await shopAt(node), { orders: 10_003, refunded: 0, reminded: 0 });
  assert.deepEqual(await eventsAt(node, 'paid'), ['one', 'two']);
  assert.equal((await call<GroupStatus>(node, 'GET /v1/groups/main')).machineActivity['shop']?.timers, 1);
});

for (const group of ['main', 'other']) {
  test(`a class in the state of ${group} keeps the cluster in protocol 1, until a new version replaces it`, async (t) => {
    const node = (await startOld(t, { nodes: 1, env: { PAXMESH_GROUPS: 'main,other' } })).node('a');
    await command(node, { type: 'voucher' }, group);
    await node.stop();
    run(node, CLI, { PAXMESH_VERSION_PAUSE_MS: '0' });
    await node.untilReady();
    for (const each of ['main', 'other']) await command(node, { type: 'pay', id: 'one' }, each);
    assert.equal(await protocolAt(node), 1);
    const status = await runProgram(CLI, 'status', '--url', node.url);
    assert.match(status, /waits until all machines can be converted/);
    assert.match(
      status,
      new RegExp(`${group}: machine shop .*\n .*state.orders.get\\("gift"\\).voucher is .* Voucher.* migrate`),
    );

    await node.stop();
    run(node, CLI, { VERSION: '2' });
    await node.untilReady();
    await command(node, { type: 'look' }, group, { 'paxmesh-machine-version': '2' });
    await untilConverted(node);
    assert.equal((await shopAt(node, group)).orders, 2);
  });
}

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
  await untilSettled(node.url);
  assert.doesNotMatch(JSON.stringify(await eventsAt(node, 'rung')), /waits-in-log|fired/);
  // The command has other events, which must stay.
  assert.equal((await eventsAt(node, 'rung/bytes')).length, 4);
});
