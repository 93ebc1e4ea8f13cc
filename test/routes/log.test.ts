// The request log says what was asked and what came of it, and none of what may be secret.
import assert from 'node:assert/strict';
import { Writable } from 'node:stream';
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
