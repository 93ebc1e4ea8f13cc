// Tests the State page of a node in a real browser.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { send } from '../main-group.js';
import { until } from '../until.js';
import { openTab, untilValue } from './browser.js';
import { servedNode } from './served.js';

const JSON_BODY = { 'content-type': 'application/json' };

describe('the State page', () => {
  const served = servedNode();

  const put = async (path: string, body: unknown): Promise<unknown> => {
    const url = `${served.node.url}/v1/groups/main/${path}`;
    const answer = await fetch(url, { method: 'PUT', headers: JSON_BODY, body: JSON.stringify(body) });
    assert.ok(answer.ok, await answer.clone().text());
    return answer.json();
  };

  it('the page does not overwrite a value that another client has changed', async () => {
    await put('kv/flags/beta', 1);
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state`, /status of 412/);
    await page.getByRole('link', { name: 'flags/' }).click();
    await page.getByRole('link', { name: 'beta 1' }).click();
    await page.getByRole('textbox', { name: 'Value' }).fill('3');
    await put('kv/flags/beta', 2);
    await page.getByRole('link', { name: 'beta 2' }).waitFor();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('status').filter({ hasText: 'the key has changed since you read it' }).waitFor();
    await page.getByRole('button', { name: 'Show the current value' }).click();
    await untilValue(page, '2');
    await close();
  });

  it('an extended list and the open key follow changes, and a deleted key has no editor', async () => {
    await Promise.all(Array.from({ length: 203 }, (_, at) => put(`kv/many/${100 + at}`, 'old')));
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/keys/many/301`, /status of 404/);
    await page.getByRole('button', { name: 'Show more' }).click();
    await page.getByRole('link', { name: '302 "old"' }).waitFor();
    await send(served.node.url, 'DELETE', '/kv/many/302');
    await put('kv/many/301', 'new');
    await page.getByRole('link', { name: '301 "new"' }).waitFor();
    assert.equal(await page.getByRole('link', { name: '302' }).count(), 0);
    await untilValue(page, '"new"');
    await page.goto(`${served.node.url}/#state/keys/many/302`);
    await page.getByText('This key does not exist.').waitFor();
    assert.equal(await page.getByRole('button', { name: /Save|Delete/ }).count(), 0);
    await close();
  });

  it('a mistake in JSON is refused, unless the user saves it as text', async () => {
    const { url } = served.node;
    await put('kv/limits', { a: 1 });
    const { page, close } = await openTab(served.browser, `${url}/#state/keys/limits`);
    const refusal = page.getByRole('status').filter({ hasText: 'not valid JSON' });
    await page.getByRole('textbox', { name: 'Value' }).fill('{"a":1,}');
    await page.getByRole('button', { name: 'Save' }).click();
    await refusal.waitFor();
    assert.equal(await send(url, 'GET', '/kv/limits'), '{"a":1}');
    await page.getByRole('button', { name: 'Save as text' }).click();
    await page.getByRole('status').filter({ hasText: 'Saved as text' }).waitFor();
    assert.equal(await send(url, 'GET', '/kv/limits'), '{"a":1,}');
    await page.getByRole('link', { name: 'Log' }).click();
    await page.getByRole('textbox', { name: 'New value' }).fill('{"a":1,}');
    await page.getByRole('button', { name: 'Propose' }).click();
    await refusal.waitFor();
    await close();
  });

  it('a list that cannot be read says since when, and does not call itself empty', async () => {
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/streams`, /Failed to load/);
    await page.getByText('No streams yet').waitFor();
    await page.route(/\/streams\?/, (route) => route.abort());
    await page.getByRole('alert').filter({ hasText: 'This was last read at' }).waitFor();
    assert.doesNotMatch(await page.locator('main').innerText(), /No streams yet|might have worked/);
    await close();
  });

  it('a refresh never touches what a person is typing, and a value may be a plain word', async () => {
    await put('kv/settings/theme', 'dark');
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state`);
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('textbox', { name: 'Name' }).fill('settings/lights');
    // The list shows this key after its next refresh.
    await put('kv/zone', 1);
    await page.getByRole('link', { name: 'zone 1' }).waitFor();
    assert.equal(await page.getByRole('textbox', { name: 'Name' }).inputValue(), 'settings/lights');
    await page.getByRole('textbox', { name: 'Value' }).fill('on');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('status').filter({ hasText: 'Saved' }).waitFor();
    const stored = await fetch(`${served.node.url}/v1/groups/main/kv/settings/lights`);
    assert.deepEqual([stored.headers.get('content-type'), await stored.text()], ['text/plain', 'on']);
    await close();
  });

  it('a key can be changed without a mouse, and keeps its time to live', async () => {
    await put('kv/code/ada?ttlMs=600000', 4711);
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/keys/code%2F`);
    await page.getByRole('link', { name: /^ada expires in \d+ min 4711$/ }).press('Enter');
    await page.getByRole('region', { name: 'code/ada' }).and(page.locator(':focus')).waitFor();
    await untilValue(page, '4711');
    // Past the button that closes the panel.
    for (const key of ['Tab', 'Tab', 'ControlOrMeta+a', '8', 'Tab', 'Enter']) await page.keyboard.press(key);
    await page.getByRole('link', { name: /^ada expires in \d+ min 8$/ }).waitFor();
    await page.getByRole('button', { name: 'Close' }).press('Enter');
    await page.getByRole('link', { name: /^ada/ }).and(page.locator(':focus')).waitFor();
    await close();
  });

  it('the page shows the holder of a lock and the waiting owners, and can release it', async () => {
    await put('locks/printer', { owner: 'ada', ttlMs: 600_000 });
    const next = put('locks/printer?waitMs=60000', { owner: 'bob', ttlMs: 600_000 });
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/locks`);
    await page.getByRole('link', { name: /^printer ada, .* 1 waiting$/ }).click();
    await page.getByRole('definition').filter({ hasText: 'bob' }).waitFor();
    await page.getByRole('button', { name: 'Release …' }).click();
    await page.getByRole('button', { name: 'Take it from ada' }).click();
    await page.getByRole('link', { name: /^printer bob/ }).waitFor();
    assert.equal(((await next) as { readonly owner: string }).owner, 'bob');
    await close();
  });

  it('a double click confirms nothing, and a search does not close the open lock', async () => {
    await put('locks/scanner', { owner: 'ada', ttlMs: 600_000 });
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state/locks`);
    await page.getByRole('link', { name: /^scanner/ }).click();
    await page.getByRole('button', { name: 'Release …' }).dblclick();
    const search = page.getByRole('searchbox');
    await search.fill('none begins like this');
    await page.getByText('No names start with this prefix.').waitFor();
    await search.fill('');
    await page.getByRole('link', { name: /^scanner/ }).waitFor();
    assert.equal(await page.getByText('It is free.').count(), 0);
    await page.getByRole('definition').filter({ hasText: 'ada' }).waitFor();
    assert.equal((await fetch(`${served.node.url}/v1/groups/main/locks/scanner`)).status, 200);
    await close();
  });

  it('the page shows the key that was clicked last, and says that a value is saved when it cannot read it', async () => {
    await put('kv/first', 1);
    await put('kv/second', 2);
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state`, /Failed to load resource/);
    const value = page.getByRole('textbox', { name: 'Value' });
    let answerFirst: (() => void) | undefined;
    await page.route(/kv\?key=first/, async (route) => {
      await new Promise<void>((resolve) => {
        answerFirst = resolve;
      });
      await route.continue();
    });
    await page.getByRole('link', { name: 'first 1' }).click();
    await until('the page asks for the first key', () => answerFirst !== undefined);
    await page.getByRole('link', { name: 'second 2' }).click();
    await untilValue(page, '2');
    const late = page.waitForResponse(/kv\?key=first/);
    answerFirst?.();
    await late;
    await page.route(/kv\?key=second/, (route) =>
      route.request().method() === 'GET' ? route.abort() : route.continue(),
    );
    await value.fill('3');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('status').filter({ hasText: 'Saved' }).waitFor();
    await close();
  });

  it('a value that is too long to be changed in a page is not lost by saving it', async () => {
    await put('kv/novel', 'x'.repeat(600_000));
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state`);
    await page.getByRole('link', { name: /^novel/ }).click();
    await untilValue(page, '600,002 bytes of application/json');
    assert.equal(await page.getByRole('button', { name: 'Save' }).count(), 0);
    await close();
  });

  it('a long number keeps its digits on the Log page', async () => {
    const { page, close } = await openTab(served.browser, `${served.node.url}/#log`);
    await page.getByRole('textbox', { name: 'New value' }).fill('{"order":12345678901234567890}');
    await page.getByRole('button', { name: 'Propose' }).click();
    await page.getByRole('row').filter({ hasText: '{"order":12345678901234567890}' }).waitFor();
    await close();
  });

  it('a value on the first page leads to its position in the log, also after a reload', async () => {
    for (const order of [41, 42, 43]) {
      const body = JSON.stringify({ order });
      await fetch(`${served.node.url}/v1/groups/main/proposals`, { method: 'POST', headers: JSON_BODY, body });
    }
    const { page, close } = await openTab(served.browser, served.node.url);
    await page.getByRole('link', { name: /{"order":42}/ }).click();
    const checksum = page.getByText('Checksum of the log up to here');
    await checksum.waitFor();
    await page.reload();
    await checksum.waitFor();
    assert.equal(await page.getByRole('row', { name: /{"order":43}/ }).count(), 0);
    const field = page.getByRole('spinbutton');
    const position = Number(await field.inputValue());
    await field.focus();
    for (const key of ['ArrowDown', 'ArrowDown']) await page.keyboard.press(key);
    await page.getByText(`These are instances 0 to ${position - 2}.`).waitFor();
    await page.getByRole('button', { name: 'Follow' }).click();
    await page.getByRole('row', { name: /{"order":43}/ }).waitFor();
    await close();
  });

  it('the page says when a write may have happened', async () => {
    const { page, close } = await openTab(served.browser, `${served.node.url}/#state`, /Failed to load resource/);
    /** Lets the node answer, and the page receives that of a proxy. */
    const lose = (): void => {
      const html = { status: 504, contentType: 'text/html', body: '<h1>Gateway Time-out</h1>' };
      const isWrite = (url: URL): boolean => /kv\?key=lost/.test(url.href);
      void page.route(isWrite, async (route) => route.fetch().then(() => route.fulfill(html)), { times: 1 });
    };
    await page.getByRole('button', { name: 'New key' }).click();
    await page.getByRole('textbox', { name: 'Name' }).fill('lost');
    lose();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('status').filter({ hasText: 'might have worked' }).waitFor();
    // The key exists now.
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByRole('button', { name: 'Show the current value' }).click();
    await page.getByRole('heading', { name: 'lost' }).waitFor();
    await close();
  });
});
