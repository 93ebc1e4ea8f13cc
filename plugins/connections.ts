// Limits client connections, so that they cannot use up the memory, the files that the store needs, or the connections
// of peers. At the limit, a new connection replaces the one that has been idle longest. If all are busy, new requests
// are refused. A single token can only keep half of them busy, so that the others can still connect.
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import fp from 'fastify-plugin';
import { PaxmeshError } from '../src/engine/errors.js';
import type { AccessSettings } from '../src/http/access.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Always accepted: health checks, and peers, which have their own limits. */
    isEssential?: boolean;
  }
  interface FastifyInstance {
    connections: Connections;
  }
}

/** Extra connections, which might turn out to be peers or health checks. */
const RESERVE = 64;
/** Requests that can wait on one connection. Each uses memory, and all but the first can only wait. */
const PIPELINED_MAX = 100;

export class Connections {
  readonly max: number;
  /** Streams that share a WebSocket. Each needs as much memory as a connection. */
  #streams = 0;
  readonly #clients = new Set<Socket>();
  /** How many requests each connection has. */
  readonly #requests = new WeakMap<Socket, number>();
  /** The token that keeps each busy connection or stream. */
  readonly #holders = new Map<object, string>();
  /** How many of them each token keeps busy. */
  readonly #held = new Map<string, number>();
  /** Idle clients, with the most recently used one at the end. */
  readonly #idle = new Set<Socket>();

  constructor(max: number) {
    this.max = max;
  }

  get count(): number {
    return this.#clients.size;
  }

  opened(socket: Socket): void {
    this.#clients.add(socket);
    this.#idle.add(socket);
    socket.once('close', () => this.release(socket));
    if (this.#clients.size > this.max + RESERVE) this.#closeIdle();
  }

  /** Returns why there are too many clients for this request, or null. `token`: the name of the caller's token. */
  startRequest(socket: Socket, token: string | undefined): string | null {
    this.#idle.delete(socket);
    // In an app, another server has accepted the connection. An aborted request only ends when that closes.
    if (!this.#requests.has(socket) && !this.#clients.has(socket)) socket.once('close', () => this.release(socket));
    const requests = (this.#requests.get(socket) ?? 0) + 1;
    this.#requests.set(socket, requests);
    if (requests > PIPELINED_MAX) socket.destroy();
    while (this.#clients.size > this.max && this.#idle.size > 0) this.#closeIdle();
    if (this.#clients.size > this.max) return `all ${this.max} connections of this node are busy`;
    if (this.#hold(socket, token)) return null;
    return `the token ${token} already keeps ${this.#maxPerToken} of the ${this.max} connections of this node busy`;
  }

  /** Returns false if there are too many. */
  startStream(stream: object, token: string | undefined): boolean {
    if (this.#streams >= this.max || !this.#hold(stream, token)) return false;
    this.#streams += 1;
    return true;
  }

  endStream(stream: object): void {
    this.#streams -= 1;
    this.#free(stream);
  }

  endRequest(socket: Socket): void {
    const requests = this.#requests.get(socket);
    // A request that was refused early has never started. It must add no entry, or `startRequest` wouldn't listen for `close`.
    if (requests !== undefined) this.#requests.set(socket, Math.max(0, requests - 1));
    this.#free(socket);
    if (this.#clients.has(socket)) this.#idle.add(socket);
  }

  closeAll(): void {
    for (const socket of this.#clients) socket.destroy();
  }

  /** The connection is closed, or belongs to a peer. */
  release(socket: Socket): void {
    this.#clients.delete(socket);
    this.#idle.delete(socket);
    this.#free(socket);
  }

  get #maxPerToken(): number {
    return Math.ceil(this.max / 2);
  }

  /** Returns false if the token has too many already. */
  #hold(client: object, token: string | undefined): boolean {
    if (token === undefined || this.#holders.get(client) === token) return true;
    this.#free(client);
    const held = this.#held.get(token) ?? 0;
    if (held >= this.#maxPerToken) return false;
    this.#holders.set(client, token);
    this.#held.set(token, held + 1);
    return true;
  }

  #free(client: object): void {
    const token = this.#holders.get(client);
    if (token === undefined) return;
    this.#holders.delete(client);
    this.#held.set(token, (this.#held.get(token) ?? 0) - 1);
  }

  #closeIdle(): void {
    const [oldest] = this.#idle;
    if (oldest === undefined) return;
    this.release(oldest);
    oldest.destroy();
  }
}

export function connectionCheck({ connections }: FastifyInstance): (request: FastifyRequest) => PaxmeshError | null {
  return (request) => {
    const { socket } = request.raw;
    // Not counted, because nothing would release their slots. An injected request has no connection, and its stream is counted by `startStream`.
    if (!(socket instanceof Duplex) || socket.destroyed) return null;
    const isEssential = request.routeOptions.config?.isEssential === true;
    if (isEssential && request.ws) {
      connections.release(socket);
      return null;
    }
    const refusal = connections.startRequest(socket, request.tokenName);
    return refusal === null || isEssential ? null : new PaxmeshError('overloaded', refusal);
  };
}

export default fp<{ readonly config: Pick<AccessSettings, 'connectionsMax'> }>(
  async (app, { config }) => {
    const connectionsMax = Math.min(config.connectionsMax, app.node.memory.connectionsMax);
    const connections = new Connections(connectionsMax);
    app.decorate('connections', connections);
    app.metrics.gauge('paxmesh_client_connections', 'Open client connections', () => connections.count);
    const server = app.server as Server;
    const isSecure = 'setSecureContext' in server;
    server.on(isSecure ? 'secureConnection' : 'connection', (socket: Socket) => {
      // The client might have been waiting throughout the process's pause, so its request could be outdated.
      if (app.node.isResuming) socket.destroy();
      else connections.opened(socket);
    });
    app.node.onResumed(() => connections.closeAll());
    // Does not include connections in their TLS handshake.
    if (isSecure) server.maxConnections = connectionsMax + 4 * RESERVE;
    app.addHook('onResponse', ({ raw }, _reply, done) => {
      // A client that was refused early may still be sending.
      if (raw.complete === false) raw.once('close', () => connections.endRequest(raw.socket));
      else connections.endRequest(raw.socket);
      done();
    });
  },
  { name: 'connections', dependencies: ['metrics'] },
);
