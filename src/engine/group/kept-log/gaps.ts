// The two variables that mark instances at which a store has no chosen record, although its log or a detached range includes
// them.
//
// A hole is a part of the log that every member lacked, so that a copy or a restore had to pass it. It has no placeholder
// records, which could be applied by mistake, and the store must not be read there, because it may still have a vote that wasn't
// chosen.
//
// An undecided vote was the node's newest record when it installed a checkpoint. See stored-log.ts for why it's kept.
import type { InstanceId } from '../../../core/ids.js';
import { fieldOf, type InstanceRange, type VariableWrite } from '../../log-store.js';

const HOLES_VARIABLE = 'holes';
const VOTES_VARIABLE = 'undecided';

export function holesIn(variables: ReadonlyMap<string, string>): readonly InstanceRange[] {
  return fieldOf(variables, HOLES_VARIABLE, 'ranges', []);
}

export function holesVariable(ranges: readonly InstanceRange[]): VariableWrite {
  return variableOf(HOLES_VARIABLE, ranges);
}

export function undecidedIn(variables: ReadonlyMap<string, string>): readonly InstanceRange[] {
  return fieldOf(variables, VOTES_VARIABLE, 'ranges', []);
}

export function undecidedVariable(ranges: readonly InstanceRange[]): VariableWrite {
  return variableOf(VOTES_VARIABLE, ranges);
}

/** `version` is -1 because no instance sets these variables. At start, a version beyond the log's end is a sign of lost votes. */
function variableOf(name: string, ranges: readonly InstanceRange[]): VariableWrite {
  return { type: 'variable', name, json: JSON.stringify({ version: -1, ranges }) };
}

/** Returns how many of `limit` instances from `from` on come before the next hole. */
export function countBeforeHole(holes: readonly InstanceRange[], from: InstanceId, limit: number): number {
  const next = holes.find(({ end }) => from < end);
  return next === undefined ? limit : Math.max(0, Math.min(limit, next.first - from));
}
