// A request that the server has refused as late can still arrive. That needs no slow client: `fetch` keeps a spare connection after an
// aborted request, and can send its next request on it just when the server gives up waiting.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { type ServedNode, serveNode } from './served-node.js';

const REQUEST =
  'POST /v1/groups/main/proposals HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 6\r\n\r\n"late"';

let served: ServedNode;
beforeEach(async () => {
  served = await serveNode({ times: { checkMs: 20 } });
});
afterEach(() => served.app.close());

/** Sends the first `sent` bytes of the request, and the rest after the server has refused it. Returns the problem document. */
async function finishTooLate(sent: number): Promise<Readonly<Record<string, unknown>>> {
  const { server } = served.app;
  const socket = connect({ port: await served.listen(), host: '127.0.0.1', allowHalfOpen: true });
  const [accepted] = await once(server, 'connection');
  const send = async (bytes: string): Promise<void> => {
    socket.write(bytes);
    while (accepted.bytesRead < socket.bytesWritten) await pause(10);
  };
  await send(REQUEST.slice(0, sent));
  Object.assign(server, { requestTimeout: 1, headersTimeout: 1 });
  const answer = await text(socket.iterator({ destroyOnReturn: false }));
  await send(REQUEST.slice(sent));
  // If the late request were running, it would be ahead of this one.
  const next = await served.app.inject({ method: 'POST', url: '/v1/groups/main/proposals', payload: { next: true } });
  socket.destroy();
  assert.equal(next.statusCode, 201);
  assert.equal(served.submitted.length, 1, 'the late request was not proposed');
  assert.match(answer, /^HTTP\/1\.1 408 /);
  return JSON.parse(answer.slice(answer.indexOf('{')));
}

test('a request whose body arrives after it was refused as late has no effect', async () => {
  const { outcome } = await finishTooLate(REQUEST.length - 1);
  assert.equal(outcome, 'none');
});

for (const [what, sent] of [
  ['a request that begins', 0],
  ['a request whose headers end', 20],
] as const) {
  test(`${what} after the time limit has no effect, but might have had an idempotency key`, async () => {
    const { outcome, attemptOutcome } = await finishTooLate(sent);
    assert.deepEqual({ outcome, attemptOutcome }, { outcome: 'unknown', attemptOutcome: 'none' });
  });
}
