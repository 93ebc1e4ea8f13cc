// A node and a browser for the tests of a suite.
import { join } from 'node:path';
import { after, before } from 'node:test';
import type { Browser } from 'playwright-core';
import { NodeProcess } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { openBrowser } from './browser.js';

export interface Served {
  /** Directory for data, which is deleted after the tests. */
  data: string;
  node: NodeProcess;
  browser: Browser;
}

/** Call it in a suite. The members of the answer are there when its first test begins. */
export function servedNode(settings: Readonly<Record<string, string>> = {}): Served {
  const served = {} as Served;
  before(async () => {
    served.data = scratchDirectory();
    const port = await freePort();
    served.node = new NodeProcess('a', port, served.data, {
      PAXMESH_MEMBERS: `a=http://127.0.0.1:${port}`,
      PAXMESH_STORE: `embedded:${join(served.data, 'a')}`,
      ...settings,
    });
    served.node.start();
    await served.node.untilReady();
    served.browser = await openBrowser();
  });
  after(async () => {
    await served.browser?.close();
    await served.node?.kill();
  });
  return served;
}
