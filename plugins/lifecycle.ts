// The order of a shutdown: not ready, drain the engine, end feeds and long polls, close sockets, close connections.
import { Socket } from 'node:net';
import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers';
import { setTimeout as pause } from 'node:timers/promises';
import type { FastifyReply } from 'fastify';
import fp from 'fastify-plugin';
import { LastCopy, PaxmeshError } from '../src/engine/errors.js';
import { watchClient, whenClosed } from '../src/http/http-socket.js';
import { CONNECTION_GRACE_MS, DRAIN_MS_MAX, HANDOVER_MS_MAX } from '../src/http/limits.js';

declare module 'fastify' {
  interface FastifyInstance {
    lifecycle: Lifecycle;
  }
}

/** Time for busy clients to receive `draining` and `Connection: close` before idle connections are closed. */
const LINGER_MS = 150;
const IDLE_CHECK_MS = 50;
/** A node of a pool has already waited for its turn, and its vote and its values stay in Redis for the next process. */
const POOL_HANDOVER_MS = 1000;

class Lifecycle {
  readonly #waiting = new Set<() => void>();
  #woken = false;

  /** Calls `wake` once, when waits must end. The returned function cancels this. */
  onClosing(wake: () => void): () => boolean {
    this.#waiting.add(wake);
    if (this.#woken) queueMicrotask(() => this.#waiting.delete(wake) && wake());
    return () => this.#waiting.delete(wake);
  }

  /** Throws draining if the node shuts down during the call. `signal` also fires when the client has disconnected. */
  async whileConnected<T>(reply: FastifyReply, wait: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const controller = new AbortController();
    const left = (): void => controller.abort();
    whenClosed(reply.raw, left);
    let forget: () => boolean = () => false;
    const closing = new Promise<never>((_resolve, reject) => {
      forget = this.onClosing(() => {
        reject(new PaxmeshError('draining', 'this node is shutting down; ask another one'));
        controller.abort();
      });
    });
    try {
      return await Promise.race([wait(controller.signal), closing]);
    } finally {
      forget();
      reply.raw.off('close', left);
    }
  }

  wakeAll(): void {
    this.#woken = true;
    for (const wake of this.#waiting) wake();
    this.#waiting.clear();
  }
}

export default fp(
  async (app) => {
    const lifecycle = new Lifecycle();
    app.decorate('lifecycle', lifecycle);
    /** Requests inside this process need no connection, and the server of an embedding app has closed its own. */
    let hasClients = false;
    app.addHook('onRequest', (request, reply, done) => {
      hasClients ||= app.server.listening && request.raw.socket instanceof Socket;
      watchClient(request.raw, reply.raw);
      done();
    });
    let idle: NodeJS.Timeout | undefined;
    let late: NodeJS.Timeout | undefined;
    let lastCopy: string | null = null;
    app.addHook('preClose', async () => {
      const handoverMs = app.pool === undefined ? HANDOVER_MS_MAX : POOL_HANDOVER_MS;
      const hasLeft = await app.node.leave(handoverMs);
      await app.node.drain(DRAIN_MS_MAX, hasLeft ? handoverMs : 0);
      if (app.pool === undefined) lastCopy = app.node.checkLastCopy();
      if (lastCopy !== null) app.log.error({ note: 'last-copy', detail: lastCopy }, 'last-copy');
      lifecycle.wakeAll();
      if (hasClients) await pause(LINGER_MS);
      // The server closes idle connections only once. Others become idle later.
      idle = setInterval(() => app.server.closeIdleConnections(), IDLE_CHECK_MS);
      late = setTimeout(() => app.server.closeAllConnections(), CONNECTION_GRACE_MS);
    });
    app.addHook('onClose', async () => {
      clearInterval(idle);
      clearTimeout(late);
      // Fastify still runs the remaining hooks.
      if (lastCopy !== null) throw new LastCopy(lastCopy);
    });
  },
  { name: 'lifecycle' },
);
