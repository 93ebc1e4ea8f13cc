// Runs examples/fastify.js, the server of the README, three times, and sends it the README's request.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { watched } from '../children.js';
import { cleanEnvironment } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';
import { examplesOf, outputPattern } from './shell-examples.js';

const read = (file: string) => readFileSync(new URL(file, import.meta.resolve('#package.json')), 'utf8');

/** The program's imports must resolve from `directory`. */
export async function runFastifyApp(directory: string): Promise<void> {
  const port = await freePorts(3);
  const here = (text: string) => text.replaceAll(/:300([123])/g, (_, node) => `:${port + Number(node) - 1}`);
  const program = here(read('examples/fastify.js'));
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'fastify.mjs'), program);
  writeFileSync(join(directory, 'package.json'), '{}');
  const servers = ['a', 'b', 'c'].map((node, index) => {
    const options = { cwd: directory, env: cleanEnvironment(), stdio: 'inherit' } as const;
    return watched(spawn(process.execPath, ['fastify.mjs', node, String(port + index)], options));
  });
  const ended = servers.map((server) => once(server, 'exit'));
  try {
    const [, order] = examplesOf(read('README.md'), 'servers');
    assert.ok(order !== undefined);
    const { stdout } = await promisify(execFile)('bash', ['-c', here(order.command)]);
    assert.match(stdout, outputPattern(order));
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await Promise.all(ended);
  }
}
