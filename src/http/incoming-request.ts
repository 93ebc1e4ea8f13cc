// Ignores requests for protocols other than WebSocket, such as the h2c that some clients offer, which HTTP allows. Without this,
// node:http would pass them to the WebSocket server. The same goes for requests behind others that are not answered yet.
import { IncomingMessage } from 'node:http';
import { isAnswering } from './http-socket.js';

export class IncomingRequest extends IncomingMessage {
  // node:http sets this in its constructor, before the fields of this class exist.
  set upgrade(asked: boolean | null) {
    if (asked !== true) return;
    Object.defineProperty(this, 'upgradeAsked', { value: true, configurable: true });
  }

  get upgrade(): boolean {
    const { upgradeAsked } = this as { readonly upgradeAsked?: true };
    return upgradeAsked === true && this.headers.upgrade?.toLowerCase() === 'websocket' && !isAnswering(this.socket);
  }
}
