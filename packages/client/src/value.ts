// Converts values between programs and the server: bytes stay bytes, a string is text, and everything else is JSON.
import { PaxmeshError } from './errors.js';

const text = new TextDecoder('utf-8', { ignoreBOM: true });

export type Encoding = 'json' | 'utf8' | 'base64';

export interface EncodedValue {
  readonly encoding: Encoding;
  readonly value: unknown;
}

/**
 * Converts a value to fields of a JSON body. The default encoding is JSON. Throws invalid-request for values that JSON
 * would change.
 */
export function encode(value: unknown): Pick<EncodedValue, 'value'> & Partial<EncodedValue> {
  if (value instanceof Uint8Array) return { encoding: 'base64', value: toBase64(value) };
  if (typeof value === 'string') return { encoding: 'utf8', value };
  checkJson(value);
  return { value };
}

/** Maximum nesting that the server accepts. A cycle exceeds it, too. */
const DEPTH_MAX = 500;

/**
 * Throws invalid-request with the name of the type for a value that JSON would change. For example, it writes a Map as
 * {} and NaN as null. Undefined properties of an object count as absent.
 */
export function checkJson(value: unknown, depth = 0): void {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value)) return;
  if (typeof value !== 'object')
    throw notJson(typeof value === 'number' ? String(value) : `a value of type ${typeof value}`);
  if (depth === DEPTH_MAX)
    throw new PaxmeshError('invalid-request', `the value is nested deeper than ${DEPTH_MAX} levels`);
  if (Array.isArray(value)) {
    for (const item of value) checkJson(item, depth + 1);
    return;
  }
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type !== 'Object') throw notJson(`a value of type ${type}`);
  for (const property of Object.values(value)) if (property !== undefined) checkJson(property, depth + 1);
}

function notJson(what: string): PaxmeshError {
  return new PaxmeshError('invalid-request', `${what} cannot be sent: pass a Uint8Array, a string, or JSON`);
}

export function decode({ encoding, value }: EncodedValue): unknown {
  return encoding === 'base64' ? fromBase64(value as string) : value;
}

/** Returns the value in a response body. */
export function valueIn(contentType: string | null, bytes: Uint8Array): unknown {
  const type = (contentType ?? '').split(';', 1)[0]?.trim().toLowerCase() ?? '';
  if (type === 'application/json' || type.endsWith('+json')) return JSON.parse(text.decode(bytes));
  return type.startsWith('text/') ? text.decode(bytes) : bytes;
}

function fromBase64(base64: string): Uint8Array {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index++) bytes[index] = binary.charCodeAt(index);
  return bytes;
}

const PIECE_BYTES = 8192;

function toBase64(bytes: Uint8Array): string {
  let binary = '';
  for (let start = 0; start < bytes.length; start += PIECE_BYTES) {
    // Spreading the bytes would take ten times as long.
    binary += String.fromCharCode.apply(null, bytes.subarray(start, start + PIECE_BYTES) as unknown as number[]);
  }
  return btoa(binary);
}
