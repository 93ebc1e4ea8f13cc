import assert from 'node:assert/strict';
import fs, { chownSync, mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { scratchDirectory } from '../scratch.js';

test('a new file survives a loss of power, although a killed process has made its directories', async (t) => {
  const directory = scratchDirectory();
  mkdirSync(join(directory, 'checkpoints/group'), { recursive: true });
  const sync = t.mock.method(fs, 'fsync');
  const file = await new FileDisk(directory).open('checkpoints/group/block', 'write');
  await file.close();
  assert.equal(sync.mock.callCount(), 3, 'the directory of the file and the two above it are synced');
});

test('files that root makes belong to the owner of the directory', { skip: process.geteuid?.() !== 0 }, async () => {
  const directory = scratchDirectory();
  chownSync(directory, 1234, 1235);
  const file = await new FileDisk(directory).open('segment', 'write');
  await file.close();
  const { uid, gid } = statSync(join(directory, 'segment'));
  assert.deepEqual([uid, gid], [1234, 1235]);
});
