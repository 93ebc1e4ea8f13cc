// The stores for express-session, express-rate-limit and Keyv, in the libraries that use them.
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { after, before, describe, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import express, { type Express } from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { Keyv } from 'keyv';
import type { AttachedNode } from 'paxmesh';
import { createTestNode } from 'paxmesh/test';
import { RateLimitStore } from '../src/express-rate-limit.js';
import { SessionStore } from '../src/express-session.js';
import { KeyvPaxmesh } from '../src/keyv.js';
import { type Three, threeNodes, until } from './servers.js';

declare module 'express-session' {
  interface SessionData {
    visits?: number;
  }
}

async function listen(app: Express): Promise<string> {
  const server = app.listen(0, '127.0.0.1');
  after(() => server.close());
  await new Promise((resolve) => server.once('listening', resolve));
  return `http://127.0.0.1:${(server.address() as { readonly port: number }).port}/`;
}

test('a session with maxAge is found on each server, and its end moves with each visit', async () => {
  await using node = await createTestNode();
  const urls: string[] = [];
  // The stores are made before their node is used, as in an app that calls attach last.
  for (let place = 0; place < 2; place++) {
    const app = express();
    const store = new SessionStore();
    const cookie = { maxAge: 3_600_000 };
    app.use(session({ secret: 'x', resave: false, saveUninitialized: false, rolling: true, cookie, store }));
    app.get('/', ({ session }, response) => {
      session.visits = (session.visits ?? 0) + 1;
      response.json(session.visits);
    });
    app.get('/read', ({ session }, response) => void response.json(session.visits ?? 0));
    app.get('/leave', ({ session }, response) => session.destroy(() => void response.json('bye')));
    urls.push(await listen(app));
  }
  const [one, two] = urls as [string, string];
  const first = await fetch(one);
  // The session is stored when the answer is complete.
  await first.text();
  const headers = { cookie: first.headers.get('set-cookie')?.split(';')[0] ?? '' };
  const visit = async (url: string): Promise<unknown> => (await fetch(url, { headers })).json();
  assert.equal(await visit(two), 2);
  const left = async (): Promise<number> => {
    for await (const { key } of node.kv.list('session/')) return (await node.kv.entry(key))?.expiresInMs ?? 0;
    return 0;
  };
  await node.advance(1_800_000);
  assert((await left()) < 1_900_000);
  assert.equal(await visit(`${two}read`), 2);
  await until(async () => (await left()) > 3_000_000, true);
  await visit(`${one}leave`);
  assert.equal(await visit(`${two}read`), 0);
});

test('a session lives as long as its cookie, or ten years', async () => {
  await using node = await createTestNode();
  const store = new SessionStore();
  const call = (work: (done: (error: unknown, data?: unknown) => void) => void): Promise<unknown> =>
    new Promise((resolve, reject) => work((error, data) => (error ? reject(error) : resolve(data))));
  const cookie = (ms: number) => ({ cookie: { originalMaxAge: ms, expires: new Date(Date.now() + ms) } });
  await call((done) => store.set('long', cookie(1e14) as never, done));
  await call((done) => store.set('short', cookie(20_000) as never, done));
  await node.advance(1800);
  await call((done) => store.touch('short', cookie(21_800) as never, done));
  await node.advance(19_900);
  for (const id of ['long', 'short']) assert(await call((done) => store.get(id, done)), id);
  assert.deepEqual(Object.keys((await call((done) => store.all(done))) as object), ['long', 'short']);
  await call((done) => store.clear(done));
  assert.equal(await call((done) => store.length(done)), 0);
});

test('visitors stay logged in when there is no majority', async (t) => {
  const nodes = await threeNodes();
  t.after(() => Promise.all(nodes.map((node) => node.close())));
  const store = new SessionStore({ node: nodes[0] });
  const session = { cookie: { originalMaxAge: null }, visits: 3 };
  const read = (): Promise<unknown> =>
    new Promise((resolve, reject) => store.get('ada', (error, data) => (error ? reject(error) : resolve(data))));
  await new Promise((resolve) => store.set('ada', session as never, resolve));
  assert.deepEqual(await read(), session);
  await Promise.all(nodes.slice(1).map((node) => node.close()));
  assert.deepEqual(await read(), session);
});

describe('on three servers', () => {
  let nodes: Three<AttachedNode>;
  before(async () => {
    nodes = await threeNodes();
  });
  after(() => Promise.all(nodes.map((node) => node.close())));

  for (const exact of [false, true]) {
    test(`they share a rate limit${exact ? ' exactly' : ''}`, async () => {
      const urls = await Promise.all(
        nodes.map((node) => {
          const app = express();
          const store = new RateLimitStore(`login-${exact}`, { exact, node });
          after(() => store.shutdown());
          app.use(rateLimit({ windowMs: 600_000, limit: 3, store, standardHeaders: 'draft-7', legacyHeaders: false }));
          app.get('/', (_, response) => void response.send('ok'));
          return listen(app);
        }),
      );
      const status = async (url: string | undefined): Promise<number> => (await fetch(url ?? '')).status;
      if (exact) {
        const all = await Promise.all([...urls, ...urls].map(status));
        assert.deepEqual(all.sort(), [200, 200, 200, 429, 429, 429]);
      } else {
        for (const url of urls) assert.equal(await status(url), 200);
        for (const url of urls) await until(() => status(url), 429);
      }
      assert.match((await fetch(urls[0] ?? '')).headers.get('ratelimit') ?? '', /limit=3, remaining=0, reset=\d+/);
    });
  }

  test('a rate limit can be taken back and reset', async () => {
    for (const exact of [false, true]) {
      const stores = nodes.map((node) => new RateLimitStore(`reset-${exact}`, { exact, node }));
      const [one, two] = stores as [RateLimitStore, RateLimitStore];
      for (const store of stores) store.init({ windowMs: 60_000 } as Parameters<RateLimitStore['init']>[0]);
      const hits = async (): Promise<unknown> => (await two.get('ada'))?.totalHits;
      assert.equal((await one.increment('ada')).totalHits, 1);
      await one.increment('ada');
      await one.decrement('ada');
      await until(hits, 1);
      for (let count = 0; count < 2; count++) await one.decrement('ada');
      await until(hits, 0);
      await one.resetKey('ada');
      await until(hits, undefined);
      for (const store of stores) store.shutdown();
    }
  });

  test('a client that keeps asking is let in again when the window is over', async () => {
    for (const exact of [false, true]) {
      const store = new RateLimitStore(`window-${exact}`, { exact, node: nodes[0] });
      store.init({ windowMs: 1000 / 3 } as Parameters<RateLimitStore['init']>[0]);
      const hits = async (): Promise<number> => (await store.increment('ada')).totalHits;
      await until(hits, 2);
      await until(hits, 1);
      store.shutdown();
    }
  });

  test('each server has what another one caches, until it is deleted', async () => {
    const caches = nodes.map((node) => new Keyv(new KeyvPaxmesh({ node })));
    const [a, b, c] = caches as [Keyv, Keyv, Keyv];
    const all = (key: string) => () => Promise.all(caches.map((cache) => cache.get(key)));
    await a.set('x', { pears: 3 });
    await until(all('x'), [{ pears: 3 }, { pears: 3 }, { pears: 3 }]);
    await b.delete('x');
    await until(all('x'), [undefined, undefined, undefined]);
    // Those that set a key at the same time agree.
    await Promise.all(caches.map((cache, place) => cache.set('same', place)));
    await until(async () => new Set(await all('same')()).size, 1);
    // Also what the others have, but this server has not.
    const small = new Keyv(new KeyvPaxmesh({ node: nodes[2], maxBytes: 1 }));
    await small.clear();
    await until(all('same'), [undefined, undefined, undefined]);
    // What is too large for the others is deleted there.
    await a.set('page', 'old', Number.POSITIVE_INFINITY);
    await until(all('page'), ['old', 'old', 'old']);
    const large = 'x'.repeat(2 ** 20);
    await a.set('page', large);
    await until(all('page'), [large, undefined, undefined]);
    await c.disconnect();
  });

  test('with stored, Keyv has what another server has set, as soon as that is confirmed', async () => {
    const [a, b] = nodes.map((node) => new Keyv(new KeyvPaxmesh({ stored: true, node }))) as [Keyv, Keyv, Keyv];
    await a.set('x', 1, 60_000);
    assert.equal(await b.get('x'), 1);
    await b.clear();
    assert.equal(await a.get('x'), undefined);
  });
});

test('a cache that was made before its node is used from its first moment', async () => {
  const cache = new Keyv(new KeyvPaxmesh({ name: 'early' }));
  await cache.set('x', 1, 200);
  assert.equal(await cache.get('x'), 1);
  await pause(250);
  assert.equal(await cache.get('x'), undefined);
  await using _node = await createTestNode();
  await cache.set('x', 2);
  assert.equal(await cache.get('x'), 2);
});

test('programs with require get the same adapters as those with import', async () => {
  const require = createRequire(import.meta.url);
  for (const name of ['keyv', 'express-session', 'express-rate-limit', 'socket.io']) {
    const imported = Object.entries(await import(`@paxmesh/adapters/${name}`));
    assert.ok(imported.length > 0);
    for (const [member, value] of imported) assert.equal(require(`@paxmesh/adapters/${name}`)[member], value);
  }
});
