// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Random } from '../../../src/core/random.js';
import { PaxmeshError } from '../../../src/engine/errors.js';
import { StoredLog } from '../../../src/engine/group/kept-log/stored-log.js';
import { type GroupWrites, type Space, UNLIMITED } from '../../../src/engine/log-store.js';
import { StoreCapacity } from '../../../src/engine/loop/store-capacity.js';
import type { TraceEvent } from '../../../src/engine/ports.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { FILE_SYSTEM } from '../../../src/store/segments/disk.js';
import { LogWriter } from '../../../src/store/segments/log-writer.js';
import { MemoryDisk } from '../../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../../src/store/segments/segment-store.js';
import { VirtualTime } from '../../simulated-ports/virtual-time.js';
import { until } from '../../until.js';
import { VirtualClock } from '../../virtual-cluster/clock.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';
import { LossyDisk } from '../../world/lossy-disk.js';
import { post, trimmed } from '../kept-log/clusters.js';
import { loneNode } from '../single-node.js';

const MEGABYTE = 1024 * 1024;
const FULL = `the store is full: only 57 of 953 MB are left, for operations that free space; delete data, or add space`;

class SmallStore extends SegmentStore {
  room: Space = UNLIMITED;

  override get space(): Space {
    return this.room;
  }
}

const ABSENT = { key: 'absent', exists: true };

test('the advice for a full Redis is to raise maxmemory', () => {
  const capacity = new StoreCapacity(
    { kind: 'redis', space: { total: 1e9, free: 0 } },
    new VirtualClock(new VirtualTime(), new Random(1)),
  );
  assert.match(capacity.explain(), /delete data, or raise maxmemory/);
});

test('a node without disk space refuses proposals and says why, until there is space', async () => {
  const store = new SmallStore(new MemoryDisk());
  const { node } = await loneNode({ store });
  const group = node.group('main') ?? assert.fail('the group is missing');
  const value = { machine: 'log', encoding: 'utf8' as const, bytes: Buffer.from('x') };
  await group.proposals.submit(value);
  store.room = { total: 1e9, free: 6e7 };
  await assert.rejects(group.proposals.submit(value), (error: unknown) => {
    assert.ok(error instanceof PaxmeshError);
    assert.deepEqual([error.code, error.outcome, error.message], ['store-unavailable', 'none', FULL]);
    return true;
  });
  const check = () => node.ready().find(({ name }) => name === 'main/store');
  // Otherwise a load balancer would send no deletes to a full node.
  const { ok, code, detail } = check() ?? {};
  assert.deepEqual([ok, code, detail], [true, 'store-unavailable', FULL]);
  const { available, warnings } = group.status().store;
  assert.deepEqual([available, warnings.includes(FULL)], [false, true]);
  store.room = UNLIMITED;
  assert.equal(check()?.detail, 'ok');
  await group.proposals.submit(value);
  node.close();
});

/** A disk that another program fills, too. */
class HandoverDisk extends LossyDisk {
  /** Without files that are prepared in the background, the space is exact. */
  override traits = { ...FILE_SYSTEM, refusesWhenFull: false };
  othersBytes = 0;

  override async space(): Promise<Space> {
    const { total, free } = await super.space();
    return { total, free: free - this.othersBytes };
  }
}

/** Returns a node whose newest checkpoint covers a log of this many commands, each with 100 kB. */
async function nodeWithLog(values: number, machine: 'kv' | 'log' = 'kv') {
  const disk = new HandoverDisk(() => 0);
  disk.capacity = 64 * MEGABYTE;
  const events: TraceEvent[] = [];
  const store = new SegmentStore(disk);
  const { node } = await loneNode({ store, valueBytesMax: 101_000, trace: (event) => events.push(event) });
  const group = node.group('main') ?? assert.fail('the group is missing');
  await group.checkpoints.setRetention({ keepBytes: disk.capacity });
  let count = 0;
  const propose = () => {
    const put = { op: 'put', key: 'k', value: `${count++}`.padEnd(100_000, 'x') };
    return group.proposals.submit({ machine, encoding: 'json', bytes: Buffer.from(JSON.stringify(put)) });
  };
  for (let sent = 0; sent < values; sent++) await propose();
  await group.checkpoints.take();
  const fill = async (freeBytes: number) => {
    disk.othersBytes += (await disk.space()).free - freeBytes;
    for (let sent = 0; sent < 20; sent++) {
      await propose();
      await setTimeout(100);
    }
  };
  return { node, group, events, fill };
}

test('a short log stays when another program fills the disk, because deleting it would free nothing', async (t) => {
  const { node, group, fill } = await nodeWithLog(10);
  t.after(() => node.close());
  await fill(10 * MEGABYTE);
  await group.checkpoints.take();
  assert.equal(group.log.firstKept, 0);
  assert.match(group.status().store.warnings.join(), /nearly full: only \d+ of 64 MB are left/);
});

test('a node whose disk is nearly full deletes as much of its log as is missing, and says so', async (t) => {
  const { node, group, events, fill } = await nodeWithLog(250);
  t.after(() => node.close());
  await fill(10 * MEGABYTE);
  const { firstKept, applied } = group.log;
  assert.ok(firstKept > 0 && firstKept < applied / 2, `the log begins at ${firstKept} of ${applied}`);
  assert.ok(events.some(({ name, level }) => name === 'log-shortened' && level === 'warn'));
  assert.equal(group.status().store.available, true);
});

test('the only node keeps the values of its log when its disk is nearly full', async (t) => {
  const { node, group, fill } = await nodeWithLog(250, 'log');
  t.after(() => node.close());
  await fill(10 * MEGABYTE);
  assert.equal((await group.log.instance(2)).values[0]?.machine, 'log');
  assert.match(group.status().store.warnings.join(), /shorten the retention/);
});

test('a disk that another program has filled gets no checkpoint for each command', async (t) => {
  const store = new SmallStore(new MemoryDisk());
  let checkpoints = 0;
  const trace = ({ name }: { readonly name: string }) => {
    if (name === 'checkpoint') checkpoints++;
  };
  const { node } = await loneNode({ store, trace });
  t.after(() => node.close());
  const group = node.group('main') ?? assert.fail('the group is missing');
  store.room = { total: 1e9, free: 0 };
  const release = {
    machine: 'lock',
    encoding: 'json' as const,
    bytes: Buffer.from('{"op":"release","name":"l","fence":1}'),
  };
  for (let sent = 0; sent < 20; sent++) {
    await group.proposals.submit(release).catch(() => undefined);
    await setTimeout(5);
  }
  assert.equal(checkpoints, 1);
});

test('a full node still deletes, renews, and changes the retention', async () => {
  const store = new SmallStore(new MemoryDisk());
  const { node } = await loneNode({ store });
  const group = node.group('main') ?? assert.fail('the group is missing');
  const send = (machine: string, command: object) =>
    group.proposals.submit({ machine, encoding: 'json', bytes: Buffer.from(JSON.stringify(command)) });
  const put = { op: 'put', key: 'k', value: 1 };
  await send('kv', put);
  const { result } = await send('lock', { op: 'acquire', name: 'l', owner: 'me', ttlMs: 60_000 });
  store.room = { total: 1e9, free: 6e7 };
  const { fence } = result as { fence: number };
  await send('lock', { op: 'renew', name: 'l', fence, ttlMs: 60_000 });
  await send('kv', { op: 'transaction', if: [ABSENT], else: [{ delete: { key: 'k' } }] });
  await send('kv', { op: 'delete', key: 'k' }).catch(({ code }) => assert.equal(code, 'key-not-found'));
  await group.checkpoints.setRetention({ keepInstances: 300 });
  for (const refused of [put, { op: 'transaction', if: [ABSENT], else: [{ put: { key: 'k', value: 1 } }] }]) {
    await assert.rejects(send('kv', refused), { code: 'store-unavailable', outcome: 'none' });
  }
  node.close();
});

test('the log stays below keepBytes, whatever the size of its values', async () => {
  const { node } = await loneNode();
  const group = node.group('main') ?? assert.fail('the group is missing');
  const keepBytes = 2_000_000;
  await group.checkpoints.setRetention({ keepBytes });
  const put = (count: number) => JSON.stringify({ op: 'put', key: 'k', value: `${count}`.padEnd(900, 'x') });
  const instances = 10_000;
  for (let sent = 0; sent < instances; sent += 500) {
    const commands = Array.from({ length: 500 }, (_, index) => {
      return { machine: 'kv', encoding: 'json' as const, bytes: Buffer.from(put(sent + index)) };
    });
    await Promise.all(commands.map((each) => group.proposals.submit(each)));
  }
  const values = await group.log.page(group.log.firstKept, 1000);
  const kept = values.items.reduce((count, each) => count + each.values.length, 0);
  assert.ok(kept * put(0).length < 1.5 * keepBytes, `${kept} values are kept`);
  node.close();
});

test('a full node forwards writes while another node has space', async () => {
  const cluster = await VirtualCluster.start();
  const put = (id: string) => {
    const value = { machine: 'log', encoding: 'utf8' as const, bytes: Buffer.from(id) };
    return cluster.result(cluster.group(id).proposals.submit(value));
  };
  const { master, others } = cluster;
  for (const full of [others[0] as string, master]) {
    cluster.setSpace(full, { total: 1e9, free: 0 });
    for (let sent = 0; sent < 10; sent++) await put(full);
    await assert.rejects(
      cluster.result(
        cluster
          .group(full)
          .proposals.submit({ machine: 'log', encoding: 'utf8', bytes: Buffer.from('x') }, { route: 'local' }),
      ),
      { code: 'store-unavailable' },
    );
  }
  for (const id of cluster.ids) cluster.setSpace(id, { total: 1e9, free: 0 });
  await cluster.run(1000);
  for (const id of cluster.ids) await assert.rejects(put(id), { code: 'store-unavailable', outcome: 'none' });
});

test('a full node that cannot keep up with the others is not ready, and still passes writes on', async () => {
  const cluster = await VirtualCluster.start();
  const [full = '', other = ''] = cluster.others;
  const put = (id: string) => {
    const value = { machine: 'log', encoding: 'utf8' as const, bytes: Buffer.alloc(10_000, 'x') };
    return cluster.result(cluster.group(id).proposals.submit(value));
  };
  const hasStore = (id: string) =>
    cluster
      .group(id)
      .ready()
      .find(({ name }) => name === 'main/store')?.ok;
  cluster.setSpace(full, { total: 1e9, free: 0 });
  for (let sent = 0; sent < 3; sent++) await put(other);
  await cluster.run(1000);
  assert.deepEqual([hasStore(full), hasStore(other)], [false, true]);
  const { instanceId } = await put(full);
  assert.ok(instanceId > cluster.group(full).log.applied);
  cluster.setSpace(full, { total: 1e9, free: 1e9 });
  await cluster.run(5000);
  assert.ok(hasStore(full));
  await put(full);
});

test("the default keepBytes of all groups is a quarter of the smallest founder's store, whatever later servers have", async () => {
  const spaces = { a: { total: 8e9, free: 8e9 }, c: { total: 4e8, free: 4e8 }, d: { total: 1e8, free: 1e8 } };
  const cluster = await VirtualCluster.start({ spaces });
  await cluster.result(cluster.group('a').checkpoints.setRetention({ keepDays: 1 }));
  await cluster.join('d');
  await cluster.result(cluster.group('a').members.add({ id: 'd', url: 'http://d' }));
  await cluster.result(cluster.node('a').groups.add('later', { timeoutMs: 5000 }));
  await cluster.until('d has the group', () => cluster.node('d').group('later') !== undefined);
  for (const id of ['a', 'b', 'c', 'd']) {
    for (const name of ['main', 'later'])
      assert.equal(cluster.node(id).group(name)?.checkpoints.retention.keepBytes, 1e8);
  }
});

/** Returns a node with a disk of 64 MB, and groups whose retentions could each fill it. */
async function nodeWithGroups(...names: readonly string[]) {
  const disk = new HandoverDisk(() => 0);
  disk.capacity = 64 * MEGABYTE;
  const { node } = await loneNode({ store: new SegmentStore(disk), valueBytesMax: 101_000 });
  const group = (name: string) => node.group(name) ?? assert.fail(`${name} is missing`);
  for (const name of names) {
    await node.groups.add(name, { timeoutMs: 60_000 });
    await group(name).checkpoints.setRetention({ keepBytes: disk.capacity });
  }
  let count = 0;
  const write = (name: string, machine: 'kv' | 'log') => {
    const put = { op: 'put', key: 'k', value: `${count++}`.padEnd(100_000, 'x') };
    return group(name).proposals.submit({ machine, encoding: 'json', bytes: Buffer.from(JSON.stringify(put)) });
  };
  const insist = (name: string, machine: 'kv' | 'log') =>
    until(`${name} accepts a write`, () =>
      write(name, machine).then(
        () => true,
        ({ code }) => code !== 'store-unavailable' && assert.fail(code),
      ),
    );
  return { node, group, write, insist };
}

test("an idle group gives back its changes of keys for another group's values, although they share segments", async (t) => {
  const { node, group, insist } = await nodeWithGroups('idle', 'events');
  t.after(() => node.close());
  for (let sent = 0; sent < 200; sent++)
    for (const name of ['idle', 'events']) await insist(name, name === 'idle' ? 'kv' : 'log');
  for (let sent = 0; sent < 220; sent++) await insist('events', 'log');
  assert.ok(group('idle').log.firstKept > 0);
  assert.ok(group('events').status().keptBytes > 420 * 100_000);
});

test('groups that fill a store together get a warning, and then an error with a command that helps', async (t) => {
  const { node, group, write, insist } = await nodeWithGroups('small', 'large');
  t.after(() => node.close());
  for (let sent = 0; sent < 50; sent++) await insist('small', 'log');
  const warnings = () => group('main').status().store.warnings.join();
  while (!warnings().includes('full')) await insist('large', 'log');
  assert.match(warnings(), /nearly full \(\d+%\): .*\(group large keeps \d+ MB, group small keeps 5 MB\)/);
  let refusal: PaxmeshError | null = null;
  while (refusal === null)
    refusal = await write('large', 'log').then(
      () => null,
      (error) => error,
    );
  assert.deepEqual([refusal.code, refusal.outcome], ['store-unavailable', 'none']);
  for (const name of ['small', 'large']) assert.ok(group(name).log.firstKept < 5);
  const [, keepBytes, name = ''] = /: paxmesh retention --keep-bytes (\d+) --group (\w+)$/.exec(refusal.message) ?? [];
  assert.equal(name, 'large');
  // A group can be a tenant, which must not learn the names of the others.
  assert.doesNotMatch(refusal.message, /small/);
  const toSmall = group('small').status().store.warnings.join();
  assert.match(toSmall, /an admin run paxmesh status \(another group keeps \d+ MB, group small keeps 5 MB\)$/);
  assert.doesNotMatch(toSmall, /large/);
  await group(name).checkpoints.setRetention({ keepBytes: Number(keepBytes) });
  for (let sent = 0; sent < 100; sent++) await insist('small', 'log');
});

test('the status warns at 80%, before the node has to make space', async () => {
  const cluster = await VirtualCluster.start({ nodes: ['a'] });
  const value = { machine: 'log', encoding: 'utf8' as const, bytes: Buffer.alloc(60_000, 'x') };
  for (let sent = 0; sent < 18; sent++) await cluster.result(cluster.group('a').proposals.submit(value));
  const warningAt = (free: number) => {
    cluster.setSpace('a', { total: 1e8, free });
    return cluster.group('a').status().store.warnings.join();
  };
  assert.doesNotMatch(warningAt(2.05e7), /full/);
  assert.match(warningAt(1.95e7), /nearly full \(80%\).*group main keeps 1 MB/);
});

test('a store that other files have filled does not advise deleting its small log', async () => {
  const cluster = await VirtualCluster.start({ nodes: ['a'] });
  const value = { machine: 'log', encoding: 'utf8' as const, bytes: Buffer.alloc(60_000, 'x') };
  for (let sent = 0; sent < 18; sent++) await cluster.result(cluster.group('a').proposals.submit(value));
  cluster.setSpace('a', { total: 1e9, free: 1e6 });
  const warning = cluster.group('a').status().store.warnings.join();
  assert.match(warning, /the store is full.*add space$/);
  assert.doesNotMatch(warning, /retention --/);
});

test('a full server that has only the newest part of the log does not advise a shorter retention', async () => {
  const cluster = await VirtualCluster.start({ valueBytesMax: MEGABYTE, segmentBytes: MEGABYTE });
  cluster.kill('c');
  const value = { machine: 'log', encoding: 'utf8', bytes: Buffer.alloc(MEGABYTE, 'x') } as const;
  for (let count = 0; count < 12; count++) await cluster.result(cluster.group('a').proposals.submit(value));
  await cluster.result(cluster.group('a').checkpoints.take());
  cluster.isLost = ({ message }) => message.type === 'teach' || message.type === 'log-reply';
  await cluster.startNode('c');
  await cluster.run(100);
  cluster.node('a').main.checkpoints.offer('c', 0);
  await cluster.until('c has the state', () => cluster.disk('c').checkpoint > 0);
  await cluster.result(cluster.group('a').proposals.submit(value));
  cluster.setSpace('c', { total: 2 * MEGABYTE, free: 1000 });
  await cluster.run(3000);
  const warnings = cluster.group('c').status().store.warnings.join();
  assert.match(warnings, /the store is full/);
  assert.doesNotMatch(warnings, /retention/);
});

test('a node trims its log although the disk refuses every record until then', async (t) => {
  const { cluster } = await trimmed({ nodes: ['a'], saveMs: () => 3 });
  await cluster.run(200);
  const { first } = cluster.disk('a');
  let hasFilled = false;
  const isFull = () => hasFilled && cluster.disk('a').first === first;
  const { append } = LogWriter.prototype;
  t.mock.method(LogWriter.prototype, 'append', function (this: LogWriter, batch: readonly GroupWrites[]) {
    const hasRecords = batch.some(({ writes }) => writes.some(({ type }) => type === 'record'));
    const noSpace = Object.assign(new Error('no space left on device'), { code: 'ENOSPC', syscall: 'write' });
    return isFull() && hasRecords ? Promise.reject(noSpace) : append.call(this, batch);
  });
  // The disk fills up just before the next trim, which therefore fails, and must be repeated when the store is open again.
  const { trim } = StoredLog.prototype;
  t.mock.method(StoredLog.prototype, 'trim', function (this: StoredLog, ...args: Parameters<typeof trim>) {
    if (!hasFilled) cluster.failNextCommit('a', 'before');
    hasFilled = true;
    return trim.apply(this, args);
  });
  const submit = () => cluster.group('a').proposals.submit({ machine: 'log', ...jsonDraft('x') });
  while (!hasFilled) {
    // One of these is still waiting whenever the store is opened again, so that each flush of records fails.
    void Promise.allSettled([submit(), submit()]);
    await cluster.run(20);
  }
  await cluster.until('the log is trimmed', () => !isFull());
  await cluster.until('the store is available', () => cluster.group('a').status().store.available);
  await post(cluster, 1);
});
