// Writes a value as JSON that reads back the same (parse-json.ts), or refuses it.
import { PaxmeshError } from './errors.js';
import { hasHiddenState } from './hidden-state.js';
import { isJsonText } from './json-text.js';

/** Maximum nesting that the server accepts. A cycle exceeds it, too. */
const DEPTH_MAX = 500;
const SAFE_MAX = Number.MAX_SAFE_INTEGER;

interface Check {
  /** Whether a bigint and a JsonNumber are accepted. */
  readonly takesExactNumbers: boolean;
  /** Set to false by a part that `JSON.stringify` would change, but `writeJson` doesn't. */
  isOrdinary: boolean;
}

/**
 * Like `JSON.stringify`, but writes a bigint and a JsonNumber with all their digits. Throws invalid-request for what wouldn't come back,
 * such as a Map or NaN. Undefined properties of an object count as absent.
 */
export function stringifyJson(value: unknown): string {
  return checkedJsonOf(value, true);
}

/** Like `stringifyJson`, for a state machine, which only gets a `number`. So it refuses a bigint and a JsonNumber. */
export function stringifyForMachine(value: unknown): string {
  return checkedJsonOf(value, false);
}

/** Throws like `stringifyForMachine`. */
export function checkForMachine(value: unknown): void {
  checkValue(value, { takesExactNumbers: false, isOrdinary: true }, 0, false);
}

function checkedJsonOf(value: unknown, takesExactNumbers: boolean): string {
  const check: Check = { takesExactNumbers, isOrdinary: true };
  checkValue(value, check, 0, false);
  const json: string | undefined = check.isOrdinary ? JSON.stringify(value) : writeJson(value);
  if (json === undefined) throw new PaxmeshError('invalid-request', 'toJSON of the value returns nothing');
  return json;
}

/** `isConverted`: the value is a part of what a `toJSON` has returned, whose author expects a Date to become a string. */
function checkValue(value: unknown, check: Check, depth: number, isConverted: boolean): void {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return;
  if (typeof value === 'number') {
    if (isOrdinaryNumber(value)) return;
    if (!Number.isFinite(value)) throw notJson(String(value));
    check.isOrdinary = false;
  } else if (typeof value === 'bigint') checkExactNumber(value, check);
  else if (typeof value !== 'object') throw notJson(`a value of type ${typeof value}`);
  else if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)
    checkParts(value, check, depth, isConverted);
  else if (isJsonText(value)) checkExactNumber(value, check);
  else if (hasToJson(value) && (isConverted || typeOf(value) === 'Object')) checkConverted(value, check, depth);
  else checkInstance(value, check, depth, isConverted);
}

function checkParts(value: object, check: Check, depth: number, isConverted: boolean): void {
  if (depth === DEPTH_MAX)
    throw new PaxmeshError('invalid-request', `the value is nested deeper than ${DEPTH_MAX} levels`);
  if (Array.isArray(value)) for (const item of value) checkValue(item, check, depth + 1, isConverted);
  else for (const part of Object.values(value)) if (part !== undefined) checkValue(part, check, depth + 1, isConverted);
}

function checkConverted(value: Convertible, check: Check, depth: number): void {
  const converted = value.toJSON('');
  // JSON doesn't call `toJSON` of the result, which can be the object itself.
  if (typeof converted === 'object' && converted !== null && hasToJson(converted) && !isJsonText(converted))
    checkInstance(converted, check, depth, true);
  else if (converted !== undefined) checkValue(converted, check, depth, true);
}

function checkInstance(value: object, check: Check, depth: number, isConverted: boolean): void {
  if (typeOf(value) !== 'Object') throw notJson(`a value of type ${typeOf(value)}`);
  if (!hasToJson(value) && hasHiddenState(value)) {
    const what = `an instance of ${value.constructor?.name || 'a class'}`;
    const message = `${what} cannot be sent, because JSON would lose its private fields and getters; pass a plain object, or add toJSON`;
    throw new PaxmeshError('invalid-request', message);
  }
  checkParts(value, check, depth, isConverted);
}

function checkExactNumber(value: bigint | object, check: Check): void {
  if (!check.takesExactNumbers) {
    const what = typeof value === 'bigint' ? 'a bigint' : 'a JsonNumber';
    throw new PaxmeshError('invalid-request', `${what} cannot be sent to a machine: pass it as a string`);
  }
  if (typeof value === 'bigint' && value >= -SAFE_MAX && value <= SAFE_MAX) {
    const message = 'a bigint below 2^53 cannot be sent, because it would come back as a number';
    throw new PaxmeshError('invalid-request', `${message}; pass Number(value), or new JsonNumber(value) for any size`);
  }
  check.isOrdinary = false;
}

function notJson(what: string): PaxmeshError {
  return new PaxmeshError('invalid-request', `${what} cannot be sent: pass a Uint8Array, a string, or JSON`);
}

function typeOf(value: object): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

interface Convertible {
  toJSON(name: string): unknown;
}

function hasToJson(value: object): value is Convertible {
  return typeof (value as Partial<Convertible>).toJSON === 'function';
}

/** `JSON.stringify` writes -0 as 0, and 2 ** 60 as 1152921504606847000, which is another integer. */
function isOrdinaryNumber(value: number): boolean {
  return value >= -SAFE_MAX && value <= SAFE_MAX && !Object.is(value, -0);
}

/** Like `JSON.stringify`, so it checks nothing, but it keeps every finite number, a bigint and a JsonText. */
export function writeJson(value: unknown, indent = 0): string | undefined {
  return write(value, '', ' '.repeat(indent), indent === 0 ? '' : '\n');
}

/** `margin` begins a line at the level of the value. It's empty for compact JSON. */
function write(given: unknown, name: string | number, step: string, margin: string): string | undefined {
  const isConvertible = typeof given === 'object' && given !== null && hasToJson(given) && !isJsonText(given);
  const value = isConvertible ? given.toJSON(String(name)) : given;
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number' && Number.isFinite(value))
    return isOrdinaryNumber(value) ? String(value) : value === 0 ? '-0' : value.toExponential();
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (isJsonText(value)) return value.text;
  const inner = margin + step;
  let parts = '';
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++)
      parts += `${index === 0 ? '' : ','}${inner}${write(value[index], index, step, inner) ?? 'null'}`;
    return parts === '' ? '[]' : `[${parts}${margin}]`;
  }
  for (const key of Object.keys(value)) {
    const member = (value as Readonly<Record<string, unknown>>)[key];
    const json = member === undefined ? undefined : write(member, key, step, inner);
    if (json !== undefined) parts += `${parts === '' ? '' : ','}${inner}${JSON.stringify(key)}:${step && ' '}${json}`;
  }
  return parts === '' ? '{}' : `{${parts}${margin}}`;
}
