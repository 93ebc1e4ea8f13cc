// The log only gets the parts of a large value that have changed. Otherwise a row that has outgrown the limit for values could
// never change again.
//
// A patch is {"$":"patch","v":STEPS}. The steps walk through the former value: the items of an array, the characters of a string,
// or the names and values of an object in turn.
//
//   3          keep the next three
//   -3         drop the next three
//   [a, b]     insert these. For a string, that's a string
//   a patch    patch the next one
//
// So shifting a queue of 1,000 and pushing "x" is [-1, 999, ["x"]].
import { entriesIn, isSameStored, itemsOf, lengthOfStored, type Stored, type StoredObject } from './stored-value.js';

type Step = number | string | readonly Stored[] | Patch;
type Patch = { readonly $: 'patch'; readonly v: readonly Step[] };

/** A shorter value is written whole. */
const PATCHED_LENGTH_MIN = 512;
/** Looking for moved items takes at most this many comparisons for each item, so a patch costs linear time. */
const COMPARISONS_PER_ITEM = 4;

/** Returns what the log needs to turn `former` into `next`: a patch, or else `next` itself. */
export function patchOf(former: Stored, next: Stored): Stored {
  if (former === null || next === null || typeof former !== typeof next) return next;
  const length = lengthOfStored(next);
  if (Array.isArray(former) !== Array.isArray(next) || length < PATCHED_LENGTH_MIN) return next;
  const steps =
    typeof next === 'string'
      ? textSteps(former as string, next)
      : itemSteps(itemsOf(former as StoredObject), itemsOf(next as StoredObject));
  const patch: Patch = { $: 'patch', v: steps };
  return lengthOfStored(patch) < length ? patch : next;
}

/** `written` is what `patchOf` has returned for the same `former`. */
export function patched(former: Stored, written: Stored): Stored {
  if (!isPatch(written)) return written;
  const isText = typeof former === 'string';
  const from = isText ? former : itemsOf(former as StoredObject);
  const parts: (string | readonly Stored[])[] = [];
  let at = 0;
  for (const step of written.v) {
    if (isPatch(step)) parts.push([patched(from[at++] as Stored, step)]);
    else if (typeof step !== 'number') parts.push(step);
    else {
      if (step > 0) parts.push(from.slice(at, at + step));
      at += Math.abs(step);
    }
  }
  if (isText) return parts.join('');
  // `flat` takes many times as long.
  const items: Stored[] = [];
  for (const part of parts) for (const item of part) items.push(item);
  return Array.isArray(former) ? items : Object.fromEntries(entriesIn(items));
}

function isPatch(written: Stored): written is Patch {
  return typeof written === 'object' && (written as Partial<Patch> | null)?.$ === 'patch';
}

function textSteps(former: string, next: string): readonly Step[] {
  const most = Math.min(former.length, next.length);
  let [start, end] = [0, 0];
  while (start < most && former[start] === next[start]) start++;
  while (start + end < most && former.at(-1 - end) === next.at(-1 - end)) end++;
  const steps = [start, start + end - former.length, next.slice(start, next.length - end), end];
  return steps.filter((step) => step !== 0);
}

function itemSteps(former: readonly Stored[], next: readonly Stored[]): readonly Step[] {
  const steps: Step[] = [];
  let comparisons = COMPARISONS_PER_ITEM * (former.length + next.length);
  /** Whether both continue alike from here. A single equal item, such as a 0, is too often a coincidence. */
  const continues = (from: number, to: number): boolean =>
    isSameStored(former[from], next[to]) && (from + 1 >= former.length || isSameStored(former[from + 1], next[to + 1]));
  /** Returns how many items were dropped here, or negated how many were inserted, or 0 if one was replaced. */
  const shiftAt = (from: number, to: number): number => {
    if (continues(from + 1, to + 1)) return 0;
    for (let by = 1; comparisons-- > 0 && (from + by < former.length || to + by < next.length); by++) {
      if (continues(from + by, to)) return by;
      if (continues(from, to + by)) return -by;
    }
    return 0;
  };
  let [from, to] = [0, 0];
  while (from < former.length && to < next.length) {
    const start = from;
    while (to < next.length && isSameStored(former[from], next[to])) {
      from += 1;
      to += 1;
    }
    if (from > start) {
      steps.push(from - start);
      continue;
    }
    const shift = shiftAt(from, to);
    if (shift === 0) {
      const written = patchOf(former[from++] as Stored, next[to++] as Stored);
      steps.push(...(isPatch(written) ? [written] : [-1, [written]]));
    } else steps.push(shift > 0 ? -shift : next.slice(to, to - shift));
    [from, to] = [from + Math.max(shift, 0), to - Math.min(shift, 0)];
  }
  if (to < next.length) steps.push(next.slice(to));
  return steps;
}
