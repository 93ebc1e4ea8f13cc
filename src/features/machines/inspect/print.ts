// Prints rows for people, as JSON that parse.ts turns into the same value again. What JSON lacks is an object with the member `$`,
// as in a stored value, but in a form that is easier to read and to type:
//
//   {"$":"Date","v":"2027-01-15T08:00:00.000Z"}     {"$":"Map","v":[["a",1]]}        {"$":"undefined"}
//   {"$":"bigint","v":"7"}                          {"$":"Object","v":{"$":5}}       {"$":"shared","id":3,"v":{"seat":"A1"}}
import { crc32 } from 'node:zlib';
import { storedKeyOf } from '../objects/session.js';
import type { RowTable } from '../rows/row-table.js';
import { entriesIn, type Stored, type Tagged, tagOf } from '../rows/stored-value.js';

/** Shared objects can form a chain of any length, so below this depth only their ids are printed. */
const SHARED_DEPTH_MAX = 100;
/** Text that is one word in a shell and in a line of output, and doesn't begin like an option or like JSON. */
const WORD = /^[^\s\p{C}"{[-][^\s\p{C}]*$/u;
/** The other words that are JSON. */
export const LITERAL = /^(true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$/;

export interface Printed {
  readonly json: string;
  /** The shared objects in it. */
  readonly ids: ReadonlySet<number>;
}

/** `shared` is the machine's table of shared objects. Each has its contents at its first place, and only its id at the others. */
export function print(stored: Stored, shared: RowTable | undefined): Printed {
  const ids = new Set<number>();
  const printed = (value: Stored, depth: number): unknown => {
    if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
      return { $: 'number', v: String(value) };
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map((item) => printed(item, depth + 1));
    const tag = tagOf(value);
    return tag === undefined ? members(Object.entries(value), depth) : tagged(tag, depth);
  };
  const members = (entries: Iterable<[Stored, Stored]>, depth: number): object => {
    const found: [Stored, unknown][] = [];
    for (const [name, value] of entries) found.push([name, printed(value, depth + 1)]);
    return Object.fromEntries(found);
  };
  const tagged = (tag: Tagged, depth: number): object => {
    const { $ } = tag;
    switch (tag.$) {
      case 'undefined':
        return { $ };
      case 'Date':
        return { $, v: typeof tag.v === 'number' ? new Date(tag.v).toISOString() : null };
      case 'Set':
        return { $, v: printed(tag.v, depth) };
      case 'Map':
        return { $, v: [...entriesIn(printed(tag.v, depth) as readonly unknown[])] };
      case 'Object':
      case 'Dictionary':
      case 'Sparse':
        return { $, v: members(entriesIn(tag.v), depth) };
      case 'shared':
        if (ids.has(tag.v) || depth > SHARED_DEPTH_MAX) return { $, id: tag.v };
        ids.add(tag.v);
        return { $, id: tag.v, v: printed(shared?.table.peek(String(tag.v))?.value ?? null, depth + 1) };
      default:
        return tag;
    }
  };
  return { json: JSON.stringify(printed(stored, 0)), ids };
}

/** Returns the key of an entry as JSON, or without quotes if it's a string that can't be mistaken for anything else. */
export function printKey(name: string, shared: RowTable | undefined): string {
  const key = storedKeyOf(name);
  return typeof key === 'string' && WORD.test(key) && !LITERAL.test(key) ? key : print(key, shared).json;
}

/** It depends on the contents alone, so it includes changes that were made through another place of a shared object. */
export function etagOf({ json }: Printed): string {
  return `"${crc32(json).toString(16)}-${json.length}"`;
}
