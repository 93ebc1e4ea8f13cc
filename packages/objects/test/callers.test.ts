// Tests which AsyncLocalStorage the functions of an app see. Apps keep the current user there.
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { type AttachedNode, attach } from 'paxmesh';
import { until } from '../../../test/until.js';

const user = new AsyncLocalStorage<string>();
const INITIAL: Record<string, string[]> = { ada: ['book'], bob: ['pen'], eve: [] };
const names = Object.keys(INITIAL);
const wrapped =
  (view: (request: { readonly url?: string | undefined }) => unknown) =>
  (...given: [{ readonly url?: string | undefined }]) =>
    view(...given);

/** A module of the app that is loaded by the first request. */
const load = ({ live, job }: AttachedNode, orders: typeof INITIAL, doneFor: unknown[]) => ({
  '/stored': live((_request) => orders[user.getStore() as string]),
  '/no-parameter': live(() => orders[(user.getStore() as string).toLowerCase()]),
  '/wrapped': live(wrapped(({ url }) => orders[url?.split('?')[1] as string])),
  '/all': live(() => [Object.keys(orders), user.getStore()]),
  add: job('who', () => {
    doneFor.push(user.getStore());
  }),
});

test('functions that run later see the user of their caller, or none', async (t) => {
  let app: ReturnType<typeof load> | undefined;
  const doneFor: unknown[] = [];
  const server = createServer((request, response) => {
    const [path, name] = (request.url ?? '').split('?') as [keyof ReturnType<typeof load>, string];
    user.run(name, () => {
      app ??= load(node, orders, doneFor);
      (app[path] as unknown as RequestListener)(request, response);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const node = await attach(server, { node: 'a', members: `a=${origin}`, store: 'memory:', allowUnsafeStore: true });
  t.after(() => node.close());
  const { update, publish, subscribe } = node;
  const orders = node.shared('orders', INITIAL);
  await node.whenReady();

  const pages = ['/stored', '/no-parameter', '/wrapped', '/all'].flatMap((path) => names.map((name) => [path, name]));
  const seen = new Map<string, string>();
  const opened = pages.map(async ([path, name]) => {
    const { body } = await fetch(`${origin}${path}?${name}`, { headers: { accept: 'text/event-stream' } });
    const reader = (body as ReadableStream<Uint8Array>).getReader();
    t.after(() => reader.cancel().catch(() => undefined));
    void (async () => {
      for (;;) {
        const { value, done } = await reader.read();
        if (done) return;
        const [, view] = /data: (.*)/.exec(new TextDecoder().decode(value)) ?? [];
        if (view !== undefined) seen.set(`${path} ${name}`, view);
      }
    })().catch(() => undefined);
  });
  await Promise.all(opened);
  const expected = (added: readonly string[]) =>
    pages.map(([path, name]) => {
      const own = [...(INITIAL[name as string] ?? []), ...added];
      return [`${path} ${name}`, JSON.stringify(path === '/all' ? [names, name] : own)];
    });
  await until('all pages are open', () => seen.size === pages.length);
  assert.deepEqual([...seen].sort(), expected([]).sort());

  const changed = names.map((name) =>
    user.run(name, () => update(() => orders[user.getStore() as string]?.push('cup'))),
  );
  await Promise.all(changed);
  await until('all pages have changed', () => [...seen].filter(([, view]) => view.includes('cup')).length === 9);
  assert.deepEqual([...seen].sort(), expected(['cup']).sort());

  const heard: unknown[] = [];
  user.run('ada', () => subscribe('call', () => heard.push(user.getStore())));
  user.run('kim', () => publish('call', 1));
  await until('the listener is called', () => heard.length === 1);
  assert.deepEqual(heard, [undefined]);

  await user.run('kim', () => update(() => app?.add(null)));
  await until('the job is done', () => doneFor.length === 1);
  assert.deepEqual(doneFor, [undefined]);

  const leader = await user.run('kim', () => node.lead('boss', () => user.getStore()));
  assert.equal(leader, 'kim');
});

test('functions of the app see no user although a request has loaded the package', async () => {
  const address = new URL('../../../src/embed/app-function.js?in-a-request', import.meta.url).href;
  const number = new AsyncLocalStorage<number>();
  const { ofApp, ofCaller } = await user.run('ada', () => number.run(7, () => import(address)));
  const seen = () => [user.getStore(), number.getStore()];
  await user.run('bob', async () => {
    assert.deepEqual(ofCaller(seen)(), ['bob', undefined]);
    assert.deepEqual(ofApp(seen)(), [undefined, undefined]);
    const later = () => Promise.resolve().then(seen);
    assert.deepEqual(await ofApp(later)(), [undefined, undefined]);
    ofApp(() => user.enterWith('eve'))();
    assert.deepEqual(ofApp(seen)(), [undefined, undefined]);
  });
});
