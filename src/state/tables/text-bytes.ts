import { crc32 } from 'node:zlib';

/** A shorter text is within the fixed size that is counted for what it belongs to. */
const LONG = 32;
/** A call of `crc32` takes longer than such a text. */
const SHORT_TEXT = 64;

/** Returns the memory of a text: two bytes per character, unless all of them are in Latin-1. */
export function bytesOfText(text: string | null): number {
  const length = text?.length ?? 0;
  if (text === null || length < LONG) return length;
  return Buffer.byteLength(text) > length && /[^\0-\xff]/.test(text) ? 2 * length : length;
}

/** Returns a checksum that continues `start`. */
export function sumOfText(text: string, start: number): number {
  return text.length > SHORT_TEXT ? Math.imul(start, 31) + crc32(text) : sumOfCharacters(text, start);
}

/** The same, but the checksum of two texts together continues that of the first one. */
export function sumOfCharacters(text: string, start: number): number {
  let sum = start;
  for (let index = 0; index < text.length; index++) sum = Math.imul(sum ^ text.charCodeAt(index), 0x01000193);
  return sum;
}

/**
 * Must be called for each checksum before several are added up. Otherwise, the sum could stay the same if two rows exchange
 * their values.
 */
export function spread(sum: number): number {
  const half = Math.imul(sum ^ (sum >>> 16), 0x85ebca6b);
  const whole = Math.imul(half ^ (half >>> 13), 0xc2b2ae35);
  return whole ^ (whole >>> 16);
}
