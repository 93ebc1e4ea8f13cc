// A node that had every value of a stream still has it after a move, whatever happens before it gets the pages.
// only in test:all
import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import type { NodeId } from '../../../src/core/ids.js';
import { StoredLog } from '../../../src/engine/group/kept-log/stored-log.js';
import { copyGroup, gather, planGathering } from '../../../src/engine/offline/gather-groups.js';
import { readableLog } from '../../../src/engine/offline/readable-log.js';
import { planRecovery } from '../../../src/engine/offline/recover-group.js';
import { rangeAt } from '../../../src/engine/ranges.js';
import { statusOf } from '../../../src/features/consumers/status.js';
import { FIRST_ID, plainId } from '../../../src/state/format/public-id.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { MemoryDisk } from '../../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../../src/store/segments/segment-store.js';
import { damage, hasEntries, isReady, NEARLY_FULL } from '../../engine/kept-log/clusters.js';
import { componentsOf } from '../../sim/components.js';
import { type ClusterOptions, KEEP_INSTANCES, VirtualCluster } from '../../virtual-cluster/cluster.js';
import {
  ALL_STREAMS,
  addGarbage,
  append,
  archiveOf,
  consumerOf,
  createConsumer,
  follow,
  instanceIn,
  load,
  remove,
  retain,
  send,
  started,
} from './archived.js';

/**
 * `c` has the first 20 values in pages and the others in its log. Then the others move both, and `c` installs their checkpoint. With
 * `idleMs` of 0, no renewal follows the last value, so the store of `c` only has it as a vote.
 */
async function installedWithoutPages(idleMs = 1500) {
  const cluster = await started({ leaseMs: 1000 });
  const lines = await append(cluster, 's', 20, 5000);
  await addGarbage(cluster, 150);
  assert.ok(cluster.disk('c').first > instanceIn(lines.at(-1)));
  lines.push(...(await append(cluster, 's', 20, 5000)));
  await cluster.until('c has applied them', () => cluster.group('c').log.applied >= instanceIn(lines.at(-1)));
  await cluster.run(idleMs);
  cluster.kill('c');
  await cluster.run(3000);
  await moveAndInstall(cluster, lines);
  return { cluster, lines };
}

/** The others move these values while `c` is down. It then installs their checkpoint, but gets no entries. */
async function moveAndInstall(cluster: VirtualCluster, lines: readonly string[]): Promise<void> {
  await addGarbage(cluster, 150);
  assert.ok(cluster.disk('a').first > instanceIn(lines.at(-1)));
  for (const id of ['a', 'b']) await cluster.result(cluster.group(id).checkpoints.take());
  cluster.isLost = hasEntries;
  await cluster.startNode('c');
  await cluster.until('c has installed', () => cluster.events.some(({ name }) => name === 'installed'));
  await cluster.run(1500);
}

/** Returns a cluster with three values in a stream. `a` is the master, and moves nothing until trimming is resumed. */
async function pausedWithValues(options?: ClusterOptions) {
  const cluster = await started(options);
  await cluster.result(cluster.group('a').master.transfer('a'));
  await retain(cluster, { trimming: 'paused' });
  return { cluster, lines: await append(cluster, 's', 3) };
}

async function planOn(cluster: VirtualCluster, self: NodeId) {
  for (const id of cluster.ids) cluster.kill(id);
  const store = cluster.storeOf(self);
  const { identity } = await store.open();
  const options = { self, storeId: identity, url: null, newGid: 'recovered', atMs: 0 };
  return { store, identity, recovery: (await planRecovery(store, 'main', options)) ?? assert.fail() };
}

async function recover(cluster: VirtualCluster, node: NodeId): Promise<void> {
  const { store, recovery } = await planOn(cluster, node);
  await store.commit([{ group: 'main', writes: recovery.writes }]);
  await store.close();
  await cluster.startNode(node);
  await cluster.until('it is ready', () => isReady(cluster, node));
}

/** The check before a trim would restore missing values too, but later, and it reports the page as wrong. */
function assertNoCorrection({ events }: VirtualCluster): void {
  assert.deepEqual(
    events.filter(({ name }) => name === 'page-differs'),
    [],
  );
}

async function isStoredOnC(cluster: VirtualCluster, instance: number): Promise<boolean> {
  cluster.kill('c');
  const store = cluster.storeOf('c');
  await store.inspect();
  const { ranges } = await readableLog(store, 'main', { first: instance, end: instance + 1 });
  await store.close();
  return ranges.length > 0;
}

test('a recovery from a node that has installed a checkpoint, but lacks the new pages, loses no old value', async () => {
  const { cluster, lines } = await installedWithoutPages();
  await recover(cluster, 'c');
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
  await addGarbage(cluster, 300, 10_000, 'c');
  assert.ok(cluster.logBytes('c') < 3_000_000);
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
  assertNoCorrection(cluster);
});

test('such a recovery also keeps the last value that the node had applied, which its store only has as a vote', async () => {
  const { cluster, lines } = await installedWithoutPages(0);
  await recover(cluster, 'c');
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
});

test('such a recovery does not restore a page from a vote that was not chosen', async () => {
  const cluster = await started({ leaseMs: 1000 });
  await cluster.result(cluster.group('c').master.transfer('c'));
  await append(cluster, 's', 2);
  await cluster.run(100);
  const instance = cluster.group('c').log.lastChosen + 1;
  cluster.isLost = ({ from }) => from === 'c';
  const draft = { machine: 'stream', ...jsonDraft({ op: 'append', stream: 's', value: 'not chosen' }) };
  void cluster.group('c').proposals.submit(draft).catch(String);
  await cluster.until('c has voted', () => cluster.disk('c').record(instance) !== undefined);
  cluster.kill('c');
  cluster.isLost = () => false;
  const lines = await append(cluster, 's');
  assert.equal(instanceIn(lines[0]), instance);
  await cluster.run(3000);
  await moveAndInstall(cluster, lines);
  await recover(cluster, 'c');
  await assert.rejects(load(cluster, 'c', 's', '3'), { code: 'instance-lost' });
});

test('a recovery into another store also copies what replaces the missing pages', async () => {
  const { cluster, lines } = await installedWithoutPages();
  const { store, identity, recovery } = await planOn(cluster, 'c');
  const to = new SegmentStore(new MemoryDisk());
  await to.open();
  await copyGroup(await gather({ store, identity }, recovery), to);
  const { ranges } = await readableLog(to, 'main', { first: 0, end: Number.MAX_SAFE_INTEGER });
  assert.ok(lines.slice(20).every((line) => rangeAt(ranges, instanceIn(line)) !== undefined));
  await Promise.all([store.close(), to.close()]);
});

test('a node fills the holes that the master has recorded for lost pages', async () => {
  const { cluster, lines } = await installedWithoutPages();
  const pages = [...archiveOf(cluster).pagesFrom(FIRST_ID)];
  cluster.kill('c');
  for (const id of ['a', 'b']) {
    cluster.kill(id);
    for (const { instance } of pages) await cluster.damageRecord(id, plainId(instance));
    await cluster.startNode(id);
  }
  // `c` votes and answers, but its own moves don't get through.
  cluster.isLost = ({ from, message }) => from === 'c' && ['forward', 'prepare', 'accept'].includes(message.type);
  await cluster.startNode('c');
  await cluster.run(5000);
  await addGarbage(cluster, 150);
  await assert.rejects(load(cluster, 'a', 's'), { code: 'instance-lost' });
  assert.ok(archiveOf(cluster).hasHoles);
  cluster.isLost = () => false;
  await cluster.run(35_000);
  assert.deepEqual(await follow(cluster, 'a'), lines);
  assertNoCorrection(cluster);
});

test('a node gives up the originals when it has copied the pages', async () => {
  const { cluster, lines } = await installedWithoutPages();
  cluster.isLost = () => false;
  await cluster.run(15_000);
  assert.ok(isReady(cluster, 'c'));
  assert.equal(await isStoredOnC(cluster, instanceIn(lines.at(-1))), false);
});

test('a node without space for the pages only gives up the originals if the other voters have the pages', async () => {
  for (const canReport of [false, true]) {
    const { cluster, lines } = await installedWithoutPages();
    cluster.setSpace('c', NEARLY_FULL);
    // `c` neither copies nor moves the pages, but must be able to read them, to compare them with its originals.
    const { backfill, mover } = componentsOf(cluster.node('c').main);
    for (const component of [backfill, mover]) component.close();
    cluster.isLost = ({ message }) => !canReport && message.type === 'stored-report';
    await addGarbage(cluster, 1, 1);
    assert.equal(await isStoredOnC(cluster, instanceIn(lines.at(-1))), !canReport);
  }
});

test('a node whose disk lags does not trim the originals before it has stored the page', async () => {
  const { cluster, lines } = await pausedWithValues({ leaseMs: 1000 });
  await addGarbage(cluster);
  let resume = () => {};
  cluster.onSent = ({ message }) => {
    const isMove = message.type === 'accept' && Buffer.from(message.value.bytes).includes('$archive');
    if (isMove) [resume, cluster.onSent] = [cluster.hangDisk('c'), () => {}];
  };
  await retain(cluster, { trimming: 'running' });
  await cluster.until('c has applied the move', () => archiveOf(cluster, 'c').range !== null);
  await cluster.run(100);
  assert.ok(cluster.group('c').log.firstKept <= instanceIn(lines[0]));
  resume();
  await cluster.until('c trims', () => cluster.group('c').log.firstKept > instanceIn(lines[2]));
});

/** `keepStreams` is the setting in the last state that `c` gets. */
async function checkValuesStayUntilMove(keepStreams: boolean): Promise<void> {
  const cluster = await started({ leaseMs: 1000 });
  const lines = await append(cluster, 's', 3);
  await cluster.run(1500);
  cluster.kill('c');
  await cluster.run(3000);
  await retain(cluster, { trimming: 'paused', keepStreams });
  await addGarbage(cluster);
  // `c` gets a checkpoint that's older than the move, and none of the log before it.
  cluster.isLost = (sent) => hasEntries(sent) || (sent.to === 'c' && sent.message.type === 'teach');
  await cluster.result(cluster.group('a').checkpoints.take());
  await cluster.startNode('c');
  await cluster.run(100);
  cluster.node('a').main.checkpoints.offer('c', 1);
  await cluster.until('c has installed', () => cluster.events.some(({ name }) => name === 'installed'));
  cluster.isLost = ({ to, message }) => to === 'c' && (message.type !== 'log-reply' || message.entries.length > 0);
  await retain(cluster, { trimming: 'running', keepStreams: true });
  await cluster.run(35_000);
  await addGarbage(cluster);
  await cluster.run(65_000);
  await recover(cluster, 'c');
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
}

test('a node that learns from a peer that the log is trimmed keeps its values until it knows the move', () =>
  checkValuesStayUntilMove(true));

test('a node that has missed that keepStreams was turned on keeps its values until it knows the move', () =>
  checkValuesStayUntilMove(false));

/** Any later flush records the trim for a move, but only the next instance shows that the vote for that move was chosen. */
async function storeTrim(cluster: VirtualCluster, node: NodeId): Promise<void> {
  await cluster.run(1000);
  for (const name of ['other', 'newest']) {
    cluster.node(node).main.remember(name, { version: -1 });
    await cluster.run(100);
  }
}

/** Returns a stopped cluster in which `node` has trimmed its log for the first move, but only has a vote for that move on its disk. */
async function stoppedAfterFirstMove(keptStreamsBefore = true) {
  const cluster = await started({ wallMs: Date.UTC(2026) });
  await retain(cluster, { trimming: 'paused', keepStreams: keptStreamsBefore });
  const older = await append(cluster, 's', 3);
  await cluster.run(1000);
  const time = new Date(cluster.time.now).toISOString();
  await cluster.run(1000);
  const newer = await append(cluster, 's', 3);
  await createConsumer(cluster, 'c');
  await addGarbage(cluster);
  const retentionAt = cluster.group('a').log.applied + 1;
  await retain(cluster, { trimming: 'running', keepStreams: true });
  const [node = ''] = cluster.others;
  await storeTrim(cluster, node);
  for (const id of cluster.ids) cluster.kill(id);
  return { cluster, node, retentionAt, time, newer, lines: [...older, ...newer] };
}

async function checkReadersWaitForMove({
  cluster,
  node,
  time,
  newer,
  lines,
}: Awaited<ReturnType<typeof stoppedAfterFirstMove>>): Promise<void> {
  await cluster.startNode(node);
  const { log } = cluster.group(node);
  assert.ok(archiveOf(cluster, node).range === null && cluster.disk(node).first > instanceIn(lines.at(-1)));
  assert.equal(statusOf(consumerOf(cluster, 'c', node), log.applied, log).isTrimmed, false);
  for (const from of [0, 'earliest'] as const) await assert.rejects(follow(cluster, node, from), { status: 503 });
  await assert.rejects(load(cluster, node, 's', 'earliest'), { status: 503 });
  await assert.rejects(cluster.result(log.firstAt(Date.parse(time), ALL_STREAMS)), { status: 503 });
  for (const id of cluster.ids) if (id !== node) await cluster.startNode(id);
  await cluster.until('it knows the move', () => archiveOf(cluster, node).range !== null);
  assert.deepEqual([await follow(cluster, node, 0), await follow(cluster, node)], [lines, lines]);
  assert.deepEqual(await load(cluster, node, 's', time), newer);
}

test('a node that restarts without the move that it has trimmed for reports no gap', async () => {
  await checkReadersWaitForMove(await stoppedAfterFirstMove());
});

test('a node that can no longer trust its vote for a move does not skip the moved values', async () => {
  const stopped = await stoppedAfterFirstMove();
  await stopped.cluster.damageVariable(stopped.node, 'newest');
  await checkReadersWaitForMove(stopped);
});

test('a node that has forgotten that keepStreams was turned on does not skip the moved values', async () => {
  const stopped = await stoppedAfterFirstMove(false);
  await stopped.cluster.damageRecord(stopped.node, stopped.retentionAt);
  await checkReadersWaitForMove(stopped);
});

test('a node that has forgotten a move does not copy the values that it has trimmed for it', async () => {
  const { cluster, lines } = await pausedWithValues();
  await addGarbage(cluster);
  cluster.kill('c');
  await retain(cluster, { trimming: 'running' });
  await storeTrim(cluster, 'b');
  for (const id of ['a', 'b']) cluster.kill(id);
  cluster.isLost = ({ message }) => ['prepare', 'accept', 'teach'].includes(message.type);
  for (const id of ['b', 'c']) await cluster.startNode(id);
  await cluster.run(5000);
  assert.equal(archiveOf(cluster, 'b').range, null);
  assert.ok(cluster.disk('b').first > instanceIn(lines.at(-1)));
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
});

test('a crash right after a compaction does not bring deleted values back from a member that was down', async () => {
  const cluster = await started({ leaseMs: 60_000 });
  await cluster.result(cluster.group('a').master.transfer('a'));
  const lines = await append(cluster, 's', 2);
  await append(cluster, 'secret');
  await remove(cluster, 'secret');
  await addGarbage(cluster, 80, 10);
  cluster.kill('c');
  for (const id of ['a', 'b']) await cluster.result(cluster.node(id).compact({ deadline: Infinity }));
  for (const id of ['a', 'b']) cluster.kill(id);
  cluster.isLost = ({ message }) => ['prepare', 'accept', 'teach'].includes(message.type);
  for (const id of cluster.ids) await cluster.startNode(id);
  await cluster.run(3000);
  cluster.isLost = () => false;
  await cluster.run(5000);
  assert.deepEqual(
    cluster.ids.filter((id) => cluster.hasOnDisk(id, 'secret-value')),
    ['c'],
  );
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
});

test('a compaction fails if the store fails during its trim, and succeeds when it is repeated', async (t) => {
  const cases = [0, 1].flatMap((keptDeletions) => [false, true].map((isRewritten) => ({ keptDeletions, isRewritten })));
  for (const { keptDeletions, isRewritten } of cases) {
    const cluster = await started({ leaseMs: 60_000 });
    await cluster.result(cluster.group('a').master.transfer('a'));
    const lines = await append(cluster, 's', 2);
    await append(cluster, 'secret');
    await remove(cluster, 'secret');
    const deletion = cluster.group('a').log.applied;
    await addGarbage(cluster, 80, 10);
    if (keptDeletions > 0) {
      await append(cluster, 'recent');
      await remove(cluster, 'recent');
    }
    const { trim } = StoredLog.prototype;
    type TrimArgs = Parameters<typeof trim>;
    const failing = t.mock.method(StoredLog.prototype, 'trim', function (this: StoredLog, ...args: TrimArgs) {
      if (args[0] > deletion) {
        cluster.failNextCommit('b', 'before');
        failing.mock.restore();
      }
      return trim.apply(this, args);
    });
    // The rewrite succeeds if other groups delay it until the store is open again.
    if (isRewritten) t.mock.method(SegmentStore.prototype, 'compact', async () => {}, { times: 1 });
    const compact = () => cluster.result(cluster.node('b').compact({ deadline: Infinity }));
    const message = isRewritten ? /before its trim was on disk/ : /deleted values may still be on/;
    await assert.rejects(compact(), { code: 'store-unavailable', message });
    assert.ok(cluster.hasOnDisk('b', 'secret-value'));
    await cluster.until('b is ready', () => isReady(cluster, 'b'));
    assert.equal((await compact()).length, keptDeletions);
    assert.ok(!cluster.hasOnDisk('b', 'secret-value'));
    assert.deepEqual(await load(cluster, 'b', 's'), lines);
  }
});

test('a compaction fails if the store fails during a trim that began before trimming was paused', async (t) => {
  const cluster = await started();
  await cluster.result(cluster.group('a').master.transfer('a'));
  cluster.kill('c');
  await addGarbage(cluster);
  await retain(cluster, { keepInstances: 1000 });
  await append(cluster, 'secret', 40, 50_000);
  await remove(cluster, 'secret');
  await addGarbage(cluster, 80, 10);
  for (const id of ['a', 'b']) await cluster.result(cluster.group(id).checkpoints.take());

  // Node c installs a checkpoint, and copies some of the deleted values. Its disk hangs in the next step, so its trim has to wait.
  let release: (() => void) | undefined;
  const { extend } = StoredLog.prototype;
  t.mock.method(StoredLog.prototype, 'extend', function (this: StoredLog, ...args: Parameters<typeof extend>) {
    if (cluster.hasOnDisk('c', 'secret-value')) release ??= cluster.hangDisk('c');
    return extend.apply(this, args);
  });
  await cluster.startNode('c');
  await cluster.until('the disk hangs', () => release !== undefined);
  await retain(cluster, { keepInstances: KEEP_INSTANCES });
  await retain(cluster, { trimming: 'paused' });
  await cluster.run(100);

  const { trim } = SegmentStore.prototype;
  async function failingTrim(this: SegmentStore, ...args: Parameters<typeof trim>) {
    // This waits for the running flush, which must not be the one that fails.
    await this.commit([]);
    cluster.failNextCommit('c', 'before');
    return trim.apply(this, args);
  }
  t.mock.method(SegmentStore.prototype, 'trim', failingTrim, { times: 1 });
  // The rewrite succeeds if other groups delay it until the store is open again.
  t.mock.method(SegmentStore.prototype, 'compact', async () => {}, { times: 1 });
  const compact = () => cluster.result(cluster.node('c').compact({ deadline: Infinity }));
  cluster.time.after(100, () => release?.());
  await assert.rejects(compact(), { code: 'store-unavailable', message: /group main: the store failed/ });
  assert.ok(cluster.hasOnDisk('c', 'secret-value'));
  await cluster.until('c is ready', () => isReady(cluster, 'c'));
  assert.deepEqual([await compact(), cluster.hasOnDisk('c', 'secret-value')], [[], false]);
});

test('nodes that have all forgotten a move do not report the moved values as lost', async () => {
  const { cluster, lines } = await pausedWithValues();
  await addGarbage(cluster);
  await retain(cluster, { trimming: 'running' });
  await cluster.run(1000);
  for (const id of cluster.ids) cluster.kill(id);
  cluster.isLost = ({ message }) => ['prepare', 'accept', 'teach'].includes(message.type);
  for (const id of cluster.ids) await cluster.startNode(id);
  await cluster.run(1000);
  assert.ok(cluster.ids.every((id) => archiveOf(cluster, id).range === null));
  await assert.rejects(load(cluster, 'b', 's'), { status: 503 });
  cluster.isLost = () => false;
  await cluster.until('b knows the move', () => archiveOf(cluster, 'b').range !== null);
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
  assert.ok(!cluster.events.some(({ name }) => name === 'values-lost'));
});

test('a node that lags does not report its damaged record as lost if the others have moved the value', async () => {
  const { cluster, lines } = await pausedWithValues();
  await addGarbage(cluster);
  cluster.kill('c');
  await cluster.damageRecord('c', instanceIn(lines[1]));
  await retain(cluster, { trimming: 'running' });
  await addGarbage(cluster, 2);
  cluster.isLost = ({ to, message }) => to === 'c' && message.type === 'teach';
  await cluster.startNode('c');
  await cluster.run(100);
  await assert.rejects(load(cluster, 'c', 's'), { status: 503 });
  cluster.isLost = () => false;
  await cluster.until('c knows the move', () => archiveOf(cluster, 'c').range !== null);
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
});

/** Damages these values' records on `c`, and keeps it from trimming while the others move the values and trim them. */
async function moveWhileDamagedOnC(cluster: VirtualCluster, damaged: readonly string[]): Promise<void> {
  await addGarbage(cluster);
  cluster.kill('c');
  for (const line of damaged) await cluster.damageRecord('c', instanceIn(line));
  await cluster.startNode('c');
  await cluster.until('c is ready', () => isReady(cluster, 'c'));
  // This backup is never read, so it holds the log.
  await cluster.result(cluster.node('c').backup());
  await retain(cluster, { trimming: 'running' });
  await addGarbage(cluster, 2);
  assert.ok(cluster.group('c').log.firstKept <= instanceIn(damaged[0]));
}

test('a node that has not trimmed yet reads the value of a damaged record from its page', async () => {
  const cluster = await started();
  await retain(cluster, { trimming: 'paused' });
  const lines = await append(cluster, 's', 4);
  await send(cluster, 'stream', { op: 'truncate', stream: 's', before: 3 });
  await moveWhileDamagedOnC(cluster, lines.slice(1, 3));
  assert.deepEqual(await load(cluster, 'c', 's'), lines.slice(2));
  assert.deepEqual(await follow(cluster, 'c', instanceIn(lines[2])), lines.slice(2));
});

test('a time inside a hole is looked up in the pages that have its values', async () => {
  const cluster = await started({ wallMs: Date.UTC(2026) });
  await retain(cluster, { trimming: 'paused' });
  // In a shorter log, the marks give the exact instance of each time.
  await addGarbage(cluster, 4200, 1);
  const older = await append(cluster, 's', 6);
  await cluster.run(50);
  const time = new Date(cluster.time.now).toISOString();
  await cluster.run(50);
  const newer = await append(cluster, 's', 3);
  await moveWhileDamagedOnC(cluster, [...older.slice(1), ...newer.slice(0, 2)]);
  assert.deepEqual(await load(cluster, 'c', 's', time), newer);
});

test('a deleted value whose record is damaged counts as trimmed once the values around it are moved', async () => {
  const cluster = await started();
  await retain(cluster, { trimming: 'paused' });
  await append(cluster, 'older');
  const lines = await append(cluster, 's', 3);
  await send(cluster, 'stream', { op: 'truncate', stream: 's', before: 3 });
  await moveWhileDamagedOnC(cluster, lines.slice(1, 2));
  await assert.rejects(load(cluster, 'c', 's', '2'), { code: 'instance-trimmed' });
});

test('a hole that reaches into the pages ends where they begin', async () => {
  const cluster = await started();
  await retain(cluster, { trimming: 'paused' });
  const deleted = await append(cluster, 'deleted');
  const lines = await append(cluster, 's', 3);
  await remove(cluster, 'deleted');
  await moveWhileDamagedOnC(cluster, [...deleted, ...lines]);
  assert.deepEqual(await follow(cluster, 'c'), [`hole up to ${instanceIn(lines[0])}`]);
});

test('a hole in a stream is only reported while a majority can rule out a move', async () => {
  const { cluster, lines } = await pausedWithValues();
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await addGarbage(cluster, 2, 10);
  await damage(cluster, cluster.ids, instanceIn(lines[1]));
  cluster.isLost = ({ message }) => !['log-request', 'log-reply'].includes(message.type);
  await assert.rejects(load(cluster, 'b', 's'), { status: 503, code: 'catching-up' });
  cluster.isLost = () => false;
  await cluster.until('b is ready', () => isReady(cluster, 'b'));
  await assert.rejects(load(cluster, 'b', 's'), { code: 'instance-lost' });
});

test('a node copies the values before a hole even without a majority', async () => {
  const cluster = await started({ nodes: ['a', 'b'] });
  await addGarbage(cluster, 130, 10);
  const lines = await append(cluster, 'old', 20);
  const [lost] = await append(cluster, 's', 2);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await addGarbage(cluster, 2, 10);
  await damage(cluster, cluster.ids, instanceIn(lost));
  await cluster.wipe('b');
  await cluster.run(120_000);
  await recover(cluster, 'b');
  assert.deepEqual(await load(cluster, 'b', 'old'), lines);
});

test('a node keeps its values when it installs the checkpoint of a peer that has forgotten their move', async () => {
  const { cluster, lines } = await pausedWithValues();
  await addGarbage(cluster, 3);
  cluster.isLost = ({ from, to }) => from === 'c' || to === 'c';
  await addGarbage(cluster);
  await retain(cluster, { trimming: 'running' });
  await storeTrim(cluster, 'b');
  for (const id of ['a', 'b']) cluster.kill(id);
  cluster.isLost = ({ message }) => !['checkpoint-offer', 'block-request', 'block'].includes(message.type);
  await cluster.startNode('b');
  await cluster.run(100);
  await cluster.result(cluster.group('b').checkpoints.take());
  cluster.node('b').main.checkpoints.offer('c', 1);
  await cluster.until('c has installed', () => cluster.events.some(({ name }) => name === 'installed'));
  await cluster.run(5000);
  assert.equal(archiveOf(cluster, 'c').range, null);
  await recover(cluster, 'c');
  assert.deepEqual(await load(cluster, 'c', 's'), lines);
});

/** Returns a stopped cluster in which `b` has trimmed for the instance `move`, and `c` lags and still has the values. */
async function stoppedAfterMoveWithoutC() {
  const { cluster, lines } = await pausedWithValues();
  await addGarbage(cluster);
  cluster.isLost = ({ from, to }) => from === 'c' || to === 'c';
  await addGarbage(cluster, 3);
  await retain(cluster, { trimming: 'running' });
  await storeTrim(cluster, 'b');
  const [{ instance } = assert.fail()] = archiveOf(cluster).pagesFrom(FIRST_ID);
  for (const id of cluster.ids) cluster.kill(id);
  return { cluster, lines, move: instance };
}

/** Replaces the store of `a` with a recovery from these stores, of which that of `b` must be the best. */
async function recoverIntoA(cluster: VirtualCluster, from: readonly NodeId[]): Promise<void> {
  cluster.empty('a');
  const open = async (id: NodeId) => {
    const store = cluster.storeOf(id);
    return { store, identity: (await store.open()).identity };
  };
  const target = await open('a');
  const sources = await Promise.all(from.map(open));
  const options = { self: 'a', storeId: target.identity, url: null, newGid: 'recovered', atMs: 0 };
  const [gathered = assert.fail()] = await planGathering(sources, () => options, assert.ifError);
  assert.equal(gathered.recovery.source, 'b');
  await copyGroup(gathered, target.store);
  await target.store.commit([{ group: 'main', writes: gathered.recovery.writes }]);
  for (const { store } of [target, ...sources]) await store.close();
}

test('a recovery from a store that has lost a move takes the values from another store', async () => {
  const { cluster, lines, move } = await stoppedAfterMoveWithoutC();
  await cluster.damageRecord('b', plainId(move));
  await recoverIntoA(cluster, ['b', 'c']);
  await cluster.startNode('a');
  await cluster.until('a is ready', () => isReady(cluster, 'a'));
  assert.deepEqual(await follow(cluster, 'a'), lines);
});

test('after a recovery from only that store, readers are told that the values are lost', async () => {
  const { cluster, move } = await stoppedAfterMoveWithoutC();
  await cluster.damageRecord('b', plainId(move));
  await recover(cluster, 'b');
  await assert.rejects(load(cluster, 'b', 's', 'earliest'), { code: 'instance-lost' });
});

test('a node whose recovered store has lost a move does not skip the moved values', async () => {
  const { cluster, move } = await stoppedAfterMoveWithoutC();
  await recoverIntoA(cluster, ['b']);
  await cluster.damageRecord('a', plainId(move));
  await cluster.startNode('a');
  assert.equal(archiveOf(cluster).range, null);
  await assert.rejects(load(cluster, 'a', 's', 'earliest'), { status: 503 });
});

test('a restarted node needs no majority to know that values have expired', async () => {
  const cluster = await started();
  await retain(cluster, { trimming: 'paused', keepStreams: false });
  await append(cluster, 'old');
  await addGarbage(cluster);
  await retain(cluster, { trimming: 'running' });
  await cluster.run(1000);
  await retain(cluster, { trimming: 'paused', keepStreams: true });
  const lines = await append(cluster, 'recent');
  await addGarbage(cluster, 1);
  for (const id of cluster.ids) cluster.kill(id);
  await cluster.startNode('c');
  assert.deepEqual(await follow(cluster, 'c'), lines);
  await assert.rejects(load(cluster, 'c', 'old'), { code: 'instance-trimmed' });
});

test('a restored backup has the moved values, and moves them again', async () => {
  const old = await started();
  const lines = await append(old, 's', 20, 5000);
  await addGarbage(old, 150);
  lines.push(...(await append(old, 's', 3)));
  const cluster = await VirtualCluster.start({
    backup: await old.result(old.node('b').backup().then(buffer)),
    seed: 2,
  });
  await cluster.until('all are ready', () => cluster.ids.every((id) => isReady(cluster, id)));
  lines.push(...(await append(cluster, 's', 3)));
  await cluster.run(100);
  for (let round = 0; round < 3; round++) {
    assert.deepEqual([await load(cluster, 'c', 's'), await follow(cluster, 'b')], [lines, lines]);
    await addGarbage(cluster, 150);
  }
  assert.ok(cluster.group('c').log.firstKept > instanceIn(lines.at(-1)));
});
