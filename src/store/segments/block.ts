// A block of a checkpoint as bytes: its length, a checksum over its location and content, and the content. A block that ends up
// in the wrong location fails the checksum.
import { crc32 } from 'node:zlib';
import type { GroupId } from '../../core/ids.js';
import { BLOCK_BYTES, CHECKPOINT_NAME } from '../../engine/log-store.js';

const HEADER_BYTES = 8;
/** Bytes of an encoded block, at most. */
export const ENCODED_BYTES_MAX: number = HEADER_BYTES + BLOCK_BYTES;

export interface BlockLocation {
  readonly group: GroupId;
  /** The checkpoint. */
  readonly name: string;
  readonly index: number;
}

export function encodeBlock(location: BlockLocation, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + content.length);
  bytes.writeUInt32BE(content.length);
  bytes.writeUInt32BE(sumOf(location, content), 4);
  bytes.set(content, HEADER_BYTES);
  return bytes;
}

/** Returns a view of `bytes`, which may be longer, or null when they are not the block that was written to this location. */
export function decodeBlock(location: BlockLocation, bytes: Buffer): Buffer | null {
  if (bytes.length < HEADER_BYTES) return null;
  const content = bytes.subarray(HEADER_BYTES, HEADER_BYTES + bytes.readUInt32BE());
  return bytes.readUInt32BE() === content.length && bytes.readUInt32BE(4) === sumOf(location, content) ? content : null;
}

function sumOf({ group, name, index }: BlockLocation, content: Uint8Array): number {
  return crc32(content, crc32(`${group}\0${name}\0${index}`));
}

/** Names become a part of paths, so only those that the engine makes are allowed. */
export function mustBeName(name: string): void {
  if (!CHECKPOINT_NAME.test(name)) throw new RangeError('this is not the name of a checkpoint');
}

export function mustBeBlock(name: string, index: number, bytes: Uint8Array): void {
  mustBeName(name);
  if (!Number.isSafeInteger(index) || index < 0) throw new RangeError(`${index} is not the index of a block`);
  if (bytes.byteLength > BLOCK_BYTES) throw new RangeError(`a block of ${bytes.byteLength} bytes is too large`);
}
