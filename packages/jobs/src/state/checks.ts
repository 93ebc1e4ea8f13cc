// Checks the arguments of commands and queries, which any client can send. All checks come before any change.
import {
  anyObject,
  BadCommand,
  type Check,
  type Checks,
  checkJson,
  MalformedJson,
  matching,
  rule,
  textOf,
} from 'paxmesh/feature';

const SHORT_MAX = 1024;

export const id = textOf(1, SHORT_MAX);
/** PREFIX:QUEUE:ID, or the name of a field. */
export const key = textOf(1, 3 * SHORT_MAX);

/** A prefix can contain colons. The name can be missing, because flows are not added to one queue. */
const prefixed = matching(/^(?:[^:]*:){1,7}[^:]*$/, 'be PREFIX:QUEUE');
export const queueKey: Check<string> = (value, name) => prefixed(id(value, name), name);

export const json: Check<string> = (value, name) => {
  if (typeof value !== 'string') throw new BadCommand(`${name} must be JSON text`);
  try {
    checkJson(Buffer.from(value));
    return value;
  } catch (error) {
    throw error instanceof MalformedJson ? new BadCommand(`${name} must be JSON text: ${error.message}`) : error;
  }
};

export const number = rule<number>('be a number', (value) => {
  return typeof value === 'number' && Math.abs(value) <= Number.MAX_SAFE_INTEGER;
});

export const atLeastZero: Check<number> = (value, name) => {
  const checked = number(value, name);
  if (checked >= 0) return checked;
  throw new BadCommand(`${name} must not be negative`);
};

/** Returns null for every empty value, because BullMQ passes an empty string for an id that it doesn't have. */
export const orNone = (check: Check<string>): Check<string | null> => {
  return (value, name) => (value ? check(value, name) : null);
};

/** Returns a function that gives the items of a list the names of these checks, in their order. */
export function byPosition<Named>(checks: Checks<Named>): (given: readonly unknown[]) => Named {
  const names = Object.keys(checks) as (keyof Named & string)[];
  return (given) => {
    const named = {} as Named;
    for (const [index, name] of names.entries()) named[name] = checks[name](given[index], name);
    return named;
  };
}

/** Returns the value or `max`, whichever is lower. */
export const countUpTo = (max: number): Check<number> => {
  return (value, name) => Math.min(Math.floor(atLeastZero(value, name)), max);
};

/** Reads an object of strings or numbers as a list of names and strings. */
export const texts = (max: number): Check<readonly (readonly [string, string])[]> => {
  return (value, name) => {
    const entries = Object.entries(anyObject(value, name));
    if (entries.length > max) throw new BadCommand(`${name} must have at most ${max} members`);
    return entries.map(([each, given]) => {
      if (typeof given !== 'string' && typeof given !== 'number')
        throw new BadCommand(`${name}.${each.slice(0, 64)} must be a string or a number`);
      return [key(each, name), String(given)] as const;
    });
  };
};
