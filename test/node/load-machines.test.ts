import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { loadMachines } from '../../src/node/load-machines.js';
import { scratchDirectory } from '../scratch.js';

test('a module with a syntax error is refused, with the command that shows the line', async () => {
  const directory = scratchDirectory();
  const file = join(directory, 'seats.mjs');
  writeFileSync(file, 'export const seats = ;');
  await assert.rejects(loadMachines(file, ['main']), {
    name: 'ConfigError',
    message: `PAXMESH_MACHINES ${file}: Unexpected token ';'; run node ${file} to see where`,
  });
});

test('a module whose top-level await never ends is refused', async () => {
  const directory = scratchDirectory();
  const file = join(directory, 'seats.mjs');
  writeFileSync(file, 'await new Promise(() => {}); export const seats = {};');
  await assert.rejects(loadMachines(file, ['main'], 100), {
    name: 'ConfigError',
    message: `PAXMESH_MACHINES ${file}: it did not finish loading within 0.1 seconds; check its top-level await`,
  });
});

test('a type of file that Node.js cannot read is refused, with what to do', async () => {
  const directory = scratchDirectory();
  const file = join(directory, 'seats.tsx');
  writeFileSync(file, 'export const seats = {};');
  await assert.rejects(loadMachines(file, ['main']), /cannot read this type of file; compile it to JavaScript/);
});

test('a file that is missing is refused in plain words', async () => {
  await assert.rejects(loadMachines('/none/seats.js', ['main']), {
    name: 'ConfigError',
    message: 'PAXMESH_MACHINES /none/seats.js: there is no such file',
  });
});
