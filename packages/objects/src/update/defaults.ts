// A shared object is its initial value until it is changed. A later version of the app can have more members in the
// initial value, and they are added. The names of all members that were ever added are stored, so that a deleted one does
// not come back.
import type { Json, Members } from '../state/rows.js';

/** Where those names are stored. */
export function defaultsOf(name: string): string {
  return `$${name}`;
}

/** Returns the members of the initial value that were never added. `known`: the stored names. */
export function newNames(known: Json | undefined, initial: Json[] | Members): readonly string[] {
  const names = Array.isArray(initial) ? [] : Object.keys(initial);
  return Array.isArray(known) ? names.filter((each) => !known.includes(each)) : names;
}
