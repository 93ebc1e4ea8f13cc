// Runs the suites of the port on a disk in memory.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StoreFenced } from '../../src/engine/errors.js';
import { MemoryDisk, MemoryFiles } from '../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { logStoreSuite } from '../../src/testing/conformance/log-store.js';
import { damagedStoreSuite } from '../../src/testing/conformance/log-store-damage.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import { diskMedium } from './segment-files.js';

for (const suite of [logStoreSuite, damagedStoreSuite]) {
  suite(test, async () => {
    const files = new MemoryFiles();
    return diskMedium(
      () => new MemoryDisk(files),
      async () => undefined,
    );
  });
}

test('an older process cannot take the store back by opening it again', async () => {
  const files = new MemoryFiles();
  const [older, newer] = [new SegmentStore(new MemoryDisk(files)), new SegmentStore(new MemoryDisk(files))];
  await older.open();
  await newer.open();

  // The older process hasn't written since, so it doesn't know that. It opens its store again, as after any failure.
  await assert.rejects(older.open(), StoreFenced);

  await newer.commit(one('main', record(0, 'still the owner')));
  for (const store of [older, newer]) await store.close();
});
