// Commands without an address find the app that runs in their folder.
// only in test:all
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import type { PaxmeshOptions } from '../../src/index.js';
import { watched } from '../children.js';
import { paxmesh } from '../cluster/command.js';
import { scratchDirectory } from '../scratch.js';

function newProject(): string {
  const folder = scratchDirectory();
  writeFileSync(join(folder, 'package.json'), '{"type":"module"}');
  mkdirSync(join(folder, 'src'));
  writeFileSync(join(folder, 'src/main.js'), `import '${import.meta.resolve('../embed/folder-app.js')}';`);
  return folder;
}

async function start(folder: string, options: PaxmeshOptions): Promise<{ app: ChildProcess; port: number }> {
  const app = watched(fork(join(folder, 'src/main.js'), [JSON.stringify(options)], { execArgv: [], silent: true }));
  after(() => app.kill('SIGKILL'));
  const [port] = await once(app, 'message');
  return { app, port };
}

test("a command finds the app in its project, and only the node's API gets the token", async () => {
  const folder = newProject();
  const { port } = await start(folder, { http: true });
  const cwd = join(folder, 'src');
  assert.equal((await paxmesh(['kv', 'add', 'visits', '3'], { cwd })).stdout, '3\n');

  const url = `http://localhost:${port}`;
  assert.equal((await paxmesh(['status', '--url', url], { cwd })).status, 1);
  assert.deepEqual(await (await fetch(url)).json(), []);
  assert.equal((await fetch(`${url}/paxmesh/v1/groups`)).status, 401);
});

test('a command that cannot choose or reach the app says what to type', async () => {
  const cwd = newProject();
  const closed = await start(cwd, {});
  assert.match((await paxmesh(['status'], { cwd })).stderr, /add http: true to the options/);

  await start(cwd, { node: 'b', tokens: 'ops:admin:0123456789abcdef' });
  const { stderr } = await paxmesh(['status'], { cwd });
  const [, url = ''] = /several apps.*add --url (\S+)/s.exec(stderr) ?? assert.fail(stderr);
  const env = { PAXMESH_TOKEN: '0123456789abcdef' };
  assert.equal((await paxmesh(['kv', 'add', 'visits', '1', '--url', url], { cwd, env })).stdout, '1\n');

  // Its file stays, but no longer counts, even if another process gets its id.
  closed.app.kill('SIGKILL');
  await once(closed.app, 'exit');
  if (process.platform === 'linux') {
    const directory = join(userInfo().homedir, '.paxmesh-nodes');
    const name = readdirSync(directory).find((each) => each.endsWith(`-${closed.port}.json`)) ?? assert.fail();
    const saved = JSON.parse(readFileSync(join(directory, name), 'utf8'));
    writeFileSync(join(directory, name), JSON.stringify({ ...saved, pid: process.pid }));
  }
  assert.match((await paxmesh(['status'], { cwd })).stderr, /unauthenticated: .*PAXMESH_TOKEN/);
});

test('the status of a single server shows no placeholder as its address', async () => {
  const cwd = newProject();
  await start(cwd, { http: true });
  const { stdout } = await paxmesh(['status', '--wait', '20s'], { cwd });
  assert.match(stdout, /^node a, paxmesh .*\n {2}a +voter +up +inside your app/s);
});
