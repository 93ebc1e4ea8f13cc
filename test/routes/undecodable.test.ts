// No request can put an undecodable value into the log, and a read of one that is there fails alone.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { InjectOptions } from 'fastify';
import { mustDecode } from '../sim/checkers/decodable.js';
import { until } from '../until.js';
import { serveNode } from './served-node.js';

const GROUP = '/v1/groups/main';

test('every read that needs an undecodable instance fails and names it, and the others work', async (t) => {
  const served = await serveNode();
  const { app, node } = served;
  t.after(() => app.close());
  const send = (method: 'GET' | 'POST' | 'PUT', path: string, payload?: object) =>
    app.inject({ method, url: `${GROUP}/${path}`, ...(payload && { payload }) });
  await send('PUT', 'consumers/c', { streamPrefix: 'b' });
  const append = async (stream: string): Promise<number> =>
    (await send('POST', `streams/${stream}`, {})).json().instanceId;
  const before = await append('a');
  const beforeMs = Date.now();
  await until('the clock has advanced', () => Date.now() > beforeMs);
  const bad = await append('b');
  const after = await append('c');
  const [entry] = await node.main.keptLog.read(bad, 1, 1);
  entry?.value.bytes.fill(64, 1, 2);

  const failing = [
    send('GET', `instances/${bad}`),
    send('GET', `instances?from=${bad}`),
    send('GET', `instances?from=${bad}&streamPrefix=b`),
    send('GET', `events?from=${bad}`),
    send('GET', 'streams/b'),
    send('GET', 'batches/c'),
    send('PUT', 'consumers/d', { streamPrefix: '', from: new Date(beforeMs + 1).toISOString() }),
  ];
  for (const answer of await Promise.all(failing)) {
    assert.equal(answer.statusCode, 503, answer.raw.req.url);
    assert.equal(answer.json().code, 'needs-upgrade');
    assert.match(answer.json().detail, new RegExp(`cannot decode instance ${bad} `));
  }
  const { items, next } = (await send('GET', `instances?from=${before}`)).json();
  assert.deepEqual([items.length, next], [1, bad]);
  for (const path of [`instances/${after}`, `instances?from=${after}`, 'streams/a', 'streams/c'])
    assert.equal((await send('GET', path)).statusCode, 200, path);
  assert.equal((await send('POST', 'streams/b', {})).statusCode, 201);
  assert.equal(served.main.status().halted, null);
});

test('a page of a stream ends before a value that cannot be decoded, and the next one fails', async (t) => {
  const { app, node } = await serveNode();
  t.after(() => app.close());
  const url = `${GROUP}/streams/s`;
  await app.inject({ method: 'POST', url, payload: {} });
  const { instanceId } = (await app.inject({ method: 'POST', url, payload: {} })).json();
  const [entry] = await node.main.keptLog.read(instanceId, 1, 1);
  entry?.value.bytes.fill(64, 1, 2);
  const { items, next } = (await app.inject(url)).json();
  assert.deepEqual([items.length, next], [1, 2]);
  // Without its flags, the entry seems to have no values of streams.
  entry?.value.bytes.fill(0, 1, 2);
  assert.match((await app.inject(`${url}?from=2`)).json().detail, new RegExp(`cannot decode instance ${instanceId} `));
});

/** Mostly the usual values, so that most requests are proposed. */
const rarely = <T>(usual: fc.Arbitrary<T>, odd: fc.Arbitrary<T>) =>
  fc.oneof({ arbitrary: usual, weight: 3 }, { arbitrary: odd, weight: 1 });
const number = rarely(
  fc.constantFrom('1', '2', '1000'),
  fc.constantFrom('0', '-0', '-1', '0.5', '1.0', '1e3', '1e400', '4294967296', '9007199254740991', '9007199254740992'),
);
const text = rarely(
  fc.constantFrom('a', 'b'),
  fc.constantFrom(
    '',
    '\ud800',
    'a\udc00',
    '\0',
    '😀',
    '$membership',
    '__proto__',
    'x'.repeat(5000),
    '\ud800'.repeat(5000),
  ),
);
const string = text.map((each) => JSON.stringify(each));
const inPath = text.map((each) => Buffer.from(each).toString('hex').replace(/../g, '%$&'));
const value = fc.oneof(number, string, fc.json({ maxDepth: 2 }));
const literal = (...texts: string[]) => fc.constantFrom(...texts.map((each) => JSON.stringify(each)));

type Fields = Record<string, fc.Arbitrary<string>>;

/** Has all `required` fields, and a few of the others. */
function some(required: Fields, others: Fields): fc.Arbitrary<[string, string][]> {
  const names = fc.subarray(Object.keys(others), { maxLength: Math.min(2, Object.keys(others).length) });
  return fc.tuple(fc.record({ ...required, ...others }), names).map(([all, chosen]) => {
    return Object.entries(all).filter(([name]) => name in required || chosen.includes(name));
  });
}

/** Built as text, because JSON.stringify would change numbers such as 1e400. */
function object(required: Fields, others: Fields = {}): fc.Arbitrary<string> {
  return some(required, others).map((fields) => `{${fields.map(([name, json]) => `"${name}":${json}`)}}`);
}

const key = fc.nat().map((each) => `client/${each}`);
const condition = fc.tuple(inPath, number).map((parts) => parts.join('='));
const WRITE: Fields = { 'idempotency-key': key, 'idempotency-release': key, 'if-master': number, 'if-lock': condition };
const operation = fc.oneof(
  object({ op: literal('put'), key: string, value }, { ttlMs: number }),
  object({ op: literal('append'), stream: string, value }, { metadata: object({ type: string }) }),
  object({ op: literal('add'), key: string, add: number }),
);
const line = fc.oneof(
  object({ value }, { version: number, ifMaster: number, idempotencyKey: string, encoding: literal('utf8', 'base64') }),
  object({ machine: literal('kv', 'stream'), value: operation }, { version: number, ifMaster: number }),
);

function request(
  method: InjectOptions['method'] & string,
  path: string,
  payload: fc.Arbitrary<string>,
  { headers = {}, query = {}, type = 'application/json' }: { headers?: Fields; query?: Fields; type?: string } = {},
): fc.Arbitrary<InjectOptions> {
  return fc.tuple(inPath, payload, some({}, headers), some({}, query)).map(([name, payload, headers, query]) => ({
    method,
    url: `${GROUP}/${path.replace('*', name)}?${new URLSearchParams(query)}`,
    headers: { 'content-type': type, ...Object.fromEntries(headers) },
    payload,
  }));
}

const anyRequest = fc.oneof(
  request('POST', 'proposals', value, { headers: WRITE, query: { version: number } }),
  request(
    'POST',
    'commands',
    fc.array(line, { minLength: 1, maxLength: 4 }).map((lines) => lines.join('\n')),
    {
      type: 'application/x-ndjson',
    },
  ),
  request('PUT', 'kv/*', value, { headers: WRITE, query: { ttlMs: number } }),
  request('PATCH', 'kv/*', object({ add: number }, { max: number, min: number, ttlMs: number }), { headers: WRITE }),
  request(
    'POST',
    'kv',
    fc.array(operation, { minLength: 1, maxLength: 3 }).map((all) => `{"then":[${all}]}`),
  ),
  request('POST', 'streams/*', value, {
    headers: { ...WRITE, 'if-revision': number, 'paxmesh-metadata': fc.constantFrom('{"a":"\\ud800"}', '{"a":"b"}') },
  }),
  request('PUT', 'locks/*', object({ owner: string, ttlMs: number }, { fence: number, slots: number }), {
    query: { waitMs: fc.constantFrom('0', '1', '-1', '0.5', '1e400') },
  }),
  request('PUT', 'consumers/*', object({ streamPrefix: string }, { partitions: number, from: number })),
);

test('every value that requests lead to can be decoded, however odd their numbers and strings are', async (t) => {
  const served = await serveNode();
  const { app, node } = served;
  t.after(() => app.close());
  let next = served.first;
  const property = fc.asyncProperty(fc.array(anyRequest, { minLength: 1, maxLength: 4 }), async (requests) => {
    for (const answer of await Promise.all(requests.map((each) => app.inject(each))))
      assert.ok(answer.statusCode < 500, answer.body);
    for (const entry of await node.main.keptLog.read(next, 1000, Infinity)) {
      mustDecode(entry.value);
      next = entry.instance + 1;
    }
    assert.equal(node.main.status().halted, null);
  });
  await fc.assert(property, { seed: 1, numRuns: 400, endOnFailure: true });
  assert.ok(next > served.first + 200, `only ${next - served.first} values were proposed`);
});
