import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { checksOf, DEFAULT_MINUTES } from '../../scripts/soak/checks.js';
import { type RunOptions, runCheck } from '../../scripts/soak/run-check.js';
import { SCENARIOS } from '../chaos/scenarios.js';
import { isRunning } from '../children.js';
import { scratchDirectory } from '../scratch.js';
import { until } from '../until.js';
import { WORKLOADS } from '../world/workloads/index.js';

const log = join(scratchDirectory(), 'check.log');
const run = (code: string, options: Partial<RunOptions> = {}) =>
  runCheck([process.execPath, '-e', code], { log, limitMs: 600_000, ...options });
const checksIn = (minutes: number) => checksOf({ minutes, seed: 1, usesPorcupine: true });

test('even the shortest soak runs every simulator, mutant runner and chaos scenario', () => {
  const { scripts } = JSON.parse(readFileSync(new URL(import.meta.resolve('#package.json')), 'utf8'));
  // The test of Kubernetes needs a cluster and an image, which the soak can't provide.
  const searches = Object.keys(scripts).filter((name) => / dist\/test\/(?!kubernetes\/)/.test(scripts[name]));
  const used = checksIn(0).map(({ script }) => script);
  assert.ok(searches.includes('chaos'));
  assert.deepEqual(
    searches.filter((name) => !used.includes(name)),
    [],
  );
  for (const name of used) assert.ok(name in scripts, name);
  const scenarios = checksIn(0).flatMap(({ script, args }) => (script === 'chaos' ? args.slice(0, 1) : []));
  assert.deepEqual(new Set(scenarios), new Set(SCENARIOS.keys()));
});

test('even the shortest soak has a seed for each workload of the world', () => {
  const { args } = checksIn(0).find(({ script }) => script === 'world') ?? assert.fail();
  assert.ok(Number(args[args.indexOf('--count') + 1]) >= Object.keys(WORKLOADS).length);
});

test('the checks fill the time that was asked for', () => {
  for (const minutes of [DEFAULT_MINUTES, 300, 7 * 24 * 60]) {
    const planned = checksIn(minutes).reduce((sum, check) => sum + check.minutes, 0);
    assert.ok(planned <= minutes && planned > minutes - 4, `${planned} of ${minutes} minutes`);
  }
});

test('a check only passes if it ends with status 0', async () => {
  assert.equal(await run(''), 'passed');
  assert.equal(await run('process.exit(1)'), 'FAILED');
  assert.equal(await run('process.kill(process.pid, "SIGKILL")'), 'DID NOT FINISH');
});

test('a check that reaches its time limit has not finished, whatever its status', async () => {
  const code = 'process.on("SIGTERM", () => process.exit(0)); setInterval(() => {}, 1000)';
  assert.equal(await run(code, { limitMs: 300 }), 'DID NOT FINISH');
});

test('a check with a planted mistake only passes if it reports that mistake', async () => {
  const options = { failsWith: 'no order' };
  assert.equal(await run('console.log("no order"); process.exitCode = 1', options), 'passed');
  assert.equal(await run('console.log("no Go"); process.exitCode = 1', options), 'FAILED');
  assert.equal(await run('console.log("no order")', options), 'FAILED');
});

test('the processes that a check leaves behind are ended', async () => {
  await run(`const child = child_process.spawn('sleep', ['600']); console.log(String(child.pid)); process.exit(0)`);
  const pid = Number(readFileSync(log, 'utf8'));
  assert.ok(pid > 0);
  await until('the process has ended', () => !isRunning(pid));
});
