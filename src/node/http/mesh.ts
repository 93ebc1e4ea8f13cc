// The WebSocket at /mesh, where peers connect. It needs no token, because the handshake proves the cluster secret. Where the
// server asks for client certificates, a peer must have presented a valid one as well. A request that was passed on is refused,
// because its connection has the certificate of the process that passed it on.
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import fp from 'fastify-plugin';
import type { WebSocket } from 'ws';
import { PaxmeshError } from '../../engine/errors.js';
import { wasPassedOn } from '../../http/passed-on.js';

export interface PeerSockets {
  /** The largest message that a peer may send. */
  readonly frameBytesMax: number;
  accept(socket: WebSocket, request: IncomingMessage): void;
  /** Closes the socket without reading from it. */
  refuse(socket: WebSocket, why: { readonly code: number; readonly reason: string }): void;
  close(): Promise<void>;
}

export interface MeshPluginOptions {
  readonly mesh: PeerSockets;
  /** Peers must know a secret. */
  readonly hasSecret: boolean;
}

const CLOSE_REFUSED = 4401;
const NO_CERTIFICATE = 'a certificate of the cluster is required';

export default fp<MeshPluginOptions>(
  async (app, { mesh, hasSecret }) => {
    app.route({
      method: 'GET',
      url: '/mesh',
      exposeHeadRoute: false,
      config: { role: 'open', isEssential: true, anyHost: hasSecret, messageBytesMax: mesh.frameBytesMax },
      schema: { hide: true },
      onRequest: async ({ ws, raw }) => {
        if (ws && wasPassedOn(raw)) throw new PaxmeshError('forbidden', 'peers must connect to a node directly');
      },
      // A node that was given seeds reads the Paxmesh-Node header of this answer.
      handler: () => {
        throw new PaxmeshError('not-found', 'peers open this address as a WebSocket; nothing else is served here');
      },
      wsHandler: (socket, { raw, log }) => {
        if (presentedCertificate(raw.socket)) return mesh.accept(socket, raw);
        log.warn({ remote: raw.socket.remoteAddress }, `refused a peer: ${NO_CERTIFICATE}`);
        mesh.refuse(socket, { code: CLOSE_REFUSED, reason: NO_CERTIFICATE });
      },
    });
    app.addHook('preClose', () => mesh.close());
  },
  { name: 'mesh', dependencies: ['websocket'] },
);

/**
 * Returns whether the peer presented a valid client certificate, or the server doesn't ask for one. `authorized` alone isn't
 * enough, because a resumed TLS session counts as authorized even if it never had a certificate.
 */
export function presentedCertificate(socket: Socket): boolean {
  if (!(socket instanceof TLSSocket)) return true;
  if (!socket.authorized) return !socket.authorizationError;
  return Object.keys(socket.getPeerCertificate()).length > 0;
}
