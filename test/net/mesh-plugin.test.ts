import assert from 'node:assert/strict';
import { once } from 'node:events';
import { afterEach, describe, test } from 'node:test';
import { connect, type SecureContextOptions } from 'node:tls';
import Fastify, { type FastifyInstance } from 'fastify';
import fp from 'fastify-plugin';
import { type ClientOptions, WebSocket } from 'ws';
import websocket from '../../plugins/websocket.js';
import type { TraceEvent } from '../../src/engine/ports.js';
import { HOPS_HEADER, passedOn } from '../../src/http/passed-on.js';
import { BUFFER_BYTES } from '../../src/net/limits.js';
import { Mesh } from '../../src/net/mesh.js';
import meshPlugin from '../../src/node/http/mesh.js';
import { ask, CAPABILITIES, Recorder } from '../../src/testing/conformance/transport.js';
import { answerTo, UPGRADE } from '../raw-path.js';
import { until } from '../until.js';
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY, OTHER_CERTIFICATE, OTHER_KEY } from './certificates.js';
import { FRAME_BYTES_MAX } from './mesh-world.js';

interface Served {
  readonly app: FastifyInstance;
  readonly mesh: Mesh;
  readonly heard: Recorder;
  readonly events: TraceEvent[];
  readonly url: string;
}

const cluster = { ca: AUTHORITY, cert: NODE_CERTIFICATE, key: NODE_KEY };
const NO_CERTIFICATE = [4401, 'a certificate of the cluster is required'];

async function closeOf(socket: WebSocket): Promise<[number, string]> {
  const [code, reason] = (await once(socket, 'close')) as [number, Buffer];
  return [code, reason.toString()];
}

describe('the mesh plugin', () => {
  const served: Served[] = [];

  afterEach(async () => {
    await Promise.all(served.splice(0).map(({ app }) => app.close()));
  });

  async function serve(id: string, isSecure: boolean, tls?: SecureContextOptions, requestCert = true): Promise<Served> {
    const https = { ...cluster, requestCert, rejectUnauthorized: false };
    const app = isSecure ? (Fastify({ https }) as unknown as FastifyInstance) : Fastify();
    const events: TraceEvent[] = [];
    const mesh = new Mesh({
      id,
      store: `store-of-${id}`,
      url: '',
      secrets: [],
      gid: () => null,
      build: { version: '0.1.0', oldest: 1, newest: 1 },
      protocol: () => 1,
      frameBytesMax: FRAME_BYTES_MAX,
      bufferBytesMax: BUFFER_BYTES,
      trace: (event) => events.push(event),
      onFatal: assert.ifError,
      ...(tls === undefined ? {} : { tls: () => tls }),
    });
    for (const name of ['lifecycle', 'response-headers']) await app.register(fp(async () => {}, { name }));
    await app.register(websocket);
    await app.register(meshPlugin, { mesh, hasSecret: false });
    const heard = new Recorder();
    mesh.listen(heard, { id, store: `store-of-${id}`, capabilities: CAPABILITIES });
    const url = await app.listen({ host: '127.0.0.1', port: 0 });
    const node = { app, mesh, heard, events, url };
    served.push(node);
    return node;
  }

  async function talk(a: Served, b: Served): Promise<void> {
    a.mesh.setPeers([{ id: 'b', url: b.url }]);
    await until('they are linked', () => a.mesh.isConnected('b') && b.mesh.isConnected('a'));
    a.mesh.send('b', 'main', ask(1));
    a.mesh.flush();
    await until('it arrives', () => b.heard.opens('a').length === 1);
  }

  test('two nodes are linked over the port of the HTTP API', async () => {
    await talk(await serve('a', false), await serve('b', false));
  });

  test('two nodes with certificates of the same authority are linked over TLS', async () => {
    await talk(await serve('a', true, cluster), await serve('b', true, cluster));
  });

  test('a peer without a certificate, or with one of another authority, is closed with 4401', async () => {
    const b = await serve('b', true, cluster);
    for (const shown of [{}, { cert: OTHER_CERTIFICATE, key: OTHER_KEY }]) {
      const socket = new WebSocket(`${b.url.replace('https', 'wss')}/mesh`, { ca: AUTHORITY, ...shown });
      assert.deepEqual(await closeOf(socket), NO_CERTIFICATE);
    }
    assert.deepEqual(b.heard.events, []);
  });

  test('a peer that resumes a session without a certificate is closed with 4401', async () => {
    const b = await serve('b', true, cluster);
    const first = connect({ host: '127.0.0.1', port: Number(new URL(b.url).port), ca: AUTHORITY });
    const [session] = (await once(first, 'session')) as [Buffer];
    first.destroy();
    const options: ClientOptions & { session: Buffer } = { ca: AUTHORITY, session };
    const socket = new WebSocket(`${b.url.replace('https', 'wss')}/mesh`, options);
    assert.deepEqual(await closeOf(socket), NO_CERTIFICATE);
    assert.deepEqual(b.heard.events, []);
  });

  test('a request that a pool or another node has passed on is refused', async () => {
    const { app, url } = await serve('b', false);
    const isForbidden = async (path: string, headers = {}) =>
      assert.match((await answerTo(url, path, { ...UPGRADE, ...headers })).join(), /^403,.*connect to a node directly/);
    for (const path of ['/mesh', '/%6desh']) {
      assert.deepEqual(await answerTo(url, path, UPGRADE), [101, '']);
      await isForbidden(path, { [HOPS_HEADER]: '1' });
      app.server.once('connection', (tunnel) =>
        passedOn.set(tunnel, { caller: null, applied: 0, hops: 1, relays: [], mayWrite: false }),
      );
      await isForbidden(path);
    }
  });

  test('TLS works without certificates of clients', async () => {
    await talk(await serve('a', true, { ca: AUTHORITY }, false), await serve('b', true, { ca: AUTHORITY }, false));
  });

  test('a server with a certificate of another authority is not used', async () => {
    const b = await serve('b', true, cluster);
    const a = await serve('a', true, { ...cluster, ca: OTHER_CERTIFICATE });
    a.mesh.setPeers([{ id: 'b', url: b.url }]);
    await until('it says so', () => a.events.some(({ name }) => name === 'mesh-dial-failed'));
    assert.deepEqual([...a.heard.events, ...b.heard.events], []);
  });

  test('a plain request gets 404, and the links close with the server', async () => {
    const [a, b] = [await serve('a', false), await serve('b', false)];
    await talk(a, b);
    assert.equal((await b.app.inject({ url: '/mesh' })).statusCode, 404);
    await b.app.close();
    await until('a has noticed', () => !a.mesh.isConnected('b'));
    assert.deepEqual(b.heard.events, ['connected a', 'disconnected a']);
  });
});
