// Checks JSON text and finds values in it without parsing them: a value is kept byte for byte, and hostile text costs
// one scan over its bytes. The scan uses no stack, however deep the text is nested, and can pause in a long text.
import { BadCommand, UnknownField } from './checks.js';

/** Deepest value. Parsers of other languages can read it: PHP stops at 512 levels, Jackson at 1000. */
export const JSON_DEPTH_MAX = 500;
/** Answers and commands hold a value some levels down. */
const SCAN_DEPTH_MAX = JSON_DEPTH_MAX + 12;
/** A scan pauses after about this many bytes. */
const PIECE_BYTES = 64 * 1024;
/** A value may be as deep in a transaction as it may be alone: inside the command, a list, an item and an operation. */
export const LEVELS_AROUND_VALUES = 4;
/** Scanning a shorter value again costs less than remembering its end. */
const LONG_BYTES = 512;
/** Longest name, number or white space. A scan only pauses between these, and in strings. */
export const JSON_TOKEN_BYTES_MAX = 1024 * 1024;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;

/** The text is not well-formed JSON, or nested too deep. */
export class MalformedJson extends BadCommand {
  override readonly name = 'MalformedJson';
}

/** Half-open range of bytes. */
export interface Slice {
  readonly start: number;
  readonly end: number;
}

/** The value of a member. */
export interface Member extends Slice {
  /** How many levels deep it is nested. */
  readonly depth: number;
  /** The long values near its top, if there are any. */
  readonly longValues?: LongValues | undefined;
}

/** The ends of well-formed values by their starts, both counted from the start of the value around them. */
type LongValues = ReadonlyMap<number, number>;

/** Has an entry for the views that `viewOf` has returned. */
const longValuesIn = new WeakMap<Uint8Array, LongValues>();

/**
 * Returns a view of a member's value, whose bytes must never change. Searching it for members and items skips the long values
 * in it. Otherwise a value in a transaction would be scanned again for each level around it.
 */
export function viewOf(text: Buffer, { start, end, longValues }: Member): Buffer {
  const view = text.subarray(start, end);
  if (longValues !== undefined) longValuesIn.set(view, longValues);
  return view;
}

/** Yields after each piece of a long text, so that others can run. */
export type Scan<T> = Generator<undefined, T>;

/** Returns the result of a scan without pausing. */
export function withoutPause<T>(scan: Scan<T>): T {
  for (;;) {
    const { done, value } = scan.next();
    if (done === true) return value;
  }
}

/** Parses JSON from a client. Throws MalformedJson, without parsing it first if it is nested too deep. */
export function parseJson(text: string | Buffer): unknown {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  withoutPause(jsonScan(bytes));
  return JSON.parse(text.toString());
}

/** Throws MalformedJson unless `text` is one value, nested at most `depthMax` levels deep, with only blanks around it. */
export function* jsonScan(text: Uint8Array, depthMax = JSON_DEPTH_MAX): Scan<void> {
  const value = yield* valueScan(text, skipBlanks(text, 0), depthMax);
  const end = skipBlanks(text, value.end);
  if (end < text.length) throw unexpected(end);
}

/**
 * Returns where the members of the object at `at` are, in order; null when the value there is not an object. Of repeated
 * names the last one counts. With `known`, any other name is an error, so the answer is no longer than that list.
 */
export function objectMembers(text: Buffer, at: number, known?: readonly string[]): Map<string, Slice> | null {
  const members = new Map<string, Member>();
  return withoutPause(memberScan(text, skipBlanks(text, at), members, known, longValuesIn.get(text))) === null
    ? null
    : members;
}

/** As objectMembers, of text that must be one object and nothing else. */
export function wholeObject(text: Buffer, known: readonly string[]): Map<string, Slice> | null {
  return withoutPause(objectScan(text, known, undefined, longValuesIn.get(text)));
}

/** As wholeObject. Each value can be nested `depthMax` levels deep. Those in `checked` are skipped, and get a depth of 0. */
export function* objectScan(
  text: Buffer,
  known: readonly string[],
  depthMax?: number,
  checked?: LongValues,
): Scan<Map<string, Member> | null> {
  const members = new Map<string, Member>();
  const end = yield* memberScan(text, skipBlanks(text, 0), members, known, checked, depthMax);
  if (end === null) return null;
  if (skipBlanks(text, end) < text.length) throw unexpected(skipBlanks(text, end));
  return members;
}

/** Returns the end of the object that starts at `start`, or null if there is none. */
function* memberScan(
  text: Buffer,
  start: number,
  members: Map<string, Member>,
  known: readonly string[] | undefined,
  checked: LongValues | undefined,
  depthMax?: number,
): Scan<number | null> {
  if (text[start] !== OPEN_BRACE) return null;
  let position = skipBlanks(text, start + 1);
  while (text[position] !== CLOSE_BRACE) {
    const nameStop = nameEnd(text, position);
    const name =
      known?.find((each) => isQuoted(text, position, nameStop, each)) ?? nameAt(text, position, nameStop, known);
    const valueStart = afterColon(text, nameStop);
    const end = checked?.get(valueStart) ?? shortEnd(text, valueStart);
    const value = end === null ? yield* valueScan(text, valueStart, depthMax) : { start: valueStart, end, depth: 0 };
    members.set(name, value);
    position = nextItem(text, value.end, CLOSE_BRACE);
  }
  return position + 1;
}

/**
 * Returns whether the string at this position is `name`, without escapes. Creating a string for every name would take
 * longer.
 */
function isQuoted(text: Buffer, start: number, end: number, name: string): boolean {
  if (name.length !== end - start - 2) return false;
  for (let offset = 0; offset < name.length; offset++) {
    if (text[start + 1 + offset] !== name.charCodeAt(offset)) return false;
  }
  return true;
}

function nameAt(text: Buffer, start: number, end: number, known: readonly string[] | undefined): string {
  const name = parseScalar(text, { start, end }) as string;
  if (known === undefined || known.includes(name)) return name;
  throw new UnknownField(name, known);
}

/** Returns where the first `itemsMax` items of the array at `at` are; null when the value there is not an array. */
export function arrayItems(text: Buffer, at: number, itemsMax = Number.POSITIVE_INFINITY): Slice[] | null {
  let position = skipBlanks(text, at);
  if (text[position] !== OPEN_BRACKET) return null;
  const items: Slice[] = [];
  const checked = longValuesIn.get(text);
  position = skipBlanks(text, position + 1);
  while (text[position] !== CLOSE_BRACKET && items.length < itemsMax) {
    const end = checked?.get(position) ?? valueEnd(text, position);
    items.push({ start: position, end });
    position = nextItem(text, end, CLOSE_BRACKET);
  }
  return items;
}

/** Returns the string, number, boolean or null at `slice`. */
export function parseScalar(text: Buffer, { start, end }: Slice): unknown {
  const scalar = text.toString('utf8', start, end);
  // Most are strings without escapes, and need no parser.
  return text[start] === QUOTE && !scalar.includes('\\') ? scalar.slice(1, -1) : JSON.parse(scalar);
}

/** Returns the start of the next item or member, or the offset of `close` after the last one. */
function nextItem(text: Uint8Array, at: number, close: number): number {
  const position = skipBlanks(text, at);
  if (text[position] === close) return position;
  if (text[position] !== COMMA) throw unexpected(position);
  const next = skipBlanks(text, position + 1);
  if (text[next] === close) throw unexpected(next);
  return next;
}

/** Returns the end of the value that starts at `at`. */
function valueEnd(text: Uint8Array, at: number): number {
  return shortEnd(text, at) ?? withoutPause(valueScan(text, at)).end;
}

/** Returns the end of the value that starts at `at`, or null if that may need a pause. */
function shortEnd(text: Uint8Array, at: number): number | null {
  const first = text[at];
  if (first === OPEN_BRACE || first === OPEN_BRACKET) return null;
  if (first !== QUOTE) return scalarEnd(text, at);
  const end = partEnd(text, at + 1, at + PIECE_BYTES);
  return end < at + PIECE_BYTES ? afterQuote(text, end) : null;
}

/** Returns the value that starts at `at`. */
function* valueScan(text: Uint8Array, at: number, depthMax = SCAN_DEPTH_MAX): Scan<Member> {
  /** The closing byte of the container around `position`. */
  let closing = 0;
  /** The starts of all containers around `position`. */
  const outer: number[] = [];
  let longValues: Map<number, number> | undefined;
  let depth = 0;
  let position = at;
  let pauseAt = at + PIECE_BYTES;
  for (;;) {
    if (position >= pauseAt) {
      yield;
      pauseAt = position + PIECE_BYTES;
    }
    if (closing === CLOSE_BRACE) position = afterColon(text, nameEnd(text, position));
    let start = position;
    const first = text[position];
    if (first === OPEN_BRACE || first === OPEN_BRACKET) {
      if (outer.length === depthMax) throw new MalformedJson(`nested deeper than ${depthMax} levels`);
      depth = Math.max(depth, outer.push(position));
      closing = closingOf(first);
      position = skipBlanks(text, position + 1);
      if (text[position] !== closing) continue;
      start = position;
    } else {
      position = shortEnd(text, position) ?? (yield* longStringEnd(text, position));
    }
    // A value has ended here, or an empty container is about to: close what ends with it.
    for (;;) {
      if (closing === 0) return { start: at, end: position, depth, longValues };
      if (position - start >= LONG_BYTES && outer.length <= LEVELS_AROUND_VALUES) {
        longValues ??= new Map();
        longValues.set(start - at, position - at);
      }
      position = skipBlanks(text, position);
      if (text[position] !== closing) break;
      start = outer.pop() as number;
      closing = outer.length === 0 ? 0 : closingOf(text[outer[outer.length - 1] as number]);
      position += 1;
    }
    if (text[position] !== COMMA) throw unexpected(position);
    position = skipBlanks(text, position + 1);
  }
}

function closingOf(opening: number | undefined): number {
  return opening === OPEN_BRACE ? CLOSE_BRACE : CLOSE_BRACKET;
}

function* longStringEnd(text: Uint8Array, at: number): Scan<number> {
  for (let position = at + 1; ; ) {
    const pauseAt = position + PIECE_BYTES;
    position = partEnd(text, position, pauseAt);
    if (position < pauseAt) return afterQuote(text, position);
    yield;
  }
}

/** Returns the start of the value after a member's name. */
function afterColon(text: Uint8Array, at: number): number {
  const position = skipBlanks(text, at);
  if (text[position] !== COLON) throw unexpected(position);
  return skipBlanks(text, position + 1);
}

function skipBlanks(text: Uint8Array, at: number): number {
  const until = at + JSON_TOKEN_BYTES_MAX;
  let position = at;
  while (isBlank(text[position])) if (++position === until) throw tooLong(at);
  return position;
}

export function isBlank(byte: number | undefined): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}

function scalarEnd(text: Uint8Array, at: number): number {
  switch (text[at]) {
    case 0x74:
      return wordEnd(text, at, TRUE);
    case 0x66:
      return wordEnd(text, at, FALSE);
    case 0x6e:
      return wordEnd(text, at, NULL);
    default:
      return numberEnd(text, at);
  }
}

const TRUE = Buffer.from('true');
const FALSE = Buffer.from('false');
const NULL = Buffer.from('null');

function wordEnd(text: Uint8Array, at: number, word: Uint8Array): number {
  for (let i = 1; i < word.length; i++) if (text[at + i] !== word[i]) throw unexpected(at + i);
  return at + word.length;
}

function nameEnd(text: Uint8Array, at: number): number {
  if (text[at] !== QUOTE) throw unexpected(at);
  const until = at + JSON_TOKEN_BYTES_MAX;
  const end = partEnd(text, at + 1, until);
  if (end >= until) throw tooLong(at);
  return afterQuote(text, end);
}

/** Returns where the string ends whose characters continue at `at`, or the first offset from `until` on that is not within an escape. */
function partEnd(text: Uint8Array, at: number, until: number): number {
  let position = plainEnd(text, at, until);
  while (position < until && text[position] === BACKSLASH) {
    position = plainEnd(text, escapeEnd(text, position), until);
  }
  return position;
}

function afterQuote(text: Uint8Array, at: number): number {
  if (text[at] !== QUOTE) throw unexpected(at);
  return at + 1;
}

/** Returns the first offset from `at` on that has no plain character of a string. Short, because a value may have millions of them. */
function plainEnd(text: Uint8Array, at: number, until: number): number {
  const end = Math.min(text.length, until);
  let position = at;
  while (position < end) {
    const byte = text[position] as number;
    if (byte <= QUOTE ? byte < 0x20 || byte === QUOTE : byte === BACKSLASH) break;
    position += 1;
  }
  return position;
}

const ESCAPED = new Set(Buffer.from('"\\/bfnrt'));
const HEX_DIGITS = 4;

function escapeEnd(text: Uint8Array, at: number): number {
  const kind = text[at + 1];
  if (kind !== 0x75) {
    if (kind === undefined || !ESCAPED.has(kind)) throw unexpected(at + 1);
    return at + 2;
  }
  for (let position = at + 2; position < at + 2 + HEX_DIGITS; position++) {
    const byte = text[position] ?? 0;
    const isHex = isDigit(byte) || (byte >= 0x41 && byte <= 0x46) || (byte >= 0x61 && byte <= 0x66);
    if (!isHex) throw unexpected(position);
  }
  return at + 2 + HEX_DIGITS;
}

function numberEnd(text: Uint8Array, at: number): number {
  let position = text[at] === 0x2d ? at + 1 : at;
  position = text[position] === 0x30 ? position + 1 : digitsEnd(text, position);
  if (text[position] === 0x2e) position = digitsEnd(text, position + 1);
  const isExponent = text[position] === 0x65 || text[position] === 0x45;
  if (!isExponent) return position;
  const sign = text[position + 1];
  return digitsEnd(text, position + (sign === 0x2b || sign === 0x2d ? 2 : 1));
}

/** At least one digit must be at `at`. */
function digitsEnd(text: Uint8Array, at: number): number {
  const until = at + JSON_TOKEN_BYTES_MAX;
  let position = at;
  while (isDigit(text[position] ?? 0)) if (++position === until) throw tooLong(at);
  if (position === at) throw unexpected(at);
  return position;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

function tooLong(at: number): MalformedJson {
  return new MalformedJson(`not accepted: a name, a number or white space at byte ${at} is longer than 1 MiB`);
}

function unexpected(at: number): MalformedJson {
  return new MalformedJson(`not well-formed JSON at byte ${at}`);
}
