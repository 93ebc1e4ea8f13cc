// Turns the JSON of print.ts into the objects that a command would have made. They're then saved like a command's, so a repair can
// store nothing that `apply` couldn't.
import { asBuffer } from '../../../base/bytes.js';
import { anyObject, BadCommand, base64, integer, list, matching, oneOf, rule } from '../../../base/checks.js';
import { PaxmeshError } from '../../../engine/errors.js';
import { parseTime } from '../../../http/schemas/parameters.js';
import { DEPTH_MAX, encode } from '../objects/encoder.js';
import type { Session } from '../objects/session.js';
import { isSameStored } from '../rows/stored-value.js';

type Members = Readonly<Record<string, unknown>>;

const TYPES = [
  ...['Date', 'Map', 'Set', 'bigint', 'number', 'undefined', 'Buffer', 'Uint8Array'],
  ...['shared', 'Object', 'Dictionary', 'Sparse'],
];
const ANY = (value: unknown): unknown => value;
const ITEMS = list(ANY);
const PAIRS = list(
  rule<readonly [unknown, unknown]>('be [key, value]', (pair) => Object(pair).length === 2 && Array.isArray(pair)),
);
const DIGITS = matching(/^-?\d+$/, 'be digits in a string');
const NUMBER = rule<string>('be a number in a string, such as "NaN", "Infinity" or "-0"', (text) => {
  return text === '-0' || String(Number(text)) === text;
});
const ARRAY_LENGTH = integer(0, 2 ** 32 - 1);

export class Parser {
  readonly #session: Session;
  readonly #editable: ReadonlySet<number>;
  /** The shared objects whose contents this value has given. `object` is absent while those are being read. */
  readonly #given = new Map<number, { readonly json: string; readonly object?: object }>();

  /**
   * `editable` has the shared objects that the value can change, which are those that its row has now. Ids are used again, so any
   * other one might belong to an unrelated object by now.
   */
  constructor(session: Session, editable: ReadonlySet<number> = new Set()) {
    this.#session = session;
    this.#editable = editable;
  }

  /** `place` names the value in errors. Throws BadCommand and PaxmeshError. */
  parse(json: unknown, place: string, depth = 0): unknown {
    if (typeof json !== 'object' || json === null) return json;
    if (depth > DEPTH_MAX) throw new BadCommand(`the value has more than ${DEPTH_MAX} levels`);
    if (Array.isArray(json)) return this.#items(json, place, depth);
    if (!Object.hasOwn(json, '$')) return this.#members(json, place, depth);
    const { $, id, v } = checkedTag(json as Members, place);
    const inner = `${place}.v`;
    switch ($) {
      case 'Set':
        return new Set(this.#items(ITEMS(v, inner), inner, depth));
      case 'Map': {
        const map = new Map<unknown, unknown>();
        for (const pair of PAIRS(v, inner)) map.set(...(this.#items(pair, `${inner}[…]`, depth) as [unknown, unknown]));
        return map;
      }
      case 'Object':
        return this.#members(v, inner, depth);
      case 'Dictionary':
        return Object.setPrototypeOf(this.#members(v, inner, depth), null);
      case 'Sparse':
        return sparseOf(this.#members(v, inner, depth), inner);
      case 'shared':
        return this.#shared(integer(1)(id, `${place}.id`), v, place, depth);
      default:
        return leafOf($ as string, v, inner);
    }
  }

  // These use loops, because with a callback for each level, the deepest values would overflow the stack.

  #items(json: readonly unknown[], place: string, depth: number): unknown[] {
    const items: unknown[] = [];
    for (const item of json) items.push(this.parse(item, `${place}[${items.length}]`, depth + 1));
    return items;
  }

  #members(json: unknown, place: string, depth: number): Members {
    const members = Object.entries(anyObject(json, place));
    for (const member of members) member[1] = this.parse(member[1], `${place}.${member[0]}`, depth + 1);
    return Object.fromEntries(members);
  }

  #shared(id: number, contents: unknown, place: string, depth: number): object {
    const given = this.#given.get(id);
    if (given !== undefined) {
      if (given.object === undefined) throw new BadCommand(`${place} is an object that contains itself`);
      if (contents === undefined || JSON.stringify(contents) === given.json) return given.object;
      throw new BadCommand(
        `${place} gives the shared object ${id} other contents than before; only write its id there`,
      );
    }
    if (contents === undefined) {
      if (this.#session.shared.row(String(id)) !== undefined) return this.#stored(id);
      throw new PaxmeshError('key-not-found', `there is no shared object ${id}; write its contents at ${place}`);
    }
    const json = JSON.stringify(contents);
    this.#given.set(id, { json });
    const parsed = Object(contents).$ === 'shared' ? null : this.parse(contents, `${place}.v`, depth);
    if (typeof parsed !== 'object' || parsed === null)
      throw new BadCommand(`${place}.v must be the contents of an object`);
    const object = this.#linked(id, parsed, place);
    this.#given.set(id, { json, object });
    return object;
  }

  /** Returns the object that takes the place of one with this id and these contents. If the id is gone, it's a new one. */
  #linked(id: number, contents: object, place: string): object {
    const { ids, shared } = this.#session;
    const row = shared.row(String(id));
    if (row === undefined) return contents;
    const stored = encode(
      contents,
      (object) => ids.get(object),
      () => place,
    );
    if (isSameStored(stored, row.value)) return this.#stored(id);
    if (!this.#editable.has(id)) {
      const advice = 'leave v out to refer to it as it is now, or write only the contents to store a separate copy';
      throw new PaxmeshError(
        'precondition-failed',
        `the shared object ${id} at ${place} has other contents; ${advice}`,
      );
    }
    shared.set(row.name, contents);
    ids.set(contents, id);
    return contents;
  }

  #stored(id: number): object {
    return this.#session.fields.copies.copy({ $: 'shared', v: id }) as object;
  }
}

function checkedTag(tag: Members, place: string): Members {
  const { $ } = tag;
  if (!TYPES.includes($ as string)) {
    const advice = 'write an object that has its own member $ as {"$":"Object","v":{…}}';
    throw new BadCommand(`${place}.$ must be one of ${TYPES.join(', ')}; ${advice}`);
  }
  const known = oneOf($ === 'undefined' ? ['$'] : $ === 'shared' ? ['$', 'id', 'v'] : ['$', 'v']);
  for (const name of Object.keys(tag)) known(name, `each member of the ${$} at ${place}`);
  return tag;
}

/** Returns a value of a type that contains no other values. */
function leafOf(type: string, json: unknown, place: string): unknown {
  if (type === 'undefined') return undefined;
  if (type === 'number') return Number(NUMBER(json, place));
  if (type === 'bigint') return BigInt(DIGITS(json, place));
  if (type === 'Date') return dateOf(json, place);
  const bytes = new Uint8Array(Buffer.from(base64(json, place), 'base64'));
  return type === 'Buffer' ? asBuffer(bytes) : bytes;
}

/** Null is an invalid Date. */
function dateOf(json: unknown, place: string): Date {
  if (json === null) return new Date(Number.NaN);
  const exact = new Date(typeof json === 'string' || Number.isSafeInteger(json) ? (json as string) : Number.NaN);
  // This includes the years that have more than four digits.
  if (!Number.isNaN(exact.getTime()) && (typeof json === 'number' || exact.toISOString() === json)) return exact;
  const ms = parseTime(json);
  if (ms === null) throw new BadCommand(`${place} must be a time such as "2027-01-15T08:00:00Z", or milliseconds`);
  return new Date(ms);
}

function sparseOf({ length, ...members }: Members, place: string): unknown[] {
  const items: unknown[] = new Array(ARRAY_LENGTH(length, `${place}.length`));
  // An assignment would take the member `__proto__` for the prototype.
  for (const [name, value] of Object.entries(members))
    Object.defineProperty(items, name, { value, enumerable: true, writable: true, configurable: true });
  if (items.length !== length) throw new BadCommand(`${place}.length must be above the highest index`);
  return items;
}
