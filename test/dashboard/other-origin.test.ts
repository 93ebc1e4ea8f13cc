// Tests the client on a web page that does not come from a node.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { host } from '../embed/hosts.js';
import { openBrowser, openTab } from './browser.js';

const CLIENT = join(import.meta.dirname, '../../packages/client/src');

test('a page from an unknown origin is told which setting allows it', async () => {
  const shop = createServer(async ({ url = '' }, answer) => {
    if (!url.endsWith('.js')) return answer.setHeader('content-type', 'text/html').end('<title>shop</title>');
    return answer.setHeader('content-type', 'text/javascript').end(await readFile(join(CLIENT, url)));
  });
  await new Promise<void>((resolve) => shop.listen(0, '127.0.0.1', resolve));
  after(() => shop.close());
  const page = `http://127.0.0.1:${(shop.address() as AddressInfo).port}`;
  const browser = await openBrowser();
  after(() => browser.close());

  /** Returns what the page gets from a node with these settings. */
  const ask = async (origins?: string): Promise<string> => {
    const app = await host(origins === undefined ? {} : { origins }, { forceCloseConnections: true });
    const url = await app.listen({ port: 0, host: '127.0.0.1' });
    await app.paxmesh.whenReady();
    const tab = await openTab(browser, page, /CORS|Failed to load|403/);
    const program = `import('/index.js').then(({ Paxmesh }) => new Paxmesh({ urls: '${url}', timeoutMs: 3000 }).kv.add('visits', 1))`;
    const said = await tab.page.evaluate<string>(`${program}.then(String, ({ message }) => message)`);
    await tab.close();
    return said;
  };
  assert.equal(await ask(page), '1');
  assert.match(await ask(), new RegExp(`add ${page} to its setting PAXMESH_ORIGINS`));
});
