// Keeps the dashboard of `paxmesh dev` at one address while nodes are killed or frozen. Passes on the bytes of each connection, so
// that only the node interprets them.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { isAnswering } from './probe.js';

const CHECK_MS = 1000;

export class DashboardPort {
  /** The ports of all nodes. */
  readonly #nodes: readonly number[];
  readonly #server: Server;
  /** Index in `#nodes` of the node that gets the next connection. */
  #current = 0;
  /** The open connections of browsers, with the index of their node, or null until they have one. */
  readonly #browsers = new Map<Socket, number | null>();
  #checks: NodeJS.Timeout | undefined;

  constructor(nodes: readonly number[]) {
    this.#nodes = nodes;
    this.#server = createServer((browser) => void this.#passOn(browser));
  }

  /** Listens on `port`, or on any free one when it is taken. Returns the address of the dashboard. */
  async start(port: number): Promise<string> {
    try {
      await this.#listen(port);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
      await this.#listen(0);
    }
    this.#checks = setInterval(() => void this.#leaveFrozen(), CHECK_MS).unref();
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Also closes all connections. A browser keeps idle ones open, and they would keep this process alive. */
  stop(): void {
    clearInterval(this.#checks);
    this.#server.close();
    for (const browser of this.#browsers.keys()) browser.destroy();
  }

  async #listen(port: number): Promise<void> {
    this.#server.listen(port, '127.0.0.1');
    await once(this.#server, 'listening');
  }

  async #passOn(browser: Socket): Promise<void> {
    this.#browsers.set(browser, null);
    browser.on('close', () => this.#browsers.delete(browser));
    browser.on('error', () => browser.destroy());
    for (let attempts = 0; attempts < this.#nodes.length; attempts++) {
      const index = this.#current;
      const node = connect(this.#nodes[index] ?? 0, '127.0.0.1');
      const isUp = await once(node, 'connect').then(
        () => true,
        () => false,
      );
      if (browser.destroyed) {
        node.destroy();
        return;
      }
      if (isUp) {
        node.on('error', () => browser.destroy());
        browser.on('close', () => node.destroy());
        this.#browsers.set(browser, index);
        browser.pipe(node).pipe(browser);
        return;
      }
      if (index === this.#current) this.#current = (index + 1) % this.#nodes.length;
    }
    browser.destroy();
  }

  /**
   * A frozen node keeps its connections and accepts new ones, so a browser would wait on each of them in turn. If another node
   * answers, this closes them, and the browser connects again.
   */
  async #leaveFrozen(): Promise<void> {
    const answers = (index: number) => isAnswering(`http://127.0.0.1:${this.#nodes[index]}`);
    const used = [...new Set(this.#browsers.values())].filter((index) => index !== null);
    if ((await Promise.all(used.map(answers))).every(Boolean)) return;
    const areUp = await Promise.all(this.#nodes.map((_, index) => answers(index)));
    if (!areUp.includes(true)) return;
    if (!areUp[this.#current]) this.#current = areUp.indexOf(true);
    for (const [browser, index] of this.#browsers) if (index !== null && !areUp[index]) browser.destroy();
  }
}
