// Runs packages/objects/examples/server.js as packages/objects/README.md says: on three servers, one of which is killed.
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';
import { examplesOf, outputPattern } from './shell-examples.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));

/** `directory` is a place from which the program finds the packages that it imports. */
export async function runSeatsApp(directory: string): Promise<void> {
  const examples = examplesOf(readFileSync(join(ROOT, 'packages/objects/README.md'), 'utf8'), 'servers');
  assert.ok(examples.length > 1);
  const first = await freePorts(3);
  const here = (text: string) => text.replaceAll(/\b300([123])\b/g, (_, place) => String(first + Number(place) - 1));
  mkdirSync(directory, { recursive: true });
  writeFileSync(
    join(directory, 'server.js'),
    here(readFileSync(join(ROOT, 'packages/objects/examples/server.js'), 'utf8')),
  );
  const servers: ChildProcess[] = [];
  const printed = new Map<ChildProcess, string>();
  const tickets = (by: readonly ChildProcess[]) =>
    by.flatMap((server) => printed.get(server)?.match(/\w+ for \w+$/gm) ?? []);

  const start = async (node: string, port: string): Promise<void> => {
    const stdio = ['ignore', 'pipe', 'inherit'] as const;
    const options = { cwd: directory, env: cleanEnvironment(), stdio: [...stdio] };
    const server = watched(spawn(process.execPath, ['server.js', node, port], options));
    servers.push(server);
    const own = () => printed.get(server) ?? '';
    server.stdout?.setEncoding('utf8').on('data', (text) => printed.set(server, own() + text));
    await eventually(`server ${node} is up`, () => own().includes(`${node}: http://localhost:${port}\n`));
  };
  const kill = async (server: ChildProcess | undefined): Promise<void> => {
    assert.ok(server !== undefined);
    const ended = once(server, 'exit');
    if (server.kill('SIGKILL')) await ended;
  };

  try {
    for (const { command, ...example } of examples) {
      const starts = [...here(command).matchAll(/node server\.js ([abc]) (\d+) &/g)];
      const [, job] = /^kill -9 %(\d)/.exec(command) ?? [];
      if (starts.length > 0) await Promise.all(starts.map(([, node = '', port = '']) => start(node, port)));
      else if (job !== undefined) await kill(servers[Number(job) - 1]);
      else {
        const { stdout } = await promisify(execFile)('bash', ['-c', here(command).replace('curl', 'curl -sS')]);
        assert.match(stdout.trim(), outputPattern({ command, ...example }), command);
      }
    }
    await eventually('both tickets are sent', () => new Set(tickets(servers)).size >= 2);
    assert.deepEqual(new Set(tickets(servers)), new Set(['A1 for ada', 'A2 for bob']));
    // A server can be killed after it sent a ticket and before it reported that, and then the ticket is sent again.
    const bySurvivors = tickets(servers.filter(({ killed }) => !killed));
    assert.deepEqual(bySurvivors, [...new Set(bySurvivors)]);
  } finally {
    await Promise.all(servers.map(kill));
  }
}
