// Finds machines that aren't deterministic, by comparing this node's state with its peers'. All nodes compute a checksum of their
// state after the same instances, and send the newest one with their progress reports.
//
// If a majority of the voters agrees on a checksum that isn't this node's, its answers would be wrong, so it stops serving and
// copies their state (checkpoints/state-repair.ts). Other differences are only logged, because they don't show which state is
// right:
//
// - No checksum has a majority.
// - The two nodes run different versions of a machine.
//
// The members can change between an instance and the comparison of its checksums, so a checksum needs a majority of both the voters
// at its instance and the newest ones. Either alone could spread a wrong state: a former minority can become the majority when
// others leave, and a former sole voter could overrule everyone who has joined since. The next checksum decides such a case.
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { type Membership, quorumOf, votersOf } from '../../../core/membership.js';
import type { MachineDigest } from '../../../state/snapshot/state-snapshots.js';
import type { StateSum } from '../../messages.js';
import type { GroupComponents } from '../group-components.js';
import { DIFFERENCE_VARIABLE, type Difference } from './difference.js';
import type { GroupHealth } from './group-health.js';
import type { ReplayCheck } from './replay-check.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'loop' | 'replicated' | 'self' | 'trace' | 'tracker'> & {
  readonly replayCheck: ReplayCheck;
};

/** A checksum is computed after instances whose id is a multiple of this. */
export const SUM_EVERY_INSTANCES = 64;
const SUMS_KEPT = 128;

/** One of this node's checksums. */
interface OwnSum {
  readonly mine: StateSum;
  /** The members at its instance. */
  readonly membership: Membership;
}

/** Whose state a majority of the voters has, or null if no state has a majority. */
type Majority = 'mine' | 'theirs' | null;

export class CorruptionCheck {
  readonly #group: Uses;
  readonly #health: GroupHealth;
  /** This node's checksums, oldest first. */
  readonly #ownSums = new Map<InstanceId, OwnSum>();
  /** Checksums of the peers, including those for instances that are not applied here yet. */
  readonly #peerSums = new Map<InstanceId, Map<NodeId, StateSum>>();
  /**
   * The instances whose difference was logged, with the majority at that time. It's only logged again if the majority changes.
   */
  readonly #traced = new Map<InstanceId, Majority>();
  /** The last difference that was logged for each peer with other versions of the machines. */
  readonly #acrossVersions = new Map<NodeId, string>();
  /** Number of differences that this process has found. */
  differences = 0;

  constructor(group: Uses, health: GroupHealth) {
    this.#group = group;
    this.#health = health;
  }

  /** The newest checksum of this node, or null. */
  get newest(): StateSum | null {
    return [...this.#ownSums.values()].at(-1)?.mine ?? null;
  }

  applied(instance: InstanceId): void {
    if (instance % SUM_EVERY_INSTANCES !== 0) return;
    const digests = this.#digests(instance);
    if (digests === null) return;
    const { replicated } = this.#group;
    const mine = { instance, sum: replicated.snapshots.digest(digests), digests };
    this.#ownSums.set(instance, { mine, membership: replicated.membership.membership });
    dropOldest(this.#ownSums);
    this.#compare(instance);
  }

  #digests(instance: InstanceId): readonly MachineDigest[] | null {
    const { replicated, trace } = this.#group;
    if (!replicated.canCapture) return null;
    try {
      return replicated.snapshots.digests();
    } catch (error) {
      // Without a digest the state cannot be compared, but the commands have taken effect.
      trace({ name: 'digest-failed', level: 'error', fields: { instance, reason: String(error) } });
      return null;
    }
  }

  heard(peer: NodeId, state: StateSum): void {
    const { instance } = state;
    const reported = this.#peerSums.get(instance) ?? new Map<NodeId, StateSum>();
    reported.set(peer, state);
    this.#peerSums.set(instance, reported);
    dropOldest(this.#peerSums);
    this.#compare(instance);
  }

  /**
   * Called when the group was loaded. A repair can't begin during the replay at startup, or while the store is down, so a
   * difference from that time has only been logged.
   */
  compareAgain(): void {
    for (const instance of this.#ownSums.keys()) this.#compare(instance);
  }

  /** Called when a checkpoint has replaced the state, which makes this node's checksums obsolete. */
  stateReplaced(): void {
    this.#ownSums.clear();
  }

  /**
   * Compares the checksums of one instance. Called whenever one is added, because this node's can come before or after its
   * peers'.
   */
  #compare(instance: InstanceId): void {
    const ownSum = this.#ownSums.get(instance);
    if (ownSum === undefined) return;
    const { mine, membership } = ownSum;
    const reported = new Map<NodeId, StateSum>();
    for (const [peer, theirs] of this.#peerSums.get(instance) ?? []) {
      if (pairsOf(mine, theirs).every(([own, other]) => own.version === other.version)) reported.set(peer, theirs);
      else this.#compareVersions(peer, mine, theirs);
    }
    const others = [...reported].filter(([, { sum }]) => sum !== mine.sum);
    const votersWith = ({ sum }: StateSum, members: Membership): readonly NodeId[] => {
      const sumOf = (id: NodeId) => (id === this.#group.self ? mine : reported.get(id))?.sum;
      return votersOf(members).flatMap(({ id }) => (sumOf(id) === sum ? [id] : []));
    };
    const { newest } = this.#group.tracker;
    const hasMajority = (state: StateSum) =>
      [membership, newest].every((members) => votersWith(state, members).length >= quorumOf(members));
    const other = others.find(([, state]) => hasMajority(state));
    const [peer, theirs] = other ?? others[0] ?? [];
    if (peer === undefined || theirs === undefined) return;
    const majority: Majority = other !== undefined ? 'theirs' : hasMajority(mine) ? 'mine' : null;
    const machines = pairsOf(mine, theirs).flatMap(([own, other]) => (own.digest === other.digest ? [] : own.name));
    const sums = { mine: mine.sum, theirs: theirs.sum };
    if (this.#traced.get(instance) !== majority) {
      if (!this.#traced.has(instance)) this.differences++;
      this.#traced.set(instance, majority);
      dropOldest(this.#traced);
      this.#group.trace({
        name: 'state-differs',
        level: 'error',
        fields: { instance, peer, machines: machines.join(', ') || null, ...sums, majority },
      });
    }
    if (majority !== 'theirs' || !this.#health.isRunning) return;
    this.#startRepair({ version: instance, machines, ...sums, peers: votersWith(theirs, newest) });
  }

  /**
   * Warns of a difference from a peer with other versions of the machines. Another version might hold the same state in another
   * form, so neither node is known to be wrong.
   */
  #compareVersions(peer: NodeId, mine: StateSum, theirs: StateSum): void {
    const { replicated, tracker, trace } = this.#group;
    const differing = pairsOf(mine, theirs).filter(
      ([own, other]) => replicated.userMachines.has(own.name) && own.digest !== other.digest,
    );
    const versions = differing
      .map(([own, other]) => `${own.name} has version ${own.version} here and version ${other.version} on ${peer}`)
      .join(', ');
    if (differing.length === 0 || this.#acrossVersions.get(peer) === versions) return;
    for (const known of this.#acrossVersions.keys()) if (!tracker.isPresent(known)) this.#acrossVersions.delete(known);
    this.#acrossVersions.set(peer, versions);
    this.differences++;
    const machines = differing.map(([{ name }]) => name).join(', ');
    const detail = `${versions}, and their states differ; check that each new rule, and digest, waits for the version in its context`;
    trace({ name: 'state-differs', level: 'warn', fields: { instance: mine.instance, peer, machines, detail } });
  }

  /** Takes this node out of service until its state is replaced. Without snapshots it can't be, so the group halts. */
  #startRepair(found: Pick<Difference, 'version' | 'machines' | 'mine' | 'theirs' | 'peers'>): void {
    const { replicated, clock, tracker } = this.#group;
    if (replicated.machineWithoutSnapshot !== null) {
      const machine = replicated.machineWithoutSnapshot;
      this.#group.replayCheck.discard();
      this.#health.suspend(
        'halted',
        `the state differed from the majority's after instance ${found.version}, and cannot be replaced, because machine ${machine} does not support snapshots; restart this node`,
      );
      return;
    }
    const at = new Date(clock.wallMs()).toISOString();
    const difference: Difference = { gid: tracker.gid, ...found, at, replacedAt: null };
    this.#group.loop.remember(DIFFERENCE_VARIABLE, difference);
    this.#health.differs(difference);
  }
}

/** Returns the digests of the machines that both nodes have. */
function pairsOf(
  mine: Pick<StateSum, 'digests'>,
  theirs: Pick<StateSum, 'digests'>,
): (readonly [MachineDigest, MachineDigest])[] {
  return mine.digests.flatMap((own) =>
    theirs.digests.filter(({ name }) => name === own.name).map((other) => [own, other] as const),
  );
}

function dropOldest(map: Map<InstanceId, unknown>): void {
  const [oldest] = map.keys();
  if (map.size > SUMS_KEPT && oldest !== undefined) map.delete(oldest);
}
