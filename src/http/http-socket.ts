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
 * Makes the response emit `close` when the client disconnects. node:http doesn't do that for a pipelined request that is still
 * queued behind earlier ones.
 */
export function watchClient({ socket }: IncomingMessage, response: ServerResponse): void {
  if (response.socket !== null) return;
  const left = () => response.emit('close');
  socket.setMaxListeners(0).once('close', left);
  response.once('close', () => socket.off('close', left));
}
