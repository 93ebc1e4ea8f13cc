// Lists the entries of a Map in the order of a key that is computed from each. It works on any Map, by scanning it. If a machine
// names the index in `indexes`, each node keeps that Map sorted, and a lookup only reads the entries that it returns.
import { PaxmeshError } from './errors.js';
import { checkFunction, checkOptions } from './options.js';
import type { DeepReadonly } from './readonly-types.js';

/** Keys are compared part by part. Numbers come before strings, which are compared with `<`, and a key comes before its extensions. */
export type IndexKey = readonly (string | number)[];

/** A key, or any number of its first parts. */
type Prefix<Parts extends IndexKey> = Parts extends readonly [...infer Head extends IndexKey, unknown]
  ? Readonly<Parts> | Prefix<Head>
  : Readonly<Parts> | readonly [];

/** Replaces literal types, because a bound can lie between the keys that exist. */
type Widened<Parts extends IndexKey> = { [At in keyof Parts]: WidenedPart<Parts[At]> };
type WidenedPart<Part> = Part extends string ? string : number;

export interface IndexRange<Parts extends IndexKey = IndexKey> {
  /** Only returns entries whose key begins with these parts. */
  readonly prefix?: Prefix<Parts> | undefined;
  /** The lowest key to include. It begins with the key's first part, even if there is a `prefix`. */
  readonly from?: Prefix<Widened<Parts>> | undefined;
  /** The lowest key to exclude. It begins with the key's first part, even if there is a `prefix`. */
  readonly to?: Prefix<Widened<Parts>> | undefined;
  /** Maximum number of entries. Default: no limit. */
  readonly limit?: number | undefined;
}

export interface Index<Key, Value, Parts extends IndexKey> {
  /** Returns the entry's key in this index, or null to leave it out. */
  readonly keyOf: (value: Value, key: Key) => Parts | null;
  /** Returns `[key, value]` entries in the order of the index. Ties keep the order of the Map. Throws if an option is invalid. */
  range<MapKey extends Key, MapValue extends Value | DeepReadonly<Value>>(
    map: ReadonlyMap<MapKey, MapValue>,
    range?: IndexRange<Parts>,
  ): [MapKey, MapValue][];
  /** Returns the first entry whose key in the index begins with `prefix`. */
  first<MapKey extends Key, MapValue extends Value | DeepReadonly<Value>>(
    map: ReadonlyMap<MapKey, MapValue>,
    prefix?: Prefix<Parts>,
  ): [MapKey, MapValue] | undefined;
}

export interface AnyIndex {
  readonly keyOf: (value: never, key: never) => IndexKey | null;
}

/** A range that has been checked. */
export interface Bounds {
  readonly prefix: IndexKey;
  /** The lowest key to include. */
  readonly start: IndexKey;
  /** Must only be asked about keys from `start` on. */
  readonly isBeforeEnd: (key: IndexKey) => boolean;
  readonly limit: number;
}

/**
 * Names the method of a Map in a machine's state that returns the keys of its entries within some bounds. The result is undefined
 * unless the node keeps this index sorted.
 */
export const SORTED = Symbol.for('paxmesh.sorted');

interface SortedMap {
  [SORTED]?(keyOf: AnyIndex['keyOf'], bounds: Bounds): readonly unknown[] | undefined;
}

const RANGE_OPTIONS = { prefix: true, from: true, to: true, limit: true } as const;

/**
 * Defines an order for the entries of a Map. `keyOf` returns an array of strings and finite numbers, or null to leave the entry out,
 * and must only depend on its arguments. Name the index in the machine's `indexes`, or each lookup scans the whole Map.
 */
export function defineIndex<Value, const Parts extends IndexKey, Key = unknown>(
  keyOf: (value: Value, key: Key) => Parts | null,
): Index<Key, Value, Parts> {
  checkFunction('keyOf', keyOf);
  return {
    keyOf,
    range: (map, range = {}) => entriesIn(map, keyOf, range as IndexRange),
    first: (map, prefix) => entriesIn(map, keyOf, { prefix, limit: 1 })[0],
  };
}

function entriesIn<Key, Value>(
  map: ReadonlyMap<Key, Value> & SortedMap,
  keyOf: AnyIndex['keyOf'],
  range: IndexRange,
): [Key, Value][] {
  if (typeof map?.get !== 'function') throw invalid(`an index needs a Map, not ${kindOf(map)}`);
  checkRange(range);
  // A watch keeps the bounds, so they're copies.
  const [prefix = [], from = prefix, to] = [range.prefix, range.from, range.to].map((key) => key && [...key]);
  const { limit = Number.POSITIVE_INFINITY } = range;
  if (limit === 0) return [];
  const start = compareIndexKeys(from, prefix) > 0 ? from : prefix;
  // The keys with a prefix are adjacent and begin at the prefix itself, so the first key without it ends the range.
  const isBeforeEnd = (key: IndexKey): boolean =>
    prefix.every((part, at) => key[at] === part) && (to === undefined || compareIndexKeys(key, to) < 0);
  const bounds = { prefix, start, isBeforeEnd, limit };
  const keys = (map[SORTED]?.(keyOf, bounds) ?? scan(map, keyOf, bounds)) as readonly Key[];
  return keys.map((key) => [key, map.get(key) as Value]);
}

function scan(map: ReadonlyMap<unknown, unknown>, keyOf: AnyIndex['keyOf'], bounds: Bounds): readonly unknown[] {
  const found: [IndexKey, unknown][] = [];
  for (const [key, value] of map) {
    const indexKey = indexKeyOf(keyOf, value, key);
    if (indexKey !== null && compareIndexKeys(indexKey, bounds.start) >= 0 && bounds.isBeforeEnd(indexKey))
      found.push([indexKey, key]);
  }
  found.sort(([one], [other]) => compareIndexKeys(one, other));
  return found.slice(0, bounds.limit).map(([, key]) => key);
}

/** Returns the key of an entry in an index, or null. It's a copy, because `keyOf` can return a part of the state. Throws TypeError. */
export function indexKeyOf(keyOf: AnyIndex['keyOf'], value: unknown, key: unknown): IndexKey | null {
  const indexKey = keyOf(value as never, key as never);
  if (indexKey === null) return null;
  const mistake = mistakeIn(indexKey);
  if (mistake === null) return [...indexKey];
  const entry = typeof key === 'string' ? JSON.stringify(key.slice(0, 64)) : typeof key === 'number' ? key : null;
  throw new TypeError(
    `keyOf of an index returned ${mistake}${entry === null ? '' : ` for the entry ${entry}`}; return an array of strings and finite numbers, or null to leave the entry out`,
  );
}

/** Returns a negative number if `one` comes first, a positive one if `other` does, and 0 only for equal keys. See IndexKey. */
export function compareIndexKeys(one: IndexKey, other: IndexKey): number {
  const shared = Math.min(one.length, other.length);
  for (let at = 0; at < shared; at++) {
    const a = one[at] as string | number;
    const b = other[at] as string | number;
    if (a !== b) return (typeof a === typeof b ? a < b : typeof a === 'number') ? -1 : 1;
  }
  return one.length - other.length;
}

function checkRange(range: IndexRange): void {
  if (typeof range !== 'object' || range === null || Array.isArray(range))
    throw invalid(`the range must be an object such as { prefix, from, to, limit }, not ${kindOf(range)}`);
  checkOptions(range, RANGE_OPTIONS);
  for (const name of ['prefix', 'from', 'to'] as const) {
    const mistake = range[name] === undefined ? null : mistakeIn(range[name]);
    if (mistake !== null) throw invalid(`${name} must be an array of strings and finite numbers, not ${mistake}`);
  }
  const { limit = Number.POSITIVE_INFINITY } = range;
  if (limit !== Number.POSITIVE_INFINITY && !(Number.isInteger(limit) && limit >= 0))
    throw invalid(`limit must be an integer, at least 0, not ${kindOf(limit)}`);
}

/** Describes a value that isn't an IndexKey, and returns null for one that is. */
function mistakeIn(key: unknown): string | null {
  if (!Array.isArray(key)) return kindOf(key);
  const at = key.findIndex((part) => typeof part !== 'string' && !Number.isFinite(part));
  return at < 0 ? null : `an array with ${kindOf(key[at])} at position ${at}`;
}

function kindOf(value: unknown): string {
  if (value === undefined || value === null || typeof value === 'number') return String(value);
  if (typeof value !== 'object') return `a ${typeof value}`;
  if (Array.isArray(value)) return 'an array';
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  return ['Date', 'Set', 'Promise'].includes(kind) ? `a ${kind}` : 'an object';
}

function invalid(message: string): PaxmeshError {
  return new PaxmeshError('invalid-request', message);
}
