// Extends the lease of an idle group without writing to its log. Only a voter can acquire a lease, so it lasts if every voter promises
// not to. If one doesn't answer, the master renews the lease in the log, where a majority is enough.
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
/** The renewals of `main` must reveal a broken disk within a minute. More would fill a log that is never trimmed. */
const MAIN_RENEWAL_MS = 59_000;
/** If a deadline is more than this many of those pauses away, losing one in a restart hardly delays it. */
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

  renewBy({ startedAtMs, leaseMs }: MasterState): Millis {
    return startedAtMs + (this.#group.isMain ? MAIN_RENEWAL_MS : LEASES_MAX * leaseMs);
  }

  /** Called when the lease is due for renewal. Returns false if that must be in the log. */
  ask(state: MasterState, now: Millis): boolean {
    const { admission, dueWork, loop, replicated, reports, self, tracker } = this.#group;
    const open = this.#settledOpen;
    const voters = votersOf(tracker.current);
    if (open === null || tracker.liveVoters().length < voters.length) return false;
    const isDueSoon = dueWork.needsTimeBefore(now + NEAR_RENEWALS * (this.renewBy(state) - state.startedAtMs));
    const needsEntry = isDueSoon || reports.nextProtocol > replicated.protocol;
    const isIdle = this.#idleEntries >= IDLE_ENTRIES && now < this.renewBy(state) && !needsEntry;
    // Renewals alone would use up the last reserve in time.
    if (!isIdle && !admission.isAtLastReserve) return false;
    const request: ExtendLease = { type: 'extend-lease', renewal: state.renewal, startedAtMs: Math.floor(now), open };
    this.#asked = { request, missing: new Set(voters.map(({ id }) => id)) };
    for (const { id } of tracker.current.members) if (id !== self) loop.send(id, request);
    this.#ifStoreIsOwn(() => this.promised({ id: self, store: tracker.storeId }, request));
    return true;
  }

  asked(from: NodeId, request: ExtendLease): void {
    const { clock, lease, loop, tracker } = this.#group;
    const { renewal, startedAtMs, open } = request;
    if (this.#settledOpen !== open || !lease.grant(renewal, clock.now(), tracker.rank)) return;
    if (loop.replica?.mayVote)
      this.#ifStoreIsOwn(() => loop.send(from, { type: 'lease-extended', renewal, startedAtMs }));
  }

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

  /** Another process that has opened the store knows nothing of the promise. Then the next flush reports it. */
  #ifStoreIsOwn(work: () => void): void {
    this.#group.store.holds().then(work, () => {});
  }
}
