// only in test:all
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CLI } from '../cluster/node-process.js';
import { scratchDirectory } from '../scratch.js';
import { runFastifyApp } from './fastify-app.js';
import { runPage } from './run-page.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
const read = (file: string): string => readFileSync(join(ROOT, file), 'utf8');

test('the commands of README.md print what it shows with Redis', () =>
  runPage('README.md', { dev: [CLI, 'dev', '--store', 'redis'] }));

test('the documents show the programs of examples as they are', () => {
  const isIn = (document: string, program: string) => read(document).includes(`\n${read(program)}\`\`\`\n`);
  assert.ok(isIn('README.md', 'examples/fastify.js'));
  assert.ok(isIn('README.md', 'examples/seats.ts'));
});

test('the Fastify server of README.md commits what it is sent', async () => {
  const directory = scratchDirectory();
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(ROOT, join(directory, 'node_modules/paxmesh'));
  symlinkSync(join(ROOT, 'node_modules/fastify'), join(directory, 'node_modules/fastify'));
  await runFastifyApp(directory);
});
