// Fills simulated disks, and a real file system of a few megabytes.
// only in test:all
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import type { LogStore } from '../../src/engine/log-store.js';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { ballot, one, record } from '../../src/testing/conformance/log-store-world.js';
import { scratchDirectory } from '../scratch.js';
import { LossyDisk } from '../world/lossy-disk.js';
import { storeOn } from './crash.js';
import { fullStoreTest } from './full-store-suite.js';

const MEGABYTE = 1024 * 1024;

fullStoreTest('segments', async () => {
  const disk = new LossyDisk(() => 0);
  disk.capacity = 16 * MEGABYTE;
  return { store: () => storeOn(disk), destroy: async () => undefined };
});

async function commitSome(store: LogStore, count: number): Promise<void> {
  for (let instance = 0; instance < count; instance++) {
    await store.commit(one('main', record(instance, 'x'.repeat(1000))));
    await setTimeout(1);
  }
}

async function isWhole(store: LogStore, next: number): Promise<void> {
  const { damage, last } = await store.load('main');
  assert.deepEqual([damage, last?.instance], [[], next - 1]);
  assert.equal((await store.read('main', 0, next, Number.MAX_SAFE_INTEGER)).length, next);
}

/** Returns an open store with 21 records, on a disk that another program has filled. A start writes the last record again. */
async function filledByOthers(lastRecordBytes = 1000): Promise<{ disk: LossyDisk; store: SegmentStore }> {
  const disk = Object.assign(new LossyDisk(() => 0), { capacity: 16 * MEGABYTE });
  const store = storeOn(disk);
  await store.open();
  await commitSome(store, 20);
  await store.commit(one('main', record(20, 'x'.repeat(lastRecordBytes))));
  disk.foreignBytes = (await disk.space()).free - 1000;
  return { disk, store };
}

test('a checkpoint that finds the disk full continues in the space of the reserve', async () => {
  const { store } = await filledByOthers();
  const block = Buffer.alloc(100_000, 1);
  await store.putBlock('main', 'c1', 0, block);
  assert.deepEqual(Buffer.from((await store.readBlock('main', 'c1', 0)) ?? []), block);
  await store.close();
});

test('closing a store while its reserve grows waits for no pause that lets the process exit', async () => {
  const disk = Object.assign(new LossyDisk(() => 0), { capacity: 320 * MEGABYTE });
  const pause = (ms: number, isAwaited = false) => (isAwaited ? setTimeout(ms) : new Promise<void>(() => {}));
  const store = new SegmentStore(disk, { pause });
  await store.open();
  while ((await disk.size('reserve').catch(() => 0)) <= 4 * MEGABYTE) await setTimeout(1);
  await store.close();
  assert.ok((await disk.size('reserve')) < 32 * MEGABYTE);
});

test('blocks that wait for space do not bring back a dropped checkpoint', async () => {
  const { store } = await filledByOthers();
  const blocks = [0, 1, 2].map((index) => store.putBlock('main', 'c1', index, Buffer.alloc(100_000)));
  await store.dropCheckpoint('main', 'c1');
  await Promise.all(blocks);
  assert.deepEqual(await store.checkpoints('main'), []);
  await store.close();
});

test('a store starts although it was killed while a checkpoint filled the space of the reserve', async () => {
  const { disk, store } = await filledByOthers(100_000);
  // Ever smaller blocks leave no space at all.
  for (let [index, bytes] = [0, 100_000]; bytes > 1; index++) {
    await store.putBlock('main', `c${index}`, 0, Buffer.alloc(bytes)).catch(() => {
      bytes = Math.floor(bytes / 10);
    });
  }
  disk.stop();
  const next = storeOn(disk.restarted('killed'));
  await next.open();
  await isWhole(next, 21);
  await next.close();
});

test('the space that is kept for a start leaves most of what is left to a checkpoint', async () => {
  const { disk, store } = await filledByOthers(100_000);
  await store.open();
  assert.ok(!(await disk.list('')).includes('reserve'), 'the start has used the reserve');
  disk.foreignBytes += (await disk.space()).free - 450_000;
  await store.putBlock('main', 'c1', 0, Buffer.alloc(250_000));
  await store.close();
});

test('a store opens on a disk that others have filled, and never advises abandoning it', async () => {
  const disk = new LossyDisk(() => 0);
  disk.capacity = 16 * MEGABYTE;
  const store = storeOn(disk);
  await store.open();
  await commitSome(store, 50);
  const { total, free } = await disk.space();
  disk.capacity = total - free;
  await store.open();
  await store.commit(one('main', { type: 'promise', ballot: ballot(1) }));
  await isWhole(store, 50);
  disk.capacity = 0;
  await assert.rejects(async () => {
    for (;;) await store.open();
  }, /is full \(ENOSPC.*\): free some disk space, and keep the store/);
  disk.capacity = total;
  await store.open();
  await isWhole(store, 50);
  await store.close();
});

test('a crash loop on a disk that is full of kept records does not use up the reserve', async () => {
  let disk = new LossyDisk(() => 0);
  disk.capacity = 4 * MEGABYTE;
  const store = storeOn(disk);
  await store.open();
  let next = 0;
  while ((await disk.space()).free > disk.capacity / 16)
    await store.commit(one('main', record(next++, 'x'.repeat(10_000))));
  for (let start = 0; start < 150; start++) {
    disk.stop();
    disk = disk.restarted('killed');
    const again = storeOn(disk);
    await again.open();
    await again.commit(one('main', record(next++, 'a renewal')));
    assert.ok(disk.files.has('reserve'), `start ${start} has taken the reserve`);
  }
  disk.stop();
  const last = storeOn(disk.restarted('lost'));
  await last.open();
  await isWhole(last, next);
  await last.close();
});

/** Returns null when this user may not mount a file system. */
async function fileSystem(context: TestContext, megabytes: number): Promise<string | null> {
  const directory = scratchDirectory();
  const mount = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs', directory]);
  context.after(async () => {
    if (mount.status === 0) spawnSync('umount', [directory]);
  });
  return mount.status === 0 ? directory : null;
}

test('a write that fits only in part fails because the disk is full', async (context) => {
  const directory = await fileSystem(context, 1);
  if (directory === null) return context.skip('only root may mount a file system');
  const file = await new FileDisk(directory).open('log', 'write');
  await assert.rejects(file.write(Buffer.alloc(2 * MEGABYTE), 0), { code: 'ENOSPC' });
  await file.close();
});

test('a store opens on a real file system without a free byte', async (context) => {
  const directory = await fileSystem(context, 24);
  if (directory === null) return context.skip('only root may mount a file system');
  const store = new SegmentStore(new FileDisk(join(directory, 'store')));
  await store.open();
  await commitSome(store, 200);
  await assert.rejects(writeFile(join(directory, 'ballast'), Buffer.alloc(24 * MEGABYTE)), /ENOSPC/);
  await store.close();
  const again = new SegmentStore(new FileDisk(join(directory, 'store')));
  await again.open();
  await isWhole(again, 200);
  await again.commit(one('main', record(200, 'there is space')));
  await again.close();
});
