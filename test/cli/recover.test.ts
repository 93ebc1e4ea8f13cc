// `paxmesh recover` beside another member that runs.
// only in test:all
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cp } from 'node:fs/promises';
import { createServer } from 'node:https';
import { basename, join } from 'node:path';
import { after, before, test } from 'node:test';
import Fastify, { type FastifyInstance } from 'fastify';
import { paxmesh } from 'paxmesh';
import { recover } from '../../src/cli/recover.js';
import { paxmesh as command } from '../cluster/command.js';
import { freePorts } from '../free-port.js';
import { NODE_CERTIFICATE, NODE_KEY } from '../net/certificates.js';
import { scratchDirectory } from '../scratch.js';

const apps = new Map<string, FastifyInstance>();
let directory = '';
let port = 0;

async function open(node: 'a' | 'b'): Promise<FastifyInstance> {
  const app = Fastify() as unknown as FastifyInstance;
  const members = [`a=http://127.0.0.1:${port}`, `b=http://127.0.0.1:${port + 1}`];
  await app.register(paxmesh, { node, members, store: `embedded:${join(directory, node)}`, prefix: '/paxmesh' });
  await app.listen({ host: '127.0.0.1', port: port + Number(node === 'b') });
  apps.set(node, app);
  return app;
}

before(async () => {
  directory = scratchDirectory();
  port = await freePorts(3);
  const opened = await Promise.all([open('a'), open('b')]);
  await Promise.all(opened.map((app) => app.paxmesh.whenReady({ timeoutMs: 60_000 })));
});
after(async () => {
  await Promise.all(Array.from(apps.values(), (app) => app.close()));
});

test('recover turns a copy into a cluster of its own while the members run', async () => {
  const copy = join(directory, 'copy');
  await cp(join(directory, 'a'), copy, { recursive: true, filter: (path) => basename(path) !== 'run' });
  const url = `http://127.0.0.1:${port + 2}`;
  const store = `embedded:${copy}`;
  const options = ['--copy', '--node', 'a', '--store', store, '--url-advertised', url, '--json'];
  assert.match((await command(['recover', ...options])).stderr, /nothing was changed; add --confirm a/);
  options.push('--confirm', 'a');
  const { stdout, stderr } = await command(['recover', ...options]);
  assert.equal(stderr, '');
  const { done, groups } = JSON.parse(stdout) as { done: boolean; groups: { gid: string; gidBefore: string }[] };
  assert.equal(done, true);
  assert.ok(groups.every(({ gid, gidBefore }) => gid !== gidBefore));
  const app = Fastify() as unknown as FastifyInstance;
  await app.register(paxmesh, { node: 'a', members: [`a=${url}`], store });
  await app.listen({ host: '127.0.0.1', port: port + 2 });
  await app.paxmesh.whenReady({ timeoutMs: 60_000 });
  assert.deepEqual(
    app.paxmesh
      .group('main')
      .admin.members.list()
      .members.map((member) => member.url),
    [url],
  );
  await app.close();
});

async function recoverA(): Promise<string> {
  return (await command(['recover', '--node', 'a', '--store', `embedded:${join(directory, 'a')}`])).stderr;
}

test("recover --copy leaves a member's own store alone", async () => {
  await apps.get('a')?.close();
  const store = `embedded:${join(directory, 'a')}`;
  const args = ['recover', '--copy', '--node', 'a', '--confirm', 'a'];
  assert.match((await command(args, { env: { PAXMESH_STORE: store } })).stderr, /--copy needs --store/);
  assert.match((await command([...args, '--store', store])).stderr, /the store of a is no copy/);
});

test('recover refuses while a member runs in another app', async () => {
  await apps.get('a')?.close();
  assert.match(await recoverA(), new RegExp(`^paxmesh: b is running at http://127.0.0.1:${port + 1}: stop it first`));
});

test('recover refuses while a member runs at the new address of the survivor', async () => {
  await apps.get('a')?.close();
  const url = `http://127.0.0.1:${port + 1}`;
  const options = ['--node', 'a', '--store', `embedded:${join(directory, 'a')}`, '--url-advertised', url];
  await assert.rejects(recover.run(options), { message: new RegExp(`^b is running at ${url}: stop it first`) });
});

test('recover refuses while a member runs with a certificate that this machine does not trust', async () => {
  const a = await open('a');
  await a.paxmesh.whenReady({ timeoutMs: 60_000 });
  const url = `https://127.0.0.1:${port + 2}`;
  await a.paxmesh.group('main').admin.members.update('b', { url }, { force: true });
  await Promise.all(Array.from(apps.values(), (app) => app.close()));
  const tls = { cert: NODE_CERTIFICATE, key: NODE_KEY };
  const b = createServer(tls, (_request, response) => void response.setHeader('paxmesh-node', 'b').end());
  await once(b.listen(port + 2, '127.0.0.1'), 'listening');
  const said = await recoverA();
  b.close();
  assert.match(said, new RegExp(`^paxmesh: b is running at ${url}: stop it first`));
});
