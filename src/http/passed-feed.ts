// A WebSocket that is passed on to another process or node. The client only gets whole frames, so that a close frame can follow at any time.
import type { Duplex } from 'node:stream';
import { CONNECTION_GRACE_MS } from './limits.js';

export const GOING_AWAY = 1001;
export const TRY_LATER = 1013;
/** First byte of a close frame. */
const CLOSE = 0x88;
const HEADER_BYTES_MAX = 10;

export class PassedFeed {
  readonly #node: Duplex;
  readonly #client: Duplex;
  /** The beginning of the next frame. */
  #pieces: Buffer[] = [];
  #bytes = 0;
  #hasCloseFrame = false;

  constructor(node: Duplex, client: Duplex) {
    this.#node = node;
    this.#client = client;
    node.on('data', (piece: Buffer) => this.#received(piece));
    node.on('error', () => node.destroy());
    node.once('close', () => this.close(TRY_LATER, 'the process with the node is gone; connect again'));
    client.on('drain', () => node.resume());
    client.once('close', () => node.destroy());
    client.pipe(node);
    if (client.destroyed) node.destroy();
  }

  /** `reason`: at most 123 bytes. The node's own reason wins. */
  close(code: number, reason: string): void {
    const client = this.#client;
    this.#node.destroy();
    if (client.writableEnded || client.destroyed) return;
    const text = Buffer.from(reason);
    if (!this.#hasCloseFrame) client.write(Buffer.from([CLOSE, 2 + text.length, code >> 8, code & 0xff, ...text]));
    // Unread input would make the system reset the connection, and drop the close frame.
    client.unpipe(this.#node).end().resume();
    setTimeout(() => client.destroy(), CONNECTION_GRACE_MS).unref();
  }

  #received(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
    if (this.#client.writableEnded) return;
    if (this.#bytes < frameBytes(Buffer.concat(this.#pieces, Math.min(this.#bytes, HEADER_BYTES_MAX)))) return;
    const bytes = Buffer.concat(this.#pieces);
    let rest = bytes;
    for (let size = frameBytes(rest); size <= rest.length; size = frameBytes(rest)) {
      this.#hasCloseFrame ||= rest[0] === CLOSE;
      rest = rest.subarray(size);
    }
    [this.#pieces, this.#bytes] = [[rest], rest.length];
    if (!this.#client.write(bytes.subarray(0, bytes.length - rest.length))) this.#node.pause();
  }
}

/** Returns the size of the frame that begins here, or infinity if its header is incomplete. Frames of a server have no mask. */
function frameBytes(bytes: Buffer): number {
  const length = bytes[1] ?? 0;
  const headerBytes = length < 126 ? 2 : length === 126 ? 4 : HEADER_BYTES_MAX;
  if (bytes.length < headerBytes) return Number.POSITIVE_INFINITY;
  return headerBytes + (length < 126 ? length : length === 126 ? bytes.readUInt16BE(2) : bytes.readUIntBE(4, 6));
}
