import assert from 'node:assert/strict';
import promises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { FreeSpace } from '../../src/store/segments/free-space.js';
import { scratchDirectory } from '../scratch.js';

test('a write measures the free space again when a second has passed', async () => {
  let [now, free] = [0, 0];
  const space = new FreeSpace(
    async () => ({ total: 1000, free }),
    () => now,
  );
  await space.refresh();
  assert.equal(space.now.free, 0);
  [now, free] = [2000, 500];
  space.wrote(1);
  await new Promise(setImmediate);
  assert.equal(space.now.free, 500);
});

test('a disk counts in fragments, where those are smaller than its blocks', async (t) => {
  t.mock.method(promises, 'statfs', async () => ({ bsize: 1024 * 1024, frsize: 4096, blocks: 100, bavail: 10 }));
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.restoreAll();
    syncBuiltinESMExports();
  });
  assert.deepEqual(await new FileDisk(scratchDirectory()).space(), { total: 409_600, free: 40_960 });
});
