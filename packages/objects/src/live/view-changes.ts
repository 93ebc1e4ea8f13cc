// Finds what has changed between two versions of a view, so that pages get only that.
import { isContainer, type Json, type Members } from '../state/rows.js';

type Place = readonly (string | number)[];
/** Sets the part at this place, or deletes it. */
type Change = readonly [Place] | readonly [Place, Json];

/** Returns null if the view as a whole is different. */
export function changesBetween(former: Json, next: Json): readonly Change[] | null {
  const changes: Change[] = [];
  return compare(former, next, [], changes) ? changes : null;
}

/** Returns false if this part must be replaced as a whole. */
function compare(former: Json, next: Json, place: Place, changes: Change[]): boolean {
  if (!isContainer(former) || !isContainer(next)) return former === next;
  if (Array.isArray(former) || Array.isArray(next)) {
    if (!Array.isArray(former) || !Array.isArray(next) || next.length < former.length) return false;
    for (const [at, part] of next.entries()) compareParts(former[at], part, place, at, changes);
    return true;
  }
  const names = Object.keys(next);
  const kept = Object.keys(former).filter((name) => Object.hasOwn(next, name));
  // New names come last on the page, so the others must have kept their order.
  if (!kept.every((name, at) => name === names[at])) return false;
  for (const name of Object.keys(former)) if (!Object.hasOwn(next, name)) changes.push([[...place, name]]);
  for (const name of names) compareParts(memberIn(former, name), next[name] as Json, place, name, changes);
  return true;
}

function compareParts(
  former: Json | undefined,
  next: Json,
  outer: Place,
  name: string | number,
  changes: Change[],
): void {
  if (former === next) return;
  const place = [...outer, name];
  if (former === undefined || !compare(former, next, place, changes)) changes.push([place, next]);
}

function memberIn(members: Members, name: string): Json | undefined {
  return Object.hasOwn(members, name) ? members[name] : undefined;
}
