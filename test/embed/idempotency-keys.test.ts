// What callers of the HTTP API may expect of their idempotency keys.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { host } from './hosts.js';

const G = '/v1/groups/main';

async function node(tokens: string[] = []) {
  const app = await host(tokens.length === 0 ? {} : { tokens });
  await app.ready();
  return async (
    method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE',
    path: string,
    body: object | null,
    more: object = {},
  ) => {
    const type = body === null ? {} : { 'content-type': 'application/json' };
    const payload = body === null ? {} : { payload: JSON.stringify(body) };
    const answer = await app.inject({ method, url: G + path, headers: { ...type, ...more }, ...payload });
    return { status: answer.statusCode, replayed: answer.headers['idempotency-replayed'], json: answer.json() };
  };
}

test('the same idempotency key of two tokens is two keys', async () => {
  const call = await node(['shop:write:token-of-the-shop', 'mail:write:token-of-the-mail']);
  const as = (name: string, key?: string) => ({
    authorization: `Bearer token-of-the-${name}`,
    ...(key === undefined ? {} : { 'idempotency-key': key }),
  });
  for (const [name, value] of [
    ['shop', 1],
    ['mail', 2],
    ['shop', 1],
  ] as const) {
    const { json } = await call('PATCH', '/kv/visits', { add: 1 }, as(name, '1'));
    assert.equal(json.value, value);
  }
  assert.equal((await call('DELETE', '/proposals/order-17', null, as('mail'))).json.state, 'cancelled');
  const order = await call('POST', '/proposals', { order: 17 }, as('shop', 'order-17'));
  assert.equal(order.status, 201);
  assert.equal((await call('GET', '/proposals/order-17', null, as('shop'))).json.state, 'applied');
  const numbered = () => call('POST', '/proposals', { order: 18 }, as('shop', 'orders/3'));
  assert.equal((await numbered()).status, 201);
  await call('POST', '/proposals', { order: 19 }, { ...as('mail'), 'idempotency-release': 'orders/4' });
  assert.deepEqual([(await numbered()).status, (await numbered()).replayed], [201, 'true']);
  await call('POST', '/proposals', { order: 19 }, { ...as('shop'), 'idempotency-release': 'orders/4' });
  const { status, json } = await numbered();
  assert.deepEqual([status, json.code, json.outcome], [409, 'key-released', 'unknown']);
  const malformed = await call(
    'POST',
    '/proposals',
    { order: 19 },
    { ...as('shop'), 'idempotency-release': 'order-17' },
  );
  assert.deepEqual([malformed.status, malformed.json.outcome], [400, 'none']);
});

test('a repeated request gets the first answer, or is told that this one was too long to be kept', async () => {
  const call = await node();
  const twice = async (operations: readonly object[], key: string) => {
    const body = Object.fromEntries([['then', operations]]);
    const first = await call('POST', '/kv', body, { 'idempotency-key': key });
    return [first, await call('POST', '/kv', body, { 'idempotency-key': key })] as const;
  };
  await call('PUT', '/kv/report', { text: 'r'.repeat(100_000) });
  const puts = Array.from({ length: 1000 }, (_, index) => ({ put: { key: `page/${index}`, value: index } }));
  const [written, again] = await twice(puts, 'pages');
  assert.deepEqual([again.status, again.replayed, again.json], [200, 'true', written.json]);
  const read = { get: { key: 'report' } };
  const [, reread] = await twice([read], 'read');
  assert.deepEqual(
    [reread.status, reread.replayed, reread.json.results[0].value.text.length],
    [200, undefined, 100_000],
  );
  const [counted, recounted] = await twice([read, { add: { key: 'views', by: 1 } }], 'count');
  assert.deepEqual([recounted.replayed, recounted.json], ['true', counted.json]);
  await call('PUT', '/kv/report', { text: 'n'.repeat(100_000) });
  const body = Object.fromEntries([['then', [read, { add: { key: 'views', by: 1 } }]]]);
  const changed = await call('POST', '/kv', body, { 'idempotency-key': 'count' });
  assert.deepEqual([changed.status, changed.json.code], [410, 'result-not-kept']);
  const [{ json }, lost] = await twice([read, { delete: { key: 'report' } }], 'take');
  assert.equal(json.results[0].value.text.length, 100_000);
  const { code, outcome, instanceId } = lost.json;
  assert.deepEqual([lost.status, code, outcome, instanceId], [410, 'result-not-kept', 'committed', json.instanceId]);
});

test('a refusal is final for its key, and a new key is a new attempt', async () => {
  const call = await node();
  const lock = (owner: string, key: string) => {
    return call('PUT', '/locks/printer', { owner, ttlMs: 60_000 }, { 'idempotency-key': key });
  };
  const { json } = await lock('ada', 'a');
  const refused = await lock('bob', 'b');
  assert.deepEqual([refused.status, refused.json.code, refused.json.outcome], [409, 'lock-held', 'none']);
  await call('DELETE', `/locks/printer?fence=${json.fence}`, null);
  const again = await lock('bob', 'b');
  assert.deepEqual([again.status, again.replayed, again.json], [409, 'true', refused.json]);
  assert.equal((await lock('bob', 'c')).status, 200);
});
