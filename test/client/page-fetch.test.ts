// The client in web pages, whose streams share a connection, because browsers open only six to a host.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { openBrowser, openTab, type Tab } from '../dashboard/browser.js';
import { host } from '../embed/hosts.js';

const CLIENT = join(import.meta.dirname, '../../packages/client/src');
const WATCHES = 20;
const TABS = 8;

test('a page with many watches can write, and so can many tabs, with a token and after the node was restarted', async () => {
  const shop = createServer(async ({ url = '' }, answer) => {
    if (!url.endsWith('.js')) return answer.setHeader('content-type', 'text/html').end('<title>shop</title>');
    return answer.setHeader('content-type', 'text/javascript').end(await readFile(join(CLIENT, url)));
  });
  await new Promise<void>((resolve) => shop.listen(0, '127.0.0.1', resolve));
  after(() => shop.close());
  const origin = `http://127.0.0.1:${(shop.address() as AddressInfo).port}`;
  const start = async (port: number) => {
    const app = await host({ origins: origin, tokens: 'page:write:letmein' }, { forceCloseConnections: true });
    const url = await app.listen({ port, host: '127.0.0.1' });
    await app.paxmesh.whenReady();
    return { app, url, port: Number(new URL(url).port) };
  };
  const { app, url, port } = await start(0);
  const browser = await openBrowser();
  after(() => browser.close());
  const context = await browser.newContext();
  const run = <Result>({ page }: Pick<Tab, 'page'>, program: string): Promise<Result> =>
    page.evaluate<Result>(`import('/index.js').then(async ({ Paxmesh }) => {
      globalThis.paxmesh ??= new Paxmesh({ urls: '${url}', token: 'letmein', timeoutMs: 20_000 });
      ${program}
    })`);

  const pages: Pick<Tab, 'page'>[] = [];
  const value = 'ö'.repeat(200_000);
  for (let tab = 0; tab < TABS; tab++) {
    const page = await context.newPage();
    await page.goto(origin);
    pages.push({ page });
    const program = `
      const names = Array.from({ length: ${tab === 0 ? WATCHES : 1} }, (_, index) => index + '/');
      globalThis.mirrors = await Promise.all(names.map((name) => paxmesh.kv.mirror(name)));
      return paxmesh.kv.add('tabs', 1);`;
    assert.equal(await run({ page }, program), tab + 1);
  }
  const seen = `
    while (!globalThis.mirrors.every((mirror, index) => mirror.get(index + '/a') !== globalThis.before)) {
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
    return String(globalThis.before = globalThis.mirrors.at(-1).get(globalThis.mirrors.length - 1 + '/a'));`;
  const [first] = pages as [Tab];
  const put = (text: string) =>
    run(first, `await Promise.all(mirrors.map((_, index) => paxmesh.kv.put(index + '/a', ${JSON.stringify(text)})))`);
  await put(value);
  for (const page of pages) assert.equal(await run<string>(page, seen), value);

  await app.close();
  await start(port);
  await put('again');
  for (const page of pages) assert.equal(await run<string>(page, seen), 'again');
});

test('a page is told why a node refuses a stream', async () => {
  const app = await host({ tokens: 'page:write:letmein', dashboard: true }, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const browser = await openBrowser();
  after(() => browser.close());
  const { page, close } = await openTab(browser, `${url}/paxmesh/`, /40[13]|422|WebSocket/);
  const said = await page.evaluate<string[]>(`import('/dashboard/client/index.js').then(({ Paxmesh }) => {
    const said = (token, machine) => new Paxmesh({ urls: '${url}', token }).machine(machine).mirror().catch(({ code }) => code);
    return Promise.all([said('wrong', 'seats'), said('letmein', 'seats')]);
  })`);
  assert.deepEqual(said, ['unauthenticated', 'unknown-machine']);
  await close();
});
