// `paxmesh lock` and `paxmesh once`, which run other programs.
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';
import { isRunning, watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';

/** The unbundled command, because mutants don't change the bundle. */
const CLI = join(import.meta.dirname, '..', '..', 'src', 'cli.js');

async function world(token?: string) {
  const app = await host(token === undefined ? {} : { tokens: `ops:admin:${token}` }, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const env = cleanEnvironment({ PAXMESH_URL: url, ...(token && { PAXMESH_TOKEN: token }) });
  const start = (...args: string[]) =>
    watched(spawn(process.execPath, [CLI, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] }));
  const run = async (...args: string[]) => {
    const child = start(...args);
    const [[status], output, errors] = await Promise.all([once(child, 'exit'), text(child.stdout), text(child.stderr)]);
    return { status, output, errors };
  };
  return { env, start, run, paxmesh: new Paxmesh({ urls: url }) };
}

test('paxmesh lock runs a program with the fence, exits with its status, and does not run it while the lock is held', async () => {
  const { run, paxmesh } = await world();
  const program = ['--', 'sh', '-c', 'echo "fence $PAXMESH_FENCE"; exit 7'];
  assert.deepEqual(await run('lock', 'billing', ...program), { status: 7, output: 'fence 1\n', errors: '' });
  await using held = await paxmesh.lock('billing', { owner: 'somebody' });
  const refused = await run('lock', 'billing', ...program);
  assert.deepEqual(refused, { status: 75, output: '', errors: 'paxmesh: the lock billing is held by somebody\n' });
  assert.ok(held.isHeld);
});

test('paxmesh lock tells others who holds the lock: the machine and the process, or the name that it was given', async () => {
  const { run } = await world();
  const inner = ['--', process.execPath, CLI, 'lock', 'billing', '--', 'true'];
  const named = await run('lock', 'billing', '--owner', 'ada', ...inner);
  assert.deepEqual([named.status, named.errors], [75, 'paxmesh: the lock billing is held by ada\n']);
  assert.match((await run('lock', 'billing', ...inner)).errors, /is held by \S+:\d+\n$/);
});

/** Prints the ids of a process that ignores the usual signals in the background, as shells start them, and of its parent. */
const FAMILY = ['--', 'sh', '-c', 'sleep 600 & echo $! $$ $PAXMESH_FENCE; wait'];

/** Starts the family under a lock. `isOver` tells whether all of it has ended. */
async function family(start: Awaited<ReturnType<typeof world>>['start'], ...options: string[]) {
  const child = start('lock', 'billing', ...options, ...FAMILY);
  const exited = once(child, 'exit');
  const [line] = await once(child.stdout, 'data');
  const [grandchild = 0, program = 0, fence] = String(line).trim().split(' ').map(Number);
  const isOver = (): boolean => [grandchild, program].every((pid) => !isRunning(pid));
  return { child, exited, fence, isOver };
}

const ENDING = { SIGTERM: 143, SIGHUP: 129, SIGQUIT: 131, SIGUSR1: 138 } as const;
for (const [signal, status] of Object.entries(ENDING) as [NodeJS.Signals, number][]) {
  test(`paxmesh lock stops everything that the program has started before it releases the lock after ${signal}`, async () => {
    const { start, paxmesh } = await world();
    const { child, exited, isOver } = await family(start);
    const next = paxmesh.lock('billing', { waitMs: 60_000 });
    child.kill(signal);
    await using _ = await next;
    assert.ok(isOver());
    assert.deepEqual(await exited, [status, null]);
  });
}

test('paxmesh lock leaves nothing running when it is killed', async () => {
  const { start } = await world();
  const { child, exited, isOver } = await family(start);
  child.kill('SIGKILL');
  await exited;
  await eventually('nothing is left running', isOver);
});

test('paxmesh lock stops everything that the program has started when the lock is lost', async () => {
  const { start, paxmesh } = await world();
  const { child, exited, fence, isOver } = await family(start, '--ttl', '3s');
  const errors = text(child.stderr);
  await paxmesh.propose({ op: 'release', name: 'billing', fence }, { machine: 'lock' });
  assert.deepEqual(await exited, [128 + 15, null]);
  assert.ok(isOver());
  assert.match(await errors, /^paxmesh: the lock billing has ended in the cluster, so sh was stopped\n$/);
});

/** Prints its id and its fence, and reports SIGTERM instead of exiting. Without SIGKILL, it runs for 30 seconds. */
const STUBBORN = `process.on('SIGTERM', () => console.log('SIGTERM')).on('SIGHUP', () => {});
console.log(process.pid + ' ' + process.env.PAXMESH_FENCE);
setTimeout(() => {}, 30_000);`;

/** Ends the lock of the STUBBORN program that writes to `output`, and returns the program's id once it got SIGTERM. */
async function takeLockFrom(output: Readable, paxmesh: Paxmesh): Promise<number> {
  const lines = createInterface(output)[Symbol.asyncIterator]();
  const [pid = 0, fence] = String((await lines.next()).value)
    .split(' ')
    .map(Number);
  await paxmesh.propose({ op: 'release', name: 'billing', fence }, { machine: 'lock' });
  await lines.next();
  return pid;
}

test('a signal does not give a program more time after its lock was lost', async () => {
  const { start, paxmesh } = await world();
  const child = start('lock', 'billing', '--', process.execPath, '-e', STUBBORN);
  const exited = once(child, 'exit');
  await takeLockFrom(child.stdout, paxmesh);
  const lostAt = performance.now();
  child.kill('SIGTERM');
  assert.deepEqual(await exited, [128 + 9, null]);
  assert.ok(performance.now() - lostAt < 8000, 'it had half a second, instead of the ten seconds after a signal');
});

const ON_LINUX = { skip: process.platform !== 'linux' && 'needs the script command of util-linux' };

/** Ends the lock of a shell that runs STUBBORN in a terminal. `node` is the start of the command line. Returns whether STUBBORN survived. */
async function survivesInTerminal(node: string): Promise<boolean> {
  const { env, paxmesh } = await world();
  const line = `${node} "$CLI" lock billing --ttl 3s -- /bin/sh -c '"$NODE" -e "$STUBBORN"; true'`;
  const variables = { ...env, SHELL: '/bin/sh', NODE: process.execPath, CLI, STUBBORN, HIDE_PROC };
  const terminal = watched(spawn('script', ['-qc', line, '/dev/null'], { env: variables }));
  const exited = once(terminal, 'exit');
  const worker = await takeLockFrom(terminal.stdout, paxmesh);
  await exited;
  return isRunning(worker);
}

test('in a terminal, a lost lock ends a process that outlives its parent, even without ps', ON_LINUX, async () => {
  assert.equal(await survivesInTerminal('PATH=/nowhere "$NODE"'), false);
});

/** A module that hides /proc from Node.js, as on macOS. It can't be unmounted, because `ps` needs it on Linux. */
const HIDE_PROC = `data:text/javascript,import fs from 'node:fs'; import module from 'node:module';
for (const name of ['existsSync', 'readdirSync']) {
  const original = fs[name];
  fs[name] = (path, ...rest) => original(String(path).replace('/proc', '/no-proc'), ...rest);
}
module.syncBuiltinESMExports();`;

test('in a terminal, a lost lock ends a process that outlives its parent, even without /proc', ON_LINUX, async () => {
  assert.equal(await survivesInTerminal('"$NODE" --import "$HIDE_PROC"'), false);
});

test('paxmesh lock exits with the status of its program even if the release is refused', async () => {
  const { run } = await world('x'.repeat(32));
  const token = (await run('tokens', 'add', 'job')).output.trim();
  const program = ['--', process.execPath, CLI, 'tokens', 'remove', 'job'];
  const { status, errors } = await run('lock', 'billing', `--token=${token}`, '--ttl', '60s', ...program);
  assert.equal(status, 0);
  assert.match(errors, /^paxmesh: the lock billing was not released, so it stays held until it expires: /);
});

test('paxmesh once runs a program on one of many machines', async () => {
  const { run } = await world();
  const answers = await Promise.all([1, 2, 3].map(() => run('once', 'bill', '--', 'sh', '-c', 'echo ran; exit 3')));
  assert.deepEqual(answers.map(({ output }) => output).sort(), ['', '', 'ran\n']);
  assert.deepEqual(answers.map(({ status }) => status).sort(), [0, 0, 3]);
});
