// What the state and the engine know of the machines from `defineMachine`. The feature in src/features/machines implements it, and
// docs/internals/machines.md tells how the parts work together.
import type { InstanceId, Millis, NodeId } from '../core/ids.js';
import type { Command } from './format/command.js';
import type { RefusalCode } from './outcome.js';
import type { Applied, Draft, MachineState, Moment, QueryContext, Timer, Timers } from './state-machine.js';

/** The built-in machine that has the tables of all of them. Only the engine and an admin's repairs send it commands. */
export const APP_MACHINES = '$machines';

/** One run of a node's process. */
export interface Process {
  readonly node: NodeId;
  /** Counts the openings of the node's store. */
  readonly epoch: number;
}

/** One process replaces a machine's whole state, in several instances. The machine's commands and timers wait until the last. */
export interface Rewrite extends Process {
  /** The instance in which it began. */
  readonly id: InstanceId;
  /** The version that the state will have. */
  readonly version: number;
}

export interface RewriteFailure extends Process {
  readonly version: number;
  readonly reason: string;
  /** The number of failures of this kind in a row. */
  readonly count: number;
  /** Whether the process went silent, instead of reporting an error. */
  readonly isCrash: boolean;
  readonly retryAtMs: Millis;
}

export interface AppHead {
  /** The version that its rows belong to, or 0 if it has none. */
  readonly version: number;
  readonly rewrite: Rewrite | null;
  readonly failure: RewriteFailure | null;
}

/** What this process knows of a command that might end the process that runs it. */
export interface Doubt {
  /** Identifies the command in announcements. */
  readonly id: number;
  /**
   * If another process has announced it without having finished it, it's `crashed` once that node has a later process, and `silent`
   * while that node doesn't answer, which slow code can also cause.
   */
  readonly state: 'unannounced' | 'announced' | 'silent' | 'crashed';
  /** Whether it must not share an announcement with other timers, because it has been blamed before. */
  readonly isSuspect: boolean;
}

/** What the proposer knows about the cluster. */
export interface AppCluster {
  readonly self: Process;
  stateOf(process: Process): 'running' | 'silent' | 'crashed';
}

export interface AppMachines {
  /** The machines whose code this node has. */
  readonly code: ReadonlyMap<string, AppMachine>;
  /** The machines that the group has used. While commands run, it includes their changes. */
  readonly heads: ReadonlyMap<string, AppHead>;
  timersOf(machine: string): Timers | undefined;
  /** Returns null if the command can simply run. */
  doubtOf(command: Command, context: DoubtContext): Doubt | null;
  /** Returns the command that announces the ids in `added`, and withdraws those in `done`. */
  announcement(self: Process, added: readonly number[], done: readonly number[]): Draft;
  /** Returns the command that makes `runner` rewrite a machine. */
  beginning(machine: string, version: number, runner: Process): Draft;
  /** Returns a command that keeps a rewrite from expiring, or with `reason` ends it. */
  report(machine: string, rewrite: Rewrite, reason?: string): Draft;
}

export interface DoubtContext extends Moment {
  readonly cluster: AppCluster;
}

/** One machine with this node's code. */
export interface AppMachine extends MachineState {
  readonly version: number;
  readonly definedTimers: Timers;
  /** For each version that this node has, the types of its commands, or null if it has one function for all. */
  readonly types: ReadonlyMap<number, readonly string[] | null>;
  /** The same for queries. */
  readonly queryTypes: ReadonlyMap<number, readonly string[] | null>;
  readonly indexes: AppIndexes;
  /** Throws IndexNotReady. */
  query(query: unknown, context: QueryContext, watcher?: QueryWatcher): unknown;
  /** For each version that this node has, the fields of `initial`. */
  readonly fields: ReadonlyMap<number, readonly string[]>;
  /** Runs a command on its proposer. Throws RunLater. */
  run(command: Command, context: AppContext): AppApplied;
  /** Called on the proposer when a command has been undone because of its size. The log gets what this changes. */
  undone(command: Command, code: RefusalCode, context: AppContext): void;
  /** Returns whether this node's schema accepts a command. */
  accepts(draft: Draft): boolean;
  /** Returns what readers see of a command that hasn't run. */
  shown(command: Command): Draft;
  /** Returns whether the timer is still set, which an earlier command of the value can have changed. */
  hasTimer(timer: Timer): boolean;
  /** Returns whether a timer has found the disk full, and waits for space. */
  waitsForDisk(timer: Timer): boolean;
  /**
   * Computes the next state with `migrate`, and yields the commands that write it. In between it yields null, so that other work can
   * run. Throws why it has failed.
   */
  rewrite(rewrite: Rewrite, limits: RewriteLimits): Iterable<Draft | null>;
}

/** The indexes of one machine on this node. */
export interface AppIndexes {
  /** Their memory. */
  readonly bytes: number;
  /** Whether a lookup has had to wait, and its index still isn't ready. */
  readonly isAwaited: boolean;
  /** Whether a command is among those that wait. */
  readonly holdsCommands: boolean;
  /** The fields with an index whose `keyOf` has failed on a row. */
  readonly failedFields: readonly string[];
  /** Does a few milliseconds of work, and returns false if there was none. Without memory, it builds no new index. */
  update(hasMemory: boolean): boolean;
}

/** Waits until the answer to a query may have changed. */
export interface QueryWatcher {
  readonly changed: () => void;
  /** Called by a machine that knows what the answer depends on. `listen` returns a function that ends the listening. */
  narrow(listen: (changed: () => void) => () => void): void;
}

export interface AppContext extends Moment {
  readonly instance: InstanceId;
  readonly index: number;
  /** The same object for all commands of a value. */
  readonly value: {
    readonly changesMax: number;
    readonly nextVersion?: (machine: string, used: number, needed: number) => number;
  };
  readonly hasCrashed: boolean;
  /** Returns up to `most` commands for this machine that will probably run right after this one. */
  upcoming(most: number): readonly Command[];
}

export type AppApplied = Applied & {
  /** The command as readers see it. */
  readonly logged: Draft;
  /** Why it has failed, for this node's log. */
  readonly error?: unknown;
  /** The size of the changes that aren't the command's own, because they come from `initial`. */
  readonly initialSize?: number;
};

/** Thrown if a command has been interrupted or waits for an index, and should run again for a later value. */
export class RunLater extends Error {}

/** Thrown if a query should run again when `isAwaited` of its machine's indexes is false. */
export class IndexNotReady extends Error {
  readonly machine: string;

  constructor(machine: string) {
    super(`this node is still building an index of machine ${machine}`);
    this.machine = machine;
  }
}

export interface RewriteLimits {
  readonly commandBytes: number;
  /** By how much the state can grow. */
  readonly memoryBytes: number;
}
