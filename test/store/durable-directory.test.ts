import assert from 'node:assert/strict';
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
