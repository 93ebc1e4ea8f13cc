import { crc32 } from 'node:zlib';

/**
 * Shorter strings count as one byte per character without a check. The fixed size that is counted for their row covers the error.
 */
const LONG = 32;
/** Up to this length, a loop in JavaScript is faster than the call of `crc32`. */
const SHORT_TEXT = 64;

/** Returns the memory of a string in bytes. V8 uses two per character, unless all of them are in Latin-1. */
export function bytesOfText(text: string | null): number {
  const length = text?.length ?? 0;
  if (text === null || length < LONG) return length;
  return Buffer.byteLength(text) > length && /[^\0-\xff]/.test(text) ? 2 * length : length;
}

/** Returns a checksum of the text, seeded with `start`. */
export function sumOfText(text: string, start: number): number {
  return text.length > SHORT_TEXT ? Math.imul(start, 31) + crc32(text) : sumOfCharacters(text, start);
}

/**
 * Returns an FNV-1a hash, seeded with `start`. Unlike with `sumOfText`, hashing a text in pieces gives the same result as hashing
 * it whole.
 */
export function sumOfCharacters(text: string, start: number): number {
  let sum = start;
  for (let index = 0; index < text.length; index++) sum = Math.imul(sum ^ text.charCodeAt(index), 0x01000193);
  return sum;
}

/**
 * Mixes the bits of a checksum (the finalizer of MurmurHash3). Must be applied to each checksum before several are added up, or
 * the sum could stay the same when two rows swap their values.
 */
export function mix(sum: number): number {
  const half = Math.imul(sum ^ (sum >>> 16), 0x85ebca6b);
  const whole = Math.imul(half ^ (half >>> 13), 0xc2b2ae35);
  return whole ^ (whole >>> 16);
}

/** Estimates the length of a value as JSON. */
export function jsonLengthOf(value: unknown): number {
  if (typeof value === 'string') return 2 + value.length;
  if (typeof value !== 'object' || value === null) return 6;
  let length = 2;
  if (Array.isArray(value)) for (const item of value) length += jsonLengthOf(item);
  else
    for (const name in value) length += name.length + jsonLengthOf((value as Readonly<Record<string, unknown>>)[name]);
  return length;
}
