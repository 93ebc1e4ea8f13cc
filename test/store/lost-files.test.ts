// Files of a store are lost, shortened or exchanged. The node must notice, because it may have forgotten what it has promised.
// only in test:all
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { StoreUnusable } from '../../src/engine/errors.js';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import { scratchDirectory } from '../scratch.js';
import { framesOf } from './segment-files.js';

const segmentBytes = 256 * 1024;

const newDirectory = (): string => join(scratchDirectory(), 'a');

async function opened(directory: string): Promise<SegmentStore> {
  const store = new SegmentStore(new FileDisk(directory), { segmentBytes });
  await store.open();
  return store;
}

async function write(store: SegmentStore, from: number, count: number): Promise<void> {
  for (let at = from; at < from + count; at++) await store.commit(one('main', record(at, `value ${at}`)));
}

/** A store that was used three times, with 30 records. */
async function usedStore(): Promise<string> {
  const directory = newDirectory();
  for (let opening = 0; opening < 3; opening++) {
    const store = await opened(directory);
    await write(store, 10 * opening, 10);
    await store.close();
  }
  return directory;
}

function segments(directory: string): string[] {
  const names = readdirSync(directory).filter((name) => name.endsWith('.segment'));
  return names.sort().map((name) => join(directory, name));
}

/** The files are looked for with the next write after this time. */
const untilChecked = (): Promise<void> => sleep(20);

const newest = (directory: string): string => segments(directory).at(-1) ?? assert.fail('there is no segment');

/** Whether the store says that it may have lost a vote. */
async function mayVote(directory: string): Promise<boolean> {
  const store = await opened(directory);
  const { damage } = await store.load('main');
  await store.close();
  return !damage.some(({ hidesVote }) => hidesVote);
}

/** Returns where the frames of the newest segment begin. */
async function positions(directory: string): Promise<number[]> {
  const number = Number(/(\d+)\.segment/.exec(newest(directory))?.[1]);
  return (await framesOf(new FileDisk(directory), number)).map(({ position }) => position);
}

async function zero(directory: string, from: number): Promise<void> {
  const bytes = readFileSync(newest(directory));
  writeFileSync(newest(directory), bytes.fill(0, from));
}

const losses: Readonly<Record<string, (directory: string) => Promise<void> | void>> = {
  'is deleted': (directory) => rmSync(newest(directory)),
  'is empty': (directory) => truncateSync(newest(directory), 0),
  'is cut in the middle of a commit': async (directory) => {
    truncateSync(newest(directory), ((await positions(directory))[4] ?? 0) + 100);
  },
  'is cut between two commits': async (directory) => {
    truncateSync(newest(directory), (await positions(directory))[4]);
  },
  'has zeros at its end': async (directory) => zero(directory, (await positions(directory)).at(-3) ?? 0),
  'lacks its last commit': async (directory) => zero(directory, (await positions(directory)).at(-1) ?? 0),
  'was exchanged for an older one': (directory) => {
    const [older = '', last = ''] = segments(directory).slice(-2);
    renameSync(last, `${last}.other`);
    renameSync(older, last);
    renameSync(`${last}.other`, older);
  },
};

describe('a store that has lost the end of its log does not vote', () => {
  for (const [what, lose] of Object.entries(losses)) {
    test(`the newest segment ${what}`, async () => {
      const directory = await usedStore();
      assert.equal(await mayVote(directory), true);
      await lose(directory);
      assert.equal(await mayVote(directory), false);
      assert.equal(await mayVote(directory), false, 'nor after another start');
    });
  }

  test('a store does not vote even if the segment that records the loss is deleted, too', async () => {
    const directory = await usedStore();
    rmSync(newest(directory));
    const store = await opened(directory);
    // What a killed process leaves.
    cpSync(directory, `${directory}-killed`, { recursive: true });
    await store.close();
    rmSync(newest(`${directory}-killed`));
    assert.equal(await mayVote(`${directory}-killed`), false);
  });

  test('without any segment it is refused, and not mistaken for a new one', async () => {
    const directory = await usedStore();
    for (const file of segments(directory)) rmSync(file);
    await assert.rejects(
      opened(directory),
      (error) => error instanceof StoreUnusable && /log is missing/.test(error.message),
    );
  });
});

describe('files that are deleted under a running node', () => {
  test('the next commit fails, and the store does not vote when it is opened again', async () => {
    const directory = newDirectory();
    const store = await opened(directory);
    await write(store, 0, 5);
    rmSync(newest(directory));
    await untilChecked();
    await assert.rejects(write(store, 5, 1), /deleted/);
    await assert.rejects(store.open(), /log is missing/);
    await store.close();
  });

  test('a directory that was moved away can be brought back', async () => {
    const directory = newDirectory();
    const store = await opened(directory);
    await write(store, 0, 5);
    renameSync(directory, `${directory}-moved`);
    await untilChecked();
    await assert.rejects(write(store, 5, 1), /deleted/);
    await assert.rejects(store.open(), /was moved or deleted/);
    assert.equal(statSync(directory, { throwIfNoEntry: false }), undefined, 'no new directory takes its place');
    renameSync(`${directory}-moved`, directory);
    await store.open();
    assert.equal((await store.load('main')).last?.instance, 5, 'the refused commit may be there');
    await store.close();
  });

  test('a second process is refused although the lock file is gone, and the first one recreates it', async () => {
    const directory = newDirectory();
    const store = await opened(directory);
    rmSync(join(directory, 'lock'));
    await assert.rejects(opened(directory), /in use by another process/);
    await assert.rejects(new SegmentStore(new FileDisk(directory)).inspect(), /in use by another process/);
    // It is looked for once in a while.
    for (let at = 0; store.warnings.length === 0; at++) await write(store, at, 1);
    assert.deepEqual(store.warnings, [`the file lock was deleted from ${directory} while this node ran`]);
    assert.ok(readdirSync(directory).includes('lock'));
    await store.close();
  });
});
