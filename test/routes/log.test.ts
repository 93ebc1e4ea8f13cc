// The request log says what was asked and what came of it, and none of what may be secret.
import assert from 'node:assert/strict';
import { type Readable, Writable } from 'node:stream';
import { it } from 'node:test';
import { serveNode } from './served-node.js';

it('a request is logged with method, path, status and trace id, but without query, headers and body', async (t) => {
  let logged = '';
  const stream = new Writable({
    write(chunk, _encoding, done) {
      logged += chunk;
      done();
    },
  });
  const { app, main } = await serveNode({ logLevel: 'debug', loggerOptions: { stream } });
  const ask = (url: string) =>
    app.inject({
      method: 'POST',
      url,
      payload: '"hunter2"',
      headers: {
        'content-type': 'application/json',
        authorization: 'Bearer hunter2',
        'idempotency-key': 'hunter2',
        traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
      },
    });
  assert.equal((await ask('/v1/groups/main/proposals?token=hunter2')).statusCode, 400);
  assert.equal((await ask('/v1/groups/main/proposals')).statusCode, 201);
  t.mock.method(main.proposals, 'submit', () => Promise.reject(new Error('disk on fire')));
  assert.equal((await ask('/v1/groups/main/proposals')).statusCode, 500);
  await app.close();
  const lines = logged
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  const answered = lines.filter(({ msg }) => msg === 'answered');
  assert.deepEqual(
    answered.map(({ method, path, status }) => [method, path, status]),
    [
      ['POST', '/v1/groups/main/proposals', 400],
      ['POST', '/v1/groups/main/proposals', 201],
      ['POST', '/v1/groups/main/proposals', 500],
    ],
  );
  const failed = lines.find(({ msg }) => msg === 'unexpected error');
  for (const line of [...answered, failed]) {
    assert.deepEqual([line?.trace_id, line?.span_id], ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7']);
  }
  assert.ok(logged.includes('disk on fire'));
  assert.ok(!logged.includes('hunter2'));
});

it("a client that leaves before its long answer begins isn't logged as an error", async (t) => {
  const errors: string[] = [];
  const loggerOptions = { stream: { write: (line: string) => void errors.push(line) } };
  const served = await serveNode({ logLevel: 'error', loggerOptions, valueBytesMax: 2_000_000 });
  t.after(() => served.app.close());
  await served.order('kv', { op: 'put', key: 'k', value: 'x'.repeat(1_500_000) });
  // On a busy node, the answer waits for its turn. If the client leaves during that wait, Fastify destroys the answer's stream.
  served.app.server.once('request', (_request, response) => {
    response.once('pipe', (answer: Readable) => {
      response.destroy();
      answer.destroy();
    });
  });
  const url = `http://127.0.0.1:${await served.listen()}/v1/groups/main/reads`;
  const headers = { 'content-type': 'application/x-ndjson' };
  await assert.rejects(fetch(url, { method: 'POST', headers, body: '{"key":"k"}' }), { message: 'fetch failed' });
  await served.commit('1');
  assert.deepEqual(errors, []);
});
