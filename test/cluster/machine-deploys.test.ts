// Deploys and rolls back an app with machines from `defineMachine`, while every node gets requests that only some have the code for.
// only in test:all
import assert from 'node:assert/strict';
import { mock } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';
import type { GroupStatus } from '../../src/engine/views.js';
import { SimulatedSocket } from '../world/sockets.js';
import { inWorld } from '../world/tests.js';
import { ProcessCluster } from './cluster.js';
import { machinesOf } from './deployed-app.js';
import { call, propose, read, Users } from './deployed-app-users.js';
import { eventually, type NodeProcess } from './node-process.js';

const { simulation, test } = inWorld();
/** By node. A node that's missing has the old release. */
let releases: Record<string, string> = {};
simulation.nodes.definitionsFor = (id) => machinesOf(releases[id]);

/** With a `delayMs` of 0, the links keep the world's own short delays. */
async function clusterOf(first: typeof releases, delayMs = 0): Promise<ProcessCluster & AsyncDisposable> {
  releases = first;
  const delay = delayMs === 0 ? null : mock.getter(SimulatedSocket.prototype, 'delayMs', () => delayMs);
  const cluster = await ProcessCluster.start();
  return Object.assign(cluster, { [Symbol.asyncDispose]: () => cluster.close().finally(() => delay?.mock.restore()) });
}

async function deploy(node: NodeProcess, release: string): Promise<void> {
  await node.stop();
  releases[node.id] = release;
  node.start();
  await node.untilReady();
}

for (const delayMs of [0, 40]) {
  test(`a deploy and its rollback fail no request at any node, with ${delayMs} ms on each link`, async () => {
    await using cluster = await clusterOf({}, delayMs);
    const [users, { nodes }] = [new Users(), cluster];
    await users.useOld(nodes);
    for (const node of nodes) {
      await deploy(node, 'new');
      await users.useNew(nodes);
    }
    for (const node of nodes) {
      await users.useNew(nodes);
      await deploy(node, 'old');
    }
    await users.useOld(nodes);
    await assert.rejects(read(cluster.node('a'), 'likes', null), /unknown-machine/);
    await deploy(cluster.node('b'), 'new');
    await users.useNew(nodes);
    for (const { log } of nodes) assert.doesNotMatch(log, /state-differs|"halted"/);
  });
}

test('a node without a machine serves watches of it and its commands, even before the first one', async () => {
  await using cluster = await clusterOf({ c: 'new' });
  await using client = new Paxmesh({ urls: [cluster.node('a').url] });
  const likes = client.machine('likes');
  const [answers, commands] = [likes.watch(), likes.follow({ from: 0 })];
  const first = commands.next();
  assert.equal((await answers.next()).value, 0);
  await likes.propose({ by: 'ada' });
  assert.equal((await answers.next()).value, 1);
  assert.match(JSON.stringify((await first).value), /"by":"ada"/);
});

test('a group keeps a voter with the code of its machine, until the app has dropped that', async () => {
  await using cluster = await clusterOf({ c: 'new' });
  const [a, c] = [cluster.node('a'), cluster.node('c')];
  const move = (members: readonly string[] | number) => call(c, 'PATCH /tenant', { members });
  const untilOn = (...ids: readonly string[]) =>
    eventually(`the group is on ${ids}`, async () => {
      const { members } = await call<GroupStatus>(a, 'GET /tenant');
      return String(members.map(({ id, role }) => `${id} ${role}`).sort()) === String(ids.map((id) => `${id} voter`));
    });
  await call(c, 'POST ', { name: 'tenant', members: ['c'] });
  await propose(c, 'likes', {}, 'tenant');
  await assert.rejects(move(['a', 'b']), /version 1 of the machine likes, which none of a, b has/);
  await move(['a', 'b', 'c']);
  await untilOn('a', 'b', 'c');
  assert.equal(await propose(a, 'likes', {}, 'tenant'), 2);
  await move(1);
  await untilOn('c');
  await deploy(c, 'old');
  await move(['a']);
  await untilOn('a');
  await deploy(a, 'new');
  assert.equal(await propose(c, 'likes', {}, 'tenant'), 3);
});
