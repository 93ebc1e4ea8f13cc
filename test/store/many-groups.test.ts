import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { record, textsOf } from '../../src/testing/conformance/log-store-world.js';
import { scratchDirectory } from '../scratch.js';

const directory = scratchDirectory();

test('groups whose records share frames do not each read them from the disk', async (t) => {
  const groups = Array.from({ length: 100 }, (_, index) => `g${index}`);
  const before = new SegmentStore(new FileDisk(directory));
  await before.open();
  for (const instance of [0, 1, 2]) {
    const variable = { type: 'variable', name: 'master', json: '{}' } as const;
    await before.commit(groups.map((group) => ({ group, writes: [variable, record(instance, group + instance)] })));
  }
  await before.close();
  const disk = new FileDisk(directory);
  const store = new SegmentStore(disk);
  await store.open();
  const open = t.mock.method(disk, 'open');
  for (const group of groups) assert.deepEqual(await textsOf(store, group), [`${group}0`, `${group}1`, `${group}2`]);
  const reads = open.mock.calls.filter(({ arguments: [, mode] }) => mode === 'read').length;
  await store.close();
  assert.ok(reads < 5, `${reads} files were opened`);
});
