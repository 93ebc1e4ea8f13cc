// The suite that every disk must pass. The log store relies on it.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Disk, isMissing, withFile } from '../../src/store/segments/disk.js';

export interface DiskWorld {
  readonly disk: Disk;
  /** Deletes a file as an operator does, without the disk. */
  readonly deleteFile: (path: string) => Promise<void> | void;
}

/** A disk may look for its files only once in a while. */
const untilChecked = (): Promise<void> => sleep(20);
const text = (value: string): Buffer => Buffer.from(value);

export function diskSuite(name: string, open: () => Promise<DiskWorld>): void {
  async function withDisk(work: (world: DiskWorld) => Promise<void>): Promise<void> {
    const world = await open();
    await world.disk.lock();
    try {
      await work(world);
    } finally {
      await world.disk.unlock();
    }
  }

  describe(`disk: ${name}`, () => {
    test('a file is read as it was written, and a missing one is reported', () =>
      withDisk(async ({ disk }) => {
        await withFile(disk, 'some/file', 'write', async (file) => {
          await file.write(text('hello'), 0);
          await file.write(text('p!'), 3);
          assert.equal(String(await file.read(0, 100)), 'help!');
        });
        assert.deepEqual([await disk.list('some'), await disk.size('some/file')], [['file'], 5]);
        await assert.rejects(disk.open('another', 'read'), isMissing);
      }));

    test('a file can be written to after it was renamed', () =>
      withDisk(async ({ disk }) => {
        await withFile(disk, 'spare', 'write', async (file) => {
          await file.write(text('one'), 0, []);
          await disk.rename('spare', 'segment');
          await file.write(text('two'), 3, []);
        });
        assert.equal(String(await withFile(disk, 'segment', 'read', (file) => file.read(0, 100))), 'onetwo');
      }));

    test('a write to the log is refused when another process has deleted or replaced the file', () =>
      withDisk(async ({ disk, deleteFile }) => {
        await withFile(disk, 'segment', 'write', async (file) => {
          await file.write(text('one'), 0, []);
          await deleteFile('segment');
          await untilChecked();
          await assert.rejects(file.write(text('two'), 3, []));
          await withFile(disk, 'segment', 'write', (other) => other.write(text('other'), 0));
          await untilChecked();
          await assert.rejects(file.write(text('two'), 3, []));
        });
      }));
  });
}
