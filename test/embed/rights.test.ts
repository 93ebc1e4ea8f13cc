// Tries to get rights in an app without proving anything: with headers, from this machine, and from other web pages.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { after, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { attach, type PaxmeshOptions } from 'paxmesh';
import { paxmesh } from '../cluster/command.js';
import { NODE_CERTIFICATE, NODE_KEY } from '../net/certificates.js';
import { RawPeer } from '../net/mesh-world.js';
import { scratchDirectory } from '../scratch.js';
import { host } from './hosts.js';

async function start(options: PaxmeshOptions = {}) {
  const server = createServer();
  const node = await attach(server, { store: `embedded:${scratchDirectory()}`, drainMs: 0, ...options });
  after(() => node.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await node.whenReady();
  return { port: (server.address() as AddressInfo).port, node };
}

test('1,000 empty headers give no rights', async () => {
  const { port } = await start({ tokens: 'ops:admin:0123456789abcdef' });
  const ask = async (method: string, path: string, body = ''): Promise<number | undefined> => {
    const headers = ['host', 'shop.example', 'content-length', String(body.length)];
    for (let count = 0; count < 1000; count++) headers.push('a', '');
    const sent = request({ port, method, path: `/paxmesh/v1/groups/main${path}`, headers, agent: false }).end(body);
    const [answer] = await once(sent, 'response');
    answer.resume();
    return answer.statusCode;
  };
  assert.equal(await ask('GET', '/kv/owner'), 401);
  assert.equal(await ask('PUT', '/kv/owner', 'thief'), 401);
});

test('a request cannot be smuggled behind an unauthenticated one to /mesh', async () => {
  const { port, node } = await start({ http: false, insecure: true });
  const { kv } = node;
  const hidden = 'PUT /paxmesh/v1/groups/main/kv/owner HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nthief';
  for (const headers of [
    'Connection: upgrade\r\nUpgrade: h2c',
    `Connection: keep-alive\r\n${'a:\r\n'.repeat(3000)}Content-Length: ${hidden.length}`,
  ]) {
    // The server may have closed the connection after the first answer.
    const socket = connect(port, '127.0.0.1').on('error', () => undefined);
    socket.write(`GET /mesh HTTP/1.1\r\nHost: a\r\n${headers}\r\n\r\n${hidden}`);
    assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 404 /);
    socket.write(hidden);
    // The node would have committed it by then.
    await pause(200);
    assert.equal(await kv.get('owner'), undefined);
    socket.destroy();
  }
});

test('a peer needs the secret, although it is on this machine and none is set', async () => {
  const { port } = await start();
  for (const secret of [null, 'guessed']) {
    await assert.rejects(new RawPeer(port).shake({ id: 'x', secret }, 'a'), /the cluster secrets differ/);
  }
});

/** Returns options that write the log into an array. */
const logTo = (lines: string[]) => {
  return { logger: { level: 'warn', stream: { write: (line: string) => void lines.push(line) } } };
};

test('without tokens, the dashboard needs the key in the link that a command prints, which is the same after a restart', async () => {
  const lines: string[] = [];
  const open = async (members = 'a=http://127.0.0.1:1') => {
    const app = await host({ insecure: false, dashboard: true, prefix: '/paxmesh', members }, logTo(lines));
    const url = await app.listen({ port: 0, host: '127.0.0.1' });
    await app.paxmesh.whenReady();
    const links = (await paxmesh(['dashboard'])).stdout.split('\n');
    const [, key = ''] = links.find((link) => link.startsWith(`${members.slice(2)}/paxmesh/#key=`))?.split('=') ?? [];
    assert.ok(!lines.join().includes(key), 'the key is in the log');
    const ask = (path: string, method = 'GET', headers = {}) => fetch(`${url}/paxmesh${path}`, { method, headers });
    return { app, key, ask };
  };
  const before = await open();
  await before.app.close();
  const { key, ask } = await open();
  assert.equal(key, before.key);
  const other = await open('a=http://127.0.0.1:2');
  assert.notEqual(other.key, key, 'the key of one app opens another one of the same user');
  assert.equal((await ask('/')).status, 200);
  assert.equal((await ask('/v1/cluster')).status, 401);
  assert.equal((await ask('/dashboard/key', 'POST', { authorization: 'Bearer guessed' })).status, 401);

  const signedIn = await ask('/dashboard/key', 'POST', { authorization: `Bearer ${key}` });
  const [cookie = '', ...limits] = signedIn.headers.get('set-cookie')?.split('; ') ?? [];
  assert.deepEqual(limits, ['Path=/paxmesh/', 'HttpOnly', 'SameSite=Strict']);
  const authorization = `Bearer ${await signedIn.text()}`;
  assert.equal((await ask('/v1/cluster', 'GET', { cookie, authorization })).status, 200);
  // Servers on other ports of this machine get the cookie, and scripts of this server could read the rest.
  assert.equal((await ask('/v1/cluster', 'GET', { cookie })).status, 401);
  assert.equal((await ask('/v1/cluster', 'GET', { authorization })).status, 401);
});

test('a single server prints the address of its dashboard with its own protocol and port', async () => {
  const lines: string[] = [];
  const https = { cert: NODE_CERTIFICATE, key: NODE_KEY };
  const app = await host({ members: undefined, insecure: false, dashboard: true }, {
    ...logTo(lines),
    https,
  } as object);
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  assert.match(url, /^https:/);
  assert.ok(
    lines.some((line) => line.includes(`the dashboard is at ${url}/paxmesh/;`)),
    lines.join(''),
  );
});
