import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { serveNode } from './served-node.js';

const token = (name: string) => ({
  name,
  role: 'write' as const,
  digest: createHash('sha256').update(name).digest(),
});

test('a token above its quota is refused until the minute is over, and others are not', async (context) => {
  const { app } = await serveNode({ tokens: [token('busy'), token('calm')], quotaPerMinute: 2 });
  const propose = (name: string) =>
    app.inject({
      method: 'POST',
      url: '/v1/groups/main/proposals',
      headers: { authorization: `Bearer ${name}` },
      payload: 'x',
    });
  assert.deepEqual([(await propose('busy')).statusCode, (await propose('busy')).statusCode], [201, 201]);
  // The wall clock is set back by an hour.
  context.mock.timers.enable({ apis: ['Date'], now: Date.now() - 3_600_000 });
  const refused = await propose('busy');
  assert.deepEqual([refused.statusCode, refused.json().code, refused.json().outcome], [429, 'quota-exceeded', 'none']);
  const retryAfter = Number(refused.headers['retry-after']);
  assert.ok(retryAfter > 0 && retryAfter <= 60);
  assert.equal((await propose('calm')).statusCode, 201);
  for (let count = 0; count < 5; count++) assert.equal((await app.inject('/readyz')).statusCode, 200);
  await app.close();
});

test('a token above its quota can still renew and return the batch of a consumer', async () => {
  const { app } = await serveNode({ tokens: [token('busy')], quotaPerMinute: 3 });
  const statusOf = async (method: 'PUT' | 'POST' | 'PATCH' | 'DELETE', path: string, payload?: object) => {
    const headers = { authorization: 'Bearer busy' };
    return (await app.inject({ method, url: `/v1/groups/main/${path}`, headers, ...(payload && { payload }) }))
      .statusCode;
  };
  await statusOf('PUT', 'consumers/mails', { streamPrefix: 'mail' });
  await statusOf('POST', 'streams/mail', { to: 'ada' });
  const statuses = [];
  for (const method of ['POST', 'PATCH', 'DELETE', 'POST'] as const)
    statuses.push(await statusOf(method, 'batches/mails?loan=some-random-id'));
  assert.deepEqual(statuses, [200, 204, 204, 429]);
  await app.close();
});

test('the commands of one request count one by one', async () => {
  const { app } = await serveNode({ tokens: [token('busy')], quotaPerMinute: 2 });
  const answer = await app.inject({
    method: 'POST',
    url: '/v1/groups/main/commands',
    headers: { authorization: 'Bearer busy', 'content-type': 'application/x-ndjson' },
    payload: '{"value":1}\n{"value":2}\n{"value":3}\n',
  });
  const statuses = answer.body.trim().split('\n');
  assert.deepEqual(
    statuses.map((line) => JSON.parse(line).status),
    [201, 201, 429],
  );
  await app.close();
});
