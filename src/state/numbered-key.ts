/** An idempotency key of the form `CLIENT/NUMBER`. Its client counts its requests, so one number releases all keys before it. */
export interface NumberedKey {
  readonly client: string;
  readonly number: number;
}

/** The last client name. Keys of one client tend to arrive together, and a Map finds a reused string faster than a new slice. */
let lastClient = '';

/**
 * Parses a key, or returns null if it has another form, such as `order/007`. If a request has one command per line, their keys
 * are derived from the request's, as in `shop/7 line 3`. Clients can't send a key with a space. Everything from the space on is
 * ignored here, so that these keys are released together with the request's.
 */
export function numberedKey(key: string): NumberedKey | null {
  const slash = key.lastIndexOf('/');
  const space = key.indexOf(' ', slash);
  const end = space < 0 ? key.length : space;
  const digits = end - slash - 1;
  if (slash < 1 || digits === 0 || (digits > 1 && key.charCodeAt(slash + 1) === ZERO)) return null;
  let number = 0;
  for (let index = slash + 1; index < end; index++) {
    const digit = key.charCodeAt(index) - ZERO;
    if (digit < 0 || digit > 9) return null;
    number = number * 10 + digit;
  }
  if (number > Number.MAX_SAFE_INTEGER) return null;
  if (lastClient.length !== slash || !key.startsWith(lastClient)) lastClient = key.slice(0, slash);
  return { client: lastClient, number };
}

const ZERO = 48;
