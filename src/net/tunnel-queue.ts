// Queues the messages of tunnels, which carry calls between nodes and can be large. Only one frame of them is in the socket at a
// time, so a vote never waits behind the whole queue. The queue needs no limit, because each tunnel limits what it has in flight.

import type { TunnelMessage } from '../engine/messages.js';
import type { FrameEncoder } from './codec/frame.js';
import { FRAME_BYTES } from './limits.js';

const NO_GROUP = '';

export class TunnelQueue {
  readonly #waiting: TunnelMessage[] = [];
  #isSending = false;

  add(message: TunnelMessage): void {
    this.#waiting.push(message);
  }

  /** Moves messages into a frame, and returns whether there were any. Call `sent` when that has left the socket. */
  fill(frame: FrameEncoder, frameBytesMax: number): boolean {
    if (this.#isSending || this.#waiting.length === 0) return false;
    let count = 0;
    for (const message of this.#waiting) {
      // A larger message gets a frame of its own.
      if (!frame.add(NO_GROUP, message, frame.count === 0 ? frameBytesMax : FRAME_BYTES)) break;
      count++;
    }
    this.#waiting.splice(0, count);
    this.#isSending = count > 0;
    return this.#isSending;
  }

  /** Returns whether more messages are waiting. */
  sent(): boolean {
    this.#isSending = false;
    return this.#waiting.length > 0;
  }
}
