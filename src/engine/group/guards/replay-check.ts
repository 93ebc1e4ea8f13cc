// Keeps a node from serving a rewritten past. At a start, the users' machines run the commands since the last checkpoint again. If
// a deploy has edited their rules, refused commands can now take effect, and acknowledged ones can vanish. Comparing with peers
// (corruption-check.ts) doesn't help, because they get the same deploy. So a node compares the replay with its own earlier run,
// of which it stores two records:
//
//   variable   has, for each machine                            is written
//   answers    a checksum of its answers (answer-sums.ts)       with each instance that had a command for a machine
//   digests    its digest, and the version that computed it     with every 64th instance and at a clean stop, if it had commands
//
// A record names its instance and the log's checksum there. If the replay reaches that instance with the same log and other sums,
// the group halts on this node until the process ends (applier.ts). That happens while the group is still loading, so nothing has
// been served, saved or proposed, and the former code can continue from the same store.
//
// There's one exception. If only a digest from before a crash differs, the cause can also be a single mistake, in the replay or
// before it, which the majority would have repaired. If the group has other voters, the node then stays out of service until it
// has copied the state of one that is in service (checkpoints/state-repair.ts). That difference isn't stored, so if all nodes have
// edited rules, the former code still continues.
//
// Commit 260645b4 has no such records. After it, a clean stop has left the variable `stopped`, and the log itself is
// searched for signs of other rules (migrations/protocol-1/log-evidence.ts).
//
// Records cost no sync while the log grows, because they join the flush of the next vote. Only a group that falls idle starts a
// flush for them. A crash can therefore lose the record of the last instance, which then isn't compared.
//
// The invariants, and what goes wrong without them:
//
// 1. A record only depends on the log and the rules. So an old one is still true, and writing can be skipped at any time, as it is
//    when the disk is full.
// 2. A stored record isn't replaced before it was compared. Otherwise the edited rules would record their own past, and the former
//    code would halt.
// 3. Only machines whose commands were replayed are compared. Machines with their own database never are, because they skip
//    commands, and digests of different versions aren't, because the same state can have another form.
// 4. A record doesn't count if the majority has overruled this node's state since, or a correct replay would halt.
import type { Entry } from '../../../core/effects.js';
import { type InstanceId, NEVER, type NodeId } from '../../../core/ids.js';
import { votersOf } from '../../../core/membership.js';
import type { LogEvidence } from '../../../state/app-machines.js';
import type { ReadValue } from '../../../state/format/batch.js';
import { PAXMESH, WITH_ROWS } from '../../../state/format/protocol.js';
import type { FinalOutcome } from '../../../state/outcome.js';
import type { MachineDigest } from '../../../state/snapshot/state-snapshots.js';
import { digestIn, versionOf } from '../../../state/state-machine.js';
import type { StoredGroup } from '../../log-store.js';
import { sharedMoment } from '../../loop/deadlines.js';
import { SPACE_LEVEL } from '../../loop/store-capacity.js';
import type { GroupComponents } from '../group-components.js';
import type { Checkpoint, MachineSums } from '../storage/checkpoint.js';
import { AnswerSums, sumOfText } from './answer-sums.js';
import { DIFFERENCE_VARIABLE, type Difference, describeDifference } from './difference.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    'capacity' | 'clock' | 'loop' | 'replicated' | 'reports' | 'self' | 'settings' | 'trace' | 'tracker'
  > {
  /** Returns whether this node's log or state is known to be wrong. */
  readonly isCorrupt: () => boolean;
  readonly evidence: LogEvidence | undefined;
}

const DIGEST_EVERY_INSTANCES = 64;
/** If no instance follows a record for this long, it gets its own flush. */
const IDLE_MS = 5000;
/** Groups that fall idle within this time share that flush. */
const SHARED_MS = 1000;
const KINDS = ['answers', 'digests'] as const;
const ANSWERS = ['answers'] as const;
type Kind = (typeof KINDS)[number];

/** The value of the variables `answers` and `digests`. */
interface Recorded {
  /** Always -1, because a record that is ahead of the log is no sign of lost votes (starting-point.ts). */
  readonly version: InstanceId;
  readonly instance: InstanceId;
  /** Checksum of the log up to the instance, because a recovered group can have different values under the same ids. */
  readonly chain: number;
  readonly sums: MachineSums;
  /** Set for the digests of a clean stop. */
  readonly isStop?: true;
}

/** Builds without the two records wrote this variable at a clean stop. It's the only evidence at the first start after them. */
const STOPPED_VARIABLE = 'stopped';

interface Stopped {
  /** The last applied instance. */
  readonly version: InstanceId;
  /** GroupMetadata.checksum, which differs both for another log and for other outcomes. */
  readonly checksum: number;
  readonly digests: readonly MachineDigest[];
}

/**
 * Says that a later build than 260645b4 has used this store in protocol 1. Such a build appends events a little later, so waiting
 * events are no longer a sign of edited rules. The records say the same, but a full disk skips them.
 */
const UPGRADED_VARIABLE = 'upgraded';

/** A value for any of these variables that matches no instance. */
const NO_RECORD = { version: -1, instance: -1 };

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

export class ReplayCheck {
  /** Number of differences that didn't halt the group. */
  differences = 0;
  readonly #group: Uses;
  readonly #answers = new AnswerSums();
  /** The stored records that the replay hasn't reached yet. */
  readonly #expected = new Map<Kind, Recorded>();
  #stopped: Stopped | null = null;
  #difference: Difference | null = null;
  #isReplaying = false;
  /** Whether a build with records had used this store before this process. */
  #wasUpgraded = false;
  /** A difference that a peer's state can repair, until the replay has ended. */
  #repairable: Difference | null = null;
  /** The machines that have run a command since the state was restored. */
  readonly #ran = new Set<string>();
  /** The kinds whose stored record lacks a command. */
  readonly #outdated = new Set<Kind>();

  constructor(group: Uses) {
    this.#group = group;
  }

  /** The sums to store with a checkpoint of the current state, from which a later replay continues them. */
  get answers(): MachineSums {
    const { codeVersions, databases } = this.#group.replicated;
    return this.#answers.of([...codeVersions.keys()].filter((name) => !databases.names.has(name)));
  }

  /** Must be called once, before the log is replayed. `base` is the checkpoint from which the state was restored. */
  loaded(variables: ReadonlyMap<string, string>, base: Checkpoint | null): void {
    const { replicated, tracker } = this.#group;
    this.#answers.continueFrom(base?.answers ?? {});
    this.#isReplaying = true;
    this.#wasUpgraded = [...KINDS, UPGRADED_VARIABLE].some((name) => variables.has(name));
    this.#stopped = variableIn(variables, STOPPED_VARIABLE);
    this.#difference = variableIn(variables, DIFFERENCE_VARIABLE);
    for (const kind of KINDS) {
      const record = variableIn<Recorded>(variables, kind);
      // A record beyond the stored log is from before a recovery, and waiting for it would delay new records.
      if (record !== null && record.instance > replicated.applied && record.instance <= tracker.formerOpen)
        this.#expected.set(kind, record);
    }
  }

  /** Called right before a value is applied. */
  inspect(instance: InstanceId, value: ReadValue): void {
    if (this.#isReplaying) this.#group.evidence?.inspect(instance, value);
  }

  /** Called when the stored log has been applied, before `replayed`. Returns why the group must halt, or null. */
  compareWithLog(): string | null {
    const { evidence, replicated, reports, tracker } = this.#group;
    if (!this.#isReplaying || evidence === undefined || this.#wasOverruled(replicated.applied)) return null;
    const isUpgraded = (id: NodeId) => id !== tracker.self && (reports.versionOn(id, PAXMESH) ?? 0) >= WITH_ROWS;
    const changed = evidence
      .changed(!this.#wasUpgraded && !tracker.newest.members.some(({ id }) => isUpgraded(id)))
      .filter((name) => replicated.usedVersion(name) !== 0);
    const refused = changed.length === 0 ? [] : this.#refusedOf(replicated.applied, changed);
    return refused.length === 0 ? null : `${describeChange(refused)}; ${this.#adviceFor(refused)}`;
  }

  /** Called when the replay has ended. Returns the difference that a peer's state must repair, or null. */
  replayed(): Difference | null {
    const difference = this.#repairable;
    this.#isReplaying = false;
    this.#repairable = null;
    if (difference === null) return null;
    this.#report(difference.version, difference.machines, describeDifference(difference));
    return { ...difference, gid: this.#group.tracker.gid };
  }

  /** Called right after a user's machine without its own database has run a command. */
  answered(machine: string, outcome: FinalOutcome): void {
    this.#answers.add(machine, this.#group.replicated.applied + 1, outcome);
    this.#ran.add(machine);
    this.#outdated.add('answers').add('digests');
  }

  /**
   * Must be called right after an entry was applied, before other components learn of it. Returns why the group must halt, or null.
   */
  compare({ instance, checksum }: Entry): string | null {
    if (this.#expected.size === 0 && instance !== this.#stopped?.version) return null;
    const changed = new Set(instance === this.#stopped?.version ? this.#changedSinceStop(this.#stopped) : []);
    let isCertain = changed.size > 0;
    let isCompared = instance === this.#stopped?.version;
    for (const [kind, record] of this.#expected) {
      if (record.instance !== instance) continue;
      this.#expected.delete(kind);
      if (record.chain !== checksum) continue;
      isCompared = true;
      for (const name of differing(record.sums, this.#sumsOf(kind))) {
        changed.add(name);
        isCertain ||= kind === 'answers' || record.isStop === true;
      }
    }
    if (isCompared) this.#group.evidence?.confirmed();
    if (changed.size === 0 || this.#wasOverruled(instance)) return null;
    const refused = this.#refusedOf(instance, [...changed]);
    if (refused.length === 0) {
      if (instance === this.#stopped?.version) this.#group.loop.remember(STOPPED_VARIABLE, NO_RECORD);
      return null;
    }
    if (!isCertain && this.#planRepair(instance, refused)) return null;
    return `${describeChange(refused)}; ${this.#adviceFor(refused)}`;
  }

  /** Returns the machines that aren't allowed to change. If all are, it only reports the change. */
  #refusedOf(instance: InstanceId, changed: readonly string[]): readonly string[] {
    const { allowChangedReplay = [] } = this.#group.settings;
    const refused = changed.filter((name) => !allowChangedReplay.includes(name));
    const advice = 'which PAXMESH_ALLOW_CHANGED_REPLAY allows; remove that setting again';
    if (refused.length === 0) this.#report(instance, changed, `${describeChange(changed)}, ${advice}`);
    return refused;
  }

  /** Returns false if no repair is possible. It begins after the replay, because a later record might still halt the group. */
  #planRepair(version: InstanceId, machines: readonly string[]): boolean {
    const { clock, replicated, self, tracker } = this.#group;
    const peers = votersOf(tracker.newest).flatMap(({ id }) => (id === self ? [] : id));
    if (!this.#isReplaying || peers.length === 0 || replicated.machineWithoutSnapshot !== null) return false;
    const at = new Date(clock.wallMs()).toISOString();
    this.#repairable = {
      gid: null,
      version,
      machines,
      mine: 0,
      theirs: 0,
      peers,
      at,
      replacedAt: null,
      isOfReplay: true,
    };
    return true;
  }

  #report(instance: InstanceId, machines: readonly string[], detail: string): void {
    this.differences++;
    const fields = { instance, machines: machines.join(', '), detail };
    this.#group.trace({ name: 'state-differs', level: 'error', fields });
  }

  /** Called after `compare`. `isLate` says that the entry was read from the log, so its own flush may be over. */
  applied({ instance, checksum }: Entry, isLate: boolean): void {
    if (this.#ran.size === 0) return;
    const { clock, loop } = this.#group;
    const kinds = instance % DIGEST_EVERY_INSTANCES === 0 ? KINDS : ANSWERS;
    const records = this.#outdated.size > 0 && this.#canRecord ? this.#newRecords(kinds, checksum) : [];
    for (const [kind, record] of records) loop.writeVariable(kind, record, false);
    if (records.length > 0) loop.deadlines.set('answers', sharedMoment(clock.now() + IDLE_MS, SHARED_MS));
    // The flush of this entry has taken the earlier records along.
    else if (!isLate) loop.deadlines.set('answers', NEVER);
  }

  /** Starts a flush for the records of an idle group. `checksum` covers the log up to the last applied instance. */
  flush(checksum: number): void {
    this.#outdated.add('answers');
    if (!this.#canRecord || !this.#group.replicated.canCapture) return;
    for (const [kind, record] of this.#newRecords(ANSWERS, checksum)) this.#group.loop.writeVariable(kind, record);
  }

  get #canRecord(): boolean {
    const { capacity, loop, replicated } = this.#group;
    return loop.hasClosed(replicated.applied) && capacity.levelAfter(0) === SPACE_LEVEL.all;
  }

  /**
   * Stores the records now, if a machine has run a command. Called when the group has loaded and when it stops. `checksum` covers
   * the log up to the last applied instance. Returns null if there's nothing to store.
   */
  save(checksum: number, moment: 'start' | 'stop'): Promise<unknown> | null {
    const { loop, replicated } = this.#group;
    if (moment === 'stop') this.#outdated.add('digests');
    else if (!this.#wasUpgraded && replicated.protocol < WITH_ROWS && replicated.features.apps?.code.size)
      loop.writeVariable(UPGRADED_VARIABLE, NO_RECORD, false);
    if (!loop.hasClosed(replicated.applied) || !replicated.canCapture) return null;
    const written = this.#newRecords(KINDS, checksum).map(([name, fields]) => {
      const record = moment === 'stop' && name === 'digests' ? { ...fields, isStop: true } : fields;
      // A record that still waits for its flush would otherwise replace this one.
      loop.writeVariable(name, record, false);
      return loop.writeDurably({ type: 'variable', name, json: JSON.stringify(record) });
    });
    return written.length === 0 ? null : Promise.allSettled(written);
  }

  /** Called when a peer's checkpoint has replaced the state. */
  stateReplaced(): void {
    const { applied } = this.#group.replicated;
    this.#answers.continueFrom({});
    this.#ran.clear();
    this.#outdated.clear();
    for (const [kind, { instance }] of this.#expected) if (instance <= applied) this.#expected.delete(kind);
  }

  /** Drops the records, because this node's state is wrong, and only a replay that differs from them can fix it. */
  discard(): void {
    for (const name of [...KINDS, STOPPED_VARIABLE]) this.#group.loop.remember(name, NO_RECORD);
  }

  /** Returns the outdated records of these kinds for the current state. The caller must write them. */
  #newRecords(kinds: readonly Kind[], chain: number): (readonly [Kind, Recorded])[] {
    const { isCorrupt, replicated } = this.#group;
    const records: (readonly [Kind, Recorded])[] = [];
    for (const kind of kinds) {
      if (this.#expected.has(kind) || isCorrupt() || !this.#outdated.delete(kind)) continue;
      const sums = this.#sumsOf(kind);
      if (Object.keys(sums).length > 0)
        records.push([kind, { version: -1, instance: replicated.applied, chain, sums }]);
    }
    return records;
  }

  #sumsOf(kind: Kind): MachineSums {
    if (kind === 'answers') return this.#answers.of(this.#ran);
    const { replicated } = this.#group;
    const sums: Record<string, readonly [number, number]> = {};
    for (const name of this.#ran) {
      const machine = replicated.userMachines.get(name);
      const used = replicated.usedVersion(name);
      const digest = machine !== undefined && used ? digestIn(machine, used) : null;
      if (machine !== undefined && digest !== null) sums[name] = [versionOf(machine), sumOfText(digest)];
    }
    return sums;
  }

  /** Returns the machines that might have caused a difference from the variable `stopped`. */
  #changedSinceStop({ checksum, digests }: Stopped): readonly string[] {
    const { replicated, tracker } = this.#group;
    // The variable can only be from another log if a recovery has cut off its instance. The recovery then takes that instance,
    // or moves the variable to its own (offline/recover-group.ts). Anywhere else, another checksum means other outcomes.
    const isRecovery = tracker.current.gid !== replicated.membership.membership.gid;
    if (isRecovery || this.#ran.size === 0) return [];
    const changed = differing(sumsIn(digests), sumsIn(this.#stateDigests())).filter((name) => this.#ran.has(name));
    return changed.length > 0 || checksum === replicated.metadata.checksum ? changed : [...this.#ran];
  }

  #stateDigests(): readonly MachineDigest[] {
    const { replicated } = this.#group;
    try {
      return replicated.canCapture ? replicated.snapshots.digests() : [];
    } catch {
      // The comparison with peers reports a digest that throws.
      return [];
    }
  }

  #wasOverruled(instance: InstanceId): boolean {
    const difference = this.#difference;
    return difference?.gid === this.#group.tracker.current.gid && (difference.replacedAt ?? instance) >= instance;
  }

  #adviceFor(machines: readonly string[]): string {
    const isTyped = (name: string) => this.#group.replicated.userMachines.get(name)?.runsDefinition === true;
    const advice = machines.every(isTyped)
      ? 'deploy this version of paxmesh with the former rules first, and edit them after the upgrade, which needs no new version'
      : 'deploy the former code again, and make the change as a new version';
    return `no data is lost, so ${advice}; if the code is unchanged, it is not deterministic, so see PAXMESH_ALLOW_CHANGED_REPLAY, or allowChangedReplay in an app`;
  }
}

function variableIn<T>(variables: ReadonlyMap<string, string>, name: string): T | null {
  return JSON.parse(variables.get(name) ?? 'null');
}

function describeChange(machines: readonly string[]): string {
  return `replaying the log has given machine ${machines.join(' or ')} other outcomes or another state than before the restart`;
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
