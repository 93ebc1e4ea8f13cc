// `paxmesh lock` and `paxmesh once`, which run other programs.
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';
import { isRunning, watched } from '../children.js';
import { CLI, cleanEnvironment, eventually } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';

async function world() {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const env = cleanEnvironment({ PAXMESH_URL: url });
  const start = (...args: string[]) =>
    watched(spawn(process.execPath, [CLI, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] }));
  const run = async (...args: string[]) => {
    const child = start(...args);
    const [[status], output, errors] = await Promise.all([once(child, 'exit'), text(child.stdout), text(child.stderr)]);
    return { status, output, errors };
  };
  return { start, run, paxmesh: new Paxmesh({ urls: url }) };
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

test('paxmesh once runs a program on one of many machines', async () => {
  const { run } = await world();
  const answers = await Promise.all([1, 2, 3].map(() => run('once', 'bill', '--', 'sh', '-c', 'echo ran; exit 3')));
  assert.deepEqual(answers.map(({ output }) => output).sort(), ['', '', 'ran\n']);
  assert.deepEqual(answers.map(({ status }) => status).sort(), [0, 0, 3]);
});
