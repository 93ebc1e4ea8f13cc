// Starts nodes with settings that they must refuse: with exit status 1 and one line that names the setting to change.
// only in test:all
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chmod, writeFile } from 'node:fs/promises';
import http from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { paxmesh } from './command.js';

const directory = scratchDirectory();
let settings: Record<string, string> = {};

before(async () => {
  settings = {
    PAXMESH_NODE: 'a',
    PAXMESH_LISTEN: `127.0.0.1:${await freePort()}`,
    PAXMESH_STORE: `embedded:${join(directory, 'a')}`,
  };
});

after(async () => {
  await chmod(directory, 0o755);
});

/** Permissions of files do not apply to root, unless it gives up that right. */
const LAUNCHER = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override'] : [];

async function refuses(
  changes: Readonly<Record<string, string>>,
  line: RegExp,
  launcher: readonly string[] = LAUNCHER,
): Promise<void> {
  const options = { env: { ...settings, ...changes }, launcher };
  const { status, signal, stderr } = await paxmesh(['serve'], options);
  assert.deepEqual({ status, signal }, { status: 1, signal: null }, stderr);
  assert.match(stderr, /^paxmesh: [^\n]+\n$/, 'one line');
  assert.match(stderr, line);
}

test('a setting that cannot be used is refused by name', async () => {
  await refuses({ PAXMESH_LEASE_MS: '999' }, /PAXMESH_LEASE_MS/);
  await refuses({ PAXMESH_LISTEN: '192.0.2.1:7001' }, /PAXMESH_LISTEN/);
});

test('a limit of open files that is too low for a node is refused', async () => {
  await refuses({}, /can only open 64 files.*ulimit -n/, ['sh', '-c', 'ulimit -n 64; exec "$@"', 'sh']);
});

test('a port in use is refused', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  assert.ok(address !== null && typeof address === 'object');
  await refuses({ PAXMESH_LISTEN: `127.0.0.1:${address.port}` }, /PAXMESH_LISTEN: .*in use/);
  server.close();
});

test('a node that was started twice says which node uses the port', async () => {
  const server = http.createServer((_request, answer) => answer.setHeader('paxmesh-node', 'a').end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await refuses({ PAXMESH_LISTEN: `127.0.0.1:${port}` }, /in use by node a; stop it, or choose another port$/m);
  server.close();
});

test('a data directory that cannot be created or written is refused', async () => {
  await writeFile(join(directory, 'file'), '');
  await refuses({ PAXMESH_STORE: `embedded:${join(directory, 'file', 'a')}` }, /PAXMESH_STORE: .*file/);
  await refuses({ PAXMESH_STORE: 'embedded:/proc/a' }, /PAXMESH_STORE: .*\/proc/);
  await chmod(directory, 0o555);
  await refuses({}, /PAXMESH_STORE: .*make the directory readable and writable/);
  await chmod(directory, 0o755);
});
