// Runs the samples of PhxPaxos as its users do: as three processes, with the addresses of all.
// only in test:all
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';

class Terminal {
  readonly port: number;
  readonly #child: ChildProcess;
  output = '';

  constructor(program: string, port: number, all: string, cwd: string) {
    this.port = port;
    const file = fileURLToPath(new URL(`../../examples/${program}.js`, import.meta.url));
    const command = [file, `127.0.0.1:${port}`, all];
    // Without this folder, the store would be in the checkout.
    mkdirSync(join(cwd, '.paxmesh', `node-${port}`), { recursive: true });
    const child = spawn(process.execPath, command, {
      cwd,
      env: cleanEnvironment(),
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    child.stdout.on('data', (text) => {
      this.output += text;
    });
    this.#child = watched(child);
  }

  type(line: string): void {
    this.#child.stdin?.write(`${line}\n`);
  }

  prints(text: string): Promise<void> {
    return eventually(`${this.port} prints ${text}`, () => this.output.includes(text));
  }

  async kill(): Promise<void> {
    const ended = once(this.#child, 'exit');
    if (this.#child.kill('SIGKILL')) await ended;
  }
}

async function three(program: string): Promise<readonly Terminal[]> {
  const first = await freePorts(3);
  const ports = [first, first + 1, first + 2];
  const all = ports.map((port) => `127.0.0.1:${port}`).join();
  const folder = scratchDirectory();
  const terminals = ports.map((port) => new Terminal(program, port, all, folder));
  after(async () => {
    await Promise.all(terminals.map((terminal) => terminal.kill()));
  });
  return terminals;
}

test('echo: what is typed in one terminal is printed in all', async () => {
  const terminals = await three('echo');
  for (const terminal of terminals) await terminal.prints('type something');
  terminals[1]?.type('hello');
  await terminals[1]?.prints('returned hello');
  for (const terminal of terminals) await terminal.prints('applied hello');
});

test('election: all name the same master, and its successor when it dies', async () => {
  const terminals = await three('election');
  for (const terminal of terminals) await terminal.prints('the master is ');
  const master = terminals.find(({ output }) => output.includes('is this server'));
  assert.ok(master !== undefined);
  const others = terminals.filter((terminal) => terminal !== master);
  for (const other of others) assert.match(other.output, new RegExp(`the master is node-${master.port}, since`));
  await master.kill();
  await eventually('another one is master', () => others.some(({ output }) => output.includes('is this server')));
});
