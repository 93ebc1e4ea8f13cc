// HMAC-SHA-256 (RFC 2104), cut to 16 bytes. `createHmac` sets up the algorithm and the key for each message, which takes
// longer than hashing a small frame, so those are hashed directly with key blocks that are prepared once.
import { createHmac, hash, type KeyObject } from 'node:crypto';

export const MAC_BYTES = 16;
const BLOCK_BYTES = 64;
const DIGEST_BYTES = 32;
const SMALL_BYTES = 2048;

export class Mac {
  readonly #key: KeyObject;
  /** Each has its key block, followed by space for what it hashes. */
  readonly #inner = Buffer.alloc(BLOCK_BYTES + SMALL_BYTES, 0x36);
  readonly #outer = Buffer.alloc(BLOCK_BYTES + DIGEST_BYTES, 0x5c);

  constructor(key: KeyObject) {
    const bytes = key.export();
    if (bytes.length > BLOCK_BYTES) throw new RangeError(`the key of a MAC can have at most ${BLOCK_BYTES} bytes`);
    this.#key = key;
    this.#inner.set(bytes.map((byte) => byte ^ 0x36));
    this.#outer.set(bytes.map((byte) => byte ^ 0x5c));
  }

  /** Returns the bytes as Latin-1 text, which is much cheaper to create than a Buffer. */
  of(message: Uint8Array): string {
    if (message.length > SMALL_BYTES) {
      return createHmac('sha256', this.#key).update(message).digest('binary').slice(0, MAC_BYTES);
    }
    this.#inner.set(message, BLOCK_BYTES);
    const inner = hash('sha256', this.#inner.subarray(0, BLOCK_BYTES + message.length), 'binary');
    this.#outer.write(inner, BLOCK_BYTES, 'latin1');
    return hash('sha256', this.#outer, 'binary').slice(0, MAC_BYTES);
  }

  /** Returns whether `bytes` ends with the MAC of the rest. The time doesn't depend on where they differ. */
  ends(bytes: Uint8Array): boolean {
    const at = bytes.length - MAC_BYTES;
    const expected = this.of(bytes.subarray(0, at));
    let difference = 0;
    for (let place = 0; place < MAC_BYTES; place++) difference |= expected.charCodeAt(place) ^ (bytes[at + place] ?? 0);
    return difference === 0;
  }
}
