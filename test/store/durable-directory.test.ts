import assert from 'node:assert/strict';
import fs from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { makeDurableDirectory } from '../../src/store/segments/durable-directory.js';
import { scratchDirectory } from '../scratch.js';

test('several processes can create the same directories concurrently', async () => {
  const parent = scratchDirectory();
  const path = join(parent, 'app', 'data', 'a');
  await Promise.all(Array.from({ length: 20 }, () => makeDurableDirectory(path)));
  assert.ok((await stat(path)).isDirectory());
});

test('directories are not synced on Windows, which refuses that', async (t) => {
  t.mock.method(fs, 'fsync', (_fd: number, done: (error: Error) => void) => done(new Error('EPERM')));
  await assert.rejects(makeDurableDirectory(join(scratchDirectory(), 'data')), /EPERM/);
  const { platform } = process;
  t.after(() => Object.defineProperty(process, 'platform', { value: platform }));
  const path = join(scratchDirectory(), 'data');
  Object.defineProperty(process, 'platform', { value: 'win32' });
  await makeDurableDirectory(path);
  assert.ok((await stat(path)).isDirectory());
});
