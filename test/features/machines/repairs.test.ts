// Repairs and drops in a cluster: without the code, and across deploys and restores.
import assert from 'node:assert/strict';
import { type AnyMachine, defineMachine } from 'paxmesh';
import { ProcessCluster } from '../../cluster/cluster.js';
import { NodeProcess } from '../../cluster/node-process.js';
import { inWorld } from '../../world/tests.js';
import { Admin } from './admin.js';

const { simulation, test } = inWorld();

type Users = Map<string, { name: string }>;

function users(hasEmails: boolean): AnyMachine {
  return defineMachine({
    name: 'users',
    initial: (): { byId: Users; byEmail?: Users } => ({ byId: new Map(), ...(hasEmails && { byEmail: new Map() }) }),
    apply({ byId, byEmail }, count: number, { setTimer }) {
      for (let at = 0; at < count; at++) {
        const [id, user] = [`u${byId.size}`, { name: 'ada' }];
        byId.set(id, user);
        byEmail?.set(`${id}@example.com`, user);
      }
      setTimer('later', 86_400_000, 0);
    },
    query: ({ byId, byEmail }) => [byId.size, byId.get('u0')?.name ?? null, byEmail?.size ?? null],
  });
}

/** Node c never has any code. */
function inCluster(name: string, check: (cluster: ProcessCluster, deploy: Deploy) => Promise<void>): void {
  test(name, async () => {
    const apps = new Map<string, readonly AnyMachine[]>([['c', []]]);
    simulation.nodes.definitionsFor = (id) => apps.get(id) ?? [users(true)];
    const cluster = await ProcessCluster.start();
    try {
      await check(cluster, async (app, ids = 'ab') => {
        for (const node of [...ids].map((id) => cluster.node(id))) {
          apps.set(node.id, app);
          await node.kill();
          node.start();
          await node.untilReady();
        }
      });
      assert.deepEqual(simulation.nodes.differences, []);
    } finally {
      await cluster.close();
    }
  });
}

type Deploy = (app: readonly AnyMachine[], ids?: string) => Promise<void>;

const adminOf = (cluster: ProcessCluster, id: string): Admin => new Admin(cluster.node(id).url, 'users');

inCluster(
  'a node without the code repairs and drops, and that survives restarts and a restore',
  async (cluster, deploy) => {
    const admin = adminOf(cluster, 'c');
    await admin.propose(2500);
    await admin.send('POST /master/transfer', {}, '{"to":"c"}').catch(({ code }) => assert.equal(code, 'no-change'));
    assert.deepEqual((await admin.listed()).withoutCode, ['c']);
    const [{ value } = assert.fail()] = await admin.all('rows', { field: 'byEmail', key: 'u0@example.com' });
    await admin.put('byEmail', 'u0@example.com', JSON.stringify({ ...Object(value), v: { name: 'fixed' } }));
    await admin.delete('byId', 'u1');
    assert.deepEqual(await admin.query(), [2499, 'fixed', 2500]);

    await deploy([users(false)], 'a');
    await cluster.node('b').kill();
    await assert.rejects(admin.drop('byEmail'), /the code on b still declares the field byEmail/);
    await deploy([users(false)], 'b');
    await assert.rejects(admin.drop('byEmail', 'users'), /add \?confirm=byEmail/);
    await admin.drop('byEmail');
    await assert.rejects(admin.drop('byEmail'), { code: 'key-not-found' });
    await admin.put('byId', null, JSON.stringify({ $: 'Map', v: [['u0', { $: 'shared', id: Object(value).id }]] }));
    // These are the field, its entry and the shared object.
    assert.equal((await admin.listed()).rows, 3);

    await admin.send('POST /checkpoints');
    await deploy([], 'c');
    await deploy([users(true)]);
    await admin.propose(0);
    assert.deepEqual(await admin.query(), [1, 'fixed', 0]);

    const backup = await (await fetch(`${cluster.node('c').url}/v1/backup`)).arrayBuffer();
    const { listen, url } = await simulation.network.allocate();
    const settings = { PAXMESH_LISTEN: listen, PAXMESH_MEMBERS: `z=${url}`, PAXMESH_STORE: 'embedded:restored' };
    const restored = new NodeProcess('z', 0, cluster.directory, settings);
    await simulation.nodes.restore(restored, new Uint8Array(backup));
    cluster.nodes.push(restored);
    restored.start();
    await restored.untilReady();
    assert.deepEqual(await adminOf(cluster, 'z').query(), [1, 'fixed', 0]);
  },
);

inCluster('a dropped machine loses its rows and timers, and a later deploy starts it anew', async (cluster, deploy) => {
  const admin = adminOf(cluster, 'a');
  await assert.rejects(admin.all('rows'), /no rows until its first command/);
  await admin.propose(100);
  const stateBytes = async () => Object(await (await fetch(`${cluster.node('a').url}/v1/node`)).json()).state.bytes;
  await deploy([], 'a');
  await assert.rejects(admin.drop(), /the code on b still declares machine users/);
  await deploy([], 'b');
  const [before, { bytes, timers }] = [await stateBytes(), await admin.listed()];
  assert.equal(timers, 1);
  await admin.drop();
  assert.ok(before - (await stateBytes()) >= bytes, 'its memory is free');
  assert.deepEqual(await admin.send('GET /machines'), { machines: [] });
  await assert.rejects(admin.drop(), { code: 'unknown-machine' });
  const { items } = await admin.send('GET /instances', { from: 0, machines: 'users' });
  assert.equal(
    items.flatMap(({ values }: { values: unknown[] }) => values).length,
    1,
    'its command is still in the log',
  );
  await admin.send('POST /checkpoints');
  await deploy([users(true)]);
  assert.deepEqual([await admin.query(), (await admin.listed()).timers], [[0, null, 0], 0]);
  await admin.propose(1);
  for (const id of 'abc') assert.equal((await adminOf(cluster, id).all('rows', { field: 'byId' })).length, 1);
});
