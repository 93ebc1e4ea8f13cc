// In-flight bodies stay within the memory that is reserved for them.
// only in test:all
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientRequest, type IncomingMessage, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { after, before, describe, it } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { WAITING_SHARE } from '../../src/engine/limits.js';
import { type ServedNode, serveNode } from './served-node.js';

const BYTES_MAX = 16_000_000;
const BODY_BYTES = 0.6 * BYTES_MAX;
const CHUNKED = { 'transfer-encoding': 'chunked' };
const PATH = '/v1/groups/main/proposals';

describe('requests in flight', () => {
  let served: ServedNode;
  let port: number;
  before(async () => {
    served = await serveNode({ valueBytesMax: 2 * BYTES_MAX, memory: { bytes: BYTES_MAX / WAITING_SHARE } });
    port = await served.listen();
  });
  after(() => served.app.close());

  const send = (method: string, path: string, headers = {}): ClientRequest =>
    request({
      port,
      host: '127.0.0.1',
      agent: false,
      method,
      path,
      headers: { 'content-type': 'text/plain', ...headers },
    });
  const answerOf = async (sent: ClientRequest): Promise<IncomingMessage> => (await once(sent, 'response'))[0];
  const post = async (bytes: number, headers = {}) => {
    const sent = send('POST', PATH, headers);
    sent.end('x'.repeat(bytes));
    const answer = await answerOf(sent);
    return { status: answer.statusCode, ...((await json(answer)) as { code?: string; outcome?: string }) };
  };

  for (const [kind, headers] of Object.entries({
    'a known length': { 'content-length': BODY_BYTES },
    chunks: CHUNKED,
  })) {
    it(`a body with ${kind} keeps others out until its request is answered`, async () => {
      const arrives = once(served.app.server, 'request');
      const slow = send('POST', PATH, headers);
      slow.write('x'.repeat(BODY_BYTES - 1));
      const [{ socket }] = (await arrives) as [IncomingMessage];
      while (socket.bytesRead < BODY_BYTES) await setTimeout(5);
      for (const others of [{}, CHUNKED]) {
        const { status, code, outcome } = await post(BODY_BYTES, others);
        assert.deepEqual([status, code, outcome], [503, 'overloaded', 'none']);
      }
      assert.equal((await post(10)).status, 201, 'a small request is taken');
      slow.end('x');
      const answer = await answerOf(slow);
      assert.equal(answer.statusCode, 201);
      await json(answer);
      while ((await post(BODY_BYTES)).status === 503);
    });
  }

  it('a request that would never fit is too large', async () => {
    const { status, code } = await post(BYTES_MAX + 1);
    assert.deepEqual([status, code], [413, 'value-too-large']);
  });

  it('an answer that its client does not receive delays other large ones', async () => {
    const { instanceId } = (await post(BODY_BYTES)) as unknown as { instanceId: number };
    const path = `/v1/groups/main/instances/${instanceId}`;
    const get = () => {
      const sent = send('GET', path);
      sent.end();
      return answerOf(sent);
    };
    const slow = await get();
    const refused = await get();
    assert.equal(refused.statusCode, 503);
    assert.equal(((await json(refused)) as { code: string }).code, 'overloaded');
    slow.destroy();
    let answer = await get();
    for (; answer.statusCode === 503; answer = await get()) answer.resume();
    assert.equal(answer.statusCode, 200);
    answer.destroy();
  });
});
