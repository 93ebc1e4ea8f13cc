import type { HttpFeature } from '../http/features.js';
import type { BuiltInMachine, StateFeature } from '../state/built-in-machine.js';

/** A built-in state machine together with its HTTP API. `name` is the machine that its commands address. */
export interface Feature<Machine extends BuiltInMachine = BuiltInMachine> extends StateFeature<Machine>, HttpFeature {
  readonly name: string;
}
