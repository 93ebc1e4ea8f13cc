// Removes trimmed records and removed groups from the files of a simulated disk.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { DELETED } from '../../src/engine/log-store.js';
import type { SegmentStore } from '../../src/store/segments/segment-store.js';
import { bytesOf, one, record } from '../../src/testing/conformance/log-store-world.js';
import { LOSSES, LossyDisk } from '../world/lossy-disk.js';
import { storeOn } from './crash.js';
import { change, findItem } from './segment-files.js';

const SECRET = 'card 4111';
const KEPT = 30;

const keptValue = (instance: number): string => `kept ${instance}`.padEnd(5000);

/** Returns a store with deleted data in its segments, its spare files, its last frame and a checkpoint. */
async function usedStore(disk: LossyDisk): Promise<SegmentStore> {
  const store = storeOn(disk);
  await store.open();
  for (let instance = 0; instance < KEPT; instance++) {
    await store.commit([
      ...one('bank', record(instance, keptValue(instance))),
      ...one('acme', record(instance, SECRET)),
    ]);
  }
  for (let instance = 0; instance < 40; instance++)
    await store.commit(one('short', record(instance, SECRET.repeat(1000))));
  await store.putBlock('acme', 'late', 0, bytesOf(SECRET));
  await store.trim('acme', 2 ** 48);
  await store.commit(one('acme', { type: 'variable', name: DELETED, json: '{}' }));
  await store.trim('short', 40);
  return store;
}

function filesWithSecret(disk: LossyDisk): readonly string[] {
  return [...disk.files].filter(([, bytes]) => bytes.includes(SECRET)).map(([name]) => name);
}

async function assertKept(store: SegmentStore, count = KEPT): Promise<void> {
  const values = (await store.read('bank', 0, 1000, 1e9)).map(({ value }) => Buffer.from(value.bytes).toString());
  assert.deepEqual(values, [...Array(count).keys()].map(keptValue));
  assert.deepEqual((await store.load('bank')).damage, []);
}

test('trimmed records and removed groups leave all files, while commits continue', async () => {
  for (const commits of [0, 20]) {
    const disk = new LossyDisk(() => 0.5);
    const store = await usedStore(disk);
    assert.match(filesWithSecret(disk).toSorted().join(), /segment.*checkpoints.*spare/);
    const compacted = Promise.all([store.compact(), commits > 0 && store.compact()]);
    for (let instance = KEPT; instance < KEPT + commits; instance++) {
      await store.commit(one('bank', record(instance, keptValue(instance))));
      await store.trim('short', 40);
    }
    await compacted;
    assert.deepEqual(filesWithSecret(disk), []);
    await assert.rejects(store.putBlock('acme', 'later', 0, bytesOf(SECRET)), /was removed/);
    disk.stop();
    const restarted = disk.restarted('lost');
    const again = storeOn(restarted);
    await again.open();
    await assertKept(again, KEPT + commits);
    assert.deepEqual(filesWithSecret(restarted), []);
    await again.close();
  }
});

test('a spare file does not carry trimmed records into a new segment', async () => {
  const disk = new LossyDisk(() => 0.5);
  const store = await usedStore(disk);
  // Copies of these records would overwrite the spare files.
  await store.trim('bank', KEPT);
  await store.compact();
  assert.deepEqual(filesWithSecret(disk), []);
  await store.close();
});

test('a crash at any moment of compact loses nothing, and the next one completes it', async () => {
  for (let operation = 1, isDone = false; !isDone; operation++) {
    const disk = new LossyDisk(() => 0.5);
    const store = await usedStore(disk);
    disk.stopAt = disk.operations + operation;
    isDone = await store.compact().then(
      () => true,
      (error: unknown) => (disk.stoppedIn === null ? Promise.reject(error) : false),
    );
    disk.stop();
    const restarted = disk.restarted(LOSSES[operation % LOSSES.length] ?? 'lost');
    const again = storeOn(restarted);
    await again.open();
    await assertKept(again);
    await again.compact();
    assert.deepEqual(filesWithSecret(restarted), [], `stopped at operation ${operation}`);
    await assertKept(again);
    await again.close();
    await setImmediate();
  }
});

test('compact names the file that stays for an unreadable record, and succeeds once that is readable', async () => {
  const disk = new LossyDisk(() => 0.5);
  const store = await usedStore(disk);
  const isDamaged = ({ kind, group, instance }: { kind: string; group: string; instance: number }) =>
    kind === 'record' && group === 'bank' && instance === 3;
  const { path, start } = (await findItem(disk, isDamaged)) ?? assert.fail();
  const flip = () => change(disk, path, start + 100, 1, (byte) => byte ^ 1);
  await flip();
  await assert.rejects(store.compact(), new RegExp(`${path} stays, because the record of instance 3 of group bank`));
  assert.deepEqual(filesWithSecret(disk), [path]);
  await flip();
  await store.compact();
  assert.deepEqual(filesWithSecret(disk), []);
  await assertKept(store);
  await store.close();
});

test('without space for the copies, compact fails and the store still takes commits', async () => {
  const disk = new LossyDisk(() => 0.5);
  const store = await usedStore(disk);
  const space = disk.space.bind(disk);
  disk.space = async () => ({ total: 1e6, free: 50_000 });
  await assert.rejects(store.compact(), /later files stay, because the store needs 1 MB of free space/);
  await store.commit(one('bank', record(KEPT, keptValue(KEPT))));
  disk.space = space;
  await store.compact();
  assert.deepEqual(filesWithSecret(disk), []);
  await assertKept(store, KEPT + 1);
  await store.close();
});
