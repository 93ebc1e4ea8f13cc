// A node writes to its store while another process reads it. Only Redis allows that.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { DiskFile, OpenMode } from '../../src/store/segments/disk.js';
import { MemoryDisk, MemoryFiles } from '../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';

/** Something happens after each read. */
class ReadDisk extends MemoryDisk {
  afterRead: () => Promise<void> = async () => {};

  override async open(path: string, mode: OpenMode): Promise<DiskFile> {
    const file = await super.open(path, mode);
    return {
      ...file,
      read: async (position, length) => {
        const bytes = await file.read(position, length);
        await this.afterRead();
        return bytes;
      },
    };
  }
}

test('an inspection finds every record that was acknowledged before it, whenever the node writes', async () => {
  const kept = 5;
  for (let writesAt = 1; writesAt < 12; writesAt++) {
    const files = new MemoryFiles();
    const node = new SegmentStore(new MemoryDisk(files));
    await node.open();
    for (let instance = 0; instance < kept; instance++) await node.commit(one('main', record(instance, 'x')));
    const disk = new ReadDisk(files);
    let reads = 0;
    disk.afterRead = async () => {
      if (++reads === writesAt) for (const at of [0, 1]) await node.commit(one('main', record(kept + at, 'later')));
    };
    const reader = new SegmentStore(disk);
    await reader.inspect();
    const found = (await reader.read('main', 0, 100, 1e9)).map(({ instance }) => instance);
    assert.deepEqual(found.slice(0, kept), [0, 1, 2, 3, 4], `the node writes after read ${writesAt}`);
    assert.deepEqual((await reader.load('main')).damage, []);
    await node.close();
  }
});
