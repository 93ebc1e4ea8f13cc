import type { Part } from '../state/codes.js';

/** Both ends are included. Negative numbers count from the end, as in Redis. */
export interface Range {
  readonly start: number;
  readonly end: number;
}

export const ALL: Range = { start: 0, end: -1 };

/** Returns all rows in a range, given the first part of them. One answer only has a limited number. */
export async function allRows<Row>(
  { total, rows }: Part<Row>,
  { start, end }: Range,
  ask: (rest: Range) => Promise<Part<Row>>,
): Promise<Row[]> {
  const all = [...rows];
  const from = Math.max(start < 0 ? total + start : start, 0);
  const to = Math.min(end < 0 ? total + end : end, total - 1);
  for (let some = rows; some.length > 0 && from + all.length <= to; ) {
    ({ rows: some } = await ask({ start: from + all.length, end: to }));
    for (const row of some) all.push(row);
  }
  return all;
}
