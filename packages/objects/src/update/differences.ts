// Finds what has changed between a stored value and one that replaces it, as in `list = list.filter(…)`, so that only that is
// written into the log.
import { memberPath, type Path } from '../state/paths.js';
import { isContainer, type Json, type Members, memberOf, nameAt } from '../state/rows.js';
import type { Change } from '../state/update-command.js';

/**
 * Another object with fewer members is written as a whole. Otherwise, references on other servers would now mean it,
 * although it can be another task or user that only has much in common with the former one.
 */
const MEMBERS_MIN = 100;

/** Returns null if the value has to be written as a whole. */
export function differences(path: Path, stored: Json | undefined, next: Json): readonly Change[] | null {
  if (stored === next) return [];
  if (!isContainer(stored) || !isContainer(next) || Array.isArray(stored) !== Array.isArray(next)) return null;
  const { length } = Array.isArray(stored) ? stored : Object.keys(stored);
  if (length < MEMBERS_MIN) return JSON.stringify(stored) === JSON.stringify(next) ? [] : null;
  const changes = Array.isArray(stored)
    ? Array.from(
        rowsBetween(stored, 0, next as Json[], (value) => JSON.stringify(value)),
        ([name, value]): Change => {
          return value === undefined ? [memberPath(path, String(name))] : [memberPath(path, String(name)), value];
        },
      )
    : objectDifferences(path, stored, next as Members);
  const size = Array.isArray(next) ? next.length : Object.keys(next).length;
  return changes !== null && changes.length <= size / 2 ? changes : null;
}

function objectDifferences(path: Path, stored: Members, next: Members): readonly Change[] | null {
  const names = Object.keys(next);
  const former = Object.keys(stored);
  // New names come last, so the others must have kept their order.
  if (!former.filter((name) => Object.hasOwn(next, name)).every((name, place) => name === names[place])) return null;
  const changes: Change[] = former.filter((name) => !Object.hasOwn(next, name)).map((name) => [memberPath(path, name)]);
  for (const name of names) {
    const place = memberPath(path, name);
    const member = next[name] as Json;
    const inside = differences(place, memberOf(stored, name), member);
    if (inside === null) changes.push([place, member]);
    else changes.push(...inside);
  }
  return changes;
}

/**
 * Returns which elements have to be set or deleted, by name, so that `next` follows on the first `kept` elements of a stored
 * array. `keyOf` tells elements apart.
 */
export function rowsBetween<Value>(
  stored: readonly Json[],
  kept: number,
  next: readonly Value[],
  keyOf: (value: Value | Json) => unknown,
): Map<number, Value | undefined> {
  const isSame = (at: number, place: number) =>
    stored[at] === next[place] || keyOf(stored[at] as Json) === keyOf(next[place] as Value);
  let [from, end, first, last] = [kept, stored.length, 0, next.length];
  while (from < end && first < last && isSame(from, first)) [from, first] = [from + 1, first + 1];
  while (from < end && first < last && isSame(end - 1, last - 1)) [end, last] = [end - 1, last - 1];
  const rows = new Map<number, Value | undefined>();
  const nameOf = (at: number): number => nameAt(stored, at) as number;
  const staying = stayingOf(stored.slice(from, end).map(keyOf), next.slice(first, last).map(keyOf));
  for (let [at, place] = [from, first]; at < end || place < last; at++, place++) {
    // New elements up to the next one that stays take the names of those that go.
    let until = place;
    while (until < last && staying[until - first] === -1) until += 1;
    const stop = until === last ? end : from + (staying[until - first] as number);
    for (; at < stop; at++) rows.set(nameOf(at), place < until ? next[place++] : undefined);
    if (place === until) continue;
    const names = namesBetween(at > 0 ? nameOf(at - 1) : null, at < stored.length ? nameOf(at) : null, until - place);
    // Without space between two names, all later elements get new ones.
    if (names === null) return movedToEnd(rows, stored, at, next.slice(place));
    for (const name of names) rows.set(name, next[place++]);
  }
  return rows;
}

function movedToEnd<Value>(
  rows: Map<number, Value | undefined>,
  stored: readonly Json[],
  from: number,
  values: readonly Value[],
): Map<number, Value | undefined> {
  for (let at = from; at < stored.length; at++) rows.set(nameAt(stored, at) as number, undefined);
  const last = nameAt(stored, stored.length - 1) as number;
  for (const [place, value] of values.entries()) rows.set(last + 1 + place, value);
  return rows;
}

/** Returns null if there is no space. A null name means that there is no element on this side. */
function namesBetween(left: number | null, right: number | null, count: number): readonly number[] | null {
  const first = left ?? (right === null ? -1 : right - count - 1);
  const step = right === null || left === null ? 1 : (right - left) / (count + 1);
  const names = Array.from({ length: count }, (_, at) => first + step * (at + 1));
  const isAscending = names.every((name, at) => name > (names[at - 1] ?? first) && (right === null || name < right));
  return isAscending ? names : null;
}

/** Returns where each of the next elements was, or -1. As many as possible stay, in the order that they have in both. */
function stayingOf(stored: readonly unknown[], next: readonly unknown[]): readonly number[] {
  const places = new Map<unknown, number[]>();
  for (let at = stored.length - 1; at >= 0; at--) {
    const others = places.get(stored[at]);
    if (others === undefined) places.set(stored[at], [at]);
    else others.push(at);
  }
  const found = next.map((key) => places.get(key)?.pop() ?? -1);
  // For each length, the best last element of a row of that length, and for each element the one before it.
  const ends: number[] = [];
  const before: number[] = [];
  for (const [at, place] of found.entries()) {
    if (place < 0) continue;
    let [low, high] = [0, ends.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((found[ends[middle] as number] as number) < place) low = middle + 1;
      else high = middle;
    }
    before[at] = ends[low - 1] ?? -1;
    ends[low] = at;
  }
  const staying = next.map(() => -1);
  for (let at = ends.at(-1) ?? -1; at >= 0; at = before[at] as number) staying[at] = found[at] as number;
  return staying;
}
