// A headless browser for tests of the dashboard: Debian's chromium, or the one that CHROMIUM names.
import assert from 'node:assert/strict';
import { type Browser, chromium, type Page } from 'playwright-core';
import { eventually } from '../cluster/node-process.js';

/** This limit only ends broken runs. The API reference needs six seconds of CPU time before its buttons work. */
const TIMEOUT_MS = 180_000;

export interface Tab {
  readonly page: Page;
  /** Fails the test when the page has reported an error. */
  close(): Promise<void>;
}

export async function openBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: process.env['CHROMIUM'] ?? '/usr/bin/chromium',
    // Chromium has no sandbox for root.
    args: process.getuid?.() === 0 ? ['--no-sandbox'] : [],
  });
}

/** What the browser reports when a node was killed. */
export const LOST = /Failed to load resource|WebSocket connection/;

/** Errors that match `expected` do not fail the test. */
export async function openTab(browser: Browser, url: string, expected = /^$/): Promise<Tab> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 } });
  const page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const errors: string[] = [];
  const report = (text: string): void => {
    if (expected.test(text)) return;
    errors.push(text);
    // A test that times out never calls `close`, and this error might be the reason.
    process.stderr.write(`the page at ${url} reported: ${text}\n`);
  };
  page.on('pageerror', (error) => report(`${error.name}: ${error.message}`));
  page.on('console', (message) => {
    if (message.type() === 'error') report(message.text());
  });
  await page.goto(url);
  const close = async (): Promise<void> => {
    await context.close();
    assert.deepEqual(errors, []);
  };
  return { page, close };
}

/** Waits until the editor of a key has this text. */
export function untilValue(page: Page, text: string): Promise<void> {
  const editor = page.getByRole('textbox', { name: 'Value' });
  return eventually(`the editor shows ${text}`, async () => (await editor.inputValue()) === text);
}
