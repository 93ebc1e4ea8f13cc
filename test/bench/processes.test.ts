import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { isRunning, watched } from '../children.js';
import { until } from '../until.js';

test('an interrupted benchmark leaves neither processes nor files behind', async () => {
  const program = `
    import { Processes } from '${import.meta.resolve('../../bench/process.js')}';
    const processes = new Processes();
    const { pid } = processes.start('sleep', ['600']);
    console.log(JSON.stringify({ pid, directory: processes.directory }));`;
  const benchmark = watched(spawn(process.execPath, ['--input-type=module', '--eval', program]));
  const [line] = await once(benchmark.stdout, 'data');
  const { pid, directory } = JSON.parse(String(line)) as { pid: number; directory: string };
  assert.ok(isRunning(pid) && existsSync(directory));
  benchmark.kill('SIGTERM');
  await once(benchmark, 'exit');
  await until('the process has ended', () => !isRunning(pid));
  assert.ok(!existsSync(directory));
});
