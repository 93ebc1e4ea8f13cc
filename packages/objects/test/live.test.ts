// Tests views of shared objects on web pages.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { after, before, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import compression from 'compression';
import express from 'express';
import Fastify, { type FastifyRequest } from 'fastify';
import { type AttachedNode, attach, paxmesh } from 'paxmesh';
import { WebSocket } from 'ws';
import { ALONE } from '../../../test/embed/hosts.js';
import { liveAt } from '../../client/src/live.js';
import { changes, live, shared, update } from '../src/index.js';
import { MESSAGES, Page, Versions } from '../src/live/live-view.js';

interface Vote {
  readonly visitor: string;
  readonly drink: string;
}

const votes = shared<Record<string, Vote>>('votes', {});
const text = shared('text', { version: 0, letters: '' });
const SLOW_VIEW_MS = 10;
/** How often the slow view has run. */
let runs = 0;
const counts = shared<Record<string, number>>('counts', { tea: 0, coffee: 0 });
const prices = shared<Record<string, number>>('prices', { tea: 2 });

let node: AttachedNode;
let server: Server;
let origin: string;
const globals = globalThis as unknown as Record<string, unknown>;
const former = { WebSocket: globals['WebSocket'], location: globals['location'], EventSource: globals['EventSource'] };

const ROUTES: Record<string, RequestListener> = {
  '/live/counts': live(counts),
  '/live/prices': live(prices),
  '/live/names': live(() => Object.keys(votes)),
  '/live/mine': live(({ headers }) => {
    if (headers.cookie === undefined) throw Object.assign(new Error('log in first'), { status: 401 });
    return votes[headers.cookie] ?? null;
  }),
  '/live/text': live(() => text),
  '/live/slow': live((request) => {
    const until = performance.now() + SLOW_VIEW_MS;
    while (performance.now() < until);
    runs += 1;
    return [request.url, counts['milk']];
  }),
  '/live/async': live(async () => {
    throw new Error('late');
  }),
  '/live/null': live(() => {
    throw null;
  }),
  '/never': () => undefined,
  '/ok': (_request, response) => void response.end('ok'),
};

before(async () => {
  server = createServer((request, response) => ROUTES[request.url ?? '']?.(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  node = await attach(server, { node: 'a', members: `a=${origin}`, store: 'memory:', allowUnsafeStore: true });
  await node.whenReady();
  Object.assign(globals, { WebSocket, location: { href: `${origin}/` } });
});

after(async () => {
  Object.assign(globals, former);
  await node.close();
});

const vote = (visitor: string, drink: string) =>
  update(() => {
    votes[visitor] = { visitor, drink };
    counts[drink] = (counts[drink] ?? 0) + 1;
  });

/** Opens an event stream of `text`, over a connection that the test can stop reading. */
function openEvents(path: string) {
  const socket = connect(Number(new URL(origin).port), '127.0.0.1');
  socket.write(`GET ${path} HTTP/1.1\r\nHost: shop.example\r\nAccept: text/event-stream\r\n\r\n`);
  const seen = new Set<number>();
  let rest = '';
  socket.setEncoding('latin1').on('data', (part: string) => {
    const known = rest + part;
    for (const [, version] of known.matchAll(/"version":(\d+),/g)) seen.add(Number(version));
    rest = known.slice(-20);
  });
  const until = async (version: number): Promise<void> => {
    while (!seen.has(version)) await once(socket, 'data');
  };
  return { socket, seen, until };
}

/** Collects the views of a page until one fits. */
async function seenUntil<View>(path: string, isLast: (view: View) => boolean): Promise<View[]> {
  const seen: View[] = [];
  await new Promise<void>((resolve) => {
    const stop = liveAt<View>(path, (view) => {
      seen.push(view);
      if (!isLast(view)) return;
      stop();
      resolve();
    });
  });
  return seen;
}

test('a page gets the newest version although there was no page when it changed', async () => {
  await fetch(`${origin}/live/prices`, { method: 'HEAD', headers: { accept: 'text/event-stream' } });
  await update(() => {
    prices['tea'] = 3;
  });
  assert.deepEqual(await seenUntil('/live/prices', () => true), [{ tea: 3 }]);
});

test('a page gets an object, and again after a change, in which everything else is the same', async () => {
  await vote('ada', 'tea');
  const seen = seenUntil<Record<string, Vote>>('/live/counts', (view) => view['water'] !== undefined);
  const names = seenUntil<string[]>('/live/names', (view) => view.includes('bob'));
  await vote('bob', 'water');
  const last = (await seen).at(-1);
  assert.deepEqual(last, { tea: 1, coffee: 0, water: 1 });
  assert.deepEqual((await names).at(-1), ['ada', 'bob']);
});

test('other programs get the same as events', async () => {
  const abort = new AbortController();
  const headers = { accept: 'text/event-stream' };
  const response = await fetch(`${origin}/live/counts`, { headers, signal: abort.signal });
  assert.equal(response.headers.get('content-type'), 'text/event-stream; charset=utf-8');
  const decoder = new TextDecoder();
  let text = '';
  const isSeen = (drinks: number) => text.includes(`"milk":${drinks}}\n\n`);
  await vote('eve', 'milk');
  for await (const part of response.body as unknown as AsyncIterable<Uint8Array>) {
    text += decoder.decode(part, { stream: true });
    if (isSeen(2)) break;
    if (isSeen(1)) await vote('kim', 'milk');
  }
  assert.match(text, /^retry: \d+\ndata: \{"tea":1/);
  abort.abort();
});

test('the address of a view is also the module for the page', async () => {
  const response = await fetch(`${origin}/live/counts`);
  assert.match(response.headers.get('content-type') ?? '', /^text\/javascript/);
  const code = await response.text();
  assert.match(code, /export const live = /);
  assert.doesNotMatch(code, /^import /m);
});

test('a view can depend on the visitor, and refuse one', async () => {
  const ask = async (path: string, headers: Record<string, string>) => {
    const response = await fetch(`${origin}${path}`, { headers: { accept: 'text/event-stream', ...headers } });
    if (response.ok) {
      const [first] = await (response.body as ReadableStream<Uint8Array>)
        .getReader()
        .read()
        .then(({ value }) => [value]);
      return new TextDecoder().decode(first);
    }
    return response.status;
  };
  await vote('ada', 'tea');
  assert.equal(await ask('/live/mine', {}), 401);
  assert.match(String(await ask('/live/mine', { cookie: 'ada' })), /"visitor":"ada"/);
});

test('a visitor who does not read gets fewer versions, and then the newest', async () => {
  const [slow, fast] = [openEvents('/live/text'), openEvents('/live/text')];
  await Promise.all([slow, fast].map((visitor) => visitor.until(0)));
  slow.socket.pause();
  const versions = 24;
  for (let version = 1; version <= versions; version++) {
    await update(() => {
      text.version = version;
      text.letters = String(version % 10).repeat(1e6);
    });
    await fast.until(version);
  }
  slow.socket.resume();
  await slow.until(versions);
  assert.equal(fast.seen.size, versions + 1);
  assert.ok(slow.seen.size < fast.seen.size, `${slow.seen.size} versions`);
  for (const { socket } of [slow, fast]) socket.destroy();
});

test('requests are answered while the views of many visitors run', async () => {
  const visitors = await Promise.all(
    Array.from({ length: 20 }, async () => {
      const socket = new WebSocket(`${origin.replace('http', 'ws')}/live/slow`, 'paxmesh.live');
      await once(socket, 'message');
      return socket;
    }),
  );
  const before = runs;
  const told = visitors.map((socket) => once(socket, 'message'));
  await vote('ann', 'milk');
  await told[0];
  await (await fetch(`${origin}/ok`)).text();
  assert.ok(runs < before + visitors.length, 'all views ran at once');
  await Promise.all(told);
  for (const socket of visitors) socket.close();
});

test('a view that is async or throws null is refused, and the app hears of it', async (t) => {
  const { mock } = t.mock.method(console, 'error', () => undefined);
  for (const [path, reason] of [
    ['/live/async', /live takes a function that is not async/],
    ['/live/null', /^null$/],
  ] as const) {
    const response = await fetch(`${origin}${path}`, { headers: { accept: 'text/event-stream' } });
    assert.equal(response.status, 500);
    const [message, error] = mock.calls.at(-1)?.arguments ?? [];
    assert.equal(message, `the live view at ${path} has failed:`);
    assert.match(String((error as Error | null)?.message ?? error), reason);
  }
});

test('events pass through middleware that compresses responses', async (t) => {
  const app = express().use(compression()).get('/live/counts', live(counts));
  const compressing = app.listen(0, '127.0.0.1');
  await once(compressing, 'listening');
  t.after(() => compressing.close());
  const url = `http://127.0.0.1:${(compressing.address() as AddressInfo).port}/live/counts`;
  const response = await fetch(url, { headers: { accept: 'text/event-stream' } });
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  assert.match(new TextDecoder().decode((await reader.read()).value), /"tea":/);
  await reader.cancel();
});

test('a page of another site or port, or without https, gets nothing', async () => {
  const address = `${origin.replace('http', 'ws')}/live/counts`;
  const isSecure = { headers: { 'x-forwarded-proto': 'https' } };
  for (const [other, options] of [
    ['https://evil.example', {}],
    ['http://127.0.0.1:1', {}],
    ['null', {}],
    [origin, isSecure],
  ] as const) {
    const [error] = await once(new WebSocket(address, 'paxmesh.live', { origin: other, ...options }), 'error');
    assert.match(String(error), /403/);
  }
  for (const [own, options] of [
    [origin, {}],
    [origin.replace('http', 'https'), isSecure],
  ] as const) {
    const page = new WebSocket(address, 'paxmesh.live', { origin: own, ...options });
    await once(page, 'message');
    page.close();
  }
});

test('a request for the headers of a view is answered', async () => {
  const headers = { accept: 'text/event-stream' };
  const ask = (path: string) => fetch(`${origin}${path}`, { method: 'HEAD', headers });
  const { status, headers: answered } = await ask('/live/counts');
  assert.deepEqual([status, answered.get('content-type')], [200, 'text/event-stream; charset=utf-8']);
  assert.equal((await ask('/live/mine')).status, 401);
});

test('Fastify takes a view as it is, and the view gets its request', async (t) => {
  const app = Fastify();
  t.after(() => app.close());
  await app.register(paxmesh, { ...ALONE, insecure: false });
  app.decorateRequest('user', '');
  app.addHook('onRequest', async (request, reply) => {
    Object.assign(request, { user: (request.query as { readonly name?: string }).name });
    reply.header('x-shop', 'tea');
  });
  const orders = app.paxmesh.shared<Record<string, string>>('orders', { ada: 'tea', bob: 'milk' });
  const view = (request: FastifyRequest) => orders[(request as unknown as { readonly user: string }).user];
  app.get('/live/order', app.paxmesh.live(view));
  const address = await app.listen({ host: '127.0.0.1', port: 0 });
  const response = await fetch(`${address}/live/order?name=ada`, { headers: { accept: 'text/event-stream' } });
  assert.equal(response.headers.get('x-shop'), 'tea');
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  assert.match(new TextDecoder().decode((await reader.read()).value), /data: "tea"/);
  const page = new WebSocket(`${address.replace('http', 'ws')}/live/order?name=bob`, 'paxmesh.live');
  const [message] = await once(page, 'message');
  assert.equal(String(message), '{"view":"milk"}');
  await reader.cancel();
  page.close();
});

test('visitors with the same view share its text and differences, and it only runs if it has read what has changed', async () => {
  const versions = new Versions();
  let value = { seats: ['ada', 'bob', 'eve'], at: 1 };
  let shown = 0;
  const open = () => {
    const seen: Buffer[] = [];
    const show = () => {
      shown += 1;
      return { version: versions.of(JSON.stringify(value)), reads: new Set(['seats']) };
    };
    return { page: new Page(show, MESSAGES).on('data', (message: Buffer) => seen.push(message)), seen };
  };
  const pages = [open(), open()];
  await pause(1);
  value = { ...value, at: 2 };
  for (const { page } of pages) page.update(new Set(['rooms']));
  assert.equal(shown, 2);
  for (const { page } of pages) page.update(new Set(['rooms', 'seats']));
  const [one, other] = pages.map(({ seen }) => seen);
  assert.deepEqual(one?.map(String), ['{"view":{"seats":["ada","bob","eve"],"at":1}}', '{"changes":[[["at"],2]]}']);
  for (const [at, message] of one.entries()) assert.equal(message, other?.[at]);
});

test('a view ends when its visitor leaves before an earlier request was answered', async () => {
  const before = runs;
  const page = connect(Number(new URL(origin).port), '127.0.0.1');
  page.write('GET /never HTTP/1.1\r\nHost: a\r\n\r\n');
  page.write('GET /live/slow HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n');
  while (runs === before) await pause(5);
  page.destroy();
  await pause(50);
  const after = runs;
  const others = await fetch(`${origin}/live/counts`, { headers: { accept: 'text/event-stream' } });
  await update(() => {
    counts['milk'] = (counts['milk'] ?? 0) + 1;
  });
  await pause(300);
  await others.body?.cancel();
  assert.equal(runs, after);
});

test('a visitor who was refused cannot keep the connection open', async () => {
  const page = connect(Number(new URL(origin).port), '127.0.0.1').on('error', () => undefined);
  const [accepted] = await once(server, 'connection');
  const closed = once(accepted, 'close');
  page.write('GET /live/mine HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n');
  page.write('Sec-WebSocket-Protocol: paxmesh.live\r\n\r\n');
  assert.match(String(await once(page, 'data')), /^HTTP\/1.1 401 /);
  page.write('more');
  await closed;
});

test('a page gets events through a proxy that leaves out the port', async () => {
  const url = new URL(`${origin}/live/counts`);
  const headers = { accept: 'text/event-stream', host: 'shop.example', origin: 'http://shop.example:8080' };
  const [response] = await once(get(url, { headers }), 'response');
  assert.match(String(await once(response, 'data')), /"tea"/);
  response.destroy();
});

test('a server can follow the changes of an object with any name', async () => {
  for (const drinks of [counts, shared<Record<string, number>>('drinks/~cold', {})]) {
    const seen: unknown[] = [];
    const following = (async () => {
      for await (const now of changes(drinks)) {
        seen.push(now['juice']);
        if (now['juice'] === 3) break;
      }
    })();
    for (let times = 0; times < 3; times++) {
      await update(() => {
        drinks['juice'] = (drinks['juice'] ?? 0) + 1;
      });
    }
    await following;
    assert.equal(seen.at(-1), 3);
  }
});

test('a server that closes ends its pages, which then connect to another one', async () => {
  const page = new WebSocket(`${origin.replace('http', 'ws')}/live/counts`, 'paxmesh.live');
  await once(page, 'message');
  const program = await fetch(`${origin}/live/counts`, { headers: { accept: 'text/event-stream' } });
  const ended = Promise.all([once(page, 'close'), program.text().catch(() => 'cut off')]);
  await node.close();
  await ended;
});

test('bundlers find no function in the script of pages whose name they would keep with a call', () => {
  assert.doesNotMatch(String(liveAt).slice('function liveAt'.length), /\bfunction\b|\b(const|let|var) \w+ = [^;{]*=>/);
});
