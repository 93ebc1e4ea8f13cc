// Extends the lease of an idle group without writing to its log, because a thousand idle groups would otherwise commit renewals
// all the time.
//
// Instead of proposing `renew`, the master sends `extend-lease`, and each voter promises not to acquire the lease for its length.
// Only a voter can acquire it, but any single one can, so all of them must promise. If one doesn't answer, the master renews the
// lease in the log, where a majority is enough. Promises aren't stored, because a restarted node waits for a whole lease anyway.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { mayVote, votersOf } from '../../../core/membership.js';
import { MASTER } from '../../../state/format/batch.js';
import type { Command } from '../../../state/format/command.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';
import type { MasterState } from '../../../state/system/master.js';
import type { LogStore } from '../../log-store.js';
import type { GroupLoop } from '../../loop/group-loop.js';
import type { ExtendLease, LeaseExtended } from '../../messages.js';
import type { Clock, PeerHello } from '../../ports.js';
import type { Admission } from '../admission.js';
import type { MachineReports } from '../peers/machine-reports.js';
import type { PeerTracker } from '../peers/peer-tracker.js';
import type { LeaseKeeper } from './lease-keeper.js';

/** What this component uses. */
interface Uses {
  readonly self: NodeId;
  readonly isMain: boolean;
  readonly admission: Admission;
  readonly clock: Clock;
  /** See DueWork. */
  readonly dueWork: { needsTimeBefore(at: Millis): boolean };
  readonly store: LogStore;
  readonly loop: GroupLoop;
  readonly replicated: ReplicatedState;
  readonly reports: MachineReports;
  readonly tracker: PeerTracker;
  readonly lease: LeaseKeeper;
}

/** A group is idle after this many entries that only concern the lease. */
const IDLE_ENTRIES = 3;
/** The log gets a renewal after this many leases, because a restart of all nodes loses the group's time since the last entry. */
const LEASES_MAX = 30;
/**
 * An idle `main` writes a renewal this often, so that a broken disk shows within a minute. More frequent ones would add up if its
 * log can't be trimmed, for example because a machine has no snapshots.
 */
const MAIN_RENEWAL_MS = 59_000;
/**
 * A restart of all nodes loses the group's time since the last entry, which delays timers and expiries. So the lease is renewed
 * in the log while one of them is due within this many intervals of `renewBy`. For a later one, the delay hardly matters.
 */
const NEAR_RENEWALS = 60;

export class IdleLease {
  readonly #group: Uses;
  #idleEntries = 0;
  /** The extension that this node has asked for, with the voters that have not promised it yet. */
  #asked: { readonly request: ExtendLease; readonly missing: Set<NodeId> } | null = null;

  constructor(group: Uses) {
    this.#group = group;
  }

  applied(commands: readonly Command[]): void {
    this.#idleEntries = commands.every(({ machine }) => machine === MASTER) ? this.#idleEntries + 1 : 0;
  }

  /** A member that has restarted needs a new entry to know the group's time. */
  connected(peer: NodeId): void {
    if (this.#group.tracker.current.members.some(({ id }) => id === peer))
      this.#idleEntries = Math.min(this.#idleEntries, IDLE_ENTRIES - 1);
  }

  /** Returns when the log needs its next renewal even if the group stays idle, by the holder's clock. */
  renewBy({ startedAtMs, leaseMs }: MasterState): Millis {
    return startedAtMs + (this.#group.isMain ? MAIN_RENEWAL_MS : LEASES_MAX * leaseMs);
  }

  /** Asks the voters for an extension when a renewal is due. Returns false if the lease must be renewed in the log instead. */
  ask(state: MasterState, now: Millis): boolean {
    const { admission, dueWork, loop, replicated, reports, self, tracker } = this.#group;
    const open = this.#settledOpen;
    const voters = votersOf(tracker.current);
    if (open === null || tracker.liveVoters().length < voters.length) return false;
    const isDueSoon = dueWork.needsTimeBefore(now + NEAR_RENEWALS * (this.renewBy(state) - state.startedAtMs));
    const needsEntry = isDueSoon || reports.nextProtocol > replicated.protocol;
    const isIdle = this.#idleEntries >= IDLE_ENTRIES && now < this.renewBy(state) && !needsEntry;
    // On nearly full disks, even a busy group extends its lease this way, because renewals would eventually use up the last
    // reserve.
    if (!isIdle && !admission.isAtLastReserve) return false;
    const request: ExtendLease = { type: 'extend-lease', renewal: state.renewal, startedAtMs: Math.floor(now), open };
    this.#asked = { request, missing: new Set(voters.map(({ id }) => id)) };
    for (const { id } of tracker.current.members) if (id !== self) loop.send(id, request);
    this.#ifStoreIsOwn(() => this.promised({ id: self, store: tracker.storeId }, request));
    return true;
  }

  /** Handles the master's request. Only a node at the same instance grants it, so both have the same voters. */
  asked(from: NodeId, request: ExtendLease): void {
    const { clock, lease, loop, tracker } = this.#group;
    const { renewal, startedAtMs, open } = request;
    if (this.#settledOpen !== open || !lease.grant(renewal, clock.now(), tracker.rank)) return;
    if (loop.replica?.mayVote)
      this.#ifStoreIsOwn(() => loop.send(from, { type: 'lease-extended', renewal, startedAtMs }));
  }

  /** Counts a voter's promise, and extends the lease when all have promised. */
  promised({ id, store }: PeerHello, { renewal, startedAtMs }: Omit<LeaseExtended, 'type'>): void {
    const { clock, lease, tracker } = this.#group;
    const { request, missing } = this.#asked ?? {};
    if (request?.renewal !== renewal || request.startedAtMs !== startedAtMs || missing === undefined) return;
    if (!mayVote(tracker.current, id, store) || !missing.delete(id)) return;
    tracker.promisedLease(id, request.open - 1, clock.now());
    if (missing.size > 0) return;
    lease.extended(renewal, startedAtMs);
  }

  /** The open instance, or null if a value is being chosen or applied there, because it might change the voters. */
  get #settledOpen(): InstanceId | null {
    const { loop, replicated } = this.#group;
    const { replica } = loop;
    return replica?.acceptor.vote === null && replicated.applied === replica.open - 1 ? replica.open : null;
  }

  /**
   * Runs `work` only if this process still owns the store. A process that has taken it over would vote as this node without
   * knowing about the promise. The error is ignored here, because the next flush reports it.
   */
  #ifStoreIsOwn(work: () => void): void {
    this.#group.store.holds().then(work, () => {});
  }
}
