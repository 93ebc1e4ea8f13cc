import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { Paxmesh, type PaxmeshError } from '../../packages/client/src/index.js';
import { clock } from '../../packages/client/src/platform.js';
import { NODE_CERTIFICATE, NODE_KEY } from '../net/certificates.js';

const TIMEOUT_MS = 60_000;

test('a write to a node whose certificate is not trusted has no effect, and the error says so', async (t) => {
  let requests = 0;
  const server = createServer({ cert: NODE_CERTIFICATE, key: NODE_KEY }, (_request, response) => {
    requests++;
    response.end();
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const urls = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  // The call's time is up during its first attempt, however long the handshake takes.
  const { now } = clock;
  server.once('connection', () => t.mock.method(clock, 'now', () => now() + TIMEOUT_MS));
  await assert.rejects(new Paxmesh({ urls, timeoutMs: TIMEOUT_MS }).propose(1), (error: PaxmeshError) => {
    assert.deepEqual([error.code, error.outcome], ['unreachable', 'none']);
    assert.match(String(error.cause), /set NODE_EXTRA_CA_CERTS to the file with/);
    return true;
  });
  assert.equal(requests, 0);
});
