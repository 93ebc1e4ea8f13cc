// Checks the operations of a transaction when they're added, so that the stack of an error shows the line with the mistake. The server
// has the same rules, and test/client/transaction-checks.test.ts compares the two.
import { PaxmeshError } from './errors.js';

const NAME_BYTES_MAX = 1024;
/** Ten years. */
const TTL_MS_MAX = 10 * 365 * 24 * 3_600_000;
const ETAG = /^"[\x21\x23-\x7e]{1,60}"$/;
const encoder = new TextEncoder();

/** Returns the message for an error in one operation of a transaction. `subject` is its key or stream, which might be the mistake. */
export function inOperation(operation: string, subject: unknown, reason: string): string {
  const name = typeof subject === 'string' ? ` ${JSON.stringify(subject.slice(0, NAME_BYTES_MAX))}` : '';
  return `${operation}${name}: ${reason}`;
}

/** Checks the name, and returns what `build` returns. Throws invalid-request with the operation and the name. */
export function checkedOperation(operation: string, kind: 'key' | 'stream', name: string, build: () => object): object {
  try {
    checkKeyText(kind, name);
    return build();
  } catch (error) {
    if (!(error instanceof PaxmeshError)) throw error;
    throw new PaxmeshError(error.code, inOperation(operation, name, error.message));
  }
}

function checkKeyText(kind: string, name: unknown): void {
  if (typeof name !== 'string') throw invalid(`${kind} must be a string, not ${shown(name)}`);
  if (/[\p{Surrogate}\0]/u.test(name)) throw invalid(`${kind} has a lone surrogate or a NUL character`);
  // A character of a string has at most three bytes.
  const fits = name.length * 3 <= NAME_BYTES_MAX || encoder.encode(name).length <= NAME_BYTES_MAX;
  if (name === '' || !fits) throw invalid(`${kind} must have 1 to ${NAME_BYTES_MAX} bytes of UTF-8`);
}

export function checkWhole(what: string, value: unknown): void {
  if (!Number.isSafeInteger(value)) throw invalid(`${what} must be a whole number, not ${shown(value)}`);
}

export function checkExpiry({ ttlMs, keepTtl }: { readonly ttlMs?: unknown; readonly keepTtl?: unknown }): void {
  if (keepTtl != null && typeof keepTtl !== 'boolean') throw invalid('keepTtl must be true or false');
  if (ttlMs === undefined) return;
  if (!Number.isSafeInteger(ttlMs) || (ttlMs as number) < 1 || (ttlMs as number) > TTL_MS_MAX)
    throw invalid(`ttlMs must be an integer from 1 to ${TTL_MS_MAX}, not ${shown(ttlMs)}`);
  if (keepTtl === true) throw invalid('ttlMs and keepTtl cannot be combined');
}

export function checkEtag(etag: unknown): void {
  if (typeof etag !== 'string' || !ETAG.test(etag))
    throw invalid(`etag must be null or an ETag in quotes, not ${shown(etag)}`);
}

/** Shows the difference between 5 and "5", but not the contents of anything larger. */
function shown(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 64));
  return value == null || typeof value === 'number' ? String(value) : `a value of type ${typeof value}`;
}

function invalid(message: string): PaxmeshError {
  return new PaxmeshError('invalid-request', message);
}
