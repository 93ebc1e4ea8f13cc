import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { scratchDirectory } from '../scratch.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));

test('the command exists in a checkout that was never built, and says what to do', () => {
  const { bin } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const checkout = scratchDirectory();
  for (const file of ['package.json', bin.paxmesh]) cpSync(join(ROOT, file), join(checkout, file));
  const { status, stderr } = spawnSync(join(checkout, bin.paxmesh), ['--help'], { encoding: 'utf8' });
  assert.equal(status, 1);
  assert.match(stderr, /^paxmesh: [^\n]*npm run build\n$/);
});
