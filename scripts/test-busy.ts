// Repeats the tests beside busy loops with `npm run test:busy`, to find those that depend on the speed of the machine.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism, getPriority, loadavg, setPriority } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { watched } from '../test/children.js';
import { parseCount, parseOptions, print } from './program.js';

const USAGE = `usage: npm run test:busy -- [--runs N] [--loops N] [--nicer N]

Runs "npm test" repeatedly while other processes keep all CPU cores busy. Prints a line for each run, and each failure in full.

  --runs N   number of runs (default 20)
  --loops N  number of busy processes (default two per core)
  --nicer N  lowers their priority by this much, on a machine that others use (default 0)`;

const NICEST = 19;

const values = parseOptions(USAGE, {
  runs: { type: 'string', default: '20' },
  loops: { type: 'string', default: String(2 * availableParallelism()) },
  nicer: { type: 'string', default: '0' },
});
const runs = parseCount('runs', values.runs);
const loops = parseCount('loops', values.loops);
const priority = Math.min(NICEST, getPriority() + parseCount('nicer', values.nicer));

for (let count = 0; count < loops; count++) {
  // It also ends if this process is killed.
  const loop = `for (;;) process.kill(${process.pid}, 0);`;
  const { pid } = watched(spawn(process.execPath, ['-e', loop], { stdio: 'ignore' }));
  if (pid !== undefined) setPriority(pid, priority);
}

let failed = 0;
for (let run = 1; run <= runs; run++) {
  const startedAt = performance.now();
  const tests = watched(
    spawn(process.execPath, [join(import.meta.dirname, 'test.js')], { stdio: ['ignore', 'pipe', 'inherit'] }),
  );
  const [output, [status]] = await Promise.all([text(tests.stdout), once(tests, 'exit')]);
  if (status !== 0) {
    failed++;
    print(output.replace(/^✔.*\n/gm, ''));
  }
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  print(`run ${run}: ${output.trimEnd().split('\n').at(-1)}, in ${seconds} s at a load of ${loadavg()[0]?.toFixed(0)}`);
}
print(`${failed} of ${runs} runs failed beside ${loops} busy loops`);
process.exit(failed === 0 ? 0 : 1);
