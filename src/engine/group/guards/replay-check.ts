// Keeps a node from serving a rewritten past. At a start, the low-level machines run the commands since the last checkpoint again. If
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
import { type InstanceId, NEVER } from '../../../core/ids.js';
import { votersOf } from '../../../core/membership.js';
import type { FinalOutcome } from '../../../state/outcome.js';
import { sharedMoment } from '../../loop/deadlines.js';
import { SPACE_LEVEL } from '../../loop/store-capacity.js';
import type { GroupComponents } from '../group-components.js';
import type { Checkpoint, MachineSums } from '../storage/checkpoint.js';
import { DIFFERENCE_VARIABLE, type Difference, describeDifference } from './difference.js';
import { KINDS, type Kind, type Recorded, RunRecords, STOPPED_VARIABLE, variableIn } from './run-records.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    'capacity' | 'clock' | 'loop' | 'replicated' | 'self' | 'settings' | 'trace' | 'tracker'
  > {
  /** Returns whether this node's log or state is known to be wrong. */
  readonly isCorrupt: () => boolean;
}

const DIGEST_EVERY_INSTANCES = 64;
/** If no instance follows a record for this long, it gets its own flush. */
const IDLE_MS = 5000;
/** Groups that fall idle within this time share that flush. */
const SHARED_MS = 1000;
const ANSWERS = ['answers'] as const;
const ADVICE =
  'no data is lost, so deploy the former code again, and make the change as a new version; if the code is unchanged, it is not deterministic, so see PAXMESH_ALLOW_CHANGED_REPLAY, or allowChangedReplay in an app';

/** A value for any of these variables that matches no instance. */
const NO_RECORD = { version: -1, instance: -1 };

export class ReplayCheck {
  /** Number of differences that didn't halt the group. */
  differences = 0;
  readonly #group: Uses;
  readonly #records: RunRecords;
  #difference: Difference | null = null;
  #isReplaying = false;
  /** A difference that a peer's state can repair, until the replay has ended. */
  #repairable: Difference | null = null;
  /** The kinds whose stored record lacks a command. */
  readonly #outdated = new Set<Kind>();

  constructor(group: Uses) {
    this.#group = group;
    this.#records = new RunRecords(group.replicated);
  }

  /** The sums to store with a checkpoint of the current state, from which a later replay continues them. */
  get answers(): MachineSums {
    const { codeVersions, databases } = this.#group.replicated;
    return this.#records.answers.of([...codeVersions.keys()].filter((name) => !databases.names.has(name)));
  }

  /** Must be called once, before the log is replayed. `base` is the checkpoint from which the state was restored. */
  loaded(variables: ReadonlyMap<string, string>, base: Checkpoint | null): void {
    this.#records.loaded(variables, base, this.#group.tracker.formerOpen);
    this.#isReplaying = true;
    this.#difference = variableIn(variables, DIFFERENCE_VARIABLE);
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
    this.#records.answered(machine, outcome);
    this.#outdated.add('answers').add('digests');
  }

  /**
   * Must be called right after an entry was applied, before other components learn of it. Returns why the group must halt, or null.
   */
  compare(entry: Entry): string | null {
    const { instance } = entry;
    const found = this.#records.compare(entry, this.#group.tracker.current.gid);
    if (found === null || found.changed.length === 0 || this.#wasOverruled(instance)) return null;
    const refused = this.#refusedOf(instance, found.changed);
    if (refused.length === 0) {
      if (found.hasStopped) this.#group.loop.remember(STOPPED_VARIABLE, NO_RECORD);
      return null;
    }
    if (!found.isCertain && this.#planRepair(instance, refused)) return null;
    return `${describeChange(refused)}; ${ADVICE}`;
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
    if (this.#records.ran.size === 0) return;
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
    this.#records.stateReplaced();
    this.#outdated.clear();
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
      if (this.#records.expected.has(kind) || isCorrupt() || !this.#outdated.delete(kind)) continue;
      const sums = this.#records.sumsOf(kind);
      if (Object.keys(sums).length > 0)
        records.push([kind, { version: -1, instance: replicated.applied, chain, sums }]);
    }
    return records;
  }

  #wasOverruled(instance: InstanceId): boolean {
    const difference = this.#difference;
    return difference?.gid === this.#group.tracker.current.gid && (difference.replacedAt ?? instance) >= instance;
  }
}

function describeChange(machines: readonly string[]): string {
  return `replaying the log has given machine ${machines.join(' or ')} other outcomes or another state than before the restart`;
}
