// Runs Keyv's own tests for storages. Their package needs Vitest and many others, so only this test installs it.
// only in test:all
// needs: npm registry
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { scratchDirectory } from '../../../test/scratch.js';

const run = promisify(execFile);

/** The adapter imports the bundle, so it wouldn't find a node of the modules that the test runner resolves. */
const TEST_BUNDLE = new URL('../lib/test.js', import.meta.resolve('paxmesh/test'));

const PROGRAM = `
import suite, { keyvIteratorTests } from '@keyv/test-suite';
import * as vitest from 'vitest';
import { Keyv } from '${import.meta.resolve('keyv')}';
import { KeyvPaxmesh } from '${import.meta.resolve('@paxmesh/adapters/keyv')}';
import { createTestNode } from '${TEST_BUNDLE}';

const node = await createTestNode();
vitest.afterAll(() => node.close());
for (const stored of [false, true]) {
  vitest.describe(stored ? 'stored' : 'in memory', () => {
    const storage = () => new KeyvPaxmesh({ stored });
    suite(vitest, Keyv, storage);
    keyvIteratorTests(vitest, Keyv, storage);
  });
}
`;

test('the tests of Keyv pass in memory and with stored', async () => {
  const cwd = scratchDirectory();
  await writeFile(join(cwd, 'package.json'), '{"private":true,"type":"module"}');
  await writeFile(join(cwd, 'keyv.test.js'), PROGRAM);
  const options = ['--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', '--no-update-notifier'];
  await run('npm', ['install', ...options, '@keyv/test-suite@2.1.2', 'vitest@4'], { cwd });
  const env = { ...process.env, NO_COLOR: '1' };
  const { stdout } = await run('npx', ['vitest', 'run', '--test-timeout=60000'], { cwd, env });
  assert.match(stdout, /Tests {2}84 passed \(84\)/);
});
