// The options of a job. They stay JSON text in commands and in the state, because most jobs of a queue have the same.
import { BadCommand, orBadCommand, parseJson } from 'paxmesh/feature';

/** Which finished jobs to keep: at most `count`, and none older than `age` seconds. Null means no limit. */
export interface Keep {
  readonly count: number | null;
  readonly age: number | null;
}

export interface DeduplicationRule {
  readonly id: string;
  readonly ttl: number;
  readonly extend: boolean;
  readonly replace: boolean;
  readonly reschedule: boolean;
  readonly keepLastIfActive: boolean;
}

/** The options that the state machine uses. */
export interface Options {
  readonly text: string;
  readonly delay: number;
  readonly priority: number;
  readonly lifo: boolean;
  readonly attempts: number;
  /** If null, the worker decides. */
  readonly removeOnComplete: Keep | null;
  readonly removeOnFail: Keep | null;
  readonly orderingKey: string | null;
  readonly deduplication: DeduplicationRule | null;
  /** What the data is to callers in any language. `utf8` and `base64` are JSON strings. */
  readonly encoding: string;
}

/** Parsed options by their text. Saves time, and memory for equal texts. */
const known = new Map<string, Options>();
const texts = new Map<string, string>();
const KNOWN_MAX = 1000;
/** Longer texts are not worth the memory. */
const KNOWN_CHARACTERS_MAX = 1024;
const ORDERING_KEY_MAX = 1024;
const PRIORITY_MAX = 2 ** 21;

/** Returns an equal text that other jobs may have already. */
export function sharedText(text: string): string {
  if (text.length > KNOWN_CHARACTERS_MAX) return text;
  const present = texts.get(text);
  if (present !== undefined) return present;
  if (texts.size === KNOWN_MAX) texts.clear();
  texts.set(text, text);
  return text;
}

/** Throws BadCommand. */
export function optionsOf(text: string): Options {
  const present = known.get(text);
  if (present !== undefined) return present;
  const options = readOptions(text);
  if (text.length > KNOWN_CHARACTERS_MAX) return options;
  if (known.size === KNOWN_MAX) known.clear();
  known.set(text, options);
  return options;
}

function readOptions(text: string): Options {
  const given = orBadCommand(() => parseJson(text));
  if (given instanceof BadCommand || !isObject(given))
    throw new BadCommand('options must be the JSON text of an object');
  const { delay, priority, lifo, attempts, removeOnComplete, removeOnFail, orderingKey, encoding } = given;
  if (typeof orderingKey === 'string' && orderingKey.length > ORDERING_KEY_MAX) {
    throw new BadCommand(`orderingKey must have at most ${ORDERING_KEY_MAX} characters`);
  }
  return {
    text,
    delay: atLeastZero(delay),
    priority: Math.min(Math.floor(atLeastZero(priority)), PRIORITY_MAX),
    lifo: lifo === true,
    attempts: atLeastZero(attempts),
    removeOnComplete: keepOf(removeOnComplete),
    removeOnFail: keepOf(removeOnFail),
    orderingKey: textOrNull(orderingKey),
    deduplication: deduplicationOf(given['deduplication']),
    encoding: encoding === 'utf8' || encoding === 'base64' ? encoding : 'json',
  };
}

/** Returns the JSON text of an object with `members` added. They replace existing members with the same name. */
export function withMembers(text: string, members: object): string {
  const [head, more] = [text.trimEnd().slice(0, -1), JSON.stringify(members).slice(1)];
  return /^\s*\{\s*$/.test(head) ? `${head}${more}` : `${head},${more}`;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** `true` removes a finished job immediately. A number says how many to keep. */
function keepOf(given: unknown): Keep | null {
  if (typeof given === 'boolean') return { count: given ? 0 : null, age: null };
  if (typeof given === 'number') return { count: given < 0 ? null : given, age: null };
  if (!isObject(given)) return null;
  const { count, age } = given;
  return { count: numberOrNull(count), age: numberOrNull(age) };
}

function deduplicationOf(given: unknown): DeduplicationRule | null {
  if (!isObject(given)) return null;
  const { id, ttl, extend, replace, reschedule, keepLastIfActive } = given;
  if (typeof id !== 'string' || id === '') return null;
  return {
    id,
    ttl: atLeastZero(ttl),
    extend: extend === true,
    replace: replace === true,
    reschedule: reschedule === true,
    keepLastIfActive: keepLastIfActive === true,
  };
}

/** Limits the number, because a sum or product of larger ones can be infinite, which a snapshot cannot store. */
function atLeastZero(value: unknown): number {
  return typeof value === 'number' && value > 0 ? Math.min(value, Number.MAX_SAFE_INTEGER) : 0;
}

function numberOrNull(value: unknown): number | null {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0 ? value : null;
}

function textOrNull(value: unknown): string | null {
  return typeof value === 'string' && value !== '' ? value : null;
}
