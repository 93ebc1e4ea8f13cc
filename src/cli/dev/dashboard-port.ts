// Keeps the dashboard of `paxmesh dev` at one address while nodes are killed. Passes on the bytes of each connection, so that only
// the node interprets them.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class DashboardPort {
  /** The ports of all nodes. */
  readonly #nodes: readonly number[];
  readonly #server: Server;
  /** Index in `#nodes` of the node that gets the next connection. */
  #current = 0;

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
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Connections end with the nodes. */
  stop(): void {
    this.#server.close();
  }

  async #listen(port: number): Promise<void> {
    this.#server.listen(port, '127.0.0.1');
    await once(this.#server, 'listening');
  }

  async #passOn(browser: Socket): Promise<void> {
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
        browser.on('close', () => {
          // A paused process still accepts connections, but never answers.
          if (browser.bytesRead > 0 && node.bytesRead === 0) this.#leave(index);
          node.destroy();
        });
        browser.pipe(node).pipe(browser);
        return;
      }
      this.#leave(index);
    }
    browser.destroy();
  }

  #leave(index: number): void {
    if (index === this.#current) this.#current = (index + 1) % this.#nodes.length;
  }
}
