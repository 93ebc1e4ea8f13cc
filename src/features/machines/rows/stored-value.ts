// The form in which a row holds a value: an immutable tree of JSON, which goes into the log as it is. What JSON lacks becomes an
// object with the member `$`, such as {"$":"Set","v":[1,2]}. These tags are a stored format, so none ever changes its meaning.
import type { Size } from '../../../state/tables/row-format.js';

export type Stored = null | boolean | number | string | readonly Stored[] | StoredObject;

export interface StoredObject {
  readonly [member: string]: Stored;
}

/** Keys and values alternate. */
type Pairs = readonly Stored[];

export type Tagged =
  | { readonly $: 'undefined'; readonly v: 0 }
  /** NaN, an infinity or -0. */
  | { readonly $: 'number' | 'bigint'; readonly v: string }
  | { readonly $: 'Date'; readonly v: Stored }
  | { readonly $: 'Buffer' | 'Uint8Array'; readonly v: string }
  | { readonly $: 'Set'; readonly v: readonly Stored[] }
  /** `Object` is one that has its own member `$`, `Dictionary` has no prototype, and `Sparse` is an array with holes or names. */
  | { readonly $: 'Map' | 'Object' | 'Dictionary' | 'Sparse'; readonly v: Pairs }
  /** An object that is in several places, by its name in the machine's table of shared objects. */
  | { readonly $: 'shared'; readonly v: number }
  | TableTag;

/** The value of a field whose entries are the rows of the table `v`. */
export type TableTag = { readonly $: 'MapRows' | 'SetRows'; readonly v: number };

export function tagOf(stored: Stored | undefined): Tagged | undefined {
  const isTagged = typeof stored === 'object' && stored !== null && (stored as StoredObject)['$'] !== undefined;
  return isTagged ? (stored as Tagged) : undefined;
}

export function tableTagOf(stored: Stored | undefined): TableTag | undefined {
  const tag = tagOf(stored);
  return tag?.$ === 'MapRows' || tag?.$ === 'SetRows' ? tag : undefined;
}

/** The order of an object's members counts, because the app can see it. */
export function isSameStored(one: Stored | undefined, other: Stored | undefined): boolean {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false;
  if (Array.isArray(one) !== Array.isArray(other)) return false;
  if (Array.isArray(one)) {
    const others = other as readonly Stored[];
    return one.length === others.length && one.every((item, at) => isSameStored(item, others[at]));
  }
  const names = Object.keys(other);
  let count = 0;
  for (const name in one)
    if (name !== names[count++] || !isSameStored((one as StoredObject)[name], (other as StoredObject)[name]))
      return false;
  return count === names.length;
}

/** Returns an array as it is, and the names and values of an object in turn. */
export function itemsOf(container: readonly Stored[] | StoredObject): readonly Stored[] {
  return Array.isArray(container) ? container : pairsOf(Object.entries(container));
}

export function pairsOf<Item>(entries: Iterable<readonly [Item, Item]>): Item[] {
  const pairs: Item[] = [];
  for (const [key, value] of entries) pairs.push(key, value);
  return pairs;
}

export function* entriesIn<Item>(pairs: readonly Item[]): Generator<[Item, Item]> {
  for (let at = 0; at < pairs.length; at += 2) yield [pairs[at] as Item, pairs[at + 1] as Item];
}

/** Calls `visit` for each reference to a shared object. */
export function forEachShared(stored: Stored | undefined, visit: (id: number) => void): void {
  if (typeof stored !== 'object' || stored === null) return;
  const tag = tagOf(stored);
  if (tag?.$ === 'shared') visit(tag.v);
  else for (const item of Object.values(stored)) forEachShared(item, visit);
}

/** Returns about how long the value is as JSON. */
export function lengthOfStored(stored: Stored): number {
  if (typeof stored === 'string') return stored.length + 3;
  if (typeof stored !== 'object' || stored === null) return 6;
  let length = 3;
  if (Array.isArray(stored)) for (const item of stored) length += lengthOfStored(item);
  else for (const name in stored) length += name.length + 3 + lengthOfStored((stored as StoredObject)[name] as Stored);
  return length;
}

const FLOAT = new DataView(new ArrayBuffer(8));
/** Memory besides the characters, in bytes. */
const [CONTAINER_BYTES, ITEM_BYTES, BOXED_BYTES] = [40, 8, 16];

/** Adds the value to a row's memory and checksum. Checkpoints have that checksum, so it must never change. */
export function measureStored(stored: Stored, size: Size): void {
  if (typeof stored === 'string') {
    size.bytes += BOXED_BYTES;
    size.text(stored);
  } else if (typeof stored === 'number') {
    if (stored !== (stored | 0)) size.bytes += BOXED_BYTES;
    FLOAT.setFloat64(0, stored);
    size.number(FLOAT.getInt32(0));
    size.number(FLOAT.getInt32(4));
  } else if (typeof stored !== 'object' || stored === null) size.number(stored === null ? 3 : 1 + Number(stored));
  else if (Array.isArray(stored)) {
    size.bytes += CONTAINER_BYTES + ITEM_BYTES * stored.length;
    for (const item of stored) measureStored(item, size);
    size.number(stored.length);
  } else {
    size.bytes += CONTAINER_BYTES;
    for (const name in stored) {
      size.text(name);
      size.bytes += ITEM_BYTES;
      measureStored((stored as StoredObject)[name] as Stored, size);
    }
    size.number(4);
  }
}
