// Parses JSON without rounding its numbers. `JSON.parse` does the work, and a search of the text finds the few numbers that it changes.
//
// A number's type depends only on its text:
//
//   digits alone, beyond ±(2^53 - 1)                  bigint, even if a `number` would print the same digits
//   any other that prints with the same digits        number, so 1.10 is 1.1, and 1e30 is 1e30
//   the rest, such as 1e400 or 0.1234567890123456789  JsonNumber
//
// stringify-json.ts writes a `number` beyond 2^53 with an exponent, so that it comes back as a `number`.
import { JsonNumber } from './json-text.js';

/** Half-open range of characters. */
interface Span {
  readonly start: number;
  readonly end: number;
}

interface Search {
  readonly pattern: RegExp;
  /** The length of every match. */
  readonly length: number;
}

// A `number` holds every decimal with up to 15 digits and an exponent below 100, so only what these two find can be rounded. They run over
// every response. V8 skips most characters if a repetition is spelled out, and if each search has its own expression.
const MANY_DIGITS: Search = { pattern: new RegExp('[\\d.]'.repeat(16), 'g'), length: 16 };
const LARGE_EXPONENT: Search = { pattern: /[eE][-+\d]\d\d/g, length: 4 };
const INTEGER = /^-?\d+$/;
/** Longer integers become a JsonNumber, because converting them is slow, and browsers limit the size of a bigint. */
const BIGINT_LENGTH_MAX = 1000;

/** Like `JSON.parse`, but returns a bigint for an integer beyond 2^53, and a JsonNumber for any other number that it would round. */
export function parseJson(json: string): unknown {
  return withExactNumbers(JSON.parse(json), json);
}

/** Replaces the rounded numbers in `parsed`, which `JSON.parse` has returned for `json`. */
export function withExactNumbers<Parsed>(parsed: Parsed, json: string): Parsed {
  const rounded = roundedNumbersIn(json);
  if (rounded.length === 0) return parsed;
  let [quoted, copied] = ['', 0];
  for (const { start, end } of rounded) {
    quoted += `${json.slice(copied, start)}"${json.slice(start, end)}"`;
    copied = end;
  }
  return merged(parsed, JSON.parse(quoted + json.slice(copied))) as Parsed;
}

/** `quoted` has the same shape as `parsed`, with a string of digits in place of each rounded number. */
function merged(parsed: unknown, quoted: unknown): unknown {
  if (typeof parsed === 'number' && typeof quoted === 'string')
    return INTEGER.test(quoted) && quoted.length <= BIGINT_LENGTH_MAX ? BigInt(quoted) : new JsonNumber(quoted);
  if (typeof parsed !== 'object' || parsed === null) return parsed;
  const [members, others] = [parsed as Record<string, unknown>, quoted as Record<string, unknown>];
  for (const name of Object.keys(members)) members[name] = merged(members[name], others[name]);
  return parsed;
}

/**
 * Returns why a machine can't get this JSON as it was sent, or null. The reason gives the number's position instead of its digits, which
 * might be a secret.
 */
export function roundingProblem(json: string): string | null {
  const [first] = roundedNumbersIn(json);
  if (first === undefined) return null;
  return `the number at character ${first.start} has more digits or a larger exponent than JavaScript keeps; send it as a string`;
}

/** Returns where well-formed JSON has numbers that `parseJson` doesn't return as a `number`, in order. */
function roundedNumbersIn(json: string): readonly Span[] {
  const [long, large] = [roundedMatches(json, MANY_DIGITS), roundedMatches(json, LARGE_EXPONENT)];
  if (long.length + large.length === 0) return long;
  const spans = [...long, ...large].sort((one, other) => one.start - other.start);
  // Both searches can find the same number.
  const distinct = spans.filter(({ start }, index) => start !== spans[index - 1]?.start);
  return outsideStrings(json, distinct);
}

/** The result can include parts of strings. */
function roundedMatches(json: string, { pattern, length }: Search): readonly Span[] {
  const spans: Span[] = [];
  pattern.lastIndex = 0;
  while (pattern.test(json)) {
    let end = pattern.lastIndex;
    let start = end - length;
    while (start > 0 && isInNumber(json.charCodeAt(start - 1))) start--;
    while (end < json.length && isInNumber(json.charCodeAt(end))) end++;
    pattern.lastIndex = end;
    // The character before it rules out most ids in strings.
    const canBeValue = start === 0 || isBeforeValue(json.charCodeAt(start - 1));
    if (canBeValue && isRounded(json.slice(start, end))) spans.push({ start, end });
  }
  return spans;
}

/** Returns true for a digit, a sign, a point and an exponent's letter. */
function isInNumber(code: number): boolean {
  return (code >= 0x30 && code <= 0x39) || code === 0x2e || code === 0x2d || code === 0x2b || (code | 0x20) === 0x65;
}

/** Returns true for a colon, a comma, an opening bracket and white space. */
function isBeforeValue(code: number): boolean {
  return code === 0x3a || code === 0x2c || code === 0x5b || code <= 0x20;
}

function isRounded(text: string): boolean {
  const number = Number(text);
  if (Math.abs(number) > Number.MAX_SAFE_INTEGER && INTEGER.test(text)) return true;
  // `String` is slower, because it caches its results.
  const printed = JSON.stringify(number);
  return printed !== text && significantDigitsOf(printed) !== significantDigitsOf(text);
}

function significantDigitsOf(text: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(text.replace(/\.|[eE].*/g, ''))?.[0];
}

function outsideStrings(json: string, spans: readonly Span[]): readonly Span[] {
  let [at, isInString] = [0, false];
  return spans.filter(({ start }) => {
    for (; at < start; at++) {
      if (json[at] === '\\') at++;
      else if (json[at] === '"') isInString = !isInString;
    }
    return !isInString;
  });
}
