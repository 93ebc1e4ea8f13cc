// The rules for the metadata of an event. The server applies the same function, so a client's check can't differ from it.
import { PaxmeshError } from './errors.js';

/** Strings beside a value of a stream, such as its type, a correlation id or a trace. */
export type Metadata = Readonly<Record<string, string>>;

export interface MetadataOption {
  /** At most 16 names with string values, 2 KB of UTF-8 in all. Undefined values count as absent. */
  readonly metadata?: Readonly<Record<string, string | undefined>> | undefined;
}

export const METADATA_NAMES_MAX = 16;
/** Total size of the names and values, in UTF-8. */
export const METADATA_BYTES_MAX = 2048;

const encoder = new TextEncoder();

/** Returns a copy, or undefined if it has no names. Throws the error that `refuse` makes of a message. */
export function checkMetadata(given: unknown, refuse: (message: string) => Error = invalid): Metadata | undefined {
  if (given === undefined) return undefined;
  if (Object.prototype.toString.call(given) !== '[object Object]')
    throw refuse('metadata must be an object with string values');
  const entries = Object.entries(given as object).filter(([, value]) => value !== undefined);
  if (entries.length > METADATA_NAMES_MAX)
    throw refuse(`metadata can have at most ${METADATA_NAMES_MAX} names, not ${entries.length}`);
  let bytes = 0;
  for (const [name, value] of entries) {
    // A reader that copies `__proto__` by assignment would lose it, and some JSON parsers refuse the whole answer.
    if (name === '' || name === '__proto__') throw refuse(`metadata can't have the name "${name}"`);
    if (typeof value !== 'string' || /\p{Surrogate}/u.test(`${name} ${value}`)) {
      const fault = typeof value === 'string' ? 'has a lone surrogate' : 'must be a string';
      throw refuse(`metadata ${JSON.stringify(name.slice(0, 64))} ${fault}`);
    }
    bytes += encoder.encode(name + value).length;
  }
  if (bytes > METADATA_BYTES_MAX)
    throw refuse(`metadata can have at most ${METADATA_BYTES_MAX} bytes of names and values, not ${bytes}`);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

function invalid(message: string): PaxmeshError {
  return new PaxmeshError('invalid-request', message);
}
