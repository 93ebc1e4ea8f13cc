// Small functions that validate values from outside: the options of apps, and commands from clients, peers and the log.
//
// We don't use a validation library here, because these checks are part of the replicated state machine. Every node reads the
// system's commands from the log (state/system/system-machine.ts), and if two nodes had library versions that disagreed about one
// command, only one of them would apply it. For the same reason, a check must give the same answer in every version of Node.js.
//
// HTTP requests are only judged by the node that receives them, so Ajv checks those against the schemas behind openapi.yaml. The
// cost is that some input is checked twice.

/** Maximum length of a key or name, in bytes of UTF-8. */
export const KEY_BYTES_MAX = 1024;
/** Ten years. */
export const TTL_MS_MAX = 10 * 365 * 24 * 3600 * 1000;

/** Thrown when a value fails a check. The message is sent to the caller. */
export class BadCommand extends Error {
  override readonly name: string = 'BadCommand';
}

/** Thrown for a field that an object must not have, so that a misspelled field is not mistaken for an absent one. */
export class UnknownField extends BadCommand {
  readonly field: string;
  readonly known: readonly string[];

  constructor(field: string, known: readonly string[]) {
    super(`unknown field ${field.slice(0, 64)}`);
    this.field = field;
    this.known = known;
  }
}

/** Returns what `read` returns, or the BadCommand that it throws. */
export function orBadCommand<T>(read: () => T): T | BadCommand {
  try {
    return read();
  } catch (error) {
    if (error instanceof BadCommand) return error;
    throw error;
  }
}

/** Returns the value if it is valid. Throws BadCommand with `name` in its message. */
export type Check<T = unknown> = (value: unknown, name: string) => T;
export type Checks<T> = { readonly [Name in keyof T]-?: Check<T[Name]> };

/** Returns a check that fails with the message "NAME must WORDS" unless `holds` returns true. */
export function rule<T>(words: string, holds: (value: unknown) => boolean): Check<T> {
  return (value, name) => {
    if (holds(value)) return value as T;
    throw new BadCommand(`${name} must ${words}`);
  };
}

export const flag = rule<boolean>('be true or false', (value) => typeof value === 'boolean');
export const text = rule<string>('be a string', (value) => typeof value === 'string');
export const whole = rule<number>('be a whole number', Number.isSafeInteger);

export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Check<number> {
  const isInRange = (value: number) => Number.isSafeInteger(value) && value >= min && value <= max;
  return rule(`be an integer from ${min} to ${max}`, (value) => isInRange(value as number));
}

export function atLeast(min: number): Check<number> {
  return rule(`be a number, at least ${min}`, (value) => Number.isFinite(value) && (value as number) >= min);
}

export function textOf(min: number, max: number): Check<string> {
  const hasLength = rule(`have ${min} to ${max} characters`, (value) => isBetween(value as string, min, max));
  return (value, name) => hasLength(text(value, name), name) as string;
}

function isBetween({ length }: ArrayLike<unknown>, min: number, max: number): boolean {
  return length >= min && length <= max;
}

export function matching(pattern: RegExp, words = `match ${pattern.source}`): Check<string> {
  return rule(words, (value) => typeof value === 'string' && pattern.test(value));
}

export function oneOf<const T>(values: readonly T[]): Check<T> {
  return rule(`be one of ${values.join(', ')}`, (value) => values.includes(value as T));
}

export const ttlMs = integer(1, TTL_MS_MAX);

/** Checks a key, or a name such as that of a stream, a lock or its owner. */
export const keyText: Check<string> = (value, name) => {
  const key = text(value, name);
  if (hasLoneSurrogate(key) || key.includes('\0'))
    throw new BadCommand(`${name} has a lone surrogate or a NUL character`);
  const bytes = Buffer.byteLength(key);
  if (bytes >= 1 && bytes <= KEY_BYTES_MAX) return key;
  throw new BadCommand(`${name} must have 1 to ${KEY_BYTES_MAX} bytes of UTF-8`);
};

export const utf8 = rule<string>('be a string without lone surrogates', (value) => {
  return typeof value === 'string' && !hasLoneSurrogate(value);
});
export const base64 = rule<string>('be base64', (value) => {
  return typeof value === 'string' && Buffer.from(value, 'base64').toString('base64') === value;
});

/** UTF-8 cannot encode half a surrogate pair. */
export function hasLoneSurrogate(text: string): boolean {
  return /\p{Surrogate}/u.test(text);
}

/** Returns `otherwise` for an absent value. Null doesn't count as absent, because JSON.stringify turns NaN into null. */
export function optional<T, U = undefined>(check: Check<T>, otherwise?: U): Check<T | NoInfer<U>> {
  return (value, name) => (value === undefined ? (otherwise as U) : check(value, name));
}

export function orNull<T>(check: Check<T>): Check<T | null> {
  return (value, name) => (value === null ? null : check(value, name));
}

/** Returns `otherwise` for an absent value, and for null, which many programs write for members that they don't set. */
export function or<T, U>(otherwise: U, check: Check<T>): Check<T | U> {
  return (value, name) => (value === undefined || value === null ? otherwise : check(value, name));
}

export function list<T>(check: Check<T>, max = Number.POSITIVE_INFINITY, min = 0): Check<readonly T[]> {
  const words = `be a list of ${min === 0 ? 'at most' : `${min} to`} ${max}`;
  const items = rule<unknown[]>(words, (value) => Array.isArray(value) && isBetween(value, min, max));
  return (value, name) => items(value, name).map((item) => check(item, name));
}

export const anyObject = rule<Readonly<Record<string, unknown>>>('be an object', (value) => {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
});

/** Checks an object with exactly these fields, and returns a copy. Throws UnknownField for any other field. */
export function object<T>(checks: Checks<T>): Check<T> {
  const names = Object.keys(checks) as (keyof T & string)[];
  return (value, name) => {
    const given = anyObject(value, name);
    for (const each in given) if (!Object.hasOwn(checks, each)) throw new UnknownField(each, names);
    const checked = {} as T;
    for (const each of names) checked[each] = checks[each](given[each], each);
    return checked;
  };
}

/** Checks a command whose field `op` selects one of these shapes. */
export function commands(shapes: Readonly<Record<string, Readonly<Record<string, Check>>>>): Check {
  const op = oneOf(Object.keys(shapes));
  const checks = new Map(Object.entries(shapes).map(([each, fields]) => [each, object({ op, ...fields })]));
  return (value, name) => checks.get(op(anyObject(value, name)['op'], 'op'))?.(value, name);
}

/** Returns whether the value is a position in a list of this length. */
export function isIndex(value: unknown, length: number): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) < length;
}
