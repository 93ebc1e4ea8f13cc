// A node is started with an old copy of its disk. Its peers know what it has forgotten.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { GroupId } from '../../../src/core/ids.js';
import { PaxmeshError } from '../../../src/engine/errors.js';
import type { Group } from '../../../src/engine/group/group.js';
import { OPENINGS_KEPT, PEERS_VARIABLE } from '../../../src/engine/group/guards/peer-positions.js';
import type { Position } from '../../../src/engine/messages.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { SegmentStore } from '../../../src/store/segments/segment-store.js';
import { CommitDisk } from '../../sim/node/disk.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

async function write(cluster: VirtualCluster, node: string, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    await cluster.result(cluster.group(node).proposals.submit({ machine: 'log', ...jsonDraft(at) }));
  }
}

function problems(cluster: VirtualCluster, node: string): string {
  const checks = cluster.node(node).ready();
  return checks.flatMap(({ ok, code, detail }) => (ok ? [] : [`${code}: ${detail}`])).join();
}

/** Returns what the disk of `node` says about `peer`. */
function positionOf(cluster: VirtualCluster, node: string, peer: string, group?: GroupId): Position {
  return JSON.parse(cluster.disk(node, group).variables.get(PEERS_VARIABLE) ?? '').peers[peer];
}

const oldCopy = /^needs-readmission: . remembers votes that are missing from the store/;

test('a node with a copy from before its last votes does not vote, whichever peer it meets, and after another start', async () => {
  const cluster = await VirtualCluster.start();
  const { master, others } = cluster;
  const [node = '', witness = ''] = others;
  const putBack = cluster.copyDisk(node);
  await write(cluster, master, 5);
  cluster.kill(node);
  putBack();
  await cluster.startNode(node);
  await cluster.until('the master has told it', () => oldCopy.test(problems(cluster, node)));
  cluster.kill(master);
  cluster.kill(node);
  await cluster.startNode(node);
  await cluster.run(1000);
  assert.match(problems(cluster, node), oldCopy, 'it remembers that');
  assert.equal(cluster.group(witness).master.view().self, false);
});

test('a master with a copy from its current term does not vote', async () => {
  const cluster = await VirtualCluster.start();
  await cluster.run(3000);
  const { master } = cluster;
  const putBack = cluster.copyDisk(master);
  await write(cluster, master, 5);
  await cluster.run(1500);
  cluster.kill(master);
  putBack();
  await cluster.startNode(master);
  await cluster.run(1000);
  assert.match(problems(cluster, master), oldCopy);
});

test('a master that is still writing reports what it has stored so far', async () => {
  const cluster = await VirtualCluster.start();
  const { master, others } = cluster;
  await write(cluster, master, 5);
  const stored = cluster.group(master).log.lastChosen;
  // The followers choose the next values, while the master's own votes wait for its disk.
  cluster.hangDisk(master);
  cluster.sent.length = 0;
  await write(cluster, master, 5);
  await cluster.run(1500);
  const reports = cluster.sent.flatMap(({ from, to, message }) =>
    from === master && to === others[0] && message.type === 'progress' ? message : [],
  );
  const { lastChosen = -1, storedThrough = -1 } = reports.at(-1) ?? {};
  assert.ok(lastChosen > stored);
  assert.ok(storedThrough >= stored - 1 && storedThrough <= stored, `${storedThrough} is not near ${stored}`);
});

test('a node whose store has failed still reports what it had stored, unless another process has taken that store', async () => {
  const cluster = await VirtualCluster.start();
  const { master, others } = cluster;
  const [failed = '', fenced = ''] = others;
  const lastReportOf = async (node: string) => {
    cluster.sent.length = 0;
    await cluster.run(1500);
    const reports = cluster.sent.flatMap(({ from, message }) =>
      from === node && message.type === 'progress' ? message : [],
    );
    return reports.at(-1)?.storedThrough;
  };
  await write(cluster, master, 5);
  const stored = cluster.group(master).log.lastChosen;
  const resume = await cluster.stopStore(failed);
  assert.ok(((await lastReportOf(failed)) ?? -1) >= stored - 1);
  resume();
  await cluster.until('its store is back', () => problems(cluster, failed) === '');

  // These values make a report due.
  await write(cluster, master, 5);
  await new SegmentStore(new CommitDisk(cluster.medium(fenced))).open();
  await write(cluster, master, 1);
  await cluster.until('it has noticed', () => cluster.node(fenced).fenced !== null);
  assert.equal(await lastReportOf(fenced), -1);
});

test('a proposer with a copy from before its promise does not vote, although it had no time to report its progress', async () => {
  const cluster = await VirtualCluster.start();
  await cluster.run(3000);
  const { master, others } = cluster;
  const [node = ''] = others;
  const putBack = cluster.copyDisk(node);
  // Only its `accept` shows what it has promised.
  cluster.isLost = ({ message }) => message.type === 'progress' || message.type === 'ask';
  cluster.kill(master);
  await write(cluster, node, 1);
  cluster.kill(node);
  putBack();
  await cluster.startNode(node);
  await cluster.run(1000);
  assert.match(problems(cluster, node), oldCopy);
});

test('a node reopens its store only once if several groups find out together that it is an old copy', async () => {
  const groups = ['main', 'one', 'two'];
  const cluster = await VirtualCluster.start({ groups });
  const putBack = cluster.copyDisk('c');
  for (const name of groups)
    await cluster.result(cluster.group('a', name).proposals.submit({ machine: 'log', ...jsonDraft(name) }));
  await cluster.run(100);
  cluster.kill('c');
  putBack();
  await cluster.startNode('c');
  await cluster.run(3000);
  const logged = cluster.events.flatMap(({ name }) => (name.startsWith('store-') ? name : []));
  // The other groups are only opened after main has found out.
  assert.deepEqual(logged, ['store-failed', 'store-back', 'store-failed', 'store-failed', 'store-back']);
  const voteChecks = cluster
    .node('c')
    .ready()
    .filter(({ code }) => code === 'needs-readmission');
  assert.equal(voteChecks.length, groups.length);
});

for (const earlierStarts of [0, 2]) {
  test(`a peer that was away for the last votes recognizes an old copy that was started ${earlierStarts} times before`, async () => {
    const cluster = await VirtualCluster.start();
    const { master, others } = cluster;
    const [node = '', away = ''] = others;
    cluster.kill(node);
    const putBack = cluster.copyDisk(node);
    await cluster.startNode(node);
    await cluster.run(2000);
    cluster.kill(away);
    await write(cluster, master, 5);
    cluster.kill(master);
    cluster.kill(node);
    putBack();
    for (let start = 0; start < earlierStarts; start++) {
      await cluster.startNode(node);
      await cluster.run(100);
      cluster.kill(node);
    }
    await cluster.startNode(away);
    await cluster.startNode(node);
    await cluster.until('the peer has told it', () => oldCopy.test(problems(cluster, node)));
  });
}

/** Copies the disk of a follower, whose peers then see it start once more. */
async function withCopiedDisk() {
  const cluster = await VirtualCluster.start();
  const { master, others } = cluster;
  const [node = '', away = ''] = others;
  cluster.kill(node);
  const putBack = cluster.copyDisk(node);
  await cluster.startNode(node);
  await cluster.run(2000);
  return { cluster, master, node, away, putBack };
}

/** Only the master and the node have the last value. The master dies, and the node forgets its vote. All nodes are stopped. */
async function withForgottenVote() {
  const { cluster, master, node, away, putBack } = await withCopiedDisk();
  cluster.kill(away);
  await write(cluster, master, 1);
  cluster.kill(master);
  cluster.kill(node);
  putBack();
  return { cluster, node, away };
}

test('a node with an old copy does not vote while the report of its peer is lost', async () => {
  const { cluster, node, away } = await withForgottenVote();

  // The third node could tell it that, but only its other messages arrive. It proposes a value for the same instance.
  cluster.isLost = ({ to, message }) => to === node && message.type === 'position';
  await cluster.startNode(away);
  await cluster.startNode(node);
  const other = cluster.group(away).proposals.submit({ machine: 'log', ...jsonDraft('other') }, { route: 'local' });
  await assert.rejects(cluster.result(other), PaxmeshError);

  cluster.isLost = () => false;
  await cluster.until('the report has arrived', () => oldCopy.test(problems(cluster, node)));
});

test('a node with an old copy takes no part in a read while the report of its peer is lost', async () => {
  const { cluster, master, node, away, putBack } = await withCopiedDisk();

  // The third node keeps running, so it has no open vote that a read would have to wait for.
  cluster.mute(away);
  await write(cluster, master, 1);
  cluster.kill(master);
  cluster.kill(node);
  putBack();

  cluster.isLost = ({ to, message }) => to === node && message.type === 'position';
  cluster.reconnect(away);
  await cluster.startNode(node);
  await cluster.run(100);
  for (const id of [away, node])
    await assert.rejects(cluster.result(cluster.group(id).machines.barrier({})), PaxmeshError);
});

test('an old copy is recognized although it crashed during the start that a peer remembers', async () => {
  const { cluster, node, away } = await withForgottenVote();

  // This start takes the epoch that the peer remembers, but doesn't store its origin.
  const release = cluster.hangDisk(node);
  await cluster.startNode(node);
  cluster.kill(node);
  release();

  await cluster.startNode(away);
  await cluster.startNode(node);
  await cluster.until('the peer has told it', () => oldCopy.test(problems(cluster, node)));
});

test('a node remembers that it is an old copy if its store fails to record that', async () => {
  const { cluster, node, away } = await withForgottenVote();
  await cluster.startNode(node);
  await cluster.run(100);
  cluster.failNextCommit(node, 'before', ({ type }) => type === 'votes-lost');
  await cluster.startNode(away);
  await cluster.until('the peer has told it', () => cluster.events.some(({ name }) => name === 'damage'));

  // The peer can't tell it a second time.
  cluster.kill(away);
  await cluster.run(1000);
  assert.match(problems(cluster, node), oldCopy);
  cluster.kill(node);
  await cluster.startNode(node);
  assert.match(problems(cluster, node), oldCopy);
});

test('a node that crashes before it has stored its origin keeps its vote', async () => {
  const cluster = await VirtualCluster.start();
  const [node = ''] = cluster.others;
  cluster.kill(node);
  const release = cluster.hangDisk(node);
  await cluster.startNode(node);
  await cluster.run(500);
  cluster.kill(node);
  release();
  await cluster.startNode(node);
  await cluster.run(1000);
  assert.equal(problems(cluster, node), '');
});

test('a node keeps its vote if a peer only remembers an opening that is too old to be checked', async () => {
  const { cluster, node, away } = await withCopiedDisk();
  cluster.kill(away);
  for (let start = 0; start < OPENINGS_KEPT; start++) {
    cluster.kill(node);
    await cluster.startNode(node);
    await cluster.run(20);
  }
  await cluster.startNode(away);
  await cluster.run(1000);
  assert.equal(problems(cluster, node), '');
});

test('a peer does not forget the opening that reveals an old copy while its report is lost', async () => {
  const { cluster, node, away } = await withForgottenVote();

  // After one start on its own, the copy has a higher epoch than the one that the peer remembers.
  await cluster.startNode(node);
  await cluster.run(100);
  cluster.kill(node);

  cluster.isLost = ({ to, message }) => to === node && message.type === 'position';
  await cluster.startNode(away);
  await cluster.startNode(node);
  await cluster.run(100);
  cluster.isLost = () => false;
  cluster.reconnect(node);
  await cluster.until('the peer has told it', () => oldCopy.test(problems(cluster, node)));
});

test('a peer learns the opening of a node although the report with its origin is lost', async () => {
  const cluster = await VirtualCluster.start();
  const [node = '', peer = ''] = cluster.others;
  cluster.kill(node);
  cluster.isLost = ({ from, message }) => from === node && message.type === 'position' && message.origin !== null;
  await cluster.startNode(node);
  await cluster.run(1500);
  cluster.isLost = () => false;
  await cluster.until('the peer has stored the opening', () => positionOf(cluster, peer, node).opening?.epoch === 2);
});

test('a peer stores the opening of a node although its first write of that fails', async () => {
  const cluster = await VirtualCluster.start();
  const [node = '', peer = ''] = cluster.others;
  // After a restart, the peer has no open vote, so it has no other reason to flush.
  cluster.kill(peer);
  await cluster.startNode(peer);
  await cluster.run(2000);
  cluster.kill(node);
  const isNewOpening = (json: string) => JSON.parse(json).peers?.[node].opening.epoch === 2;
  cluster.failNextCommit(peer, 'before', (write) => write.type === 'variable' && isNewOpening(write.json));
  await cluster.startNode(node);
  await cluster.until('the store is back', () => cluster.events.some(({ name }) => name === 'store-back'));
  await cluster.run(2000);
  assert.equal(positionOf(cluster, peer, node).opening?.epoch, 2);
});

test('a lagging node learns the opening of a new member although the report with its origin is lost', async () => {
  const cluster = await VirtualCluster.start({ leaseMs: 1000 });
  const [node = ''] = cluster.others;
  cluster.kill(node);
  await cluster.join('d', true);
  await cluster.run(8000);

  // The node doesn't learn that `d` is a member until its requests for the origin would have ended.
  cluster.isLost = ({ from, to, message }) =>
    to === node &&
    (message.type === 'teach' || (from === 'd' && message.type === 'position' && message.origin !== null));
  await cluster.startNode(node);
  await cluster.run(2500);

  // A message that advances a peer's position starts a timer, which makes the node ask again up to two seconds later. That would hide
  // a missing request, so let any pending timer fire while the node hears nothing, and deliver no such message afterwards.
  cluster.isLost = ({ to }) => to === node;
  await cluster.run(2500);
  cluster.isLost = ({ to, message }) => to === node && !['teach', 'position'].includes(message.type);
  await cluster.until('it has stored the opening', () => positionOf(cluster, node, 'd').opening !== null);
});

/** Stops a follower, and drops its peer's requests for a report from now on, so that no retry can hide a missing report. */
async function withLostRequests() {
  const cluster = await VirtualCluster.start();
  const [node = '', peer = ''] = cluster.others;
  cluster.kill(node);
  cluster.isLost = ({ from, message }) => from === peer && message.type === 'position' && message.ask;
  return { cluster, node, peer };
}

test('a node reports its origin as soon as it has checked the report of a peer', async () => {
  const { cluster, node, peer } = await withLostRequests();
  cluster.mute(peer);
  await cluster.startNode(node);
  await cluster.run(100);
  cluster.reconnect(peer);
  await cluster.run(100);
  assert.equal(positionOf(cluster, peer, node).opening?.epoch, 2);
});

test('a node reports its origin as soon as it has stored it', async () => {
  const { cluster, node, peer } = await withLostRequests();
  const release = cluster.hangDisk(node);
  await cluster.startNode(node);
  await cluster.run(100);
  release();
  await cluster.run(100);
  assert.equal(positionOf(cluster, peer, node).opening?.epoch, 2);
});

test('a peer recognizes an old copy of a node that has tried an empty store first', async () => {
  const { cluster, master, node, away, putBack } = await withCopiedDisk();
  cluster.kill(away);
  await write(cluster, master, 1);
  cluster.kill(master);
  await cluster.startNode(away);

  // The node has lost its disk. Without a majority it can't be readmitted, so the operator restores a snapshot.
  await cluster.wipe(node);
  await cluster.run(500);
  cluster.kill(node);
  cluster.kill(away);
  putBack();
  await cluster.startNode(away);
  await cluster.startNode(node);
  await cluster.until('the peer has told it', () => oldCopy.test(problems(cluster, node)));
});

test('a peer forgets the position of a lost store once its node was readmitted', async () => {
  const cluster = await VirtualCluster.start();
  const { master, others } = cluster;
  const [node = ''] = others;
  const displaced = () => Object.keys(JSON.parse(cluster.disk(master).variables.get(PEERS_VARIABLE) ?? '').displaced);
  await cluster.wipe(node);
  await cluster.run(500);
  assert.deepEqual(displaced(), [node]);
  await cluster.result(cluster.group(master).members.readmit(node));
  await write(cluster, master, 1);
  // The positions are saved a second after the vote, and reach the disk with the next flush.
  await cluster.run(2000);
  await write(cluster, master, 1);
  assert.deepEqual(displaced(), []);
});

/** Starts a node that needs `ms` to replay this group. It opens the group when it's already connected to its peers. */
async function startWithSlowReplay(
  context: TestContext,
  cluster: VirtualCluster,
  node: string,
  group: GroupId,
  ms = 1000,
) {
  const { open, read } = SegmentStore.prototype;
  let slowStore: SegmentStore | undefined;
  const opening = context.mock.method(SegmentStore.prototype, 'open', function (this: SegmentStore) {
    slowStore = this;
    return open.call(this);
  });
  await cluster.startNode(node);
  opening.mock.restore();
  async function readSlowly(this: SegmentStore, ...args: Parameters<typeof read>) {
    if (this === slowStore && args[0] === group) {
      slowStore = undefined;
      await new Promise<void>((resolve) => cluster.time.after(ms, resolve));
    }
    return read.apply(this, args);
  }
  context.mock.method(SegmentStore.prototype, 'read', readSlowly);
}

/** Writes a value to a second group, which has the returned `id`. Then stops `c` and copies its disk. */
async function withCopiedSecondGroup() {
  const cluster = await VirtualCluster.start({ groups: ['main', 'one'] });
  await cluster.run(3000);
  const { id } = cluster.group('a', 'one') as Group;
  const submit = () => cluster.group('a', 'one').proposals.submit({ machine: 'log', ...jsonDraft(1) });
  await cluster.result(submit());
  await cluster.run(2000);
  cluster.kill('c');
  const putBack = cluster.copyDisk('c');
  return { cluster, id, submit, putBack };
}

test('a peer recognizes an old copy that connects while the peer replays the group', async (context) => {
  const { cluster, id, submit, putBack } = await withCopiedSecondGroup();
  await cluster.startNode('c');
  await cluster.run(2000);
  cluster.kill('b');
  await cluster.result(submit());
  cluster.kill('c');
  putBack();

  // From now on, `a` only takes part in `main`.
  cluster.isLost = ({ from, to, group }) => group === id && (from === 'a' || to === 'a');
  // The copy starts twice, so that its epoch is higher than the one that `b` remembers.
  await cluster.startNode('c');
  cluster.kill('c');
  await cluster.startNode('c');
  await startWithSlowReplay(context, cluster, 'b', id);
  await cluster.run(4000);
  assert.match((cluster.group('c', 'one') as Group).tracker.lostVote ?? '', /^b remembers votes/);
});

test('a node that replays a group keeps the position of a newer member that is down', async (context) => {
  const cluster = await VirtualCluster.start({ groups: ['main', 'one'], leaseMs: 1000 });
  await cluster.run(2000);
  const { id } = cluster.group('a', 'one') as Group;
  await cluster.join('d', true);
  await cluster.run(8000);
  const { opening } = positionOf(cluster, 'b', 'd', id);
  assert.notEqual(opening, null);
  for (const node of ['b', 'c', 'd']) cluster.kill(node);
  await cluster.startNode('c');
  await startWithSlowReplay(context, cluster, 'b', id);
  await cluster.run(5000);
  assert.deepEqual(positionOf(cluster, 'b', 'd', id).opening, opening);
});

test('a node keeps its vote after it ran on an empty store while a peer replayed the group', async (context) => {
  const { cluster, id, submit, putBack } = await withCopiedSecondGroup();
  for (let count = 0; count < 3; count++) await cluster.result(submit());
  cluster.kill('b');

  // The volume of `c` isn't mounted, so it starts with an empty store, and learns more than its real store has.
  await cluster.wipe('c');
  await startWithSlowReplay(context, cluster, 'b', id, 8000);
  await cluster.run(10_000);
  cluster.kill('c');
  putBack();

  // The report of `b` arrives before `c` has caught up.
  cluster.isLost = ({ from, group, message }) => from === 'a' && group === id && message.type === 'teach';
  await cluster.startNode('c');
  await cluster.run(3000);
  assert.equal(problems(cluster, 'c'), '');
});

test('a node stops asking for the origin of a peer that has left the group', async () => {
  const cluster = await VirtualCluster.start({ nodes: ['a', 'b', 'c', 'd'], leaseMs: 1000 });
  const { groups } = cluster.node('a');
  await cluster.run(2000);
  await cluster.result(groups.add('one'));
  await cluster.result(groups.place('one', ['b', 'c', 'd']));
  await cluster.run(10_000);
  const { id, tracker } = cluster.group('b', 'one') as Group;
  const moved = groups.place('one', ['a', 'b', 'c']);
  // `d` learns its removal from a `teach`, so a restart knows of it, and ends the group right after opening it.
  cluster.isLost = ({ to, group, message }) => to === 'd' && group === id && message.type === 'accept';
  const hasLeft = () => !cluster.disk('d', id).variables.get('membership')?.includes('"id":"d"');
  await cluster.until('d has stored its removal', hasLeft);
  cluster.kill('d');
  await cluster.result(moved);
  await cluster.run(10_000);
  await cluster.startNode('d');
  await cluster.run(10_000);
  assert.equal(tracker.isLive('d'), true);
  const since = cluster.sent.length;
  await cluster.run(10_000);
  const asked = cluster.sent.slice(since).filter(({ group, message }) => group === id && message.type === 'position');
  assert.equal(asked.length, 0);
});

test('nodes that are killed and started again keep their votes', async () => {
  const cluster = await VirtualCluster.start({ leaseMs: 1000 });
  for (let round = 0; round < 3; round++) {
    for (const id of cluster.ids) {
      await write(cluster, id, 2);
      cluster.kill(id);
      await cluster.startNode(id);
      await cluster.until('it is ready', () => problems(cluster, id) === '');
    }
  }
});

test('a node that has a longer log, which the majority has lost, does not stop the others', async () => {
  const cluster = await VirtualCluster.start({ leaseMs: 1000 });
  const { master, others } = cluster;
  const [forgetful = '', away = ''] = others;
  const putBack = cluster.copyDisk(forgetful);
  cluster.kill(away);
  await write(cluster, master, 50);
  cluster.kill(master);
  cluster.kill(forgetful);
  putBack();
  await cluster.startNode(forgetful);
  await cluster.startNode(away);
  await write(cluster, away, 5);
  await cluster.startNode(master);
  for (const node of [away, forgetful]) {
    await cluster.until(`${node} is ready`, () => problems(cluster, node) === '');
    await cluster.result(cluster.group(node).machines.query('kv', '', {}));
    await write(cluster, node, 2);
  }
});
