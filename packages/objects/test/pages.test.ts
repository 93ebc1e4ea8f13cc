// Web pages with a view of a shared object, in a real browser.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, test } from 'node:test';
import compression from 'compression';
import express from 'express';
import { attach } from 'paxmesh';
import { openBrowser, openTab } from '../../../test/dashboard/browser.js';
import { live, shared, update } from '../src/index.js';

/** More than the connections that a browser opens to one server over HTTP/1.1. */
const TABS = 8;
const PAGE = `<!doctype html>
<title>Seats</title>
<button>Book</button>
<pre></pre>
<script type="module">
import { live } from '/live/seats';
live((seats) => { document.querySelector('pre').textContent = JSON.stringify(seats); });
document.querySelector('button').onclick = () => fetch('/seats/A1', { method: 'POST' });
</script>`;

const WITHOUT_SOCKETS = `<!doctype html>
<title>Drinks</title>
<link rel="icon" href="data:,">
<pre></pre>
<script>
WebSocket = class { constructor() { setTimeout(() => this.onerror()); } close() {} };
</script>
<script type="module">
import { live } from '/live/drinks';
live((drinks) => { document.querySelector('pre').textContent = JSON.stringify(drinks); });
</script>`;

/** Gives the server a node, and opens a browser. Both are closed after the test. */
async function serve(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const node = await attach(server, { node: 'a', members: `a=${url}`, store: 'memory:', allowUnsafeStore: true });
  after(() => node.close());
  await node.whenReady();
  const browser = await openBrowser();
  after(() => browser.close());
  return { browser, url };
}

test('many tabs show a seat as soon as one of them has booked it', async () => {
  const seats = shared<Record<string, string>>('seats', {});
  const show = live(seats);
  const server = createServer(async (request, response) => {
    if (request.url === '/live/seats') show(request, response);
    else if (request.method === 'POST') {
      await update(() => {
        seats['A1'] = 'ada';
      });
      response.end();
    } else response.setHeader('content-type', 'text/html').end(PAGE);
  });
  const { browser, url } = await serve(server);
  const first = await openTab(browser, url);
  const pages = [first.page];
  while (pages.length < TABS) {
    // Tabs of one visitor share their connections.
    const page = await first.page.context().newPage();
    await page.goto(url);
    pages.push(page);
  }
  for (const page of pages) await page.locator('pre').filter({ hasText: '{}' }).waitFor();
  await pages.at(-1)?.locator('button').click();
  for (const page of pages) await page.locator('pre').filter({ hasText: '{"A1":"ada"}' }).waitFor();
  assert.equal(seats['A1'], 'ada');
  await first.close();
});

test('a page gets events through middleware that compresses responses if it cannot open a WebSocket', async () => {
  const drinks = shared<Record<string, number>>('drinks', { tea: 1 });
  const app = express().use(compression()).get('/live/drinks', live(drinks));
  app.get('/', (_request, response) => void response.type('html').send(WITHOUT_SOCKETS));
  const { browser, url } = await serve(createServer(app));
  const tab = await openTab(browser, url);
  await tab.page.locator('pre').filter({ hasText: '{"tea":1}' }).waitFor();
  await update(() => {
    drinks['tea'] = 2;
  });
  await tab.page.locator('pre').filter({ hasText: '{"tea":2}' }).waitFor();
  await tab.close();
});
