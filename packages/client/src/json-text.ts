// JSON that is written as it is.
import { PaxmeshError } from './errors.js';

/** Shared by all copies of this package, because an app can read a value with one and write it with another. */
const BRAND: unique symbol = Symbol.for('paxmesh.json-text') as never;
const NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

export class JsonText {
  readonly text: string;

  /** The text must be well-formed. */
  constructor(text: string) {
    this.text = text;
  }

  get [BRAND](): 'text' | 'number' {
    return 'text';
  }
}

export function isJsonText(value: object): value is JsonText {
  return BRAND in value;
}

/** A number of JSON with all its digits. Reads return one for a decimal that a `number` would round, such as `0.1234567890123456789`. */
export class JsonNumber extends JsonText {
  /** An own property, so that `structuredClone` throws instead of turning the number into `{ text }`. */
  readonly toJSON = rawJson;

  constructor(digits: string | bigint) {
    super(String(digits));
    if (NUMBER.test(this.text)) return;
    throw new PaxmeshError('invalid-request', `${JSON.stringify(this.text.slice(0, 64))} is not a number of JSON`);
  }

  static override [Symbol.hasInstance](value: unknown): boolean {
    return Object(value)[BRAND] === 'number';
  }

  override get [BRAND](): 'number' {
    return 'number';
  }

  override toString(): string {
    return this.text;
  }

  /** Returns the nearest `number`. */
  override valueOf(): number {
    return Number(this.text);
  }
}

/** Node.js 20 and older browsers lack `JSON.rawJSON`. */
function rawJson(this: JsonNumber): unknown {
  const { rawJSON } = JSON as { readonly rawJSON?: (text: string) => unknown };
  if (rawJSON === undefined) throw new TypeError('JSON.stringify cannot write a JsonNumber here; use stringifyJson');
  return rawJSON(this.text);
}
