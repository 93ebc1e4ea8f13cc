// Nodes that join become standbys, and take the slots of voters that stop, die or lose their disks.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../src/core/ids.js';
import { DRAIN_MS_MAX, HANDOVER_MS_MAX } from '../../../src/http/limits.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

const GONE_MS = 2000;
const VALUE = { machine: 'log', encoding: 'utf8', bytes: Buffer.from('a write') } as const;

const start = (...nodes: NodeId[]) => VirtualCluster.start({ nodes, goneMs: GONE_MS, leaseMs: 1000 });

function rolesAt(cluster: VirtualCluster, id: NodeId): string {
  const { members } = cluster.group(id).members.list();
  return members.map((member) => `${member.id} ${member.role}`).join(', ');
}

async function untilRoles(cluster: VirtualCluster, id: NodeId, roles: string): Promise<void> {
  await cluster.until(`${id} lists ${roles}`, () => rolesAt(cluster, id) === roles);
}

const write = (cluster: VirtualCluster, id: NodeId) => cluster.result(cluster.group(id).proposals.submit(VALUE));

test('a node that joins three voters becomes a standby, and swaps roles with a voter that is gone', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'a', 'a voter, b voter, c voter, d standby');
  await cluster.run(2 * GONE_MS);
  assert.equal(rolesAt(cluster, 'a'), 'a voter, b voter, c voter, d standby');
  cluster.kill('c');
  await untilRoles(cluster, 'a', 'a voter, b voter, c standby, d voter');
  await cluster.startNode('c');
  await cluster.run(2 * GONE_MS);
  assert.equal(rolesAt(cluster, 'c'), 'a voter, b voter, c standby, d voter');
});

test('a standby takes the place of a voter that is connected, but whose disk does not work', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'a', 'a voter, b voter, c voter, d standby');
  const broken = cluster.others[0] ?? '';
  const release = cluster.hangDisk(broken);
  await cluster.until('d votes', () => rolesAt(cluster, cluster.master).includes(`${broken} standby`));
  assert.match(rolesAt(cluster, cluster.master), /d voter/);
  release();
  await cluster.until('it knows that', () => rolesAt(cluster, broken).includes(`${broken} standby`));
});

test('three servers are replaced one by one, without a command', async () => {
  const cluster = await start('a', 'b', 'c');
  const renewals = [
    ['a', 'd'],
    ['b', 'e'],
    ['c', 'f'],
  ] as const;
  for (const [old, next] of renewals) {
    await cluster.join(next, true);
    await cluster.until(`${next} stands by`, () => rolesAt(cluster, 'c').includes(`${next} standby`));
    cluster.kill(old);
    await cluster.until(`${next} votes`, () => rolesAt(cluster, next).includes(`${old} standby`));
  }
  await write(cluster, 'f');
});

test('three servers that are told to stop hand their slots to three standbys', async () => {
  const cluster = await start('a', 'b', 'c');
  for (const id of ['d', 'e', 'f']) await cluster.join(id, true);
  await cluster.until('all stand by', () => rolesAt(cluster, 'a').split('standby').length === 4);
  const old = ['a', 'b', 'c'].map((id) => cluster.node(id));
  const stops = old.map(async (node) => (await node.leave(3000)) && (await node.drain(3000)));
  assert.deepEqual(await cluster.results(stops), [true, true, true]);
  for (const id of ['a', 'b', 'c']) cluster.kill(id);
  await write(cluster, 'd');
  await untilRoles(cluster, 'f', 'd voter, e voter, f voter');
});

test('servers with slow disks that are told to stop together leave a majority', async () => {
  let saveMs = 0;
  const cluster = await VirtualCluster.start({
    nodes: ['a', 'b', 'c'],
    goneMs: GONE_MS,
    leaseMs: 10_000,
    saveMs: () => saveMs,
  });
  for (const id of ['d', 'e', 'f']) await cluster.join(id, true);
  await cluster.until('all stand by', () => rolesAt(cluster, 'a').split('standby').length === 4);
  saveMs = 300;
  const stops = ['a', 'b', 'c'].map(async (id) => {
    const node = cluster.node(id);
    await node.leave(HANDOVER_MS_MAX);
    await node.drain(DRAIN_MS_MAX, HANDOVER_MS_MAX);
    cluster.kill(id);
  });
  for (const stop of stops) await cluster.results([stop]);
  saveMs = 0;
  await write(cluster, 'd');
  assert.equal(rolesAt(cluster, 'd').split('voter').length, 4);
});

test('a server that stops first hears of a standby that has got a vote and crashed', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'b', 'a voter, b voter, c voter, d standby');
  await write(cluster, 'b');
  await cluster.run(1000);
  const [old = '', other = ''] = cluster.others.filter((id) => id !== 'd');
  cluster.isLost = ({ to, message }) => to === old && ['accept', 'chosen', 'teach'].includes(message.type);
  const node = cluster.node(old);
  const stop = async () => {
    await node.leave(HANDOVER_MS_MAX);
    await node.drain(DRAIN_MS_MAX, HANDOVER_MS_MAX);
    cluster.kill(old);
  };
  const stopped = stop();
  await cluster.until('d votes', () => rolesAt(cluster, cluster.master).includes('d voter'));
  cluster.kill('d');
  await cluster.run(1000);
  cluster.isLost = () => false;
  await cluster.result(stopped);
  await write(cluster, other);
});

test('a server that stops is removed even if the standby only appears after it has drained', async () => {
  const cluster = await start('a', 'b', 'c');
  const [old = '', other = ''] = cluster.others;
  const node = cluster.node(old);
  await cluster.result(node.leave(HANDOVER_MS_MAX));
  // Delays its last check of the members.
  cluster.isLost = ({ to, message }) => to === old && message.type === 'read-index-reply';
  const drained = node.drain(DRAIN_MS_MAX, 10_000);
  await cluster.run(500);
  await cluster.join('d', true);
  await cluster.until('d votes', () => rolesAt(cluster, other).includes('d voter'));
  cluster.isLost = () => false;
  assert.equal(await cluster.result(drained), true);
});

test('a server that stops is replaced even if the others have missed its first announcement', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'b', 'a voter, b voter, c voter, d standby');
  cluster.isLost = ({ message }) => message.type === 'stopping';
  const left = cluster.node(cluster.others[0] ?? '').leave(10_000);
  await cluster.run(500);
  cluster.isLost = () => false;
  assert.equal(await cluster.result(left), true);
});

test('a voter that has restarted keeps its vote, although the master had not read that its former process was stopping', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'b', 'a voter, b voter, c voter, d standby');
  cluster.reconnectAfter({ type: 'stopping', isDrained: false }, cluster.others[0] ?? '', cluster.master);
  await cluster.run(2 * GONE_MS);
  assert.equal(rolesAt(cluster, cluster.master), 'a voter, b voter, c voter, d standby');
});

test('a server that stops does not wait for one that was told to stop, too', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'b', 'a voter, b voter, c voter, d standby');
  const stops = ['a', 'b', 'c', 'd'].map((id) => cluster.node(id).leave(HANDOVER_MS_MAX));
  assert.deepEqual(await cluster.results(stops), [true, true, true, true]);
});

test('new servers with the names of the first ones join the cluster that lives on without these', async () => {
  const cluster = await start('a', 'b', 'c');
  const { gid } = cluster.node('a');
  for (const id of ['d', 'e', 'f']) await cluster.join(id, true);
  await cluster.until('all stand by', () => rolesAt(cluster, 'c').split('standby').length === 4);
  const old = ['a', 'b', 'c'].map((id) => cluster.node(id));
  await cluster.results(old.map(async (node) => (await node.leave(3000)) && (await node.drain(3000))));
  for (const id of ['a', 'b', 'c']) cluster.kill(id);
  // They find each other before they find the cluster.
  cluster.isLost = ({ from, to }) => from < 'd' !== to < 'd';
  for (const id of ['a', 'b', 'c']) await cluster.join(id, true, ['a', 'b', 'c']);
  await cluster.run(2000);
  cluster.isLost = () => false;
  for (const id of ['a', 'b', 'c']) cluster.reconnect(id);
  await cluster.until('all are members', () => rolesAt(cluster, 'd').split('standby').length === 4);
  assert.deepEqual(
    ['a', 'b', 'c'].map((id) => cluster.node(id).gid),
    [gid, gid, gid],
  );
});

test('a node that has handed over its slot is a standby after its restart, whatever its settings say', async () => {
  const cluster = await start('a', 'b', 'c');
  await cluster.join('d', true);
  await untilRoles(cluster, 'b', 'a voter, b voter, c voter, d standby');
  assert.equal(await cluster.result(cluster.node('b').leave(3000)), true);
  assert.equal(rolesAt(cluster, 'b'), 'a voter, b standby, c voter, d voter');
  assert.equal(await cluster.result(cluster.node('b').drain(3000)), true);
  cluster.kill('b');
  await untilRoles(cluster, 'a', 'a voter, c voter, d voter');
  await cluster.startNode('b');
  await untilRoles(cluster, 'a', 'a voter, c voter, d voter, b standby');
});

test('a node that is told to stop stays a voter if there is no standby', async () => {
  const cluster = await start('a', 'b', 'c');
  const before = cluster.group('a').log.lastChosen;
  assert.equal(await cluster.result(cluster.node('b').leave(3000)), true);
  assert.equal(rolesAt(cluster, 'a'), 'a voter, b voter, c voter');
  assert.equal(cluster.group('a').log.lastChosen, before);
});

test('one server becomes three, and never two', async () => {
  const cluster = await start('a');
  await cluster.join('b', true);
  await untilRoles(cluster, 'a', 'a voter, b standby');
  await cluster.run(GONE_MS);
  assert.equal(rolesAt(cluster, 'a'), 'a voter, b standby');
  await cluster.join('c', true);
  await untilRoles(cluster, 'a', 'a voter, b voter, c voter');
});

test('a voter that has lost its disk votes again when the others have agreed', async () => {
  const cluster = await start('a', 'b', 'c');
  await write(cluster, 'a');
  await cluster.wipe('c');
  await cluster.until('c lacks its vote', () =>
    cluster
      .group('c')
      .ready()
      .some(({ code }) => code === 'needs-readmission'),
  );
  await cluster.until('c votes again', () =>
    cluster
      .group('c')
      .ready()
      .every(({ ok }) => ok),
  );
  cluster.kill('a');
  await write(cluster, 'c');
});

test('with another number of voters, standbys take the new slots, and the last voters become standbys again', async () => {
  const cluster = await start('a', 'b', 'c');
  for (const id of ['d', 'e']) await cluster.join(id, true);
  await untilRoles(cluster, 'a', 'a voter, b voter, c voter, d standby, e standby');
  await cluster.result(cluster.group('a').members.resize(5));
  await untilRoles(cluster, 'a', 'a voter, b voter, c voter, d voter, e voter');
  const { voters, members } = await cluster.result(cluster.group('a').members.resize(3));
  assert.equal(voters, 3);
  assert.equal(members.filter(({ role }) => role === 'voter').length, 3);
});
