// Tests the dashboard of an app behind a reverse proxy: signing in, the app's machines, a long log, and a phone's screen.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, describe, it } from 'node:test';
import Fastify from 'fastify';
import type { Browser, Locator, Page } from 'playwright-core';
import { defineMachine, paxmesh, reject } from '../../src/index.js';
import { paxmesh as command } from '../cluster/command.js';
import { eventually } from '../cluster/node-process.js';
import { ALONE } from '../embed/hosts.js';
import { LOST, openBrowser, openTab, type Tab } from './browser.js';

const PREFIX = '/internal/paxmesh';
const PHONE = { width: 390, height: 700 };

const seats = defineMachine({
  name: 'seats',
  initial: () => ({ taken: 0 }),
  apply(state, seat: string) {
    if (seat === 'broken') throw new Error('a bug');
    if (state.taken++ > 0) reject('the house is sold out');
  },
});

/** It keeps the header Host, as the documents demand, but doesn't pass on WebSockets. */
async function proxyTo(url: string): Promise<Server> {
  const proxy = createServer((incoming, outgoing) => {
    const { upgrade: _, connection: __, ...headers } = incoming.headers;
    const options = { method: incoming.method, headers: { ...headers, 'x-forwarded-for': '192.0.2.1' } };
    const passed = request(url + incoming.url, options, (answer) => {
      answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    incoming.pipe(passed).on('error', (error) => outgoing.destroy(error));
    outgoing.on('close', () => passed.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  return proxy;
}

describe('the dashboard of an app behind a proxy', () => {
  const app = Fastify({ forceCloseConnections: true });
  let proxy: Server;
  let browser: Browser;
  let tab: Tab;
  let url = '';
  let key = '';

  before(async () => {
    await app.register(paxmesh, { ...ALONE, insecure: false, prefix: PREFIX, machines: [seats], dashboard: true });
    proxy = await proxyTo(await app.listen({ port: 0, host: '127.0.0.1' }));
    url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${PREFIX}/`;
    await app.paxmesh.whenReady();
    [, key = ''] = RegExp(`${PREFIX}/#key=(.*)`).exec((await command(['dashboard'])).stdout) ?? [];
    browser = await openBrowser();
    tab = await openTab(browser, `${url}#key=${key}`, LOST);
    await tab.page.getByRole('button', { name: 'Sign out' }).waitFor();
  });

  after(async () => {
    await browser?.close();
    proxy?.close();
    proxy?.closeAllConnections();
    await app.close();
  });

  /** All tests share one tab, because loading the page is most of their cost. */
  async function openAt(address: string): Promise<Page> {
    await tab.page.goto(`${url}#${address}`);
    return tab.page;
  }

  it('a user can write a value and a key, and sees them in the log', async () => {
    const page = await openAt('state');
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('textbox', { name: 'Name' }).fill('dashboard/theme');
    await page.getByRole('textbox', { name: 'Value' }).fill(`"${'dark'.repeat(50)}"`);
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('status').filter({ hasText: 'Saved' }).waitFor();
    assert.equal(await app.paxmesh.kv.get('dashboard/theme'), 'dark'.repeat(50));
    await page.getByRole('link', { name: 'Log' }).click();
    await page.getByRole('textbox', { name: 'New value' }).fill('crème');
    await page.getByRole('button', { name: 'Propose' }).click();
    await page.getByRole('cell', { name: 'crème' }).waitFor();
    await page.getByRole('cell', { name: /^dashboard\/theme "dark.*…$/ }).waitFor();
  });

  it('the first page and a search find a value behind many other writes, and a search says how far it has looked', async () => {
    await openAt('state/locks');
    await app.paxmesh.propose('brûlée');
    // Each write needs its own instance.
    for (let written = 0; written < 5010; written++) await app.paxmesh.kv.put('counter', written);
    const page = await openAt('home');
    await page.getByRole('link', { name: 'brûlée' }).waitFor();
    await page.goto(`${url}#log/BRÛLÉE`);
    await page.getByText(/^No value in instances \d+ to 5,\d+ contains this text/).waitFor();
    await page.getByRole('link', { name: 'Search older instances' }).click();
    await page.getByRole('cell', { name: 'brûlée' }).waitFor();
    await page.getByText('These are the matches in instances 0 to').waitFor();
  });

  it('the first page names a machine that has failed, and the log says why a command had no effect', async () => {
    const machine = app.paxmesh.machine(seats);
    await machine.propose('first');
    await assert.rejects(machine.propose('second'), { code: 'command-rejected' });
    await assert.rejects(machine.propose('broken'), { code: 'machine-failed' });
    const page = await openAt('home');
    await page.getByRole('link', { name: 'Machine seats failed on a command' }).waitFor();
    await page.getByRole('link', { name: 'Log' }).first().click();
    await page.getByRole('cell', { name: 'first', exact: true }).waitFor();
    await page.getByRole('cell', { name: 'rejected second the house is sold out' }).waitFor();
    await page.getByRole('cell', { name: /^failed broken/ }).click();
    await page.getByText('It had no effect.').waitFor();
  });

  it('names, values, buttons and errors stay readable on a phone', async () => {
    const owner = 'checkout-worker-7d9f8b6c5d-x2k4q:1';
    const folder = `${'feature-flags-'.repeat(4)}/`;
    const put = (path: string, payload: object) =>
      app.inject({
        method: 'PUT',
        url: `${PREFIX}/v1/groups/main/${path}`,
        headers: { authorization: `Bearer ${key}` },
        payload,
      });
    await put('locks/checkout', { owner, ttlMs: 600_000 });
    await put('consumers/notifications-for-all-customers-email', { streamPrefix: 'order/' });
    await put(`kv/${folder}beta`, { text: 'a value that is wider than the screen of a phone' });
    const page = await openAt('state/locks/checkout');
    await page.setViewportSize(PHONE);
    const boxOf = async (locator: Locator) => (await locator.boundingBox()) ?? assert.fail(`${locator} is hidden`);
    const assertWhole = async (locator: Locator): Promise<void> => {
      const { x, y, width, height } = await boxOf(locator);
      assert.ok(
        x >= 0 && y >= 0 && x + width <= PHONE.width && y + height <= PHONE.height,
        `${locator} is on the screen`,
      );
      assert.ok(await locator.evaluate((each) => each.scrollWidth <= each.clientWidth), `${locator} is not cut`);
    };

    // The second click must hit Cancel, although the buttons need two lines.
    await page.getByRole('button', { name: 'Release …' }).dblclick();
    await page.getByRole('button', { name: 'Release …' }).click();
    await assertWhole(page.getByRole('button', { name: `Take it from ${owner}` }));
    await assertWhole(page.getByRole('definition').filter({ hasText: owner }));

    await page.getByRole('link', { name: 'Consumers' }).click();
    await assertWhole(page.getByRole('rowheader', { name: /-email$/ }));

    await page.goto(`${url}#state/keys/${folder}`);
    const path = page.getByRole('navigation', { name: 'Folder' });
    await assertWhole(path);
    const [above, search] = [await boxOf(path), await boxOf(page.getByRole('searchbox'))];
    assert.ok(above.y + above.height <= search.y, 'the folder does not cover the search');

    await page.goto(`${url}#log/wider`);
    const cell = page.getByRole('cell', { name: /^feature-flags/ });
    const { width } = await boxOf(cell);
    await cell.click();
    await page.getByText('Checksum of the log').waitFor();
    assert.equal((await boxOf(cell)).width, width);

    await page.getByRole('link', { name: 'Cluster' }).click();
    await page.getByRole('textbox', { name: 'Id' }).fill('not an id');
    await page.getByRole('textbox', { name: 'Address' }).fill(url);
    await page.getByRole('button', { name: 'Add' }).click();
    const error = page.locator('form').getByRole('status');
    await eventually('the error is on the screen', async () => (await boxOf(error)).y < PHONE.height);
    await assertWhole(page.getByRole('button', { name: 'Add' }));
  });

  it('after signing out, the page needs the link again', async () => {
    await tab.page.getByRole('button', { name: 'Sign out' }).click();
    await tab.page.getByText('npx paxmesh dashboard').waitFor();
    await tab.close();
  });
});
