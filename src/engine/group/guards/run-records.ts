// Compares a replay with the records of a store's earlier run, and computes the sums for new ones. replay-check.ts explains them.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId } from '../../../core/ids.js';
import type { FinalOutcome } from '../../../state/outcome.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';
import type { MachineDigest } from '../../../state/snapshot/state-snapshots.js';
import { digestIn, versionOf } from '../../../state/state-machine.js';
import type { StoredGroup } from '../../log-store.js';
import type { Checkpoint, MachineSums } from '../storage/checkpoint.js';
import { AnswerSums, sumOfText } from './answer-sums.js';

export const KINDS = ['answers', 'digests'] as const;
export type Kind = (typeof KINDS)[number];

/** The value of the variables `answers` and `digests`. */
export interface Recorded {
  /** Always -1, because a record that is ahead of the log is no sign of lost votes (starting-point.ts). */
  readonly version: InstanceId;
  readonly instance: InstanceId;
  /** Checksum of the log up to the instance, because a recovered group can have different values under the same ids. */
  readonly chain: number;
  readonly sums: MachineSums;
  /** Set for the digests of a clean stop. */
  readonly isStop?: true;
}

/** Commit 260645b4 lacks the two records, and wrote this variable at a clean stop. */
export const STOPPED_VARIABLE = 'stopped';

interface Stopped {
  /** The last applied instance. */
  readonly version: InstanceId;
  /** GroupMetadata.checksum, which differs both for another log and for other outcomes. */
  readonly checksum: number;
  readonly digests: readonly MachineDigest[];
}

export interface Comparison {
  /** The machines that differ from a record. */
  readonly changed: readonly string[];
  /** False if only a digest from before a crash differs. */
  readonly isCertain: boolean;
  /** Whether the variable `stopped` was among the records. */
  readonly hasStopped: boolean;
}

/**
 * Marks the newest vote in a store as chosen if a record shows that this node has applied it. Nodes don't write that mark, so the
 * replay would otherwise end just before the record's instance, and the group would start without the comparison.
 */
export function withAppliedVote(stored: StoredGroup): StoredGroup {
  const { damage, last, variables } = stored;
  if (last === null || last.chosen || damage.length > 0) return stored;
  const isRecorded = KINDS.some((kind) => {
    const record = variableIn<Recorded>(variables, kind);
    return record?.instance === last.instance && record.chain === last.checksum;
  });
  // If another value had won that instance, it would have replaced the vote before `stopped` was written. A recovery that cuts
  // the log also lowers that variable, so it never names an instance that this node has voted on again.
  const isApplied = isRecorded || variableIn<Stopped>(variables, STOPPED_VARIABLE)?.version === last.instance;
  return isApplied ? { ...stored, last: { ...last, chosen: true } } : stored;
}

export class RunRecords {
  readonly answers = new AnswerSums();
  /** The stored records that the replay hasn't reached yet. */
  readonly expected = new Map<Kind, Recorded>();
  /** The machines that have run a command since the state was restored. */
  readonly ran = new Set<string>();
  readonly #replicated: ReplicatedState;
  #stopped: Stopped | null = null;

  constructor(replicated: ReplicatedState) {
    this.#replicated = replicated;
  }

  /** `base` is the checkpoint from which the state was restored, and the stored log ends at `last`. */
  loaded(variables: ReadonlyMap<string, string>, base: Checkpoint | null, last: InstanceId): void {
    this.answers.continueFrom(base?.answers ?? {});
    this.#stopped = variableIn(variables, STOPPED_VARIABLE);
    for (const kind of KINDS) {
      const record = variableIn<Recorded>(variables, kind);
      // A record beyond the stored log is from before a recovery, and waiting for it would delay new records.
      if (record !== null && record.instance > this.#replicated.applied && record.instance <= last)
        this.expected.set(kind, record);
    }
  }

  /** Called right after a user's machine without its own database has run a command. */
  answered(machine: string, outcome: FinalOutcome): void {
    this.answers.add(machine, this.#replicated.applied + 1, outcome);
    this.ran.add(machine);
  }

  /** Called when a peer's checkpoint has replaced the state. */
  stateReplaced(): void {
    this.answers.continueFrom({});
    this.ran.clear();
    for (const [kind, { instance }] of this.expected)
      if (instance <= this.#replicated.applied) this.expected.delete(kind);
  }

  /** Must be called right after an entry was applied. `gid` is the group's before that. Returns null if the entry has no record. */
  compare({ instance, checksum }: Pick<Entry, 'instance' | 'checksum'>, gid: string | null): Comparison | null {
    const stopped = instance === this.#stopped?.version ? this.#stopped : null;
    if (this.expected.size === 0 && stopped === null) return null;
    const changed = new Set(stopped === null ? [] : this.#changedSinceStop(stopped, gid));
    let isCertain = changed.size > 0;
    let isCompared = stopped !== null;
    for (const [kind, record] of this.expected) {
      if (record.instance !== instance) continue;
      this.expected.delete(kind);
      if (record.chain !== checksum) continue;
      isCompared = true;
      for (const name of differing(record.sums, this.sumsOf(kind))) {
        changed.add(name);
        isCertain ||= kind === 'answers' || record.isStop === true;
      }
    }
    return isCompared ? { changed: [...changed], isCertain, hasStopped: stopped !== null } : null;
  }

  sumsOf(kind: Kind): MachineSums {
    if (kind === 'answers') return this.answers.of(this.ran);
    const replicated = this.#replicated;
    const sums: Record<string, readonly [number, number]> = {};
    for (const name of this.ran) {
      const machine = replicated.userMachines.get(name);
      const used = replicated.usedVersion(name);
      const digest = machine !== undefined && used ? digestIn(machine, used) : null;
      if (machine !== undefined && digest !== null) sums[name] = [versionOf(machine), sumOfText(digest)];
    }
    return sums;
  }

  /** Returns the machines that might have caused a difference from the variable `stopped`. */
  #changedSinceStop({ checksum, digests }: Stopped, gid: string | null): readonly string[] {
    const replicated = this.#replicated;
    // The variable can only be from another log if a recovery has cut off its instance. The recovery then takes that instance,
    // or moves the variable to its own (offline/recover-group.ts). Anywhere else, another checksum means other outcomes.
    const isRecovery = gid !== replicated.membership.membership.gid;
    if (isRecovery || this.ran.size === 0) return [];
    const changed = differing(sumsIn(digests), sumsIn(this.#stateDigests())).filter((name) => this.ran.has(name));
    return changed.length > 0 || checksum === replicated.metadata.checksum ? changed : [...this.ran];
  }

  #stateDigests(): readonly MachineDigest[] {
    try {
      return this.#replicated.canCapture ? this.#replicated.snapshots.digests() : [];
    } catch {
      // The comparison with peers reports a digest that throws.
      return [];
    }
  }
}

export function variableIn<T>(variables: ReadonlyMap<string, string>, name: string): T | null {
  return JSON.parse(variables.get(name) ?? 'null');
}

/** Returns the machines whose sums can be compared, and differ. */
function differing(former: MachineSums, current: MachineSums): readonly string[] {
  const formerSums = new Map(Object.entries(former));
  return Object.entries(current).flatMap(([name, [basis, sum]]) => {
    const [formerBasis, formerSum] = formerSums.get(name) ?? [];
    return formerBasis === basis && formerSum !== sum ? name : [];
  });
}

function sumsIn(digests: readonly MachineDigest[]): MachineSums {
  return Object.fromEntries(digests.map(({ name, version, digest }) => [name, [version, digest]]));
}
