// Finds mutants whose target code has changed, without running them.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { DEPARTURES } from '../explore/planted.js';
import { WORLD_MUTANTS } from '../world/mutants/index.js';
import { CODE } from './mutants/code.js';
import { MUTANTS } from './mutants/index.js';
import { changed, PROGRAM } from './mutants/plant.js';
import { INVARIANTS } from './violation.js';

const PLANTED = [...MUTANTS, ...WORLD_MUTANTS, ...DEPARTURES];

test('the code that mutants change is there once, and every listed rule has a mutant', async () => {
  const faults: string[] = [];
  for (const { name, changes } of PLANTED) {
    for (const [rule, change] of Object.entries(changes)) {
      await changed(rule, change).catch((error: Error) => faults.push(`${name}: ${error.message}`));
    }
  }
  assert.equal(faults.join('\n'), '');
  const broken = new Set(PLANTED.flatMap(({ changes }) => Object.keys(changes)));
  const listed = Object.values(CODE).flatMap((rules) => Object.keys(rules));
  assert.deepEqual(listed.toSorted(), [...broken].toSorted());
});

test('the scripted test of each rare mutant exists', async () => {
  for (const mutant of [...MUTANTS, ...WORLD_MUTANTS]) {
    if (!('file' in mutant)) continue;
    const path = join(PROGRAM, '..', mutant.file);
    let source = await readFile(path, 'utf8');
    // Several files can run the tests of one suite.
    if (source.includes(`from './suite.js'`)) source += await readFile(join(path, '..', 'suite.ts'), 'utf8');
    assert.ok(
      [`'`, '"'].some((quote) => source.includes(`test(${quote}${mutant.test}${quote}`)),
      `${mutant.file} lacks the test of "${mutant.name}"`,
    );
  }
});

test('every invariant of the simulator has a mutant that violates it', () => {
  const violated = new Set<string>(MUTANTS.flatMap((mutant) => ('rule' in mutant ? [mutant.rule] : [])));
  // Whatever else goes wrong: there is nothing to plant.
  violated.add('no-surprises');
  assert.deepEqual(
    Object.keys(INVARIANTS).filter((name) => !violated.has(name)),
    [],
  );
});
