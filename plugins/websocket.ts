// WebSockets on the node's only port: @fastify/websocket with our limits, and with a shutdown that no peer can delay.
// It comes after `lifecycle`, which drains the node before the sockets of its peers are closed.
import type { IncomingMessage } from 'node:http';
import { clearTimeout, setTimeout } from 'node:timers';
import websocket from '@fastify/websocket';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import fp from 'fastify-plugin';
import type { WebSocket } from 'ws';
import { PaxmeshError } from '../src/engine/errors.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The largest message that a client may send. This plugin sets it on all routes that upgrade, and on no other. */
    messageBytesMax?: number;
  }
}

const MESSAGE_BYTES_MAX = 16 * 1024;
const GOING_AWAY = 1001;
const CLOSE_GRACE_MS = 500;

const messageBytesMax = new WeakMap<IncomingMessage, number>();

/** Refuses an upgrade on another route, where the library would answer 101 and then close. */
export function checkUpgrade(request: FastifyRequest): PaxmeshError | null {
  if (!request.ws) return null;
  const bytesMax = request.routeOptions.config.messageBytesMax;
  if (bytesMax === undefined) return new PaxmeshError('invalid-request', 'this is not a WebSocket address');
  messageBytesMax.set(request.raw, bytesMax);
  return null;
}

export default fp(
  async (app) => {
    app.addHook('onRoute', (route) => {
      if (route.websocket === true || route.wsHandler !== undefined)
        route.config = { messageBytesMax: MESSAGE_BYTES_MAX, ...route.config };
    });
    await app.register(websocket, {
      options: { perMessageDeflate: false },
      // Named function: the library calls it with the instance as `this`.
      preClose: function closeSockets(this: FastifyInstance, done: () => void) {
        // Stops upgrades first, because a client that reconnects while sockets are closed would delay the shutdown.
        this.websocketServer.close(() => done());
        void closeAll(this.websocketServer.clients);
      },
      errorHandler: (error, socket, request) => {
        request.log.debug({ err: error }, 'websocket failed');
        socket.terminate();
      },
    });
    // Emitted in the turn in which the library reads the limit for this socket.
    app.websocketServer.on('headers', (_headers, request) => {
      app.websocketServer.options.maxPayload = messageBytesMax.get(request) ?? MESSAGE_BYTES_MAX;
    });
  },
  { name: 'websocket', dependencies: ['lifecycle', 'response-headers'] },
);

async function closeAll(clients: ReadonlySet<WebSocket>): Promise<void> {
  const closed = [...clients].map(
    (client) =>
      new Promise<void>((resolve) => {
        if (client.readyState === client.CLOSED) return resolve();
        client.once('close', () => resolve());
        client.close(GOING_AWAY, 'going away');
      }),
  );
  const timer = setTimeout(() => {
    for (const client of clients) client.terminate();
  }, CLOSE_GRACE_MS);
  await Promise.all(closed);
  clearTimeout(timer);
}
