// Counts the functions that one POST runs on the master and on a voter. This file is also loaded into the three servers, where
// it reads V8's counters.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { Profiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Processes, ROOT, until } from '../bench/process.js';
import { parseOptions, print } from '../scripts/program.js';
import { DEV_NODE } from '../src/node/config/dev-node.js';
import { freePort } from '../test/free-port.js';

const USAGE = `usage: node dist/bench/count-calls.js [options]

Counts the functions of Paxmesh that one POST runs, and their calls.

  --list       also list the functions on the master
  --root DIR   the checkout whose build is counted; default: this one`;

const IDS = ['a', 'b', 'c'];
const WARM_UP_REQUESTS = 30;
/** Timers add calls to some requests, so the one with the fewest counts. */
const REQUESTS = 9;
/** The voters have applied the value by then. */
const SETTLE_MS = 15;

interface Called {
  readonly file: string;
  readonly name: string;
  readonly calls: number;
}

if (process.send === undefined) await count();
else await report();

async function report(): Promise<void> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  process.on('message', async () => process.send?.((await session.post('Profiler.takePreciseCoverage')).result));
}

async function count(): Promise<void> {
  const { list, root } = parseOptions(USAGE, { list: { type: 'boolean' }, root: { type: 'string', default: ROOT } });
  const processes = new Processes();
  const urls = (await Promise.all(IDS.map(freePort))).map((port) => `http://127.0.0.1:${port}`);
  const servers = IDS.map((id, index) => {
    const env = {
      [DEV_NODE]: '1',
      PAXMESH_NODE: id,
      PAXMESH_LISTEN: urls[index]?.slice('http://'.length),
      PAXMESH_MEMBERS: IDS.map((each, at) => `${each}=${urls[at]}`).join(),
      PAXMESH_STORE: `embedded:${join(processes.directory, id)}`,
      PAXMESH_LOG_LEVEL: 'error',
    };
    const server = fork(join(root, 'dist/src/cli.js'), ['serve'], { env, execArgv: ['--import', import.meta.url] });
    processes.add(server);
    return server;
  });
  const master = await until(async () => {
    const response = await fetch(`${urls[0]}/v1/groups/main/master`).catch(() => null);
    const { node = '' } = response?.ok ? ((await response.json()) as { node?: string }) : {};
    return IDS.includes(node) ? IDS.indexOf(node) : null;
  });
  const post = async (): Promise<void> => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"seat":7}' };
    const response = await fetch(`${urls[master]}/v1/groups/main/proposals`, request);
    if (response.status !== 201) throw new Error(await response.text());
    await pause(SETTLE_MS);
  };
  for (let request = 0; request < WARM_UP_REQUESTS; request++) await post();
  for (const [role, index] of [['master', master] as const, ['voter', (master + 1) % IDS.length] as const]) {
    const runs: (readonly Called[])[] = [];
    while (runs.length < REQUESTS) {
      await take(servers[index] as ChildProcess, root);
      await post();
      runs.push(await take(servers[index] as ChildProcess, root));
    }
    const [fewest = []] = runs.sort((one, other) => callsOf(one) - callsOf(other));
    if (list && role === 'master') for (const { file, name, calls } of fewest) print(`${calls}\t${file}\t${name}`);
    const files = new Set(fewest.map(({ file }) => file)).size;
    print(`${role}: ${fewest.length} functions from ${files} files, in ${callsOf(fewest)} calls`);
  }
  await processes.end();
}

/** Returns what the server has run since it was last asked. */
async function take(server: ChildProcess, root: string): Promise<readonly Called[]> {
  server.send('take');
  const [scripts] = (await once(server, 'message')) as [Profiler.ScriptCoverage[]];
  const dist = pathToFileURL(join(root, 'dist/')).href;
  const ours = scripts.filter(({ url }) => url.startsWith(dist) && url !== import.meta.url);
  return ours.flatMap(({ url, functions }) =>
    functions.flatMap(({ functionName: name, ranges: [whole] }) =>
      whole?.count ? [{ file: url.slice(dist.length), name, calls: whole.count }] : [],
    ),
  );
}

function callsOf(called: readonly Called[]): number {
  return called.reduce((sum, { calls }) => sum + calls, 0);
}
