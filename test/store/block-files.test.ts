// Damages the files that hold the blocks of checkpoints. Only the damaged blocks may be lost.
// only in test:all
import assert from 'node:assert/strict';
import { copyFile, mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import type { DiskFile } from '../../src/store/segments/disk.js';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { bytesOf, one, record } from '../../src/testing/conformance/log-store-world.js';
import { scratchDirectory } from '../scratch.js';
import { textOfBlock, writtenBeforeKill } from './committing-child.js';
import { blockFile, SLOT_BYTES } from './segment-files.js';

const TEXTS = ['zero '.repeat(30), 'one', 'two '.repeat(50)] as const;

// Tests that are declared after an await would belong to no file.
const root = scratchDirectory();
let directories = 0;
const newDirectory = (): string => join(root, `store-${directories++}`);

function fileOf(directory: string, group: string, name: string): string {
  return join(directory, blockFile(group, name));
}

async function withBlocks(): Promise<{ directory: string; file: string; bytes: Buffer }> {
  const directory = newDirectory();
  const store = new SegmentStore(new FileDisk(directory));
  await store.open();
  for (const [index, text] of TEXTS.entries()) await store.putBlock('main', 'c', index, bytesOf(text));
  await store.close();
  const file = fileOf(directory, 'main', 'c');
  return { directory, file, bytes: await readFile(file) };
}

/** Returns the indexes of the blocks that are null. All others must be unchanged. */
async function missing(store: SegmentStore): Promise<number[]> {
  const nulls: number[] = [];
  for (const [index, text] of TEXTS.entries()) {
    const bytes = await store.readBlock('main', 'c', index);
    if (bytes === null) nulls.push(index);
    else assert.equal(Buffer.from(bytes).toString(), text);
  }
  return nulls;
}

test('any flipped byte of a block makes that block null and leaves the others', async () => {
  const { directory, file, bytes } = await withBlocks();
  const store = new SegmentStore(new FileDisk(directory));
  await store.open();
  for (let at = 0; at < 4 + 1 + TEXTS[0].length + 4; at += 3) {
    const garbled = Buffer.from(bytes);
    garbled[at] = (garbled[at] ?? 0) ^ 0x20;
    await writeFile(file, garbled);
    assert.deepEqual(await missing(store), [0], `byte ${at}`);
  }
  await store.close();
});

test('a file cut anywhere gives the blocks before the cut and null after it', async () => {
  const { directory, file, bytes } = await withBlocks();
  const store = new SegmentStore(new FileDisk(directory));
  await store.open();
  for (const [cut, nulls] of [
    [0, [0, 1, 2]],
    [3, [0, 1, 2]],
    [100, [0, 1, 2]],
    [SLOT_BYTES, [1, 2]],
    [SLOT_BYTES + 10, [1, 2]],
    [bytes.length - 1, [2]],
    [bytes.length, []],
  ] as const) {
    await writeFile(file, bytes.subarray(0, cut));
    assert.deepEqual(await missing(store), nulls, `cut at ${cut}`);
  }
  await store.close();
});

test('a block or a file in the place of another one is not read', async () => {
  const { directory, file, bytes } = await withBlocks();
  const store = new SegmentStore(new FileDisk(directory));
  await store.open();
  bytes.copy(bytes, 0, SLOT_BYTES, 2 * SLOT_BYTES);
  await writeFile(file, bytes);
  assert.deepEqual(await missing(store), [0]);
  await rename(file, fileOf(directory, 'main', 'other'));
  await mkdir(dirname(fileOf(directory, 'group', 'c')));
  await copyFile(fileOf(directory, 'main', 'other'), fileOf(directory, 'group', 'c'));
  for (const index of [1, 2]) assert.equal(await store.readBlock('main', 'other', index), null);
  for (const index of [1, 2]) assert.equal(await store.readBlock('group', 'c', index), null);
  await store.close();
});

/** Writes to checkpoint files fail on request. */
class FailingDisk extends FileDisk {
  isFailing = false;

  override async open(...[path, mode]: Parameters<FileDisk['open']>): Promise<DiskFile> {
    if (this.isFailing && path.startsWith('checkpoints')) throw new Error('EIO');
    return super.open(path, mode);
  }
}

test('a block that could not be written can be written later, and the log keeps working', async () => {
  const disk = new FailingDisk(newDirectory());
  const store = new SegmentStore(disk);
  await store.open();
  disk.isFailing = true;
  await assert.rejects(store.putBlock('main', 'c', 0, bytesOf('x')), /EIO/);
  await store.commit(one('main', record(0, 'x')));
  disk.isFailing = false;
  await store.putBlock('main', 'c', 0, bytesOf('y'));
  assert.equal(String(await store.readBlock('main', 'c', 0)), 'y');
  await store.close();
});

test('no written block is lost when the process is killed', async () => {
  const directory = newDirectory();
  const written = await writtenBeforeKill(`embedded:${directory}`, 20);
  const store = new SegmentStore(new FileDisk(directory));
  await store.open();
  assert.deepEqual(await store.checkpoints('main'), ['c']);
  for (let index = 0; index <= written; index++) {
    const bytes = (await store.readBlock('main', 'c', index)) ?? assert.fail(`block ${index} is gone`);
    assert.equal(Buffer.from(bytes).toString(), textOfBlock(index));
  }
  await store.close();
});
