// The live page of docs/client.md, in a real browser.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import { openBrowser, openTab } from '../dashboard/browser.js';
import { host } from '../embed/hosts.js';

const read = (file: string): string => readFileSync(new URL(file, import.meta.resolve('#package.json')), 'utf8');
const PAGE = read('examples/seats.html');

test('a page shows a seat as soon as another visitor has booked it', async () => {
  let node = '';
  const shop = createServer((_request, answer) => {
    answer.setHeader('content-type', 'text/html').end(PAGE.replaceAll('http://127.0.0.1:7001', node));
  });
  await new Promise<void>((resolve) => shop.listen(0, '127.0.0.1', resolve));
  after(() => shop.close());
  const page = `http://127.0.0.1:${(shop.address() as AddressInfo).port}`;
  const app = await host({ origins: page, dashboard: true }, { forceCloseConnections: true });
  node = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();

  const browser = await openBrowser();
  after(() => browser.close());
  const [ada, bob] = [await openTab(browser, page), await openTab(browser, page, /412/)];
  const book = async ({ page }: typeof ada, guest: string, answer: string): Promise<void> => {
    await page.locator('[name=seat]').fill('row1');
    await page.locator('[name=guest]').fill(guest);
    await page.locator('button').click();
    await page.locator('output').filter({ hasText: answer }).waitFor();
  };
  await book(ada, 'ada', 'Booked.');
  await bob.page.locator('pre').filter({ hasText: 'seats/row1: ada' }).waitFor();
  await book(bob, 'bob', 'the key exists');
  for (const tab of [ada, bob]) await tab.close();
});

test('docs/client.md shows the page', () => {
  const [script = ''] = /<script type="module">\n[\s\S]*?<\/script>/.exec(PAGE) ?? [];
  assert.ok(read('docs/client.md').includes(script) && script.split('\n').length <= 18);
});
