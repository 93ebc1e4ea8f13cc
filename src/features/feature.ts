import type { GroupApi } from '../engine/api.js';
import type { HttpFeature } from '../http/features.js';
import type { BuiltInMachine, StateFeature } from '../state/built-in-machine.js';

/** What it puts on the log, and how callers reach it. */
export interface Feature<Machine extends BuiltInMachine = BuiltInMachine> extends StateFeature<Machine>, HttpFeature {
  readonly name: string;
  /** Called for each test node. Before the node moves its clock, it waits for the returned function to finish the running work. */
  settler?(main: GroupApi): () => Promise<void>;
}
