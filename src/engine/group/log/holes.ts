// A hole is a part of the log that a copy or a restore had to pass without its records. A variable marks the holes of a store, so a
// hole has no record that could be applied. The store must not be read there, because it may still have a vote that wasn't chosen.
import type { InstanceId } from '../../../core/ids.js';
import type { InstanceRange, VariableWrite } from '../../log-store.js';

export const HOLES_VARIABLE = 'holes';

export function holesIn(variables: ReadonlyMap<string, string>): readonly InstanceRange[] {
  return JSON.parse(variables.get(HOLES_VARIABLE) ?? '{}').ranges ?? [];
}

export function holesVariable(ranges: readonly InstanceRange[]): VariableWrite {
  return { type: 'variable', name: HOLES_VARIABLE, json: JSON.stringify({ version: -1, ranges }) };
}

/** Returns how many of `limit` instances from `from` on come before the next hole. */
export function countBeforeHole(holes: readonly InstanceRange[], from: InstanceId, limit: number): number {
  const next = holes.find(({ end }) => from < end);
  return next === undefined ? limit : Math.max(0, Math.min(limit, next.first - from));
}
