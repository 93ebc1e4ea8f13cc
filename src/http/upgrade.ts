// Requests for another protocol, such as WebSockets. node:http passes on their connection without a response.
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

export interface Upgrade {
  readonly socket: Duplex;
  readonly head: Buffer;
}

/** Returns a response, so that the request can be handled like any other. The connection closes after it. */
export function responseFor(request: IncomingMessage, upgrade: Upgrade): ServerResponse {
  const socket = upgrade.socket as Socket;
  const response = new ServerResponse(request);
  response.shouldKeepAlive = false;
  response.assignSocket(socket);
  // Nothing reads from the connection, so it would stay open if this only ended it.
  response.once('finish', () => socket.destroySoon());
  return response;
}

export function refuseUpgrade(socket: Duplex, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () => socket.destroy());
}
