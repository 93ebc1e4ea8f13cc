import { crc32 } from 'node:zlib';
import type { ChecksumFunction } from '../../../core/checksum.js';

const head = Buffer.alloc(8);

/** CRC32 of the previous checksum, the instance, and the id and bytes of its value. */
export const checksumOf: ChecksumFunction = (previous, instance, value) => {
  head.writeUInt32BE(Math.floor(instance / 2 ** 32), 0);
  head.writeUInt32BE(instance % 2 ** 32, 4);
  return crc32(value.bytes, crc32(value.id, crc32(head, previous)));
};

/** Formats a checksum for the API, as 8 hex digits. */
export function formatChecksum(checksum: number): string {
  return checksum.toString(16).padStart(8, '0');
}
