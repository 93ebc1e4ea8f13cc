// The recipe for a live query, in a real browser.
// only in test:all
// needs: chromium
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { watched } from '../children.js';
import { LOST, openBrowser, openTab, type Tab } from '../dashboard/browser.js';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { until } from '../until.js';

/** Runs the recipe, and answers each message with its node's metrics. */
const MAIN = `import { app } from '${import.meta.resolve('../../docs/recipes/live-query.js')}';
process.on('message', async () => process.send(await app.paxmesh.metrics()));
process.channel.unref();
process.send('ready');`;

test('a page follows its own seats through a restart, and leaves no watch behind', async () => {
  const [cwd, port] = [scratchDirectory(), await freePort()];
  writeFileSync(join(cwd, 'package.json'), '{"type":"module"}');
  writeFileSync(join(cwd, 'main.js'), MAIN);
  const start = async () => {
    const child = watched(fork(join(cwd, 'main.js'), [String(port)], { cwd, execArgv: [], silent: true }));
    after(() => child.kill('SIGKILL'));
    await once(child, 'message');
    return child;
  };
  let app = await start();
  const hasWatches = (count: number): Promise<void> =>
    until(`${count} watches are open`, async () => {
      app.send('metrics');
      const [metrics] = await once(app, 'message');
      return new RegExp(`^paxmesh_feed_followers\\S* ${count}$`, 'm').test(metrics);
    });
  const shows = ({ page }: Tab, text: string) => page.getByText(text, { exact: true }).waitFor();
  const book = async ({ page }: Tab, seat: string): Promise<void> => {
    await page.locator('[name=seat]').fill(seat);
    await page.locator('button').click();
  };

  const url = `http://localhost:${port}`;
  const browser = await openBrowser();
  after(() => browser.close());
  const [ada, bob] = [await openTab(browser, url, LOST), await openTab(browser, url, LOST)];
  await book(ada, 'A1');
  await shows(ada, 'A1');
  await book(bob, 'B2');
  await shows(bob, 'B2');
  const anonymous = await fetch(`${url}/seats`, { headers: { cookie: 'session=guessed' } });
  assert.equal(await anonymous.text(), 'data: null\n\n');
  await hasWatches(2);
  await bob.close();
  await hasWatches(1);

  app.kill('SIGTERM');
  assert.deepEqual(await once(app, 'exit'), [0, null]);
  app = await start();
  await book(ada, 'A2');
  await shows(ada, 'A1, A2');
  await ada.page.request.post(`${url}/sign-out`);
  await shows(ada, 'signed out');
  await hasWatches(0);
  await ada.close();
});
