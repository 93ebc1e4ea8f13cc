// Compares this node's state with that of its peers, to find machines that are not deterministic. All nodes compute and
// report a checksum of their state after certain instances. A node whose checksum differs from a majority's takes over
// their state (checkpoints/state-repair.ts), because its answers would be wrong. Between different versions of a machine, a
// difference is only reported, and so is one between the state that this node had when it stopped and the one that it replays.
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { quorumOf, votersOf } from '../../../core/membership.js';
import type { MachineDigest } from '../../../state/snapshot/state-snapshots.js';
import type { StateSum } from '../../messages.js';
import type { GroupComponents } from '../group-components.js';
import { DIFFERENCE_VARIABLE, type Difference } from './difference.js';
import type { GroupHealth } from './group-health.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'loop' | 'replicated' | 'self' | 'trace' | 'tracker'>;

/** A checksum is computed after instances whose id is a multiple of this. */
export const SUM_EVERY_INSTANCES = 64;
const SUMS_KEPT = 128;
export const STOPPED_VARIABLE = 'stopped';

/** The digests of the user's machines when the last process stopped. */
interface Stopped {
  /** The last applied instance. */
  readonly version: InstanceId;
  /** Covers the log up to that instance, because a recovered group can have different values under the same ids. */
  readonly checksum: number;
  readonly digests: readonly MachineDigest[];
}

/** The nodes with the state that a majority of the voters has, or null if no state has a majority. */
type Majority = 'mine' | 'theirs' | null;

export class CorruptionCheck {
  readonly #group: Uses;
  readonly #health: GroupHealth;
  /** This node's checksums, oldest first. */
  readonly #own = new Map<InstanceId, StateSum>();
  /** Checksums of the peers, including those for instances that are not applied here yet. */
  readonly #reported = new Map<InstanceId, Map<NodeId, StateSum>>();
  /** Differences that were traced already; traced again only when a majority emerges. */
  readonly #traced = new Map<InstanceId, Majority>();
  /** The last difference to another version that was traced, by peer. */
  readonly #acrossVersions = new Map<NodeId, string>();
  #stopped: Stopped | null = null;
  /** After how many instances the states of two nodes differed. */
  differences = 0;

  constructor(group: Uses, health: GroupHealth) {
    this.#group = group;
    this.#health = health;
  }

  /** The newest checksum of this node, or null. */
  get newest(): StateSum | null {
    return [...this.#own.values()].at(-1) ?? null;
  }

  /** Must be called before the log is replayed. */
  loaded(variables: ReadonlyMap<string, string>): void {
    this.#stopped = JSON.parse(variables.get(STOPPED_VARIABLE) ?? 'null');
  }

  applied(instance: InstanceId): void {
    if (instance === this.#stopped?.version) this.#compareWithStopped(this.#stopped);
    if (instance % SUM_EVERY_INSTANCES !== 0) return;
    const digests = this.#digests(instance);
    if (digests === null) return;
    this.#own.set(instance, { instance, sum: this.#group.replicated.snapshots.digest(digests), digests });
    dropOldest(this.#own);
    this.#compare(instance);
  }

  /** Returns what the next process must get when it replays the log with its code, or null if there is nothing to compare. */
  get stopped(): Stopped | null {
    const { applied, codeVersions, metadata } = this.#group.replicated;
    if (codeVersions.size === 0 || this.#health.isCorrupt) return null;
    const digests = this.#digests(applied)?.filter(({ name }) => codeVersions.has(name));
    return digests === undefined ? null : { version: applied, checksum: metadata.checksum, digests };
  }

  #digests(instance: InstanceId): readonly MachineDigest[] | null {
    const { replicated, trace } = this.#group;
    if (!replicated.isWhole) return null;
    try {
      return replicated.snapshots.digests();
    } catch (error) {
      // Without a digest the state cannot be compared, but the commands have taken effect.
      trace({ name: 'digest-failed', level: 'error', fields: { instance, reason: String(error) } });
      return null;
    }
  }

  /** After a deploy, all nodes may have the same wrong state, so only the former process can tell. */
  #compareWithStopped({ version: instance, checksum, digests }: Stopped): void {
    if (checksum !== this.#group.replicated.metadata.checksum) return;
    const pairs = pairsOf({ digests: this.#digests(instance) ?? [] }, { digests });
    const machines = pairs.flatMap(([own, former]) => (own.digest === former.digest ? [] : own.name)).join(', ');
    if (machines === '') return;
    this.differences++;
    const detail = `replaying the log has given ${machines} another state than before this node stopped; deploy the former code again, and make each change of apply or digest wait for a new version`;
    this.#group.trace({ name: 'state-differs', level: 'error', fields: { instance, machines, detail } });
  }

  heard(peer: NodeId, state: StateSum): void {
    const { instance } = state;
    const reported = this.#reported.get(instance) ?? new Map<NodeId, StateSum>();
    reported.set(peer, state);
    this.#reported.set(instance, reported);
    dropOldest(this.#reported);
    this.#compare(instance);
  }

  /** Called when a checkpoint has replaced the state. The checksums are those of the former one. */
  stateReplaced(): void {
    this.#own.clear();
  }

  #compare(instance: InstanceId): void {
    const mine = this.#own.get(instance);
    if (mine === undefined) return;
    const reported = new Map<NodeId, StateSum>();
    for (const [peer, theirs] of this.#reported.get(instance) ?? []) {
      if (pairsOf(mine, theirs).every(([own, other]) => own.version === other.version)) reported.set(peer, theirs);
      else this.#compareVersions(peer, mine, theirs);
    }
    const others = [...reported].filter(([, { sum }]) => sum !== mine.sum);
    const { membership } = this.#group.replicated.membership;
    const votersWith = ({ sum }: StateSum): readonly NodeId[] => {
      const sumOf = (id: NodeId) => (id === this.#group.self ? mine : reported.get(id))?.sum;
      return votersOf(membership).flatMap(({ id }) => (sumOf(id) === sum ? [id] : []));
    };
    const hasMajority = (state: StateSum) => votersWith(state).length >= quorumOf(membership);
    const other = others.find(([, state]) => hasMajority(state));
    const [peer, theirs] = other ?? others[0] ?? [];
    if (peer === undefined || theirs === undefined) return;
    const majority: Majority = other !== undefined ? 'theirs' : hasMajority(mine) ? 'mine' : null;
    if (this.#traced.get(instance) === majority) return;
    if (!this.#traced.has(instance)) this.differences++;
    this.#traced.set(instance, majority);
    dropOldest(this.#traced);
    const machines = pairsOf(mine, theirs).flatMap(([own, other]) => (own.digest === other.digest ? [] : own.name));
    const sums = { mine: mine.sum, theirs: theirs.sum };
    this.#group.trace({
      name: 'state-differs',
      level: 'error',
      fields: { instance, peer, machines: machines.join(', ') || null, ...sums, majority },
    });
    if (majority !== 'theirs' || !this.#health.isRunning) return;
    this.#differs({ version: instance, machines, ...sums, peers: votersWith(theirs) });
  }

  /** Another version may hold the same state in another form, so neither node is known to be wrong. */
  #compareVersions(peer: NodeId, mine: StateSum, theirs: StateSum): void {
    const { replicated, tracker, trace } = this.#group;
    const differing = pairsOf(mine, theirs).filter(
      ([own, other]) => replicated.own.has(own.name) && own.digest !== other.digest,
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

  #differs(found: Pick<Difference, 'version' | 'machines' | 'mine' | 'theirs' | 'peers'>): void {
    const { replicated, clock, tracker } = this.#group;
    if (replicated.machineWithoutSnapshot !== null) {
      const machine = replicated.machineWithoutSnapshot;
      this.#health.suspend(
        'halted',
        `the state differed from the majority's after instance ${found.version}, and cannot be replaced, because machine ${machine} does not support snapshots; restart this node`,
      );
      return;
    }
    const at = new Date(clock.wallMs()).toISOString();
    const difference: Difference = { gid: tracker.gid, ...found, at, replacedAt: null };
    this.#group.loop.writeVariable(DIFFERENCE_VARIABLE, difference);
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
