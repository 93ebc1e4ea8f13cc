import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import fc from 'fast-check';
import { MemoryDisk } from '../../src/store/segments/memory-disk.js';
import { OpenSegments } from '../../src/store/segments/open-segments.js';
import { LOST, Positions } from '../../src/store/segments/positions.js';
import type { Segment } from '../../src/store/segments/segment.js';
import { SegmentMap } from '../../src/store/segments/segment-map.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';

/** Fills about one segment for every ten records. */
async function append(store: SegmentStore, first: number, end: number): Promise<void> {
  for (let at = first; at < end; at++) await store.commit(one('main', record(at, 'x'.repeat(700))));
}

async function storeWith(records: number, disk = new MemoryDisk()): Promise<SegmentStore> {
  const store = new SegmentStore(disk, { segmentBytes: 9000 });
  await store.open();
  await append(store, 0, records);
  await store.trim('main', 1);
  return store;
}

/** Returns how many segments had their positions examined. */
async function examinedBy(t: TestContext, work: () => Promise<unknown>): Promise<number> {
  const spies = (['get', 'bytesFrom', 'hideReplaced'] as const).map((name) => t.mock.method(Positions.prototype, name));
  await work();
  const examined = new Set(spies.flatMap(({ mock }) => mock.calls.map((call) => call.this)));
  t.mock.restoreAll();
  return examined.size;
}

test('reads, appends and trims only examine the segments that they affect', async (t) => {
  const store = await storeWith(2000);
  const counts = {
    read: await examinedBy(t, () => store.read('main', 1, 5, 10_000)),
    append: await examinedBy(t, () => append(store, 2000, 2030)),
    trim: await examinedBy(t, () => store.trim('main', 25)),
  };
  await store.close();
  assert.ok(Math.max(...Object.values(counts)) < 10, JSON.stringify(counts));
});

test('a store opens although it has more segments than a process can open files', async (t) => {
  const disk = new MemoryDisk();
  const store = await storeWith(2000, disk);
  const open = disk.open.bind(disk);
  let files = 0;
  t.mock.method(disk, 'open', async (...args: Parameters<typeof open>) => {
    const file = await open(...args);
    assert.ok(++files < 100, 'too many open files');
    return { ...file, close: async () => void files-- };
  });
  await store.open();
  await store.close();
});

function closed(frames: readonly number[]): Positions {
  const positions = new Positions();
  for (const [instance, position] of frames.entries()) positions.set('main', instance, position, 1);
  positions.close();
  return positions;
}

test('the index takes almost nothing for frames of equal size, and about a byte for others', () => {
  const length = 100_000;
  const bytesEach = (sectorOf: (at: number) => number) =>
    closed(Array.from({ length }, (_, at) => 512 * (1 + sectorOf(at)))).encode(0).length / length;
  assert.ok(bytesEach((at) => at) < 0.06);
  assert.ok(bytesEach((at) => 10 * at + ((at * at) % 7)) < 1.1);
});

test('a closed segment and its index return every position unchanged', () => {
  const start = fc.oneof(fc.constantFrom(LOST, 512, 2 ** 31), fc.integer({ min: 0, max: 2 ** 32 - 2 ** 20 }));
  const series = fc.tuple(start, fc.constantFrom(0, 1, 8, 512), fc.nat(600));
  fc.assert(
    fc.property(fc.array(series), (all) => {
      const frames = all.flatMap(([first, step, length]) => Array.from({ length }, (_, at) => first + step * at));
      for (const positions of [closed(frames), Positions.decode(closed(frames).encode(7), 7)]) {
        const found = frames.map((_, at) => positions?.get('main', at));
        assert.deepEqual(found, frames);
      }
    }),
  );
});

test('a record is found in the newest segment that has it, in whatever order records were written', () => {
  fc.assert(
    fc.property(fc.array(fc.array(fc.nat(15))), (written) => {
      const live = new SegmentMap([]);
      const segments = written.map((instances, number): Segment => {
        const segment = { number, positions: new Positions(), size: 0, isIndexed: false };
        for (const instance of instances) {
          segment.positions.set('main', instance, 512, 1);
          live.add(segment, [{ kind: 'record', group: 'main', instance, name: '', start: 0, length: 0, sum: 0 }]);
        }
        return segment;
      });
      const newest = (instance: number) => written.findLastIndex((instances) => instances.includes(instance));
      const replaced = segments.filter(({ number }) => written[number]?.some((at) => newest(at) > number));
      for (const map of [live, new SegmentMap(segments)]) {
        assert.deepEqual(new Set(map.withReplaced()), new Set(replaced));
        for (const removed of segments) {
          for (let at = 0; at <= 16; at++)
            assert.equal(map.get('main', at), newest(at) < removed.number ? null : segments[newest(at)]);
          map.remove(removed);
        }
      }
    }),
    { numRuns: 500 },
  );
});

test('a trim frees the space of a record that an idle group has repeated in every segment', async () => {
  const disk = new MemoryDisk();
  const store = new SegmentStore(disk, { segmentBytes: 256 * 1024 });
  await store.open();
  await store.commit(one('idle', record(0, 'x'.repeat(60_000))));
  for (let at = 0; at < 2000; at++) {
    await store.commit(one('kept', record(at, 'x'.repeat(4500))));
    await store.commit(one('trimmed', record(at, 'x'.repeat(5500))));
  }
  await store.trim('trimmed', 1999);
  const before = disk.files.size;
  await store.commit(one('idle', record(1, 'x')));
  await store.trim('idle', 1);
  await store.close();
  assert.ok(disk.files.size < 0.9 * before, `${disk.files.size} of ${before} files`);
});

test('a read of one small record reads a few sectors, and a read of many needs few calls', async (t) => {
  const store = new SegmentStore(new MemoryDisk(), { segmentBytes: 2 ** 20 });
  await store.open();
  await append(store, 0, 500);
  const { mock } = t.mock.method(OpenSegments.prototype, 'read');
  await store.read('main', 100, 1, 2 ** 20);
  assert.equal(mock.callCount(), 1);
  assert.ok(mock.calls.every((call) => call.arguments[2] <= 8 * 1024));
  assert.equal((await store.read('main', 0, 500, 2 ** 20)).length, 500);
  assert.ok(mock.callCount() < 6, `${mock.callCount()} reads`);
  await store.close();
});
