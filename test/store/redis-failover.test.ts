// A replica takes the address of its master. The node keeps its vote only if no write was lost.
// needs: redis-server
// only in test:all
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { StoreFenced } from '../../src/engine/errors.js';
import type { LogStore } from '../../src/engine/log-store.js';
import { createStore, type StoreOptions } from '../../src/store/open-store.js';
import { RedisDisk } from '../../src/store/redis/redis-disk.js';
import { withFile } from '../../src/store/segments/disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import type { RedisServer } from '../redis-server.js';
import { ReplicatedRedis } from '../replicated-redis.js';

const RECORD = 'paxmesh:{main/a}:store';
/** As a service that keeps its writes elsewhere. `CONFIG` stays, for the test to move the replica. */
const WITHOUT_FILE = { appendonly: 'no', user: 'node on nopass ~* +@all -config' };
const LOSSLESS = '&failovers=lossless';
const WITHOUT_WAIT = { user: 'node on nopass ~* +@all -wait' };

async function replicated(t: TestContext, settings: Readonly<Record<string, string>> = {}, declared = '') {
  const redis = await ReplicatedRedis.start(t, settings);
  const url = 'user' in settings ? `${redis.url.replace('//', '//node:x@')}?durability=declared${declared}` : redis.url;
  return Object.assign(redis, {
    async open(options: Partial<StoreOptions> = {}): Promise<LogStore> {
      const store = await createStore(url, { node: 'a', ...options });
      t.after(() => store.close());
      await store.open();
      return store;
    },
    /** Returns a disk that this process owns, and has written nothing to. */
    async lock(): Promise<RedisDisk> {
      const disk = new RedisDisk(url, { node: 'a', allowUnsafe: false });
      t.after(() => disk.interrupt());
      await disk.lock();
      return disk;
    },
  });
}

type Redis = Awaited<ReturnType<typeof replicated>>;

/** Opens the store, and votes for an instance. */
async function vote(redis: Redis, instance: number): Promise<LogStore> {
  const store = await redis.open();
  await store.commit(one('main', record(instance, 'x')));
  return store;
}

async function keepsVote(store: LogStore): Promise<boolean> {
  return !(await store.load('main')).damage.some(({ hidesVote }) => hidesVote);
}

const losses: readonly (readonly [string, (store: LogStore) => Promise<void>])[] = [
  ['nothing', async () => {}],
  ['a commit', (store) => store.commit(one('main', record(1, 'y')))],
  ['a block of a checkpoint', (store) => store.putBlock('main', 'c', 0, Buffer.from('block'))],
];

for (const [what, write] of losses) {
  test(`redis: a running node knows that a failover has lost ${what}`, async (t) => {
    const redis = await replicated(t);
    const store = await redis.open();
    await store.commit(one('main', record(0, 'x')));
    // The store marks the end of its log after a second.
    await pause(2500);
    await redis.detach();
    await write(store);
    await redis.failOver();
    await store.open();
    assert.equal(await keepsVote(store), what === 'nothing');
    await store.close();
    assert.equal(await keepsVote(await redis.open()), what === 'nothing', 'the next process knows it, too');
  });
}

test('redis: a node notices that a failover has undone its takeover, and all that it wrote', async (t) => {
  const redis = await replicated(t);
  const older = await redis.open();
  await older.commit(one('main', record(0, 'x')));
  await redis.detach();
  const newer = await redis.open();
  await newer.commit(one('main', record(1, 'y')));
  await redis.failOver();
  await newer.open();
  assert.equal(await keepsVote(newer), false);
});

test('redis: a node notices that its takeover was undone while its connection stayed open', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await redis.detach();
  const store = await vote(redis, 1);
  await redis.failOverBehindProxy();
  await assert.rejects(store.commit(one('main', record(2, 'x'))), (error) => !(error instanceof StoreFenced));
  await store.open();
  assert.equal(await keepsVote(store), false);
});

test('redis: a store that was closed cleanly keeps its vote after a failover', async (t) => {
  const redis = await replicated(t);
  for (const instance of [0, 1]) await (await vote(redis, instance)).close();
  await redis.detach();
  await redis.failOver();
  // A process that is killed during its start doesn't change that.
  (await redis.lock()).interrupt();
  const store = await redis.open();
  assert.deepEqual([await keepsVote(store), (await store.load('main')).last?.instance], [true, 1]);
});

test('redis: a store that is closed right after a failover keeps its vote', async (t) => {
  const redis = await replicated(t);
  const store = await vote(redis, 0);
  await redis.detach();
  await redis.failOver();
  await store.close();
  assert.equal(await keepsVote(await redis.open()), true);
});

test('redis: a store keeps its vote if it only notices a failover while it closes', async (t) => {
  const redis = await replicated(t);
  const store = await vote(redis, 0);
  // The store marks the end of its log after a second, and has nothing else to write then.
  await pause(2500);
  await redis.detach();
  await redis.failOverSilently();
  await store.close();
  assert.equal(await keepsVote(await redis.open()), true);
});

test('redis: a store that was not closed only keeps its vote if lossless failovers are declared', async (t) => {
  for (const declared of ['', LOSSLESS]) {
    const redis = await replicated(t, WITHOUT_FILE, declared);
    await vote(redis, 0);
    await redis.detach();
    await redis.failOver();
    assert.equal(await keepsVote(await redis.open()), declared === LOSSLESS);
  }
});

test('redis: lossless failovers cannot be declared for a plain Redis, or with another word', async () => {
  const create = (query: string) => createStore(`redis://127.0.0.1:1?${query}`, { node: 'a' });
  await assert.rejects(create('failovers=lossless'), /only for a service with durability=declared/);
  await assert.rejects(create('durability=declared&failovers=no'), /the only value of failovers=/);
});

/** Resolves when the server's append-only file is complete. */
async function untilRewritten(server: RedisServer): Promise<void> {
  while (/aof_rewrite_(in_progress|scheduled):1/.test(String(await server.call('INFO', 'persistence'))))
    await pause(20);
}

/** Commits a vote, and ends like a process that is killed. */
async function voteAndDie(url: string, instance: number, before?: (disk: RedisDisk) => Promise<void>): Promise<void> {
  const disk = new RedisDisk(url, { node: 'a', allowUnsafe: false });
  const store = new SegmentStore(disk);
  await store.open();
  await store.commit(one('main', record(instance, 'x')));
  await before?.(disk);
  // The mark of a clean stop is written by `unlock`.
  disk.unlock = async () => {};
  disk.interrupt();
  await store.close();
}

/** Gives the replica a full synchronization, and returns when that is in its file. */
async function copyToReplica({ master, replica }: Redis): Promise<void> {
  await replica.call('REPLICAOF', 'NO', 'ONE');
  await replica.call('REPLICAOF', '127.0.0.1', String(master.port));
  while (!String(await master.call('INFO', 'replication')).includes('state=online')) await pause(20);
  while (!String(await replica.call('INFO', 'replication')).includes('master_link_status:up')) await pause(20);
  await untilRewritten(replica);
}

/** Restarts the replica as a master, whose INFO shows no promotion, and returns whether a new process keeps its vote there. */
async function keepsVoteOnRestartedReplica(redis: Redis): Promise<boolean> {
  await untilRewritten(redis.replica);
  await redis.replica.restart();
  await redis.failOver();
  return keepsVote(await redis.open());
}

test('redis: a replica that was restarted right after its first copy does not pass for the master', async (t) => {
  const redis = await replicated(t);
  await voteAndDie(redis.url, 0);
  await copyToReplica(redis);
  assert.equal(await keepsVoteOnRestartedReplica(redis), false);
});

/** Returns a Redis whose replica has copied the master after a crash of the master and the node. */
async function afterRestart(t: TestContext): Promise<Redis> {
  const redis = await replicated(t);
  await voteAndDie(redis.url, 0);
  await redis.master.restart({ 'repl-diskless-sync': 'no' });
  await copyToReplica(redis);
  return redis;
}

test('redis: a replica that has copied a restarted master does not pass for it after a takeover', async (t) => {
  const redis = await afterRestart(t);
  (await redis.lock()).interrupt();
  await redis.detach();
  assert.equal(await keepsVoteOnRestartedReplica(redis), false);
});

test('redis: a store does not open while a connected replica has the evidence of a restarted master', async (t) => {
  const redis = await afterRestart(t);
  redis.replica.signal('SIGSTOP');
  await assert.rejects(redis.open({ timeoutMs: 2000 }), /a replica of Redis .* lags behind/);
  redis.replica.signal('SIGCONT');
  assert.equal(await keepsVote(await redis.open()), true);
});

test('redis: a restart of a promoted replica does not hide a doubt that is not in the log yet', async (t) => {
  const redis = await replicated(t);
  await voteAndDie(redis.url, 0);
  await redis.detach();
  await redis.failOver();
  const disk = await redis.lock();
  await disk.remove('any');
  assert.equal(await keepsVoteOnRestartedReplica(redis), false);
});

test('redis: a killed node keeps its vote if its master was restarted after a rewrite', async (t) => {
  const redis = await replicated(t);
  await voteAndDie(redis.url, 0, async (disk) => {
    await redis.master.call('BGREWRITEAOF');
    await untilRewritten(redis.master);
    await disk.space();
  });
  await redis.master.restart();
  // A process that is killed during its start doesn't change that.
  (await redis.lock()).interrupt();
  assert.equal(await keepsVote(await redis.open()), true);
});

/** `run` follows a clean stop, and detaches the replica before its last vote. */
async function losesVoteAfter(t: TestContext, run: (redis: Redis) => Promise<void>): Promise<void> {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await run(redis);
  await redis.failOver();
  assert.equal(await keepsVote(await redis.open()), false);
}

test('redis: a node loses its vote if the promoted replica lacks the end of the last run', (t) =>
  losesVoteAfter(t, async (redis) => {
    const store = await vote(redis, 1);
    await redis.detach();
    await store.commit(one('main', record(2, 'x')));
    await store.close();
  }));

test('redis: a node loses its vote if the promoted replica only has the takeover of the last run', (t) =>
  losesVoteAfter(t, async (redis) => {
    await redis.lock();
    await redis.detach();
    await (await vote(redis, 1)).close();
  }));

test('redis: a node loses its vote if the promoted replica has the stop of a process that was replaced, but not that of its successor', (t) =>
  losesVoteAfter(t, async (redis) => {
    const older = await redis.lock();
    const newer = await redis.open();
    await older.unlock();
    await redis.detach();
    await newer.commit(one('main', record(1, 'x')));
    await newer.close();
  }));

test('redis: a clean stop does not hide an earlier failover', async (t) => {
  const redis = await replicated(t);
  await vote(redis, 0);
  await redis.detach();
  await redis.failOver();
  await (await redis.lock()).unlock();
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a process that finds its takeover undone and dies does not hide that from the next one', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await redis.detach();
  const disk = await redis.lock();
  await redis.failOver();
  disk.interrupt();
  await disk.lock();
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a clean stop does not hide a failover between the last write and itself', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  const disk = await redis.lock();
  await redis.detach();
  await withFile(disk, 'lost', 'write', (file) => file.write(Buffer.from('x'), 0));
  await redis.failOverBehindProxy();
  await disk.unlock();
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a clean stop does not hide a lost write if the answer to its first attempt is lost', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  const disk = await redis.lock();
  await redis.detach();
  await disk.remove('lost');
  await redis.failOverBehindProxy();
  await Promise.all([redis.withholdAnswer().then(() => redis.disconnect()), disk.unlock()]);
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a store keeps its vote if its clean stop is recorded twice, because the first answer was lost', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  const disk = await redis.lock();
  await Promise.all([redis.withholdAnswer().then(() => redis.disconnect()), disk.unlock()]);
  await redis.detach();
  await redis.failOver();
  assert.equal(await keepsVote(await redis.open()), true);
});

test('redis: a node notices a failover between two concurrent writes, even if the second answer is lost', async (t) => {
  const redis = await replicated(t);
  const disk = await redis.lock();
  await redis.detach();
  const first = disk.remove('first');
  const answerFirst = await redis.withholdAnswer();
  await redis.failOverBehindProxy();
  const second = assert.rejects(disk.remove('second'));
  const secondAnswer = redis.withholdAnswer();
  // The second write would reach the new server in this time if it didn't wait for the first.
  await pause(100);
  answerFirst();
  await Promise.all([first, secondAnswer]);
  redis.disconnect();
  await second;
  assert.ok((await disk.lock()).some(({ losesWrites }) => losesWrites));
});

test('redis: a clean stop does not hide a lost write whose answer was still in flight', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  const disk = await redis.lock();
  await redis.detach();
  const write = disk.remove('lost');
  const answerWrite = await redis.withholdAnswer();
  await redis.failOverBehindProxy();
  const stop = disk.unlock();
  // The mark would reach the new server in this time if it didn't wait for the write.
  await pause(100);
  answerWrite();
  await Promise.all([write, stop]);
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a failover that only loses shown entries and the shrinking of a file loses no write', async (t) => {
  const redis = await replicated(t);
  const disk = await redis.lock();
  const file = await disk.open('large', 'write');
  await file.write(Buffer.alloc(1024 * 1024), 0);
  await redis.detach();
  await file.close();
  await disk.show('main', [{ gid: 'g', instance: 1, index: 0, json: '1' }]);
  await disk.hide('main');
  assert.match(String(await redis.master.call('INFO', 'commandstats')), /^cmdstat_copy:calls=1,/m);
  await redis.failOver();
  disk.interrupt();
  assert.ok(!(await disk.lock()).some(({ losesWrites }) => losesWrites));
});

/** Fails over to a replica that lacks a vote, in the middle of the next start. */
async function mustNoticeFailoverBefore(t: TestContext, request: RegExp): Promise<void> {
  const redis = await replicated(t);
  const store = await vote(redis, 0);
  await redis.detach();
  await store.commit(one('main', record(1, 'x')));
  await store.close();
  redis.failOverBefore(request);
  await assert.rejects(redis.open(), /took over while this store was being opened/);
  assert.equal(await keepsVote(await redis.open()), false);
}

test('redis: a node notices a failover between checking the server and reading the store', (t) =>
  mustNoticeFailoverBefore(t, /hmget.*writes-here/is));

test('redis: a node notices a failover between reading the store and taking it over', (t) =>
  mustNoticeFailoverBefore(t, /evalsha.*owner/is));

// The takeover doesn't compare the servers in such a service, so only the count of changes shows the failover.
test('redis: a running node notices a write that a service with lossless failovers loses during a takeover', async (t) => {
  const redis = await replicated(t, WITHOUT_FILE, LOSSLESS);
  const disk = await redis.lock();
  await redis.detach();
  await disk.remove('lost');
  disk.interrupt();
  redis.failOverBefore(/evalsha.*owner/is);
  await assert.rejects(disk.lock(), /took over while this store was being opened/);
  assert.ok((await disk.lock()).some(({ losesWrites }) => losesWrites));
});

test('redis: a store does not open while a connected replica still shows its clean stop', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await redis.untilReplicated();
  redis.replica.signal('SIGSTOP');
  for (const _ of ['first', 'second'])
    await assert.rejects(redis.open({ timeoutMs: 2000 }), /a replica of Redis .* lags behind/);
  redis.replica.signal('SIGCONT');
  await redis.detach();
  await redis.failOver();
  assert.equal(await keepsVote(await redis.open()), true, 'the refused starts were clean stops');
});

test('redis: a node also waits for the replica if its predecessor died while waiting', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await redis.untilReplicated();
  redis.replica.signal('SIGSTOP');
  const owner = () => redis.master.call('HGET', RECORD, 'owner');
  const before = await owner();
  const disk = new RedisDisk(redis.url, { node: 'a', allowUnsafe: false, timeoutMs: 600_000 });
  const locking = assert.rejects(disk.lock());
  while ((await owner()) === before) await pause(20);
  disk.interrupt();
  await locking;
  await assert.rejects(redis.open({ timeoutMs: 2000 }), /a replica of Redis .* lags behind/);
});

test('redis: a replica that lags does not keep a node from starting after a crash', async (t) => {
  const redis = await replicated(t);
  await (await vote(redis, 0)).close();
  await vote(redis, 1);
  redis.replica.signal('SIGSTOP');
  assert.equal(await keepsVote(await redis.open()), true);
});

test('redis: a clean stop proves nothing if the node cannot wait for replicas', async (t) => {
  const redis = await replicated(t, WITHOUT_WAIT);
  await (await vote(redis, 0)).close();
  await redis.detach();
  await redis.failOver();
  assert.equal(await keepsVote(await redis.open()), false);
});

test('redis: a write that is lost while the connection stays open fails the next one', async (t) => {
  const { master, open } = await replicated(t);
  const store = await open();
  await store.commit(one('main', record(0, 'x')));
  await master.call('HINCRBY', RECORD, 'changes', '-1');
  await assert.rejects(store.commit(one('main', record(1, 'y'))), /has lost writes|Connection is closed/);
  await store.open();
  assert.equal(await keepsVote(store), false);
});
