// Streams in a small store. Its free space follows the size of its files.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupApi } from '../../../src/engine/api.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';
import {
  append,
  batchFor,
  createConsumer,
  instanceIn,
  load,
  MEGABYTE,
  partitionOf,
  remove,
  retain,
  send,
  writtenBytes,
} from './archived.js';

const TOTAL = 32 * MEGABYTE;
const FULL = { code: 'store-unavailable' };

async function small(retention: object, nodes = ['a', 'b', 'c'], groups = ['main']): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start({ nodes, groups, segmentBytes: TOTAL / 128 });
  for (const id of nodes) {
    cluster.setSpace(id, {
      total: TOTAL,
      get free() {
        return TOTAL - cluster.logBytes(id);
      },
    });
  }
  await retain(cluster, retention);
  return cluster;
}

function unlessFull(error: { readonly code: string }): void {
  if (error.code === FULL.code) throw error;
}

/** Writes keys at about 2 MB per second. */
async function writeKeys(cluster: VirtualCluster, megabytes: number): Promise<void> {
  for (let at = 0; at < 20 * megabytes; at++) {
    await send(cluster, 'kv', { op: 'put', key: 'k', value: `${at}`.padEnd(50_000) });
    await cluster.run(25);
  }
}

test('a store that is half full of live values accepts three times its size in keys', async () => {
  const cluster = await small({ keepBytes: TOTAL / 4 });
  const lines = await append(cluster, 's', 300, 50_000);
  await writeKeys(cluster, 96);
  assert.equal(cluster.group('a').status().movedBytes > 15_000_000, true);
  assert.deepEqual(await load(cluster, 'b', 's', '-50'), lines.slice(-50));
});

test('a store that is short of space moves values within the limits, and drops the keys between them', async () => {
  const cluster = await small({ keepBytes: 100 * TOTAL });
  const lines = await append(cluster, 's', 3);
  await writeKeys(cluster, 20);
  assert.equal(writtenBytes(cluster), 0);
  await writeKeys(cluster, 30);
  assert.ok(cluster.group('b').status().firstKept > instanceIn(lines[2]));
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
});

test('a full store keeps a plain value within the limits, and recovers when the retention is shortened', async () => {
  const cluster = await small({ keepBytes: 100 * TOTAL });
  const lines = await append(cluster, 's', 3);
  const { instanceId } = await send(cluster, 'log', {});
  await assert.rejects(writeKeys(cluster, 32), { ...FULL, message: /: paxmesh retention --keep-bytes \d+$/ });
  const { firstKept, heldBy } = cluster.group('a').status();
  assert.deepEqual([firstKept <= instanceId, heldBy, writtenBytes(cluster)], [true, null, 0]);
  await retain(cluster, { keepBytes: TOTAL / 4 });
  await cluster.run(10_000);
  await writeKeys(cluster, 5);
  assert.deepEqual(await load(cluster, 'b', 's'), lines);
});

test('a stopped consumer of streams does not let garbage fill a store, and then gets its values', async () => {
  const cluster = await small({ keepBytes: 100 * TOTAL }, ['a']);
  await createConsumer(cluster, 'mail');
  await append(cluster, 's', 3);
  await writeKeys(cluster, 64);
  assert.equal((await batchFor(cluster, partitionOf(cluster, 'mail'), 10)).values.length, 3);
});

test('a full store does not drop deleted values that a consumer has not handled', async () => {
  const cluster = await small({ keepBytes: 100 * TOTAL }, ['a']);
  await send(cluster, 'consumer', { op: 'create', name: 'mail', streamPrefix: '' });
  await append(cluster, 's', 3);
  await append(cluster, 'gone');
  await remove(cluster, 'gone');
  await assert.rejects(writeKeys(cluster, 32), FULL);
  await cluster.run(5000);
  assert.equal(writtenBytes(cluster), 0);
  await send(cluster, 'consumer', { op: 'delete', name: 'mail' });
  await cluster.run(10_000);
  await writeKeys(cluster, 5);
});

test('a store that is full of live values accepts writes again when a seventh of them is deleted', async () => {
  const cluster = await small({ keepBytes: MEGABYTE }, ['a']);
  const fill = async () => {
    for (let at = 0; ; at++) await append(cluster, `customer/${at % 7}`, 1, 20_000);
  };
  await assert.rejects(fill(), FULL);
  await remove(cluster, 'customer/0');
  await cluster.run(60_000);
  await append(cluster, 'customer/1', 20, 20_000);
});

test('a store that is full of garbage behind live values recovers automatically', async () => {
  const cluster = await small({ keepBytes: MEGABYTE, trimming: 'paused' });
  const lines = await append(cluster, 's', 160, 50_000);
  await assert.rejects(writeKeys(cluster, 32), FULL);
  assert.equal(cluster.group('a').status().heldBy, null);
  // Commands that add nothing to the state use up their part of the reserve.
  const useReserve = async () => {
    for (;;) await send(cluster, 'kv', { op: 'delete', key: 'absent' }).catch(unlessFull);
  };
  await assert.rejects(useReserve(), FULL);
  await retain(cluster, { trimming: 'running' });
  await cluster.run(20_000);
  await writeKeys(cluster, 5);
  assert.deepEqual(await load(cluster, 'c', 's', '-50'), lines.slice(-50));
});

test('a store that several groups have filled with garbage recovers, too', async () => {
  const groups = ['main', 'b', 'c', 'd'];
  const cluster = await small({}, ['a'], groups);
  const inEach = (call: (group: GroupApi) => Promise<unknown>) =>
    cluster.results(groups.map((name) => call(cluster.group('a', name))));
  let written = 0;
  const write = (machine: string, command: object, bytes: number) => {
    const draft = { machine, ...jsonDraft({ ...command, value: String(written++).padEnd(bytes) }) };
    return inEach(({ proposals }) => proposals.submit(draft));
  };
  const writeKeys = async (count: number) => {
    for (let at = 0; at < count; at++) await write('kv', { op: 'put', key: 'k' }, 20_000);
  };
  await inEach(({ checkpoints }) => checkpoints.setRetention({ keepBytes: MEGABYTE, trimming: 'paused' }));
  for (let at = 0; at < 400; at++) await write('stream', { op: 'append', stream: 's' }, 4000);
  await assert.rejects(writeKeys(1000), FULL);
  for (const name of groups) {
    await cluster.result(cluster.group('a', name).checkpoints.setRetention({ trimming: 'running' }));
    await cluster.run(3000);
  }
  await cluster.run(30_000);
  await writeKeys(50);
});

test('a full store frees the large values that a truncation has deleted', async () => {
  const cluster = await small({ keepBytes: MEGABYTE }, ['a']);
  await append(cluster, 'oldest');
  await append(cluster, 's', 400, 50_000);
  await append(cluster, 's', 4000);
  await assert.rejects(append(cluster, 't', 400, 50_000), FULL);
  await send(cluster, 'stream', { op: 'truncate', stream: 's', before: 401 });
  await cluster.run(20_000);
  await writeKeys(cluster, 5);
});

test('a store that is full of live values moves nothing, names a stream in its own group, and accepts its deletion', async () => {
  const cluster = await small({ keepBytes: MEGABYTE });
  await assert.rejects(append(cluster, 'account/ada', 1000, 50_000), FULL);
  await cluster.run(10_000);
  assert.deepEqual([writtenBytes(cluster), cluster.group('a').status().heldBy], [0, 'account/ada']);
  await assert.rejects(
    append(cluster, 'other', 100, 50_000),
    /most of the log of main is the events of streams, and the oldest stream is "account\/ada"; .*: paxmesh streams delete account\/ada; .*--keep-streams false/,
  );
  assert.match(JSON.stringify(cluster.node('a').ready()), /^(?!.*\bada\b).*run paxmesh status --group main/);
  await remove(cluster, 'account/ada');
  await cluster.run(5000);
  await writeKeys(cluster, 5);
});

test('a store with deleted values in its newest pages says when they are freed, and blames no other stream', async () => {
  const cluster = await small({ keepBytes: 2 * MEGABYTE, trimming: 'paused' }, ['a']);
  const lines = await append(cluster, 'kept', 3);
  await append(cluster, 'gone', 160, 50_000);
  await writeKeys(cluster, 12);
  await send(cluster, 'log', {});
  await retain(cluster, { trimming: 'running' });
  await cluster.run(20_000);
  await remove(cluster, 'gone');
  const othersBytes = 0.87 * TOTAL - cluster.logBytes('a');
  cluster.setSpace('a', {
    total: TOTAL,
    get free() {
      return TOTAL - othersBytes - cluster.logBytes('a');
    },
  });
  const warnings = async () => {
    await cluster.run(5000);
    return cluster.group('a').status().store.warnings.join();
  };
  const delay = 'because 8 MB of deleted events are only freed after up to 1 MB more of log';
  assert.match(await warnings(), new RegExp(`: paxmesh retention --keep-bytes \\d+; then wait, ${delay}$`));
  await retain(cluster, { keepBytes: MEGABYTE });
  assert.match(await warnings(), new RegExp(`add space, or wait \\(group main keeps \\d+ MB\\), ${delay}$`));
  await writeKeys(cluster, 1.1);
  assert.doesNotMatch(await warnings(), /full/);
  assert.deepEqual(await load(cluster, 'a', 'kept'), lines);
});

test('the streams of a small group are not blamed when another group has filled the store', async () => {
  const cluster = await small({}, ['a'], ['main', 'large']);
  await append(cluster, 'innocent', 20, 50_000);
  const large = cluster.group('a', 'large');
  const draft = { machine: 'stream', ...jsonDraft({ op: 'append', stream: 'guilty', value: 'x'.repeat(50_000) }) };
  const fill = async () => {
    for (;;) await cluster.result(large.proposals.submit(draft));
  };
  await assert.rejects(fill(), FULL);
  assert.deepEqual([cluster.group('a').status().heldBy, large.status().heldBy], [null, 'guilty']);
});
