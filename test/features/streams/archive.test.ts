// Beyond the limits of the retention, the live values of streams are moved into pages, and their readers don't notice.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { streamsIn } from '../../../src/engine/group/archive/pieces.js';
import { statusOf } from '../../../src/features/consumers/status.js';
import { asId, FIRST_ID, plainId } from '../../../src/state/format/public-id.js';
import { packPage, packPiece } from '../../../src/state/format/stream-page.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { ARCHIVE, packMove } from '../../../src/state/stream-archive.js';
import { damage } from '../../engine/kept-log/clusters.js';
import { VirtualClock } from '../../virtual-cluster/clock.js';
import { KEEP_INSTANCES, VALUE_BYTES_MAX } from '../../virtual-cluster/cluster.js';
import {
  ALL_STREAMS,
  addGarbage,
  append,
  archiveOf,
  batchFor,
  consume,
  consumerOf,
  createConsumer,
  follow,
  instanceIn,
  load,
  MEGABYTE,
  partitionOf,
  remove,
  resume,
  retain,
  send,
  started,
  transact,
  writtenBytes,
} from './archived.js';

const TRIMMED = { code: 'instance-trimmed' };

test('readers of streams get the same values after a move, and other readers begin at firstKept', async () => {
  const cluster = await started({ wallMs: Date.UTC(2026) });
  const lines = await append(cluster, 's', 40, 5000);
  await send(cluster, 'stream', { op: 'append', stream: 't', value: 1, metadata: { type: 'paid' } });
  const { log } = cluster.group('b');
  const pageOfT = async () => (await cluster.result(log.page(instanceIn(lines.at(-1)) + 1, 1, ALL_STREAMS))).items;
  await cluster.run(100);
  const [before, all] = [await pageOfT(), await follow(cluster, 'b')];
  await addGarbage(cluster, 200);
  const { firstKept, keptBytes, movedBytes, heldBy } = cluster.group('b').status();
  assert.ok(firstKept > instanceIn(all.at(-1)) && keptBytes < 1.5 * MEGABYTE);
  assert.deepEqual([Math.round(movedBytes / 10_000), heldBy], [20, null]);
  assert.deepEqual(await pageOfT(), before);
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
  assert.deepEqual(await follow(cluster, 'c'), all);
  assert.deepEqual(await follow(cluster, 'c', instanceIn(lines[20]) + 1), all.slice(21));
  await createConsumer(cluster, 'all');
  assert.deepEqual(await consume(cluster, 'all'), all);
  await assert.rejects(cluster.result(log.instance(instanceIn(lines[0]))), TRIMMED);
  await assert.rejects(cluster.result(log.page(0, 1, { machines: ['stream'] })), TRIMMED);
});

test('a time finds its value in a page', async () => {
  const cluster = await started({ wallMs: Date.UTC(2026) });
  const older = await append(cluster, 's', 20, 5000);
  await cluster.run(1000);
  const time = new Date(cluster.time.now).toISOString();
  await cluster.run(1000);
  const newer = await append(cluster, 's', 20, 5000);
  await addGarbage(cluster, 200);
  assert.deepEqual(await load(cluster, 'b', 's', time), newer);
  await createConsumer(cluster, 'newer', '', time);
  await createConsumer(cluster, 'all', '', '2001-01-01T00:00:00Z');
  assert.deepEqual([await consume(cluster, 'newer'), await consume(cluster, 'all')], [newer, [...older, ...newer]]);
});

test('a time finds its value in a page if the log begins with a hole', async () => {
  const cluster = await started({ nodes: ['a'], wallMs: Date.UTC(2026) });
  const lines = await append(cluster, 's', 3);
  await addGarbage(cluster);
  await cluster.result(cluster.group('a').checkpoints.take());
  await damage(cluster, ['a'], cluster.group('a').log.firstKept);
  assert.deepEqual(await load(cluster, 'a', 's', '2001-01-01T00:00:00Z'), lines);
});

test('a time finds its value in a page if the clocks were set back after it', async (t) => {
  const cluster = await started({ nodes: ['a'], wallMs: Date.UTC(2026) });
  await append(cluster, 's');
  await cluster.run(1000);
  const time = new Date(cluster.time.now).toISOString();
  const lines = await append(cluster, 's');
  t.mock.method(VirtualClock.prototype, 'wallMs', () => Date.UTC(2025));
  await addGarbage(cluster);
  assert.deepEqual(await load(cluster, 'a', 's', time), lines);
});

test('a follower only gets the last mark of a deleted stream, even after the pages were moved again', async () => {
  const cluster = await started();
  const kept = await append(cluster, 'kept');
  await append(cluster, 'gone', 3);
  await remove(cluster, 'gone');
  await append(cluster, 'gone', 20, 5000);
  await addGarbage(cluster);
  const mark = `${(await remove(cluster, 'gone')).instanceId} gone 25`;
  assert.deepEqual(await follow(cluster, 'a'), [...kept, mark]);
  for (let round = 0; round < 3; round++) await addGarbage(cluster);
  assert.ok(archiveOf(cluster).bytes < 200);
  assert.deepEqual(await follow(cluster, 'b'), [...kept, mark]);
});

test('pages before the oldest value are dropped, and a reader that needed them gets a gap', async () => {
  const cluster = await started();
  const [first] = await append(cluster, 'old', 20, 10_000);
  const lines = await append(cluster, 'new', 20, 10_000);
  await addGarbage(cluster, 200);
  const [bytes, written] = [archiveOf(cluster).bytes, writtenBytes(cluster)];
  const mark = `${(await remove(cluster, 'old')).instanceId} old 21`;
  assert.ok(archiveOf(cluster).bytes < 0.6 * bytes && writtenBytes(cluster) === written);
  assert.match(String(await follow(cluster, 'a', instanceIn(first))), /^gap up to \d+$/);
  assert.deepEqual(await follow(cluster, 'a'), [...lines, mark]);
});

test('a consumer that has stopped within an instance continues there after deleted values have left it', async () => {
  const cluster = await started();
  const appends = ['gone', 'gone', 'x', 'y'].map((stream) => ({ append: { stream, value: 1 } }));
  const { instanceId } = await transact(cluster, appends);
  await createConsumer(cluster, 'c');
  assert.equal((await consume(cluster, 'c', 3)).length, 3);
  const mark = await remove(cluster, 'gone');
  await addGarbage(cluster);
  assert.deepEqual(await consume(cluster, 'c'), [`${instanceId} y 1`, `${mark.instanceId} gone 3`]);
});

test('a consumer fails if a move drops a value that it has not handled, until it is reset', async () => {
  const cluster = await started();
  const kept = await append(cluster, 'order/kept');
  await append(cluster, 'order/gone');
  for (const prefix of ['order/', 'order/kept']) await createConsumer(cluster, prefix, prefix);
  const mark = `${(await remove(cluster, 'order/gone')).instanceId} order/gone 2`;
  await addGarbage(cluster);
  const { log } = cluster.group('a');
  const failed = consumerOf(cluster, 'order/');
  await assert.rejects(consume(cluster, 'order/'), { ...TRIMMED, details: { firstKept: 0 } });
  assert.equal(statusOf(failed, log.applied, log).isTrimmed, true);
  assert.deepEqual(await consume(cluster, 'order/kept'), kept);
  await resume(cluster, 'order/');
  assert.deepEqual(await consume(cluster, 'order/'), [...kept, mark]);
});

test('a reset from next repeats no value, however often it is sent', async () => {
  const cluster = await started();
  await append(cluster, 'old');
  const appends = ['x', 'gone', 'y'].map((stream) => ({ append: { stream, value: 1 } }));
  const { instanceId } = await transact(cluster, appends);
  await createConsumer(cluster, 'c');
  assert.equal((await consume(cluster, 'c', 1)).length + (await consume(cluster, 'c', 1)).length, 2);
  const mark = await remove(cluster, 'gone');
  await addGarbage(cluster);
  await assert.rejects(consume(cluster, 'c'), TRIMMED);
  const late = await resume(cluster, 'c');
  await resume(cluster, 'c');
  assert.deepEqual(await consume(cluster, 'c'), [`${instanceId} y 1`, `${mark.instanceId} gone 2`]);
  await send(cluster, 'consumer', late);
  assert.deepEqual(await consume(cluster, 'c'), []);
});

test('a reset from next keeps the deleted values that a page still has', async () => {
  const cluster = await started();
  const kept = await append(cluster, 'kept');
  await createConsumer(cluster, 'c');
  await append(cluster, 'gone');
  const mark = `${(await remove(cluster, 'gone')).instanceId} gone 2`;
  const jobs = await append(cluster, 'job', 3);
  await addGarbage(cluster);
  const jobMark = `${(await remove(cluster, 'job')).instanceId} job 4`;
  await assert.rejects(consume(cluster, 'c'), TRIMMED);
  await resume(cluster, 'c');
  assert.deepEqual(await consume(cluster, 'c'), [...kept, mark, ...jobs, jobMark]);
});

test('a reset from next neither discards a running batch, nor undoes a reset that overtakes it', async () => {
  const cluster = await started();
  const lines = await append(cluster, 's', 3);
  await createConsumer(cluster, 'c');
  const running = partitionOf(cluster, 'c');
  const { cursor } = await batchFor(cluster, running, 2);
  await resume(cluster, 'c');
  await send(cluster, 'consumer', { op: 'save', name: 'c', cursor });
  assert.deepEqual(await consume(cluster, 'c'), lines.slice(2));
  lines.push(...(await append(cluster, 'later')));
  const late = await resume(cluster, 'c');
  await send(cluster, 'consumer', { op: 'reset', name: 'c', instance: 0 });
  await send(cluster, 'consumer', late);
  assert.deepEqual(await consume(cluster, 'c'), lines);
});

/** Returns a cluster in which the consumer `c` hasn't handled `count` values, which the retention doesn't protect. */
async function withExpiringBacklog(count = 1) {
  const cluster = await started();
  await retain(cluster, { keepStreams: false });
  await append(cluster, 'old', count);
  await createConsumer(cluster, 'c');
  return cluster;
}

test('a reset from next passes a beginning of the log that was trimmed', async () => {
  const cluster = await withExpiringBacklog();
  await addGarbage(cluster);
  const recent = await append(cluster, 'recent');
  await assert.rejects(consume(cluster, 'c'), TRIMMED);
  await resume(cluster, 'c');
  assert.deepEqual(await consume(cluster, 'c'), recent);
});

test('saving a running batch does not undo a reset from next', async () => {
  const cluster = await withExpiringBacklog(3);
  const running = partitionOf(cluster, 'c');
  const { cursor } = await batchFor(cluster, running, 1);
  await addGarbage(cluster);
  const recent = await append(cluster, 'recent');
  await resume(cluster, 'c');
  await send(cluster, 'consumer', { op: 'save', name: 'c', cursor });
  assert.deepEqual(await consume(cluster, 'c'), recent);
});

test('a reset from next also passes what only another node has trimmed', async () => {
  const cluster = await withExpiringBacklog();
  await addGarbage(cluster, KEEP_INSTANCES + 10, 10);
  await append(cluster, 'recent');
  await cluster.result(cluster.node('b').compact({ deadline: Infinity }));
  const { firstKept } = cluster.group('b').log;
  assert.ok(cluster.group('a').log.firstKept < firstKept);
  await resume(cluster, 'c');
  assert.equal(partitionOf(cluster, 'c').instance, firstKept);
});

test('a batch that a move and a reset overtake is empty, instead of lacking the dropped values', async () => {
  const cluster = await started();
  await append(cluster, 'kept');
  await append(cluster, 'gone');
  await createConsumer(cluster, 'c');
  const before = partitionOf(cluster, 'c');
  await remove(cluster, 'gone');
  await addGarbage(cluster);
  await send(cluster, 'consumer', { op: 'reset', name: 'c' });
  assert.deepEqual((await batchFor(cluster, before, 10)).values, []);
});

test('a batch that was read before a move can be saved, but one that the move overtakes fails', async () => {
  const cluster = await started();
  await append(cluster, 'kept');
  await append(cluster, 'gone');
  for (const name of ['early', 'late']) await createConsumer(cluster, name);
  const [early, late] = [partitionOf(cluster, 'early'), partitionOf(cluster, 'late')];
  const { cursor } = await batchFor(cluster, early, 10);
  const mark = await remove(cluster, 'gone');
  await addGarbage(cluster);
  await assert.rejects(batchFor(cluster, late, 10), TRIMMED);
  await send(cluster, 'consumer', { op: 'save', name: 'early', cursor });
  assert.deepEqual(await consume(cluster, 'early'), [`${mark.instanceId} gone 2`]);
});

test('a consumer gets the values that were deleted from a page since it began, and needs no older ones', async () => {
  const cluster = await started();
  const [kept = '', gone = ''] = [...(await append(cluster, 'kept')), ...(await append(cluster, 'gone'))];
  await addGarbage(cluster);
  for (const name of ['quick', 'slow']) await createConsumer(cluster, name);
  const mark = `${(await remove(cluster, 'gone')).instanceId} gone 2`;
  for (const name of ['new', 'new and slow']) await createConsumer(cluster, name);
  assert.deepEqual(await consume(cluster, 'quick'), [kept, gone, mark]);
  assert.deepEqual(await consume(cluster, 'new'), [kept, mark]);
  await addGarbage(cluster, 200);
  await assert.rejects(consume(cluster, 'slow'), TRIMMED);
  assert.deepEqual(await consume(cluster, 'new and slow'), [kept, mark]);
});

test('a move drops what has died since it was prepared, and tells a consumer that is created in its instance', async () => {
  const cluster = await started();
  const { instanceId } = await transact(
    cluster,
    ['kept', 'gone'].map((stream) => ({ append: { stream, value: stream } })),
  );
  const [entry = assert.fail()] = await cluster.result(cluster.node('a').main.keptLog.read(instanceId, 1, 1));
  const page = packPage({ first: FIRST_ID, end: asId(instanceId + 1) }, [
    packPiece(streamsIn(entry, asId(instanceId))),
  ]);
  await remove(cluster, 'gone');
  const create = { machine: 'consumer', ...jsonDraft({ op: 'create', name: 'c', streamPrefix: '', instance: 0 }) };
  const move = {
    machine: ARCHIVE,
    encoding: 'base64',
    bytes: packMove({ basis: FIRST_ID, dropped: [], page }),
  } as const;
  const { proposals } = cluster.group('a');
  await assert.rejects(cluster.result(proposals.submit(move)), { code: 'forbidden' });
  await cluster.result(proposals.submitEach([create, move], { isSystem: true }));
  assert.equal(partitionOf(cluster, 'c').startedAt, archiveOf(cluster).changedAt);
  assert.ok(archiveOf(cluster).bytes < page.length);
  await assert.rejects(consume(cluster, 'c'), TRIMMED);
});

test('a log without garbage is never moved, however small its values are', async () => {
  const cluster = await started({ nodes: ['a'] });
  for (let at = 0; at < 1500; at++) await transact(cluster, [{ append: { stream: `s${at % 7}`, value: at } }]);
  await append(cluster, 'large', 100, 20_000);
  await cluster.run(3000);
  assert.deepEqual([archiveOf(cluster).range, cluster.group('a').status().heldBy], [null, null]);
});

test('tiny deleted values count as garbage with their whole instances', async () => {
  const cluster = await started({ nodes: ['a'] });
  const lines = await append(cluster, 'kept', 10, 50_000);
  await append(cluster, 'gone', 2000, 1);
  await remove(cluster, 'gone');
  await cluster.run(3000);
  assert.ok(cluster.group('a').log.firstKept > instanceIn(lines.at(-1)) + 1800);
});

test('a truncation that leaves the large values does not start a cycle, and one that leaves the small ones does', async () => {
  const cluster = await started({ nodes: ['a'] });
  await append(cluster, 'oldest');
  await append(cluster, 's', 300);
  await append(cluster, 's', 30, 50_000);
  await append(cluster, 't', 2 * KEEP_INSTANCES);
  await send(cluster, 'stream', { op: 'truncate', stream: 's', before: 301 });
  await cluster.run(3000);
  assert.equal(writtenBytes(cluster), 0);
  await send(cluster, 'stream', { op: 'truncate', stream: 's', before: 330 });
  await cluster.run(3000);
  assert.ok(writtenBytes(cluster) > 50_000 && writtenBytes(cluster) < 100_000);
});

test('pages do not count for the limits, and cycles write less than the garbage that they free', async () => {
  const cluster = await started({ nodes: ['a'] });
  await retain(cluster, { keepInstances: 1_000_000, keepBytes: MEGABYTE });
  const lines = await append(cluster, 's', 60, 50_000);
  for (let round = 0; round < 30; round++) {
    const { instanceId } = await send(cluster, 'log', { round });
    await addGarbage(cluster, 10, 50_000);
    const { firstKept, keptBytes } = cluster.group('a').status();
    assert.ok(firstKept <= instanceId && keptBytes < 8 * MEGABYTE);
  }
  assert.ok(writtenBytes(cluster) > 6 * MEGABYTE && writtenBytes(cluster) < 15_000_000);
  assert.deepEqual(await load(cluster, 'a', 's'), lines);
});

test('an instance with more values than a command may have is moved', async () => {
  const cluster = await started();
  const { proposals } = cluster.group('a');
  const command = { op: 'append', stream: 's', value: 'x'.repeat(VALUE_BYTES_MAX - 2) };
  const draft = { machine: 'stream', encoding: 'json', bytes: Buffer.from(JSON.stringify(command)) } as const;
  await cluster.result(proposals.submitEach([draft, draft, draft, draft]));
  const lines = await load(cluster, 'a', 's');
  await addGarbage(cluster, 200);
  assert.ok(cluster.group('b').log.firstKept > instanceIn(lines[3]));
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
});

test('the log stays short after keepStreams was off for a while', async () => {
  const cluster = await started();
  await append(cluster, 's');
  await addGarbage(cluster);
  await retain(cluster, { keepStreams: false });
  assert.equal(archiveOf(cluster).bytes, 0);
  await addGarbage(cluster);
  await retain(cluster, { keepStreams: true });
  const lines = await append(cluster, 's');
  for (let round = 0; round < 3; round++) await addGarbage(cluster);
  assert.ok(cluster.group('b').log.firstKept > cluster.group('b').log.applied - 3 * KEEP_INSTANCES);
  assert.deepEqual(await follow(cluster, 'b'), lines);
  await assert.rejects(load(cluster, 'b', 's'), TRIMMED);
});

test('after values have expired while keepStreams was off, reading from earliest needs no quorum', async () => {
  const cluster = await withExpiringBacklog();
  await addGarbage(cluster);
  await retain(cluster, { keepStreams: true, trimming: 'paused' });
  const lines = await append(cluster, 'recent');
  const { log } = cluster.group('a');
  for (const id of ['b', 'c']) cluster.kill(id);
  assert.ok(plainId(archiveOf(cluster).heldFrom) < log.firstKept);
  assert.deepEqual(await follow(cluster, 'a'), lines);
  assert.equal(statusOf(consumerOf(cluster, 'c'), log.applied, log).isTrimmed, true);
});

test('a lost instance and a lost page stay holes, and the values behind them are moved', async () => {
  const cluster = await started();
  const lines = await append(cluster, 's', 30, 10_000);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await damage(cluster, cluster.ids, instanceIn(lines[2]));
  await cluster.run(70_000);
  await addGarbage(cluster, 200);
  assert.ok(cluster.group('b').log.firstKept > instanceIn(lines.at(-1)));
  assert.deepEqual(await follow(cluster, 'b'), [...lines.slice(0, 2), `hole up to ${instanceIn(lines[3])}`]);
  await assert.rejects(load(cluster, 'b', 's', '3'), { code: 'instance-lost', message: /^revision 3 of s is lost/ });
  assert.deepEqual(await load(cluster, 'b', 's', '4'), lines.slice(3));

  const [, , page = assert.fail()] = archiveOf(cluster).pagesFrom(FIRST_ID);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  await damage(cluster, cluster.ids, plainId(page.instance));
  await cluster.run(70_000);
  await addGarbage(cluster, 200);
  assert.ok(cluster.group('b').log.firstKept > plainId(page.instance));
  const before = lines.slice(3).filter((line) => instanceIn(line) < plainId(page.first));
  assert.deepEqual(await follow(cluster, 'b', instanceIn(lines[3])), [...before, `hole up to ${page.end}`]);
  assert.deepEqual(
    await follow(cluster, 'b', plainId(page.end)),
    lines.filter((line) => instanceIn(line) >= plainId(page.end)),
  );
});

test('a move waits for a member that is down and might have a damaged instance', async () => {
  const cluster = await started({ leaseMs: 1000 });
  const lines = await append(cluster, 's', 3);
  for (const id of cluster.ids) await cluster.result(cluster.group(id).checkpoints.take());
  cluster.kill('c');
  await damage(cluster, ['a', 'b'], instanceIn(lines[1]));
  await addGarbage(cluster);
  await cluster.run(5000);
  assert.ok(archiveOf(cluster).range === null && cluster.events.some(({ name }) => name === 'move-failed'));
  await cluster.startNode('c');
  await cluster.run(35_000);
  assert.ok(cluster.group('a').log.firstKept > instanceIn(lines[2]));
  assert.deepEqual(await load(cluster, 'a', 's'), lines);
});

test('a compaction removes a deleted stream from pages and from the disks, or says when it can', async () => {
  const cluster = await started();
  const kept = await append(cluster, 'kept');
  await append(cluster, 'secret');
  await retain(cluster, { trimming: 'paused' });
  await addGarbage(cluster);
  await retain(cluster, { trimming: 'running' });
  await cluster.run(1000);
  const compact = () => cluster.results(cluster.ids.map((id) => cluster.node(id).compact({ deadline: Infinity })));
  const isOnDisk = () => cluster.ids.map((id) => cluster.hasOnDisk(id, 'secret-value'));
  const { instanceId } = await remove(cluster, 'secret');
  const [[remaining] = []] = await compact();
  assert.deepEqual([remaining?.group, remaining?.instanceId, isOnDisk()], ['main', instanceId, [true, true, true]]);
  assert.match(
    remaining?.detail ?? '',
    / between the instances \d+ and \d+ are still kept; compact again after 60 more instances, after \d+ MB more of log, or /,
  );
  await addGarbage(cluster, KEEP_INSTANCES + 1, 1);
  assert.deepEqual(isOnDisk(), [true, true, true]);
  assert.deepEqual(
    [await compact(), isOnDisk()],
    [
      [[], [], []],
      [false, false, false],
    ],
  );
  assert.deepEqual(await follow(cluster, 'c'), [...kept, `${instanceId} secret 2`]);
});

test("a compaction on a follower waits for the master's cycle", async () => {
  const cluster = await started({ delayMs: () => 2 });
  await retain(cluster, { trimming: 'paused' });
  await append(cluster, 'kept', 60, 50_000);
  await append(cluster, 'secret');
  await remove(cluster, 'secret');
  await addGarbage(cluster, 150, 50_000);
  await retain(cluster, { trimming: 'running' });
  await cluster.until('the cycle has begun', () => archiveOf(cluster).range !== null);
  const [follower = ''] = cluster.others;
  await cluster.result(cluster.node(follower).compact({ deadline: Infinity }));
  assert.equal(cluster.hasOnDisk(follower, 'secret-value'), false);
});

/** Starts a node whose open backup holds on to the values of a stream that was deleted afterwards. */
async function deletedDuringBackup() {
  const cluster = await started({ nodes: ['a'] });
  await append(cluster, 'kept');
  await append(cluster, 'secret');
  await cluster.result(cluster.node('a').backup());
  await remove(cluster, 'secret');
  await addGarbage(cluster);
  return cluster;
}

test('a compaction fails while a backup keeps deleted values on the disk', async () => {
  const cluster = await deletedDuringBackup();
  await assert.rejects(cluster.result(cluster.node('a').compact({ deadline: Infinity })), {
    code: 'store-unavailable',
    message: /may still have values of deleted streams\n {2}group main: .* a backup /,
  });
});

test('a compaction names the reason if the node stops before its trim', async () => {
  const cluster = await deletedDuringBackup();
  const refused = assert.rejects(cluster.node('a').compact({ deadline: Infinity }), {
    code: 'store-unavailable',
    message: /group main: this node is stopping/,
  });
  await cluster.run(2000);
  await cluster.result(Promise.all([refused, cluster.node('a').close()]));
});
