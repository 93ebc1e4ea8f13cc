// Damages the files of the segment store. The store must refuse to open or report the damage, unless the data is no longer needed.
// only in test:all
import assert from 'node:assert/strict';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { StoreUnusable } from '../../src/engine/errors.js';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { digestOf, Model, Workload } from '../../src/testing/conformance/commit-run.js';
import { ballot, one, record } from '../../src/testing/conformance/log-store-world.js';
import { scratchDirectory } from '../scratch.js';
import { LossyDisk } from '../world/lossy-disk.js';
import { storeOn } from './crash.js';
import { change, framesOf } from './segment-files.js';

type Verdict = 'refused' | 'damaged' | 'harmless';

interface Written {
  readonly disk: LossyDisk;
  readonly model: Model;
  /** What it held before the last commit. */
  readonly before: string;
}

async function written({ commits, isClosed }: { commits: number; isClosed: boolean }): Promise<Written> {
  const disk = new LossyDisk(() => 0);
  const store = storeOn(disk);
  await store.open();
  const workload = new Workload(11);
  const model = new Model();
  let before = '';
  for (let commit = 0; commit < commits; commit++) {
    before = model.digest();
    const batch = workload.next(commit);
    await store.commit(batch);
    model.apply(batch);
  }
  if (isClosed) await store.close();
  return { disk, model, before };
}

/** Opens a damaged store. Throws when it returns data that was not written, or does not report that data is missing. */
async function judge(disk: LossyDisk, model: Model, allowed: readonly string[]): Promise<Verdict> {
  const store = storeOn(disk);
  try {
    await store.open();
    let isDamaged = false;
    for (const group of model.groups) {
      const { damage, firstKept, last } = await store.load(group);
      isDamaged ||= damage.length > 0;
      for (let instance = firstKept; instance <= (last?.instance ?? -1); instance++) {
        const [record] = await store.read(group, instance, 1, 1);
        if (record !== undefined && allowed.length === 1) assert.equal(record.value.id, model.valueAt(group, instance));
      }
    }
    if (isDamaged) return 'damaged';
    assert.ok(allowed.includes(await digestOf(store)));
    return 'harmless';
  } catch (error) {
    if (error instanceof StoreUnusable) return 'refused';
    throw error;
  } finally {
    disk.stop();
  }
}

/** Flips one byte in every `step` bytes that are in use, each in a new copy, and counts the verdicts. */
async function flipAll(
  { disk, model }: Written,
  step: number,
  allowed: readonly string[],
): Promise<Map<Verdict, number>> {
  const verdicts = new Map<Verdict, number>();
  for (const [file, bytes] of disk.files) {
    for (let at = file.length % step; at < bytes.length; at += step) {
      if (isUnused(bytes, at)) continue;
      const damaged = disk.restarted('lost');
      const copy = damaged.files.get(file) ?? assert.fail(`${file} is gone`);
      copy[at] = (copy[at] ?? 0) ^ 0x10;
      const verdict = await judge(damaged, model, allowed).catch((error: unknown) => {
        throw new Error(`byte ${at} of ${file}: ${error}`, { cause: error });
      });
      verdicts.set(verdict, (verdicts.get(verdict) ?? 0) + 1);
    }
  }
  return verdicts;
}

function isUnused(bytes: Buffer, at: number): boolean {
  return bytes.subarray(at - (at % 512), at - (at % 512) + 512).every((byte) => byte === 0);
}

describe('flipped bytes in segment files', () => {
  test('a flipped byte of a closed store is reported if the data is still needed', async () => {
    const store = await written({ commits: 60, isClosed: true });
    const verdicts = await flipAll(store, 449, [store.model.digest()]);
    assert.ok((verdicts.get('damaged') ?? 0) > 7, JSON.stringify([...verdicts]));
  });

  test('a flipped byte of a crashed store is reported, except in the last frame', async () => {
    const store = await written({ commits: 12, isClosed: false });
    const verdicts = await flipAll(store, 151, [store.model.digest(), store.before]);
    assert.ok((verdicts.get('damaged') ?? 0) > 7, JSON.stringify([...verdicts]));
  });
});

describe('a frame that is lost as a whole', () => {
  const root = scratchDirectory();
  const segmentBytes = 256 * 1024;
  let directories = 0;

  async function newStore(): Promise<{ directory: string; store: SegmentStore }> {
    const directory = join(root, `${directories++}`);
    const store = new SegmentStore(new FileDisk(directory), { segmentBytes });
    await store.open();
    return { directory, store };
  }

  /** Overwrites a frame with zeros, which a sector contains that was never written. */
  async function lose(directory: string, segment: number, frame: number): Promise<void> {
    const { position } =
      (await framesOf(new FileDisk(directory), segment)).at(frame) ?? assert.fail('there is no such frame');
    await change(new FileDisk(directory), `000000000${segment}.segment`, position, 512, () => 0);
  }

  async function reopened(directory: string): Promise<SegmentStore> {
    const store = new SegmentStore(new FileDisk(directory), { segmentBytes });
    await store.open();
    return store;
  }

  test('a lost frame costs the node its vote in all groups, because it may have held a promise', async () => {
    const { directory, store } = await newStore();
    await store.commit(one('main', record(0, 'zero')));
    await store.commit(one('lost', { type: 'promise', ballot: ballot(1) }));
    await store.commit(one('main', record(1, 'one')));
    await store.close();
    await lose(directory, 1, 2);
    let next = await reopened(directory);
    await next.close();
    next = await reopened(directory);
    for (const group of ['main', 'lost', 'unheard-of']) {
      assert.ok(
        (await next.load(group)).damage.some(({ hidesVote }) => hidesVote),
        group,
      );
    }
    await next.close();
  });

  test('the older version of a record is not read after a frame was lost', async () => {
    const { directory, store } = await newStore();
    for (const text of ['a vote that lost', 'chosen']) await store.commit(one('main', record(0, text)));
    await store.commit(one('main', record(1, 'next')));
    await store.close();
    await lose(directory, 1, 2);
    const next = await reopened(directory);
    assert.deepEqual(await next.read('main', 0, 1, 1e9), []);
    assert.equal((await next.read('main', 1, 1, 1e9)).length, 1);
    await next.close();
  });

  test('the older version of a record is not read after a frame of an older segment was lost', async () => {
    const { directory, store } = await newStore();
    const large = (text: string) => record(0, text.repeat(70_000));
    await store.commit(one('main', large('a')));
    await store.commit(one('main', large('b')));
    // The next record no longer fits. It begins a segment that refers to the large record.
    await store.commit(one('main', record(1, 'c'.repeat(150_000))));
    await store.close();
    await lose(directory, 1, 2);
    await rm(join(directory, '0000000001.index'), { force: true });
    const next = await reopened(directory);
    assert.deepEqual(await next.read('main', 0, 1, 1e9), []);
    await next.close();
  });

  test('a frame that was overwritten by another one costs the node its vote', async () => {
    const { directory, store } = await newStore();
    for (let instance = 0; instance < 5; instance++) await store.commit(one('main', record(instance, 'x')));
    await store.close();
    const [, first, second] = await framesOf(new FileDisk(directory), 1);
    const file = join(directory, '0000000001.segment');
    const bytes = await readFile(file);
    bytes.copy(bytes, second?.position, first?.position, (first?.position ?? 0) + 512);
    await writeFile(file, bytes);
    const next = await reopened(directory);
    assert.ok((await next.load('main')).damage.some(({ hidesVote }) => hidesVote));
    await next.close();
  });

  test('nothing is lost with the first frame of a new segment, because the previous segment is kept', async () => {
    const disk = new LossyDisk(() => 0);
    const store = storeOn(disk);
    await store.open();
    // These records keep the first segment, which does not contain the promises below.
    for (let instance = 0; instance < 50; instance++)
      await store.commit(one('idle', record(instance, 'x'.repeat(900))));
    for (let round = 1; round <= 300; round++) {
      await store.commit(one('main', { type: 'promise', ballot: ballot(round) }));
    }
    await store.open();
    await setTimeout(20);
    const damaged = disk.restarted('killed');
    disk.stop();
    const newest =
      [...damaged.files.keys()]
        .filter((file) => file.endsWith('.segment'))
        .sort()
        .at(-1) ?? '';
    damaged.files.get(newest)?.fill(0, 512, 1024);
    const next = storeOn(damaged);
    await next.open();
    const { promised, damage } = await next.load('main');
    assert.deepEqual([promised, damage], [ballot(300), []]);
    damaged.stop();
  });
});

test('the loss of the newest segment is noticed after a power cut, however few commits it had', async () => {
  // One segment is started by the opening, and the next by a commit that doesn't fit into it.
  for (let commits = 1; commits <= 5; commits++) {
    const disk = new LossyDisk(() => 0);
    for (const count of [0, commits]) {
      const store = storeOn(disk);
      await store.open();
      for (let at = 0; at < count; at++) await store.commit(one('main', record(at, 'x'.repeat(20_000))));
      if (count === 0) await store.close();
    }
    disk.stop();
    const after = disk.restarted('lost');
    const segments = (await after.list('')).filter((name) => name.endsWith('.segment')).sort();
    await after.remove(segments.at(-1) ?? assert.fail());
    const store = storeOn(after);
    assert.match((await store.open()).notes.join(), /the end of the log is missing/, `${commits} commits`);
    await store.close();
  }
});
