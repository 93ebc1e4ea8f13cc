// only in test:all
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

const node = (...args: readonly string[]) => spawnSync(process.execPath, args, { encoding: 'utf8' });
const chaos = (...args: readonly string[]) => node(fileURLToPath(import.meta.resolve('./run.js')), ...args);

/** Runs a scenario whose clusters each have two rounds, in which `fault` is evaluated. */
function runWith(fault: string, minutes: number): ReturnType<typeof node> {
  const program = `
    import { Run } from '${import.meta.resolve('./scenario.js')}';
    const run = (_options, run) => run.eachSeed(async (seed) => {
      run.use({ directories: ['logs-' + seed], close: (keeps) => console.log('closed', seed, keeps) });
      for (const round of run.rounds(2)) {
        run.fault('kill');
        await (${fault});
      }
    });
    const defaults = { seed: 1, minutes: ${minutes}, pool: false };
    process.exit((await new Run('demo', { defaults, run }, { ...defaults, pool: true }).execute()) ? 0 : 1);`;
  return node('--input-type=module', '-e', program);
}

test('a misspelled scenario or option is refused with the nearest name', () => {
  const [name, option] = [chaos('leger'), chaos('ledger', '--minute', '1')];
  assert.deepEqual([name.status, option.status], [2, 2]);
  assert.match(name.stderr, /^there is no scenario leger \(did you mean ledger\?\)/);
  assert.match(option.stderr, /^there is no option --minute \(did you mean --minutes\?\)/);
});

test('a run of zero minutes has one round, and passes', () => {
  const { status, stdout } = runWith('null', 0);
  assert.equal(status, 0);
  assert.match(stdout, /closed 1 false\n\nPASSED: demo.*\n {2}faults: kill 1\n {2}counts: rounds 1\n$/);
});

test('a violation or an uncaught error fails the run, keeps its evidence, and says how to repeat it', () => {
  const uncaught = 'new Promise(() => setImmediate(() => { throw new Error("lost"); }))';
  for (const violation of ['Promise.reject(new Error("lost"))', uncaught]) {
    const { status, stdout } = runWith(`seed === 2 && round === 2 ? ${violation} : null`, 60);
    assert.equal(status, 1);
    assert.match(stdout, /VIOLATION in .*seed 2, round 2: Error: lost.*closed 2 true\n\nFAILED: demo/s);
    assert.match(stdout, /evidence: logs-2\n {2}again: npm run chaos -- demo --seed 2 --pool\n$/);
  }
});
