// A deploy edits a machine's rules without a new version, so replaying the log would give it another past.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planRecovery } from '../../../src/engine/offline/recover-group.js';
import { readLines, writeLines } from '../../../src/state/format/json-lines.js';
import { jsonDraft, type StateMachine } from '../../../src/state/state-machine.js';
import { type ClusterOptions, VirtualCluster } from '../../virtual-cluster/cluster.js';

const NEW_VERSION = /replaying the log has given machine shop .*deploy the former code again.*as a new version/;
const MEGABYTE = 1024 * 1024;

interface Rules {
  /** Larger payments are rejected. */
  readonly limit?: number;
  /** Changes the state, but no answer. */
  readonly fee?: number;
  /** Changes the result, but not the state. */
  readonly currency?: string;
  readonly members?: Partial<StateMachine>;
}

function shop({ limit = 10, fee = 0, currency = 'EUR', members }: Rules): StateMachine {
  let total = 0;
  return {
    name: 'shop',
    apply({ bytes }) {
      const amount = Number(String(bytes));
      if (amount > limit) return { rejected: `the limit is ${limit}` };
      total += amount + fee;
      return { result: { paid: [amount, currency] } };
    },
    query: () => total,
    digest: () => total,
    snapshot: () => writeLines([total]),
    async restore(chunks) {
      let read = 0;
      for await (const line of readLines<number>(chunks)) read = line;
      return () => {
        total = read;
      };
    },
    ...members,
  };
}

async function start(options: ClusterOptions = {}, first: Rules = {}) {
  const rules = new Map<string, Rules>();
  const cluster = await VirtualCluster.start({
    nodes: ['a'],
    machines: (id) => [shop(rules.get(id) ?? first)],
    ...options,
  });
  const halted = (id = 'a') => cluster.group(id).status().halted;
  return {
    cluster,
    halted,
    async pay(...amounts: readonly number[]): Promise<void> {
      for (const amount of amounts)
        await cluster.answers([cluster.group('a').proposals.submit({ machine: 'shop', ...jsonDraft(amount) })]);
      await cluster.run(7000);
    },
    /** Kills the node, and starts it with these rules. */
    async deploy(next: Rules, id = 'a'): Promise<void> {
      cluster.kill(id);
      rules.set(id, next);
      await cluster.startNode(id);
      await cluster.run(3000);
    },
    total: async (id = 'a') => (await cluster.result(cluster.group(id).machines.query('shop', null))).answer,
    checkpoint: () => cluster.result(cluster.group('a').checkpoints.take()),
    stop: () => cluster.result(cluster.node('a').drain(5000)),
  };
}

/** Leaves the store as a build would that only wrote the variable `stopped`. */
async function stopAsEarlierBuild(cluster: VirtualCluster, changes: object = {}): Promise<void> {
  const { applied, metadata, snapshots } = cluster.node('a').main.replicated;
  const digests = snapshots.digests().filter(({ name }) => name === 'shop');
  const stopped = { version: applied, checksum: metadata.checksum, digests, ...changes };
  cluster.node('a').main.remember('stopped', stopped);
  for (const name of ['answers', 'digests']) cluster.node('a').main.remember(name, { version: -1, instance: -1 });
  await cluster.run(100);
}

async function recover(cluster: VirtualCluster): Promise<void> {
  const store = cluster.storeOf('a');
  const { identity } = await store.open();
  const options = { self: 'a', storeId: identity, url: null, newGid: 'another', atMs: 0, isCopy: true };
  await store.commit([{ group: 'main', writes: (await planRecovery(store, 'main', options))?.writes ?? [] }]);
  await store.close();
}

test('an edit that revives a refused command halts the group after a crash, until the former code is back', async () => {
  const { cluster, deploy, halted, pay, total } = await start({ nodes: ['a', 'b', 'c'] });
  await pay(1, 20, 2);
  for (const id of cluster.ids) cluster.kill(id);
  // The second start shows that the first has recorded nothing of the rewritten past.
  for (const id of [...cluster.ids, ...cluster.ids]) {
    await deploy({ limit: 20 }, id);
    assert.match(String(halted(id)), NEW_VERSION);
  }

  const group = cluster.group('a');
  const refused = await cluster.answers<unknown>([
    (async () => group.machines.query('shop', null, { read: 'local' }))(),
    (async () => group.proposals.submit({ machine: 'shop', ...jsonDraft(1) }))(),
    group.checkpoints.take(),
    cluster.node('a').backup(),
  ]);
  assert.deepEqual(
    refused.map((answer) => answer.status === 'rejected' && answer.reason.code),
    ['halted', 'halted', 'halted', 'halted'],
  );

  for (const id of cluster.ids) await deploy({}, id);
  for (const id of cluster.ids) assert.equal(await total(id), 3);
});

test('commands are recorded without a flush of their own', async () => {
  let flushes = 0;
  const saveMs = () => Math.min(++flushes, 1);
  const { cluster, deploy, halted } = await start({ saveMs });
  const flushesFor = async (machine: string): Promise<number> => {
    const before = flushes;
    for (const amount of [1, 20, 2, 3]) {
      await cluster.answers([cluster.group('a').proposals.submit({ machine, ...jsonDraft(amount) })]);
      await cluster.run(1000);
    }
    return flushes - before;
  };
  await flushesFor('log');
  assert.equal(await flushesFor('log'), await flushesFor('shop'));
  await deploy({ limit: 20 });
  assert.match(String(halted()), NEW_VERSION);
});

test('an edit that only changes a result halts the group', async () => {
  const { deploy, halted, pay } = await start();
  await pay(1);
  await deploy({ currency: 'USD' });
  assert.match(String(halted()), NEW_VERSION);
});

test('an edit that only changes the state halts the group after a clean stop', async () => {
  const { deploy, halted, pay, stop } = await start();
  await pay(1);
  await stop();
  await deploy({ fee: 1 });
  assert.match(String(halted()), NEW_VERSION);
});

test('an edit that only changes the state halts the group after a crash, once it has had 64 instances', async () => {
  const { deploy, halted, pay } = await start();
  await pay(...Array(64).fill(1));
  await deploy({ fee: 1 });
  assert.match(String(halted()), NEW_VERSION);
});

test('a node whose state alone differs after a crash serves nothing until it has copied a peer', async () => {
  const { cluster, deploy, halted, pay, total } = await start({ nodes: ['a', 'b', 'c'] });
  await pay(...Array(64).fill(1));
  for (const id of cluster.ids) cluster.kill(id);
  for (const id of cluster.ids) await deploy({ fee: 1 }, id);
  await cluster.run(30_000);
  for (const id of cluster.ids) assert.match(String(halted(id)), /if its rules were edited, deploy the former code/);

  for (const id of ['a', 'b']) await deploy({}, id);
  await cluster.until('c is repaired', () => halted('c') === null);
  for (const id of cluster.ids) assert.equal(await total(id), 64);
});

test('a node halts instead of copying a peer if its answers differ too, or it had stopped cleanly', async () => {
  const { cluster, deploy, halted, pay } = await start({ nodes: ['a', 'b', 'c'] });
  await pay(20, ...Array(64).fill(1));
  await deploy({ limit: 20 }, 'b');
  assert.match(String(halted('b')), NEW_VERSION);
  await cluster.result(cluster.node('c').drain(5000));
  await deploy({ fee: 1 }, 'c');
  assert.match(String(halted('c')), NEW_VERSION);
});

test('a new version whose rule does not wait for the switch halts the group', async () => {
  const { deploy, halted, pay } = await start();
  await pay(20);
  await deploy({ limit: 20, members: { version: 2 } });
  assert.match(String(halted()), NEW_VERSION);
});

test('only the commands after the checkpoint are compared', async () => {
  const { checkpoint, deploy, halted, pay, stop, total } = await start();
  await pay(20, 1);
  await checkpoint();
  await pay(2, 30);
  await deploy({ limit: 20 });
  assert.equal(await total(), 3);
  await deploy({ limit: 30 });
  assert.match(String(halted()), NEW_VERSION);

  await deploy({ limit: 20 });
  await checkpoint();
  await stop();
  await deploy({ limit: 30, fee: 1 });
  assert.equal(await total(), 3);
});

test('a machine whose first command follows a checkpoint is compared', async () => {
  const { checkpoint, deploy, halted, pay } = await start();
  await checkpoint();
  await pay(20);
  await deploy({ limit: 20 });
  assert.match(String(halted()), NEW_VERSION);
});

test('commands that a node has applied while it caught up are compared', async () => {
  const { cluster, deploy, halted, pay } = await start({ nodes: ['a', 'b', 'c'] });
  const [id = ''] = cluster.others.filter((each) => each !== 'a');
  cluster.kill(id);
  await pay(...Array(20).fill(1), 20);
  await deploy({}, id);
  await deploy({ limit: 20 }, id);
  assert.match(String(halted(id)), NEW_VERSION);
});

test('another wording of a rejection, a first digest, and a new version with another digest are no change', async () => {
  const { deploy, pay, stop, total } = await start({}, { members: { digest: () => null } });
  await pay(1, 20);
  for (const rules of [{ limit: 11 }, { members: { version: 2, digest: () => 7 } }]) {
    await stop();
    await deploy(rules);
    assert.equal(await total(), 1);
  }
});

test('a machine that skips commands because its database has them is not compared', async () => {
  const { cluster, deploy, halted, pay, stop } = await start();
  await pay(1, 20);
  await stop();
  const { applied } = cluster.node('a').main.replicated;
  await deploy({ members: { checkpointInstance: () => applied, commit: () => {} } });
  assert.equal(halted(), null);
});

test('a node that the majority has overruled is repaired, even if it restarts with the right code first', async () => {
  const { cluster, deploy, halted, pay, total } = await start({ nodes: ['a', 'b', 'c'] });
  await deploy({ limit: 20 }, 'c');
  cluster.isLost = ({ message }) => message.type === 'checkpoint-offer';
  await pay(20, ...Array(64).fill(1));
  await cluster.until('c is overruled', () => halted('c') !== null);
  await cluster.run(100);
  cluster.isLost = () => false;
  for (let starts = 0; starts < 2; starts++) {
    await deploy({}, 'c');
    assert.equal(await total('c'), 64);
  }
});

test('a restart fixes an overruled node whose machine has no snapshots', async () => {
  const members = { snapshot: undefined, restore: undefined } as object;
  const { cluster, deploy, halted, pay, total } = await start({ nodes: ['a', 'b', 'c'] }, { members });
  await deploy({ limit: 20, members }, 'c');
  await pay(20, ...Array(64).fill(1));
  await cluster.until('c is overruled', () => halted('c') !== null);
  await pay(1);
  await deploy({ members }, 'c');
  assert.equal(await total('c'), 65);
});

test('allowChangedReplay accepts the new past, and is not needed for the next start', async () => {
  const allowChangedReplay: string[] = [];
  const { cluster, deploy, pay, stop, total } = await start({ allowChangedReplay });
  await pay(1, 20);
  await stopAsEarlierBuild(cluster);
  await pay(2);
  await stop();
  allowChangedReplay.push('shop');
  await deploy({ limit: 20 });
  assert.ok(cluster.events.some(({ name, fields }) => name === 'state-differs' && fields['machines'] === 'shop'));
  allowChangedReplay.pop();
  await deploy({ limit: 20 });
  assert.equal(await total(), 23);
});

test('nothing is recorded for a group without commands, or on a full disk', async () => {
  const { cluster, deploy, pay, total } = await start({}, { members: { addsState: () => false } });
  const record = () => cluster.disk('a').variables.get('answers');
  await cluster.run(120_000);
  assert.equal(record(), undefined);
  await pay(1);
  const first = record();
  await cluster.run(120_000);
  cluster.setSpace('a', { total: 1000 * MEGABYTE, free: MEGABYTE });
  await pay(2);
  assert.equal(record(), first);
  await deploy({});
  assert.equal(await total(), 3);
});

test('records of instances that a recovery has cut off do not halt the group', async () => {
  const { cluster, deploy, halted, pay, total } = await start();
  await pay(1);
  const { applied } = cluster.node('a').main.replicated;
  await stopAsEarlierBuild(cluster, { version: applied + 3, checksum: 7 });
  cluster
    .node('a')
    .main.remember('answers', { version: -1, instance: applied + 1, chain: 7, sums: { shop: [applied, 7] } });
  await cluster.run(100);
  cluster.kill('a');
  await recover(cluster);
  await deploy({});
  await pay(2, 3, 20);
  await deploy({});
  assert.equal(await total(), 6);
  await deploy({ limit: 20 });
  assert.match(String(halted()), NEW_VERSION);
});
