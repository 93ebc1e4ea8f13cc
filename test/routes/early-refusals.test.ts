// Many clients read nothing before they have sent their whole request. They must see why it was refused, too.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { after, before, test } from 'node:test';
import { readTokens } from '../../src/node/config/secrets.js';
import { type ServedNode, serveNode } from './served-node.js';

/** More than the buffers of two sockets hold. */
const BODY_BYTES = 24 * 1024 * 1024;
const KV = '/v1/groups/main/kv/k';
const WRITER = 'Authorization: Bearer writer';

let served: ServedNode;
before(async () => {
  served = await serveNode({ tokens: readTokens('r:read:reader,w:write:writer', 1) });
  await served.app.listen({ host: '127.0.0.1', port: 0 });
});
after(() => served.app.close());

test('a refusal reaches a client whose headers are too long', async () => {
  assert.equal(await answerTo(KV, [`X-Long: ${'a'.repeat(BODY_BYTES)}`]), '431');
});

test('a refused request from inside the process leaves no timer or listener', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  const answer = await served.app.inject({ method: 'PUT', url: KV, payload: Buffer.alloc(1_000_000) });
  assert.equal(answer.statusCode, 401);
  mock.timers.tick(60_000);
});

async function answerTo(path: string, headers: readonly string[]): Promise<string> {
  const socket = connect((served.app.server.address() as AddressInfo).port, '127.0.0.1');
  socket.pause();
  const lines = [`PUT ${path} HTTP/1.1`, 'Host: localhost', `Content-Length: ${BODY_BYTES}`, ...headers, '', ''];
  socket.write(lines.join('\r\n'));
  const piece = Buffer.alloc(1024 * 1024, 'a');
  for (let sent = 0; sent < BODY_BYTES; sent += piece.length) if (!socket.write(piece)) await once(socket, 'drain');
  const [answer] = await once(socket.resume(), 'data');
  socket.destroy();
  return String(answer).slice(9, 12);
}

for (const connection of ['keep-alive', 'close']) {
  test(`a refusal reaches a client that sends its whole body first (Connection: ${connection})`, async () => {
    const refusals = [
      ['401', KV, 'Authorization: Bearer nobody'],
      ['403', KV, 'Authorization: Bearer reader'],
      ['404', '/v1/nothing', WRITER],
      ['413', KV, WRITER],
      ['413', '/v1/groups/main/locks/l', WRITER, 'Content-Type: application/json'],
      ['415', KV, WRITER, 'Content-Encoding: gzip'],
    ] as const;
    for (const [status, path, ...headers] of refusals) {
      assert.equal(await answerTo(path, [`Connection: ${connection}`, ...headers]), status);
    }
  });
}
