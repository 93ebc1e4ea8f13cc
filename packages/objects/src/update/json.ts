// Turns values that a function has assigned into JSON, and refuses those that JSON would change.

import { JSON_DEPTH_MAX, report } from 'paxmesh/feature';
import { type Json, type Members, setOwn } from '../state/rows.js';
import { type Container, type Part, partOf } from './parts.js';

/** How objects become parts of the state. */
export interface Storing {
  /** Returns the object of the app behind a reference, or the same object. */
  original(object: object): object;
  /** Returns the contents of a part that gets into a container. */
  part(part: Part, container: Container | null, at: string | number): Json;
  /** Called with the copy of each object, before it has members. */
  copied(object: object, copy: Container, container: Container | null, at: string | number): void;
}

/** For values that do not become parts. */
const COPYING: Storing = { original: (object) => object, part: (part) => part.json(), copied: () => undefined };

const ADVICE: Readonly<Record<string, string>> = {
  Date: '; store Date.now() or toISOString()',
  Map: '; store Object.fromEntries(map)',
  Set: '; store [...set]',
};

/** Whether an object can be copied as JSON. */
export function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns a copy. Throws TypeError. */
export function jsonOf(
  given: unknown,
  place: string,
  storing: Storing = COPYING,
  container: Container | null = null,
  at: string | number = 0,
  level = 0,
): Json {
  if (given === null || typeof given === 'string' || typeof given === 'boolean' || Number.isFinite(given))
    return given as Json;
  if (typeof given !== 'object') refuse(place, typeof given === 'number' ? String(given) : nameOfType(given));
  const value = storing.original(given);
  const part = partOf(value);
  if (part !== undefined) return storing.part(part, container, at);
  if (level > JSON_DEPTH_MAX)
    throw new TypeError(`${place.slice(0, 40)}… is nested more than ${JSON_DEPTH_MAX} levels deep, or contains itself`);
  if (Array.isArray(value)) {
    const list: Json[] = [];
    storing.copied(value, list, container, at);
    // Unlike forEach, this also visits empty places.
    for (const [n, item] of value.entries()) list.push(jsonOf(item, `${place}[${n}]`, storing, list, n, level + 1));
    return list;
  }
  if (!isPlain(value)) {
    const name: string = value.constructor?.name ?? 'special object';
    refuse(place, `a ${name}`, ADVICE[name]);
  }
  const members: Members = {};
  storing.copied(value, members, container, at);
  for (const name of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[name];
    if (member !== undefined)
      setOwn(members, name, jsonOf(member, `${place}.${name}`, storing, members, name, level + 1));
  }
  return members;
}

/** Returns a result as JSON text. Never throws, because the finished work would then run again. */
export function resultText(what: string, result: unknown): string {
  let reason: unknown;
  try {
    const text = JSON.stringify(result) ?? 'null';
    if (text !== '{}' || isPlain(result as object)) return text;
    reason = `JSON cannot hold a ${result?.constructor?.name}`;
  } catch (error) {
    reason = error;
  }
  report(`the result of ${what} is not stored, so return plain data`, reason);
  return 'null';
}

function nameOfType(value: unknown): string {
  return value === undefined ? 'undefined' : `a ${typeof value}`;
}

function refuse(place: string, what: string, advice = ''): never {
  throw new TypeError(`${place} is ${what}, but shared objects hold JSON${advice}`);
}
