// Runs the commands of packages/jobs/docs/jobs.md that turn the folder of an app into three servers.
// only in test:all
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { withBackend } from 'bullmq';
import { watched } from '../../../../test/children.js';
import { CLI, cleanEnvironment, eventually, pause } from '../../../../test/cluster/node-process.js';
import { freePorts } from '../../../../test/free-port.js';
import { scratchDirectory } from '../../../../test/scratch.js';
import { createPaxmeshBackend } from '../../src/index.js';

const { Queue, Worker } = withBackend(createPaxmeshBackend);
const servers: ChildProcess[] = [];
let directory = '';
let first = 0;
before(async () => {
  directory = scratchDirectory();
  first = await freePorts(3);
});
after(async () => {
  for (const server of servers) server.kill('SIGKILL');
});

const url = (server: number): string => `http://127.0.0.1:${first + server - 1}`;
const isReady = async (server: number): Promise<boolean> =>
  (await fetch(`${url(server)}/readyz`).catch(() => null))?.status === 200;

/** Starts a node in the directory of its server. */
async function run(command: string, server: number): Promise<void> {
  const here = command.replaceAll(/10\.0\.0\.(\d):7001/g, (_, each) => url(Number(each)).slice('http://'.length));
  const cwd = join(directory, String(server));
  await mkdir(cwd, { recursive: true });
  const env = cleanEnvironment({ PAXMESH_URL: url(1), PAXMESH_CLUSTER_SECRET: 'a secret that nobody knows' });
  servers.push(watched(spawn(process.execPath, [CLI, ...here.split(' ').slice(1)], { cwd, env, stdio: 'ignore' })));
}

test('the folder of an app becomes the first of three servers, and the others wait for it', async () => {
  const page = await readFile(new URL('../../../../../packages/jobs/docs/jobs.md', import.meta.url), 'utf8');
  const [serve = '', ...others] = page.match(/^paxmesh serve .*$/gm) ?? [];
  assert.equal(others.length, 2);

  const folder = new Queue('mails', { connection: { folder: join(directory, '1', 'data') } });
  await folder.add('welcome', { to: 'ada' });
  await folder.close();

  for (const [index, command] of others.entries()) await run(command, index + 2);
  await pause(3000);
  assert.deepEqual(await Promise.all([2, 3].map(isReady)), [false, false]);
  await run(serve, 1);
  await eventually('the first server is ready', () => isReady(1));
  const voters = async (): Promise<number> => {
    const answer = await (await fetch(`${url(1)}/v1/groups/main/members`)).json();
    return (answer as { members: { role: string }[] }).members.filter(({ role }) => role === 'voter').length;
  };
  await eventually('all three vote', async () => (await voters()) === 3);

  // The first one is not needed any more.
  servers.at(-1)?.kill('SIGKILL');
  const connection = { urls: [url(2), url(3)] };
  const worker = new Worker('mails', async ({ data }) => data.to, { connection });
  const done = new Promise((resolve) => worker.once('completed', (_, result) => resolve(result)));
  assert.equal(await done, 'ada');
  await worker.close();
});
