import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** node:http stores the response in progress at its socket. */
export interface HttpSocket extends Socket {
  readonly _httpMessage?: { readonly req: IncomingMessage; readonly headersSent: boolean } | null;
}

/** Returns whether an earlier request is not answered yet. Then no other protocol can take over the connection. */
export function isAnswering(socket: HttpSocket): boolean {
  return socket._httpMessage != null;
}

/**
 * Takes the connection away from the HTTP parser, and drops everything that the client sends from now on.
 *
 * Ending a socket only ends the direction to the client, so node:http would go on to parse requests and run them. Its parser gets
 * the bytes from a `data` listener, or directly from the socket's handle until another `data` listener is added. Replacing the
 * listeners ends both. Destroying the socket would do so too, but a client that is still sending would lose the response.
 */
export function dropInput(socket: Socket): void {
  socket.removeAllListeners('data');
  socket.on('data', () => undefined).resume();
}

/**
 * Calls `listener` when the response has been sent or its client has disconnected, or immediately if that has already happened.
 *
 * Routes and hooks must use this instead of listening for `close`. The client can leave during any earlier wait, including one in
 * a hook of an embedding app. The event would then never come, and whatever the request holds would never be freed.
 */
export function whenClosed(response: ServerResponse, listener: () => void): void {
  if (response.destroyed) listener();
  else response.once('close', listener);
}

/**
 * Closes the response when the client disconnects. node:http doesn't do that for a pipelined request that is still queued behind
 * earlier ones, nor for a response that gets its socket after that has closed.
 */
export function watchClient({ socket }: IncomingMessage, response: ServerResponse): void {
  if (response.destroyed || (response.socket !== null && !socket.destroyed)) return;
  const left = () => void response.destroy().emit('close');
  response.once('close', () => socket.off('close', left));
  if (socket.destroyed) left();
  else socket.setMaxListeners(0).once('close', left);
}
