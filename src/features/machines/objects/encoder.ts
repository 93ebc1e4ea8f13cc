// Turns the app's objects into stored values, and refuses what wouldn't come back as it was.
import { asBuffer } from '../../../base/bytes.js';
import { WrongReturn } from '../../../state/state-machine.js';
import { pairsOf, type Stored } from '../rows/stored-value.js';
import { isDense, membersOf } from './copies.js';

/** Returns the name of an object that has a row of its own, because it's in several places. It's called for every object. */
export type Link = (object: object) => number | undefined;

export const DEPTH_MAX = 1000;
const PATH_STEPS_MAX = 8;
const KEY_LENGTH_MAX = 64;
const getterOf = (Object.prototype as unknown as { __lookupGetter__(name: string): unknown }).__lookupGetter__;

class Unsupported extends Error {
  /** The path to the unsupported value, innermost step first. */
  readonly steps: string[] = [];
}

/** `place` names the value in errors, such as `state.users.get("ada")`. Throws WrongReturn. */
export function encode(value: unknown, link: Link, place: () => string): Stored {
  try {
    return storedOf(value, link, 0);
  } catch (error) {
    if (!(error instanceof Unsupported)) throw error;
    const { steps, message } = error;
    const path = steps.slice(-PATH_STEPS_MAX).reverse().join('') + (steps.length > PATH_STEPS_MAX ? '…' : '');
    throw new WrongReturn(
      `${place()}${path} ${message}; a state can contain JSON, Map, Set, Date, bigint, bytes and undefined`,
    );
  }
}

/** Returns the step of a path that leads to the entry with this key. */
export function stepTo(key: unknown): string {
  const isShort = typeof key === 'number' || (typeof key === 'string' && key.length <= KEY_LENGTH_MAX);
  return `.get(${isShort ? JSON.stringify(key) : '…'})`;
}

/** Types are compared by name, because test runners create objects in another realm, which has its own `Object` and `Map`. */
export function typeOf(value: unknown): string {
  if (typeof value !== 'object' || value === null) return typeof value;
  const prototype = Object.getPrototypeOf(value);
  if (prototype === Object.prototype) return 'Object';
  if (prototype === null) return 'no prototype';
  const name: string = prototype.constructor?.name || 'a class';
  return name === 'Object' && Object.getPrototypeOf(prototype) !== null ? 'a class' : name;
}

function storedOf(value: unknown, link: Link, depth: number): Stored {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return value;
    case 'number':
      if (Object.is(value, -0)) return { $: 'number', v: '-0' };
      return Number.isFinite(value) ? value : { $: 'number', v: String(value) };
    case 'bigint':
      return { $: 'bigint', v: String(value) };
    case 'undefined':
      return { $: 'undefined', v: 0 };
    case 'object': {
      if (value === null) return null;
      if (depth === DEPTH_MAX) throw new Unsupported(`has more than ${DEPTH_MAX} levels`);
      const id = link(value);
      return id === undefined ? storedObject(value, link, depth + 1) : { $: 'shared', v: id };
    }
    default:
      throw new Unsupported(`is a ${typeof value}`);
  }
}

function storedObject(object: object, link: Link, depth: number): Stored {
  const type = typeOf(object);
  switch (type) {
    case 'Object':
    case 'no prototype': {
      const members = storedMembers(object, link, depth);
      if (type === 'Object' && !Object.hasOwn(members, '$')) return members;
      return { $: type === 'Object' ? 'Object' : 'Dictionary', v: pairsOf(Object.entries(members)) };
    }
    case 'Array':
      if (isDense(object as unknown[])) return storedItems(object as unknown[], link, depth, (at) => `[${at}]`);
      return { $: 'Sparse', v: storedPairs(pairsOf(membersOf(object)), link, depth, (key) => `[${key}]`) };
    case 'Set':
      return { $: 'Set', v: storedItems([...(object as Set<unknown>)], link, depth, (at) => `[${at}]`) };
    case 'Map':
      return { $: 'Map', v: storedPairs(pairsOf(object as Map<unknown, unknown>), link, depth, stepTo) };
    case 'Date':
      return { $: 'Date', v: storedOf((object as Date).getTime(), link, depth) };
    case 'Buffer':
    case 'Uint8Array':
      return { $: type, v: asBuffer(object as Uint8Array).toString('base64') };
    default:
      throw new Unsupported(`is an instance of ${type}`);
  }
}

function storedMembers(object: object, link: Link, depth: number): Record<string, Stored> {
  let name = '';
  try {
    const names = Object.keys(object);
    for (name of names) if (getterOf.call(object, name) !== undefined) throw new Unsupported('is a getter');
    const members: Record<string, Stored> = { ...object };
    for (name of names) members[name] = storedOf(members[name], link, depth);
    return members;
  } catch (error) {
    throw withStep(error, `.${name}`);
  }
}

function storedItems(items: readonly unknown[], link: Link, depth: number, step: (at: number) => string): Stored[] {
  const stored: Stored[] = [];
  try {
    for (const item of items) stored.push(storedOf(item, link, depth));
    return stored;
  } catch (error) {
    throw withStep(error, step(stored.length));
  }
}

function storedPairs(pairs: readonly unknown[], link: Link, depth: number, step: (key: unknown) => string): Stored[] {
  return storedItems(pairs, link, depth, (at) => step(pairs[at - (at % 2)]));
}

function withStep(error: unknown, step: string): unknown {
  if (error instanceof Unsupported) error.steps.push(step);
  return error;
}
