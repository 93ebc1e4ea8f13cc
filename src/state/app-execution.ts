// The part of an Execution that only concerns the machines from `defineMachine`: which of their commands must be announced before
// they run, and whether there is room for what they have written.
import type { InstanceId } from '../core/ids.js';
import type { AppCluster, AppContext, AppMachine, AppMachines, Doubt } from './app-machines.js';
import type { Command } from './format/command.js';
import { type NotApplied, refused } from './outcome.js';
import type { Draft, Moment } from './state-machine.js';

/** Commands by their position in a list. Null stands for one that has become needless, and undefined for the end. */
export type Commands = (index: number) => Command | null | undefined;

export interface AppValueContext extends Moment {
  readonly instance: InstanceId;
  /** Limit for what one command adds to the log, in characters or bytes. */
  readonly changesMax: number;
  /** Returns the version for the next command of a user's machine, or 0 if a node lacks it. Absent only in tests. */
  readonly nextVersion?: (machine: string, used: number, needed: number) => number;
  /** Without it, nothing is announced. Absent only in tests. */
  readonly cluster?: AppCluster;
  /** Set if memory or disk space is short. */
  readonly room?: { readonly memoryBytes: number; readonly hasDisk: (bytes: number) => boolean } | undefined;
}

/** What a command has written. */
export interface Written {
  /** The size of the value with it. */
  readonly logBytes: number;
  readonly growth: () => number;
  readonly hasEvents: boolean;
}

/** If a process dies, all that it has announced is under suspicion, so a value announces at most this many of one list. */
const ANNOUNCED_MAX = 256;
/**
 * A timer under suspicion is only delayed, but a caller's command fails. So those are announced one at a time if there are few,
 * and in about fifty commits if a thousand are retried after a failover.
 */
const CALLERS_SHARE = 1 / 8;

const DISK_FULL = refused(
  'store-unavailable',
  'the store is full, so a command must shrink the state, and append nothing',
);
const MEMORY_FULL = refused(
  'state-full',
  'the command would enlarge a full state: delete some data, or give all nodes more memory',
);

export class AppExecution {
  /** Whether a command has been interrupted, so that its next attempt can take long. */
  hasSlowCommand = false;
  readonly #apps: AppMachines;
  readonly #context: AppValueContext;
  readonly #machineOf: (name: string) => AppMachine | undefined;
  readonly #added: number[] = [];
  readonly #done: number[] = [];
  /** By how many bytes the commands so far enlarge the state, if there is little room. */
  #growth = 0;

  constructor(apps: AppMachines, context: AppValueContext, machineOf: (name: string) => AppMachine | undefined) {
    this.#apps = apps;
    this.#context = context;
    this.#machineOf = machineOf;
  }

  doubtOf(command: Command): Doubt | null {
    const { cluster, timeMs, wallMs } = this.#context;
    return cluster === undefined ? null : this.#apps.doubtOf(command, { cluster, timeMs, wallMs });
  }

  contextFor(command: Command, index: number, doubt: Doubt | null, following: Commands | undefined): AppContext {
    const { instance, timeMs, wallMs } = this.#context;
    const upcoming = (most: number): readonly Command[] => {
      const found: Command[] = [];
      for (let next = following?.(0); next?.machine === command.machine; next = following?.(found.length)) {
        if ((this.doubtOf(next)?.state ?? 'announced') !== 'announced' || found.push(next) === most) break;
      }
      return found;
    };
    const hasCrashed = doubt?.state === 'crashed' || doubt?.state === 'silent';
    return { instance, index, timeMs, wallMs, value: this.#context, hasCrashed, upcoming };
  }

  /** Called when a doubtful command has its outcome in the value. */
  finished({ id }: Doubt): void {
    this.#done.push(id);
  }

  /**
   * Notes the doubtful ones among the commands that are left for the next value. A suspect stays alone, so that it can be blamed.
   * With `callers`, the number of callers' commands that are left, only a share of them is under suspicion at a time.
   */
  announce(left: Commands, callers = Number.POSITIVE_INFINITY): void {
    const before = this.#added.length;
    const most = Math.ceil(callers * CALLERS_SHARE);
    let pending = 0;
    for (let index = 0; index < ANNOUNCED_MAX && pending < most; index++) {
      const command = left(index);
      if (command === undefined) return;
      const doubt = command === null || this.#machineOf(command.machine) === undefined ? null : this.doubtOf(command);
      if (doubt !== null) pending++;
      if (doubt?.state !== 'unannounced') continue;
      if (doubt.isSuspect && this.#added.length > before) return;
      this.#added.push(doubt.id);
      if (doubt.isSuspect) return;
    }
  }

  /** The command that must end the value, or null. */
  get announcement(): Draft | null {
    const { cluster } = this.#context;
    if (cluster === undefined || this.#added.length + this.#done.length === 0) return null;
    return this.#apps.announcement(cluster.self, this.#added, this.#done);
  }

  /** Even a change that needs no memory needs the log, so the reserve of a full disk is only for those that shrink the state. */
  refusalOf({ timer }: Command, { logBytes, growth: measure, hasEvents }: Written): NotApplied | null {
    const { room } = this.#context;
    if (room === undefined) return null;
    const growth = measure();
    // Postponing a timer leaves the size as it is.
    const mayUseReserve = !hasEvents && (growth < 0 || (growth === 0 && timer !== undefined));
    if (!mayUseReserve && !room.hasDisk(logBytes)) return DISK_FULL;
    if (growth > 0 && this.#growth + growth > room.memoryBytes) return MEMORY_FULL;
    this.#growth += growth;
    return null;
  }
}
