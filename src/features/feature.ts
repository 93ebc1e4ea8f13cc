import type { HttpFeature } from '../http/features.js';
import type { BuiltInMachine, StateFeature } from '../state/built-in-machine.js';

/** What it puts on the log, and how callers reach it. */
export interface Feature<Machine extends BuiltInMachine = BuiltInMachine> extends StateFeature<Machine>, HttpFeature {
  readonly name: string;
}
