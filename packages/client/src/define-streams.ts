// Gives the streams with one prefix a type, which the compiler then checks wherever they are written or read. At run time, a typed name is
// an ordinary string.
import type { JsonNumber } from './json-text.js';
import type { NotJson } from './json-types.js';
import { checkName } from './options.js';

/**
 * The name of a stream, or a prefix, whose values have this type. Any string is assignable to it, and then nothing is checked. The property
 * only exists for the compiler. Its name is a string, so that all copies of this package agree on it.
 */
export type StreamName<Value> = string & { readonly '~value'?: (value: Value) => Value };

export interface Streams<Value> {
  /** For `streamPrefix` of `consume` and `follow`. */
  readonly prefix: StreamName<Value>;
  /** Returns the name of one stream: the prefix, followed by `id`. */
  name(id: string | number): StreamName<Value>;
}

type Problems<Value> = NotJson<Exclude<Value, Uint8Array>, 'value', bigint | JsonNumber>;

/**
 * Declares the type of all streams whose names begin with `prefix`: `const orders = defineStreams<OrderEvent>('order/')`. Nothing is checked at
 * run time, so other programs can still append anything.
 */
export function defineStreams<Value>(
  prefix: [Problems<Value>] extends [never] ? string : `${Problems<Value>} must be JSON`,
): Streams<Value> {
  checkName(prefix);
  return { prefix, name: (id) => `${prefix}${checkedId(id)}` };
}

/** Without this check, JavaScript callers would write to `order/undefined`. */
function checkedId(id: string | number): string | number {
  if (typeof id !== 'number') checkName(id);
  return id;
}
