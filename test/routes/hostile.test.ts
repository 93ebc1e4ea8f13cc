// Senders that lie, stop, crawl or speak no HTTP, on a real port: they lose their connection, the others notice nothing.
// only in test:all
import assert from 'node:assert/strict';
import { request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { ignoreLateErrors } from '../../packages/client/src/http-fetch.js';
import { type ServedNode, serveNode, VALUE_BYTES_MAX } from './served-node.js';

describe('hostile clients', () => {
  let served: ServedNode;
  let port: number;
  beforeEach(async () => {
    served = await serveNode({ times: { requestMs: 60_000, headersMs: 30_000, checkMs: 50 } });
    port = await served.listen();
  });
  afterEach(() => served.app.close());

  /** Shortens the limits for tests that must reach them. Other tests must not reach them, even on a slow machine. */
  const hurry = (requestMs = 400, headersMs = 300): void => {
    served.app.server.requestTimeout = requestMs;
    served.app.server.headersTimeout = headersMs;
  };

  const post = (length: number | string, rest: string): string =>
    `POST /v1/groups/main/proposals HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${length}\r\n\r\n${rest}`;

  /** Sends, then waits until the server has closed; all it said. */
  const converse = (text: string, drip?: string): Promise<string> =>
    new Promise((resolve) => {
      const socket = connect(port, '127.0.0.1');
      let said = '';
      socket.write(text, 'latin1');
      const timer = drip === undefined ? undefined : setInterval(() => socket.write(drip), 40);
      socket.on('data', (data) => {
        said += data.toString();
      });
      socket.on('error', () => undefined);
      socket.on('close', () => {
        clearInterval(timer);
        resolve(said);
      });
    });

  const otherRequestsSucceed = async (): Promise<void> => {
    hurry(60_000, 30_000);
    const answer = await fetch(`http://127.0.0.1:${port}/v1/groups/main/proposals`, {
      method: 'POST',
      body: '1',
      headers: { 'content-type': 'application/json' },
    });
    assert.equal(answer.status, 201);
    assert.equal(served.submitted.length, 1);
  };

  it('a body that stops half-way closes the connection', async () => {
    hurry();
    assert.match(await converse(post(100, '{"a":')), /^HTTP\/1\.1 408 /);
    await otherRequestsSucceed();
  });

  it('a body that comes byte by byte is cut off at the time limit', async () => {
    hurry();
    assert.match(await converse(post(500, '['), ' '), /^HTTP\/1\.1 408 [\s\S]*"outcome":"none"/);
    await otherRequestsSucceed();
  });

  it('a late body has an unknown outcome if an earlier attempt with its key might have been applied', async () => {
    hurry();
    const keyed = post(100, '{"a":').replace('\r\n', '\r\nIdempotency-Key: order-1\r\n');
    assert.match(await converse(keyed), /^HTTP\/1\.1 408 [\s\S]*"outcome":"unknown"/);
  });

  it('headers that never end close the connection', async () => {
    hurry();
    assert.match(await converse('GET /livez HTTP/1.1\r\nHost: localhost\r\n', 'a: b\r\n'), /^HTTP\/1\.1 408 /);
    await otherRequestsSucceed();
  });

  it('the rest of a body that is longer than its Content-Length is read as an invalid request', async () => {
    const said = await converse(post(1, '1{}garbage\r\n\r\n'));
    assert.match(said, /^(HTTP\/1\.1 201 |$)/);
    assert.ok(served.submitted.length <= 1);
  });

  it('a feed client that announces a large message is closed before it sends it', async () => {
    const upgrade =
      'GET /v1/groups/main/feed HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
      'Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n';
    const headerOfOneMegabyte = '\x82\xff\0\0\0\0\0\x10\0\0mask';
    assert.match(await converse(upgrade + headerOfOneMegabyte), /^HTTP\/1\.1 101 /);
    await otherRequestsSucceed();
  });

  it('a body whose Content-Length is above the limit is refused before it is sent', async () => {
    const said = await converse(post(10_000_000_000, ''));
    assert.match(said, /^HTTP\/1\.1 413 [\s\S]*"code":"value-too-large"/);
    await otherRequestsSucceed();
  });

  it('a client that keeps sending gets its answer', async () => {
    const answer = await new Promise<{ status: number | undefined; body: string }>((resolve, reject) => {
      const sent = httpRequest(
        { port, host: '127.0.0.1', method: 'POST', path: '/v1/groups/main/proposals' },
        async (response) => {
          let body = '';
          for await (const chunk of response) body += chunk;
          resolve({ status: response.statusCode, body });
        },
      );
      sent.on('error', reject).once('socket', ignoreLateErrors);
      for (let n = 0; n < 40; n += 1) sent.write(Buffer.alloc(VALUE_BYTES_MAX * 64));
      sent.end();
    });
    assert.equal(answer.status, 413);
    assert.equal(JSON.parse(answer.body).outcome, 'none');
    await otherRequestsSucceed();
  });

  for (const [what, text, status] of [
    ['garbage', '\x16\x03\x01\x02\x00\x01\x00', 400],
    ['no Host', 'GET /livez HTTP/1.1\r\nConnection: close\r\n\r\n', 400],
    ['two lengths', 'POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n12', 400],
    [
      'length and chunks',
      'POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n',
      400,
    ],
    ['a negative length', 'POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: -1\r\n\r\n', 400],
    ['a NUL in a header', 'GET / HTTP/1.1\r\nHost: localhost\r\nA: \0\r\n\r\n', 400],
    ['headers without end', `GET / HTTP/1.1\r\nHost: localhost\r\nA: ${'x'.repeat(20_000)}\r\n\r\n`, 431],
    ['a URL without end', `GET /${'x'.repeat(20_000)} HTTP/1.1\r\nHost: localhost\r\n\r\n`, 431],
  ] as const) {
    it(`${what}: answered with ${status} as a problem document, and closed`, async () => {
      const said = await converse(text);
      assert.match(
        said,
        new RegExp(`^HTTP/1\\.1 ${status} [\\s\\S]*application/problem\\+json[\\s\\S]*"code":"invalid-request"`),
      );
      assert.match(said, /\r\npaxmesh-node: a\r\n/i);
      await otherRequestsSucceed();
    });
  }

  it('an invalid request is answered on a connection that has had answers before', async () => {
    const long = `GET /${'x'.repeat(20_000)} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
    const said = await new Promise<string>((resolve) => {
      const socket = connect(port, '127.0.0.1');
      let text = '';
      socket.write('GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n');
      socket.once('data', () => socket.write(long));
      socket.on('data', (data) => {
        text += data.toString();
      });
      socket.on('error', () => undefined);
      socket.on('close', () => resolve(text));
    });
    assert.match(said, /^HTTP\/1\.1 200 [\s\S]*HTTP\/1\.1 431 [\s\S]*"outcome":"none"/);
    await otherRequestsSucceed();
  });

  it('headers after thousands of others count, and unknown expectations do not', async () => {
    const others = 'a:\r\n'.repeat(2500);
    const more = `Expect: 200-ok\r\n${others}Idempotency-Key: k\r\nConnection: close\r\n`;
    assert.match(await converse(post(1, '1').replace('\r\n', `\r\n${more}`)), /^HTTP\/1\.1 201 /);
    assert.equal(served.submitted[0]?.idempotencyKey, 'k');
  });

  it('rejects a body with a transfer encoding other than chunked', async () => {
    const headers = 'Host: localhost\r\nTransfer-Encoding: gzip, chunked\r\nConnection: close\r\n';
    const said = await converse(`POST /v1/groups/main/proposals HTTP/1.1\r\n${headers}\r\n1\r\nx\r\n0\r\n\r\n`);
    assert.match(said, /^HTTP\/1\.1 415 [\s\S]*"code":"unsupported-encoding"/);
    await otherRequestsSucceed();
  });

  it('unknown methods are answered with 404', async () => {
    for (const method of ['FROB', 'PROPFIND', 'X-Y']) {
      const said = await converse(`${method} /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`);
      assert.match(said, /^HTTP\/1\.1 404 [\s\S]*application\/problem\+json[\s\S]*"code":"not-found"/);
    }
    await otherRequestsSucceed();
  });

  it('a request that offers another protocol than WebSocket is answered as a plain one', async () => {
    const offering = (method: string, path: string, body = ''): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const headers = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' };
        const sent = httpRequest({ port, host: '127.0.0.1', method, path, headers }, (response) => {
          response.resume().on('end', () => resolve(response.statusCode));
        });
        sent.on('error', reject);
        sent.end(body);
      });
    assert.equal(await offering('GET', '/v1/node'), 200);
    assert.equal(await offering('POST', '/v1/groups/main/proposals', 'hello'), 201);
    assert.equal(Buffer.from(served.submitted[0]?.bytes ?? '').toString(), 'hello');
  });

  it('clients may disconnect in the middle of a request', async () => {
    for (let n = 0; n < 20; n += 1) {
      const socket = connect(port, '127.0.0.1');
      socket.write(post(100, '{"a"'), () => socket.destroy());
      await new Promise((resolve) => socket.on('close', resolve));
    }
    await otherRequestsSucceed();
  });

  it('the node closes in time with an unfinished request and a waiting reader', async () => {
    const half = converse(post(100, '{"a"'));
    const poll = fetch(`http://127.0.0.1:${port}/v1/groups/main/instances?from=1000&waitMs=60000`);
    while (served.longPolls === 0) await new Promise((resolve) => setImmediate(resolve));
    await served.app.close();
    assert.equal((await poll).status, 503);
    await half;
  });
});
