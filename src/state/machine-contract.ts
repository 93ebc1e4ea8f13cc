// The contract of a low-level machine, as users write it (docs/byte-machines.md). All nodes apply the same commands in the same
// order, each exactly once. A machine gets its own copy of each command, and the engine copies whatever a machine returns.
import type { InstanceId, Millis } from '../core/ids.js';
import type { Encoding, ProposalId } from './format/command.js';

/** A command that is not proposed yet. */
export interface Draft {
  /** How the caller sent it: as JSON, as text or as bytes. */
  readonly encoding: Encoding;
  readonly bytes: Uint8Array;
}

export interface Command extends Draft {
  readonly id: ProposalId;
  readonly machine: string;
  /** Its idempotency key, or null. */
  readonly key: string | null;
  /** The master's version that the caller required, or null. */
  readonly ifMaster: InstanceId | null;
  /** The name of the token that sent it. Only commands with an idempotency key are sure to have it. */
  readonly client?: string | undefined;
}

export interface AgreedVersion {
  /** The `version` of the machine whose rules apply now, on all nodes. It can be lower than that of this code. */
  readonly version: number;
}

export interface ApplyContext extends AgreedVersion {
  readonly instance: InstanceId;
  /** Position of the command in its instance. */
  readonly index: number;
  /**
   * The group's own time, equal on all nodes: whole milliseconds that the group has been up. It never goes back, follows no
   * wall clock, and stops while the group is down.
   */
  readonly timeMs: Millis;
  /**
   * Milliseconds since 1970 by the clock of the node that has proposed the command. Equal on all nodes, but it may be wrong, and
   * go back.
   */
  readonly wallMs?: Millis | undefined;
}

export interface QueryContext {
  readonly machine: string;
  /** The group's time at this moment. */
  readonly timeMs: Millis;
}

/** The caller gets command-rejected, with the reason as its message. */
export interface Rejected {
  readonly rejected: string;
  /** JSON for the member `details` of the HTTP response. A client has it in `error.details`. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** `result` goes to the caller as JSON, so use null instead of undefined. */
export type Applied = { readonly result: unknown } | Rejected;

/** A machine only needs a name and `apply`. All members of the interfaces that it extends are optional. */
export interface StateMachine extends Snapshots, OwnDatabase, Timers, Admitting {
  /** `[a-z][a-z0-9-]{0,62}`; names that begin with `$` are reserved. */
  readonly name: string;

  /**
   * Says which rules this code knows. Raise it whenever you change `apply` or the shape of the state, and use the new rule
   * only where the context has this version. Default: 1.
   */
  readonly version?: number;

  /**
   * Must only depend on the state and its arguments: no clock, random numbers or I/O. If it throws, the caller gets
   * machine-failed and the log moves on. If it throws Halt, the group stops on this node, which retries the command.
   */
  apply(command: Command, context: ApplyContext): Applied;

  /** Answers a read. Must not change anything. */
  query?(query: unknown, context: QueryContext): unknown;
}

/** Lets the group trim its log, and compare the states of its nodes. */
export interface Snapshots {
  /**
   * Returns the whole state at the time of the call. An Iterable is read completely before anything else is applied.
   * From an AsyncIterable, the first chunk is requested immediately and the rest while commands are applied, so it must
   * capture the state before its first `await` or `yield`.
   */
  snapshot?(agreed: AgreedVersion): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

  /**
   * Reads the snapshot of another instance, which may be split into different chunks, and returns a function that
   * switches to it. That function is called with the instance after which the group has this state, and must not throw.
   * Until then, and if reading fails, the current state stays the same. It gets the version that `snapshot` got.
   */
  restore?(chunks: AsyncIterable<Uint8Array>, agreed: AgreedVersion): Promise<(instance: InstanceId) => void>;

  /**
   * Returns a number that is equal for equal states, or null. Nodes compare it, and one that differs from the majority copies
   * their state.
   */
  digest?(agreed: AgreedVersion): number | null;

  /**
   * Returns a second, empty copy of this machine that shares nothing with it that ever changes. Checkpoints are then taken from
   * the copy, so this machine is not asked for a snapshot: when one is due, the copy is restored from the last checkpoint if
   * necessary, and applies what this machine has applied since, a little at a time and with the same contexts. Nothing is
   * applied to it while its snapshot is read, so a plain Iterable is read piece by piece, too. It needs `snapshot` and
   * `restore`, and must return the same results and digests: a copy that throws or differs is dropped, and that checkpoint is
   * taken from this machine. The state is in memory twice.
   */
  shadow?(): StateMachine;
}

/** For a state that isn't in memory. */
export interface OwnDatabase {
  /**
   * Only for a machine that keeps its state in a database of its own: returns the last instance that is in there, even after a
   * crash, or null. After a start, only later ones are applied.
   */
  checkpointInstance?(): InstanceId | null;

  /**
   * Called after the last command of each instance that had any for this machine. Must store everything that they changed,
   * together with `instance`, in one write. That write can finish after this call has returned, provided that `apply`, `query` and
   * `snapshot` already see its changes. Without this method, an instance has only one command for this machine, which `apply`
   * can store together with the instance.
   */
  commit?(instance: InstanceId): void;
}

/** For a machine that acts when time has passed. */
export interface Timers {
  /**
   * The group's time at which the machine wants `due()` proposed, or null for never. The master proposes it at that time or
   * later, possibly more than once.
   */
  readonly dueAtMs?: Millis | null;

  /** Returns the command to propose once `dueAtMs` has passed. `timeMs` is the group's time at this moment. */
  due?(timeMs: Millis, agreed: AgreedVersion): Draft;
}

/** Decides what gets into the log. */
export interface Admitting {
  /**
   * Called on the node that proposes a command, right before that, when this machine has applied all earlier instances. Can
   * reject the command, or return another draft, which all nodes apply. If another value is chosen instead, it is called
   * again with the caller's draft. So that the state is up to date, a value has only one command of such a machine.
   */
  beforePropose?(draft: Draft, agreed: AgreedVersion): Draft | Rejected;

  /**
   * Return false for a command that only deletes or renews. It's then accepted even when the disk is full, so that space can be
   * freed. Without this method, every command is assumed to add to the state.
   */
  addsState?(draft: Draft): boolean;

  /**
   * Approximate memory of the state in bytes. The total over all machines has a limit, so that every node can hold the
   * state. Default: the size of its last snapshot, or 0 if it has its own database.
   */
  readonly stateBytes?: number;
}
