// Sets of instances, as lists of ranges that are sorted and don't overlap.
import type { InstanceId } from '../core/ids.js';
import { clipRanges, type InstanceRange } from './log-store.js';

/** The end of a range that includes all later instances. Unlike Infinity, it can be sent. */
export const END_OF_LOG = Number.MAX_SAFE_INTEGER;

export function rangeAt(ranges: readonly InstanceRange[], instance: InstanceId): InstanceRange | undefined {
  return ranges.find(({ first, end }) => first <= instance && instance < end);
}

/** Joins ranges that touch. The arguments needn't be sorted. */
export function unionOf(...sets: readonly (readonly InstanceRange[])[]): readonly InstanceRange[] {
  const union: InstanceRange[] = [];
  for (const range of sets.flat().sort((a, b) => a.first - b.first)) {
    const last = union.at(-1);
    if (last === undefined || last.end < range.first) union.push(range);
    else union[union.length - 1] = { first: last.first, end: Math.max(last.end, range.end) };
  }
  return union;
}

export function without(ranges: readonly InstanceRange[], removed: readonly InstanceRange[]): readonly InstanceRange[] {
  return removed.reduce(
    (left, { first, end }) => [
      ...clipRanges(left, { first: 0, end: first }),
      ...clipRanges(left, { first: end, end: Number.POSITIVE_INFINITY }),
    ],
    ranges,
  );
}

/** Returns the parts of `ranges` that `others` include, too. */
export function common(ranges: readonly InstanceRange[], others: readonly InstanceRange[]): readonly InstanceRange[] {
  return without(ranges, without(ranges, others));
}

/** Returns the range of these consecutive entries, or none if there are no entries. */
export function rangesOf(entries: readonly { readonly instance: InstanceId }[]): readonly InstanceRange[] {
  return entries.slice(0, 1).map(({ instance }) => ({ first: instance, end: instance + entries.length }));
}

/** Returns a text such as "instance 7" or "instances 7 to 9". */
export function describeRange({ first, end }: InstanceRange): string {
  return end === first + 1 ? `instance ${first}` : `instances ${first} to ${end - 1}`;
}
