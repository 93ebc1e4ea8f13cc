import { PaxmeshError } from './errors.js';

export const CALL_OPTIONS = { timeoutMs: true, signal: true } as const;
export const READ_OPTIONS = { read: true, ...CALL_OPTIONS } as const;
export const WRITE_OPTIONS = { idempotencyKey: true, ...CALL_OPTIONS } as const;

/**
 * Throws invalid-request for a misspelled option, which would otherwise be ignored. The compiler only finds it in
 * TypeScript.
 */
export function checkOptions<Options extends object>(
  options: Options,
  known: Readonly<Record<keyof Options, true>>,
): void {
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(known, name));
  if (unknown === undefined) return;
  throw new PaxmeshError('invalid-request', `unknown option ${unknown}; known are ${Object.keys(known).join(', ')}`);
}

/** Throws invalid-request for a number that is out of range or NaN. */
export function checkNumber(name: string, value: number, min: number, max = Number.POSITIVE_INFINITY): void {
  if (typeof value === 'number' && value >= min && value <= max) return;
  const range = max === Number.POSITIVE_INFINITY ? `at least ${min}` : `from ${min} to ${max}`;
  throw new PaxmeshError('invalid-request', `${name} must be a number, ${range}, not ${value}`);
}

/** Throws invalid-request if this is not a function, before the call has any effect. */
export function checkFunction(name: string, value: unknown): void {
  if (typeof value === 'function') return;
  throw new PaxmeshError('invalid-request', `${name} must be a function, not ${typeof value}`);
}

/** Encodes a name for a URL. Throws invalid-request for an unpaired surrogate, which a URL cannot contain. */
export function encodeName(name: string | number | boolean): string {
  try {
    return encodeURIComponent(name);
  } catch {
    throw new PaxmeshError(
      'invalid-request',
      `a name contains half a character (a lone surrogate): ${JSON.stringify(name)}`,
    );
  }
}

export function checkName(name: unknown): void {
  if (typeof name === 'string' && name !== '') return;
  throw new PaxmeshError('invalid-request', `the name must be text, not ${name === '' ? 'empty' : typeof name}`);
}

/** Throws invalid-request for a token that no node can have. It's never altered. Headers can only contain visible ASCII. */
export function checkToken(token: string | undefined): string | undefined {
  const text = token ?? '';
  if (/^[\x21-\x7e]*$/.test(text) && !/^(["']).*\1$/.test(text)) return token;
  const found = /^["']/.test(text)
    ? 'has quotes around it'
    : /\s/.test(text)
      ? 'contains a space or a line end'
      : 'contains a character that is not visible ASCII, such as a long dash';
  throw new PaxmeshError('invalid-request', `the token ${found}; correct it where you have saved it`);
}

/** Removes the password from an invalid URL, for error messages. */
export function withoutPassword(address: string): string {
  return address.replace(/^.*@/s, '…@');
}
