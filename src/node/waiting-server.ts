// Holds the port of a node while its start waits for the store, so that a supervisor doesn't restart it, and logs the reason.
import type { FastifyInstance } from 'fastify';
import { PaxmeshError } from '../engine/errors.js';
import type { Config } from './config/config.js';
import { type AppOptions, emptyApp } from './http/app.js';
import { refuse } from './http/refuse.js';

type Logging = Pick<AppOptions, 'logger' | 'loggerOptions'>;

export class WaitingServer {
  readonly #config: Config;
  readonly #logging: Logging;
  #app: FastifyInstance | null = null;
  #listening: Promise<unknown> | null = null;

  constructor(config: Config, { logger, loggerOptions }: Logging) {
    this.#config = config;
    this.#logging = { logger, loggerOptions };
  }

  /** The first call opens the port. */
  report(detail: string): void {
    this.#app ??= this.#build();
    const { log } = this.#app;
    log.warn({ note: 'store-waiting', detail }, detail);
    this.#listening ??= this.#app.listen(this.#config.listen).catch((err) => log.error({ err }, 'cannot listen'));
  }

  /** Frees the port. */
  async close(): Promise<void> {
    await this.#listening;
    await this.#app?.close();
  }

  #build(): FastifyInstance {
    const config = this.#config;
    const app = emptyApp({ config, ...this.#logging }, () => config.node, { forceCloseConnections: true });
    app.route({ method: ['GET', 'OPTIONS'], url: '/livez', handler: async () => ({ live: true }) });
    const waiting = new PaxmeshError('store-unavailable', 'this node is waiting for its store; its log says why');
    // The hook answers before Fastify reads a body.
    app.addHook('onRequest', (request, reply, done) => (request.is404 ? void refuse(reply, waiting) : done()));
    return app;
  }
}
