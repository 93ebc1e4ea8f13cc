import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, createServer } from 'node:tls';
import { Certificates } from '../../src/node/certificates.js';
import { loadTls } from '../../src/node/config/parsers.js';
import { NODE_CERTIFICATE, NODE_KEY, OTHER_CERTIFICATE, OTHER_KEY } from '../net/certificates.js';

test('new connections get a renewed certificate', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'paxmesh-tls-'));
  const paths = { cert: join(directory, 'cert.pem'), key: join(directory, 'key.pem'), ca: null };
  const write = (cert: string, key: string) => Promise.all([writeFile(paths.cert, cert), writeFile(paths.key, key)]);
  await write(OTHER_CERTIFICATE, OTHER_KEY);
  const certificates = new Certificates(loadTls(paths), () => {});
  const server = createServer({ cert: OTHER_CERTIFICATE, key: OTHER_KEY }, (socket) => socket.end());
  t.after(async () => {
    certificates.close();
    server.close();
    await rm(directory, { recursive: true });
  });
  certificates.serve(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await write(NODE_CERTIFICATE, NODE_KEY);
  certificates.reload();
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1', { rejectUnauthorized: false }).resume();
  await once(socket, 'secureConnect');
  assert.equal(socket.getPeerCertificate().subject.CN, 'node');
});
