// The command line of an installation without packages, on the data of one that has them.
// only in test:all
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cpSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { CLI, cleanEnvironment, eventually, NodeProcess } from './node-process.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
const ADVICE = /npm install @paxmesh\/jobs beside paxmesh/;

/** Returns the command of a new installation. */
function installAlone(): string {
  const modules = join(scratchDirectory(), 'node_modules');
  for (const path of ['package.json', 'dist/lib'])
    cpSync(join(ROOT, path), join(modules, 'paxmesh', path), { recursive: true });
  for (const name of readdirSync(join(ROOT, 'node_modules')).filter((name) => !name.endsWith('paxmesh')))
    symlinkSync(join(ROOT, 'node_modules', name), join(modules, name));
  return join(modules, 'paxmesh/dist/lib/cli.js');
}

const ALONE = installAlone();
const run = (cli: string, ...args: string[]) =>
  promisify(execFile)(process.execPath, [cli, ...args], { env: cleanEnvironment() });

async function start(t: TestContext, cli: string, store: string, port: number): Promise<NodeProcess> {
  const settings = { PAXMESH_MEMBERS: `a=http://127.0.0.1:${port}`, PAXMESH_STORE: store, PAXMESH_GROUPS: 'main,shop' };
  const node = new NodeProcess('a', port, scratchDirectory(), settings, [], [cli, 'serve']);
  t.after(() => node.kill());
  node.start();
  if (cli === CLI) await node.untilReady();
  return node;
}

test('inspect, recover, restore and backup say what to install, and lose no row', async (t) => {
  const folder = scratchDirectory();
  const [first, restored, file] = [`embedded:${folder}/first`, `embedded:${folder}/restored`, `${folder}/backup`];
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const inShop = ['--url', url, '--group', 'shop'];

  const node = await start(t, CLI, first, port);
  await run(CLI, 'jobs', 'add', 'mail', '"ada"', ...inShop);
  await run(CLI, 'backup', file, '--url', url);
  await node.kill();

  // The first store has the job in its log, and the second one in its checkpoint.
  assert.match(
    (await run(ALONE, 'restore', file, '--node', 'a', '--store', restored, '--members', `a=${url}`)).stderr,
    ADVICE,
  );
  for (const store of [first, restored]) {
    const inStore = ['--node', 'a', '--store', store];
    assert.match((await run(ALONE, 'inspect', '--check', ...inStore)).stderr, ADVICE);
    assert.match((await run(ALONE, 'recover', '--copy', ...inStore)).stderr, ADVICE);

    const lacking = await start(t, ALONE, store, port);
    const readiness = async () => (await fetch(`${url}/readyz`).catch(() => null))?.text();
    await eventually('the group has halted', async () => ADVICE.test((await readiness()) ?? ''));
    await run(ALONE, 'propose', '1', '--url', url);
    await assert.rejects(run(ALONE, 'backup', `${file}.2`, '--url', url), { stderr: ADVICE });
    await lacking.stop();

    assert.equal((await run(CLI, 'inspect', ...inStore)).stderr, '');
    const complete = await start(t, CLI, store, port);
    assert.match((await run(CLI, 'jobs', 'list', 'mail', ...inShop)).stdout, /"ada"/);
    await complete.kill();
  }
});
