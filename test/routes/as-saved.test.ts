// Bodies and times as people save and type them.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

const FORM = 'application/x-www-form-urlencoded';
const MARK = '\ufeff';
const utf16 = (text: string) => Buffer.from(MARK + text, 'utf16le');

let served: ServedNode;
before(async () => {
  served = await serveNode();
});
after(() => served.app.close());

function send(method: string, path: string, payload: string | Buffer = '', type = FORM) {
  const headers = method === 'GET' ? {} : { 'content-type': type };
  return served.app.inject({ method: method as 'GET', url: `/v1/groups/main/${path}`, payload, headers });
}

async function stored(payload: string | Buffer, type?: string) {
  const answer = await send('PUT', 'kv/k', payload, type);
  if (answer.statusCode >= 400) return answer.json().detail;
  const { headers, rawPayload } = await send('GET', 'kv/k');
  return [String(headers['content-type']).split(';')[0], rawPayload];
}

test('a byte order mark before JSON changes nothing', async () => {
  for (const type of [FORM, 'application/json'])
    assert.deepEqual(await stored(`${MARK}{"a":1}\r\n`, type), await stored('{"a":1}\r\n', type));
  assert.equal((await send('PATCH', 'kv/n', `${MARK}{"add":2}`)).json().value, 2);
  assert.equal((await send('POST', 'kv', `${MARK}{"then":[{"put":{"key":"t","value":1}}]}`)).statusCode, 200);
  const line = `${MARK}{"value":1}\r\n`;
  const { body } = await send('POST', 'commands', `${MARK}\r\n${line}${line}`);
  assert.deepEqual(body.match(/"instanceId"|"code"/g), ['"instanceId"', '"instanceId"']);
});

test('declared text and bytes are stored exactly', async () => {
  const text = Buffer.from(`${MARK}{a,}\r\n`);
  assert.deepEqual(await stored(text, 'text/plain'), ['text/plain', text]);
  assert.deepEqual(await stored(utf16('{}'), 'application/octet-stream'), ['application/octet-stream', utf16('{}')]);
});

test('without a type, a body that might be JSON is refused with the cause and the way out', async () => {
  const causes: [string | Buffer, RegExp][] = [
    ['{"a":1,}', /looks like JSON, but is not well-formed JSON at byte 7/],
    [`${MARK}\r\n[1] // one`, /looks like JSON/],
    [Buffer.from('{"name":"Müller"}', 'latin1'), /looks like JSON, but is not valid UTF-8/],
    [utf16('hello'), /is UTF-16/],
    [utf16('{}').swap16(), /is UTF-16/],
  ];
  for (const [body, cause] of causes) {
    assert.match(await stored(body), cause);
    const [, advised = ''] = /Content-Type: (.*) to store it/.exec(await stored(body)) ?? assert.fail();
    for (const type of advised.split(' or ')) assert.deepEqual(await stored(body, type), [type, Buffer.from(body)]);
  }
  assert.deepEqual(await stored('hello {'), ['text/plain', Buffer.from('hello {')]);
});

test('every kind of body names UTF-16 as the cause', async () => {
  const requests = [
    ['POST', 'proposals', 'application/json'],
    ['PATCH', 'kv/n'],
    ['POST', 'kv'],
    ['POST', 'commands'],
    ['POST', 'reads'],
  ];
  for (const [method = '', path = '', type] of requests)
    assert.match((await send(method, path, utf16('{}'), type)).json().detail, /is UTF-16, but must be UTF-8/, path);
});

test('a time that is incomplete or does not exist is refused in words', async () => {
  const causes = {
    '2026-02-30T00:00:00Z': /does not exist/,
    '2026-03-01T25:00:00Z': /does not exist/,
    '2026-03-01': /needs a date, a time of day and a zone/,
    '2026-03-01T09:30:00+02:00': /write \+ as %2B/,
    yesterday: /from must be .*earliest, now or a time/,
  };
  for (const [time, cause] of Object.entries(causes)) {
    for (const path of ['events', 'streams/s'])
      assert.match((await send('GET', `${path}?from=${time}`)).json().detail, cause);
  }
});

test("a consumer's start can't be more than an hour ahead", async () => {
  const create = (aheadMs: number) =>
    send('PUT', 'consumers/c', JSON.stringify({ streamPrefix: 's', from: new Date(Date.now() + aheadMs) }));
  assert.match((await create(3_700_000)).json().detail, /is in the future, so the consumer would skip/);
  assert.equal((await create(3_000_000)).statusCode, 204);
});
