// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { paxmesh } from '../cluster/command.js';
import { exceedRetention, send } from '../main-group.js';
import { openTab } from './browser.js';
import { servedNode } from './served.js';

describe('streams and consumers in the dashboard', () => {
  const served = servedNode();
  const append = (name: string) => send(served.node.url, 'POST', `/streams/${name}`, 1);

  it('the oldest of the streams that fill a store is named, and its page and consumer show when it was trimmed', async () => {
    const { url } = served.node;
    await send(url, 'PUT', '/consumers/balances', { streamPrefix: 'account/' });
    await send(url, 'PUT', '/consumers/emails', { streamPrefix: 'user/' });
    await append('account/ada');
    await exceedRetention(url, { keepStreams: true });
    // A request can be in flight while the log is trimmed.
    const { page, close } = await openTab(served.browser, url, /status of 410/);
    // The store of this node is the disk of the machine, so its status only pretends to be full.
    await page.route(/\/v1\/(groups(\/main)?|cluster)(\?|$)/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({
        response,
        body: (await response.text()).replaceAll('"heldBy":null', '"heldBy":"account/ada"'),
      });
    });
    await page.getByRole('link', { name: 'the oldest is account/ada' }).click();
    await page.getByText('This is the oldest of the streams').waitFor();
    await page.unrouteAll({ behavior: 'wait' });
    await exceedRetention(url, { keepStreams: false });
    await page.getByText('All values up to revision 1 were deleted or trimmed.').waitFor();
    await append('account/ada');
    await page.getByText('The values below revision 2 were deleted or trimmed.').waitFor();
    await page.getByRole('link', { name: 'Consumers' }).click();
    await page.getByRole('row', { name: /^emails streams user\/\* .* up to date$/ }).waitFor();
    await page.getByRole('row', { name: /^balances streams account\/\* .*\d (ms|s|min)$/ }).waitFor();
    assert.equal(await page.getByText('Its next values were trimmed.').count(), 1);
    await close();
  });

  it('a failing consumer is named by the log, the first page and paxmesh status, and shows its value and its error', async () => {
    const { url } = served.node;
    await send(url, 'PUT', '/consumers/invoices', { streamPrefix: 'invoice/', partitions: 8 });
    await send(url, 'POST', '/streams/invoice/17', { cents: 19.99 });
    const { page, close } = await openTab(served.browser, `${url}/#log`);
    const { cursor, partition } = JSON.parse(await send(url, 'GET', '/batches/invoices'));
    await send(url, 'PATCH', '/consumers/invoices', { cursor, error: 'no fractions (at revision 1 of invoice/17)' });
    await page.getByRole('cell', { name: /invoices failed: no fractions/ }).waitFor();
    const summary = 'consumer invoices fails at revision 1 of invoice/17';
    assert.match((await paxmesh(['status', '--url', url])).stdout, RegExp(`${summary}\n  no fractions\n`));
    await page.getByRole('link', { name: 'Home' }).click();
    await page.getByRole('link', { name: summary }).click();
    const details = `Partition ${partition} fails at revision 1 of invoice/17 Value {"cents":19.99} Error no fractions Attempts 1,`;
    await page.getByRole('row', { name: details }).getByRole('link').click();
    await page.getByText('1 value').waitFor();
    await close();
  });

  it('the list of streams can be extended and searched, and opens a stream', async () => {
    await Promise.all(Array.from({ length: 250 }, (_, at) => append(`order/${100 + at}`)));
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/streams`);
    await page.getByRole('button', { name: 'Show more' }).click();
    await page.getByRole('link', { name: 'order/250' }).waitFor();
    await page.getByRole('searchbox').fill('order/34');
    await page.reload();
    await page.getByRole('link', { name: 'order/349' }).click();
    await page.getByText('1 value').waitFor();
    await close();
  });

  it("an event's metadata is shown in the log, and on its stream's page at a typed address", async () => {
    const { url } = served.node;
    await send(
      url,
      'POST',
      '/kv',
      JSON.parse('{"then":[{"append":{"stream":"typed/eu/ada","value":"paid","metadata":{"type":"Paid"}}}]}'),
    );
    const { page, close } = await openTab(served.browser, `${url}/#state/streams/typed/eu/ada`);
    const row = page.getByRole('row', { name: /paid/ });
    await row.getByRole('button').click();
    await page.getByText('"type": "Paid"').waitFor();
    await row.first().getByRole('link').click();
    await page.getByText('Checksum of the log up to here').waitFor();
    await page.getByText('"type": "Paid"').waitFor();
    await close();
  });

  it("a truncation and a deletion are shown on the stream's page and in the log", async () => {
    const { url } = served.node;
    await Promise.all(Array.from({ length: 70 }, () => append('cart')));
    await send(url, 'DELETE', '/streams/cart?before=11');
    const { page, close } = await openTab(served.browser, `${url}/#state/streams/cart`);
    await page.getByText('60 values').waitFor();
    await page.getByRole('button', { name: 'Older' }).click();
    await page.reload();
    await page.getByText('The values below revision 11 were deleted or trimmed.').waitFor();
    assert.ok(await page.getByRole('button', { name: 'Older' }).isDisabled());
    await page.goto(url);
    await send(url, 'DELETE', '/streams/cart');
    await page.getByRole('link', { name: /cart deleted$/ }).click();
    await page.getByRole('cell', { name: 'cart truncated below revision 11' }).waitFor();
    await page.getByRole('cell', { name: 'cart deleted', exact: true }).getByRole('link').click();
    await page.getByText('This stream was deleted at revision 71.').waitFor();
    await close();
  });
});
