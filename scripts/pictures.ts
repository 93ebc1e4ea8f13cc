// Writes the pictures of the dashboard in docs/images, from three servers that take orders: `node dist/scripts/pictures.js`.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { attach } from 'paxmesh';
import { openBrowser } from '../test/dashboard/browser.js';
import { freePorts } from '../test/free-port.js';

const IMAGES = join(import.meta.dirname, '../../docs/images');
const ITEMS = ['apples', 'pears', 'plums', 'figs'];
const CUSTOMERS = ['ada', 'grace', 'barbara', 'radia', 'frances'];
const [WIDTH, HEIGHT] = [920, 615];

const data = await mkdtemp(join(tmpdir(), 'paxmesh-pictures-'));
const first = await freePorts(3);
const members = ['a', 'b', 'c'].map((id, index) => ({ id, url: `http://127.0.0.1:${first + index}` }));
const nodes = await Promise.all(
  members.map(({ id }, index) => {
    const server = createServer().listen(first + index, '127.0.0.1');
    return attach(server, { node: id, members, store: `embedded:${join(data, id)}`, dashboard: true, insecure: true });
  }),
);
await Promise.all(nodes.map((node) => node.whenReady()));

let isOver = false;
const ordering = (async () => {
  for (let order = 1; !isOver; order++) {
    const value = { order, customer: CUSTOMERS[order % CUSTOMERS.length], item: ITEMS[order % ITEMS.length] };
    await Promise.all([nodes[order % nodes.length]?.propose(value), pause(20)]);
  }
})();

const browser = await openBrowser();
for (const colorScheme of ['light', 'dark'] as const) {
  const page = await browser.newPage({ colorScheme, viewport: { width: WIDTH, height: HEIGHT } });
  await page.goto(`${members[0]?.url}/paxmesh/`);
  await page.getByText('barbara').first().waitFor();
  // The rate needs a few seconds.
  await pause(4200);
  const devtools = await page.context().newCDPSession(page);
  const clip = { x: 0, y: 0, width: WIDTH, height: HEIGHT, scale: 2 };
  const picture = await devtools.send('Page.captureScreenshot', { format: 'webp', quality: 70, clip });
  await writeFile(join(IMAGES, `dashboard-${colorScheme}.webp`), picture.data, 'base64');
}
await browser.close();
isOver = true;
await ordering;
await Promise.all(nodes.map((each) => each.close()));
await rm(data, { recursive: true });
