// Runs a node on the server of an app that is made with Express, NestJS, Next.js or node:http.
import { Server } from 'node:net';
import { ConfigError } from '../node/config/parsers.js';
import { AppServer, checkServer, type WebServer } from './app-server.js';
import { EmbeddedNode } from './embedded-node.js';
import { createLog } from './log.js';
import { NodeEdge } from './node-edge.js';
import { checkedPrefix, type PaxmeshOptions } from './options.js';
import { Runtime } from './runtime.js';
import { closeAtSignal } from './signals.js';

export interface AttachedNode extends EmbeddedNode {
  /**
   * Makes load balancers leave, waits for running requests, and then stops the node and the server. `server.close()`
   * does the same.
   */
  close(): Promise<void>;
}

const NO_SERVER = 'attach needs the server of node:http or node:https';
/** A slow disk should not delay `listen`, because the other nodes wait for this one. */
const START_MS_MAX = 5000;
/** pm2 kills a process 1.6 seconds after the signal. */
const DRAIN_MS = process.env['pm_id'] === undefined ? undefined : 1000;

/**
 * Runs a node on this server, before or after it listens. Without options, it is a cluster of one, with its data in the
 * folder `.paxmesh`. Throws ConfigError, and StoreUnusable.
 */
export async function attach(server: WebServer, options: PaxmeshOptions = {}): Promise<AttachedNode> {
  mustBeServer(server);
  checkServer(server);
  const { http = options.tokens !== undefined || options.dashboard === true } = options;
  const prefix = checkedPrefix(options.prefix ?? '/paxmesh');
  const runtime = new Runtime({ drainMs: DRAIN_MS, ...options, http }, server, createLog(), prefix);
  const appServer = new AppServer(server, runtime.config.drainMs, runtime);
  appServer.share(new NodeEdge(runtime, http));
  const forgetSignals = closeAtSignal(() => close());
  const closeServer = server.close.bind(server);
  let closed: Promise<void> | null = null;
  const close = (): Promise<void> => {
    closed ??= (async () => {
      await appServer.end();
      // What the app writes when a client has left still reaches the cluster.
      appServer.endUpgraded();
      try {
        await runtime.close();
      } finally {
        const done = new Promise((resolve) => closeServer(resolve));
        server.closeAllConnections();
        await done;
        forgetSignals();
      }
    })();
    return closed;
  };
  server.close = (done) => {
    void close().then(() => done?.(), done);
    return server;
  };
  appServer.isAttaching = true;
  try {
    await runtime.start(START_MS_MAX);
    appServer.isAttaching = false;
  } catch (error) {
    forgetSignals();
    await runtime.close();
    throw error;
  }
  return Object.assign(new EmbeddedNode(runtime), { close });
}

function mustBeServer(server: unknown): void {
  if (server instanceof Server) return;
  const { getHttpServer, addHook } = (server ?? {}) as { getHttpServer?: unknown; addHook?: unknown };
  if (typeof getHttpServer === 'function') throw new ConfigError(`${NO_SERVER}: attach(app.getHttpServer(), …)`);
  if (typeof addHook === 'function') throw new ConfigError('in Fastify, use await app.register(paxmesh, …)');
  throw new ConfigError(`${NO_SERVER}, not the app: const server = createServer(app); await attach(server, …)`);
}
