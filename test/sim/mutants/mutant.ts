// A mutant is a small, known mistake planted in the compiled program; code.ts lists the code that it changes.
// A simulator must report it, which proves that a checker works. If few seeds reach the mistake, a scripted test must fail instead.
import type { Profile } from '../profiles.js';
import type { Invariant } from '../violation.js';

export interface Planted {
  readonly name: string;
  /** By the rule that the changed code keeps; see code.ts. */
  readonly changes: Readonly<Record<string, Change>>;
}

/** Applied to the code with String.replace. */
export type Change = readonly [pattern: string | RegExp, replacement: string];

export interface SearchedMutant extends Planted {
  /** The profile or workload whose seeds are searched. */
  readonly scenario: string;
  /** Text that the reported failure must contain: an invariant of the simulator, or words of a workload's check. */
  readonly rule: string;
}

export interface ScriptedMutant extends Planted {
  /** The source file of the test, from the root of the repository. */
  readonly file: string;
  readonly test: string;
}

export type Mutant = SearchedMutant | ScriptedMutant;

export function mutant(name: string, changes: Planted['changes'], rule: Invariant, scenario: Profile): SearchedMutant {
  return { name, changes, scenario, rule };
}

export function scripted(name: string, changes: Planted['changes'], file: string, test: string): ScriptedMutant {
  return { name, changes, file, test };
}

/** Leaves the statement out. */
export const skip: Change = [/.*/, ';'];

/** Makes the condition of an `if` false. */
export const never: Change = [/if \(.*\)/, 'if (false)'];

/** Makes the condition of an `if` true. */
export const always: Change = [/if \(.*\)/, 'if (true)'];

/** Drops the last operand of the condition of an `if`. */
export const withoutLast: Change = [/ (?:&&|\|\|) (?:(?!&&|\|\|).)*\)( \{)?$/, ')$1'];

/** Replaces the code. */
export const instead = (code: string): Change => [/.*/, code];

/** Adds code behind it. */
export const after = (code: string): Change => [/$/, ` ${code}`];
