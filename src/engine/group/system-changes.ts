// Passes changes of the system's state (members, master, length of the lease, protocol) to the components that depend on them, to the
// store's variables and to subscribers.
import type { InstanceId, Millis, NodeId } from '../../core/ids.js';
import { GROUPS } from '../../state/format/batch.js';
import type { Command } from '../../state/format/command.js';
import { MAIN } from '../../state/system/groups.js';
import { PROTOCOL_VARIABLE } from '../log-store.js';
import type { GroupComponents } from './group-components.js';
import type { PeerPositions } from './guards/peer-positions.js';
import type { CopyTracker } from './kept-log/copy-tracker.js';
import type { DueWork } from './proposals/due-work.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    | 'changes'
    | 'clock'
    | 'groupsChanged'
    | 'id'
    | 'lease'
    | 'loop'
    | 'masterCounts'
    | 'membersChanged'
    | 'name'
    | 'replicated'
    | 'reports'
    | 'self'
    | 'time'
    | 'trace'
    | 'tracker'
  > {
  readonly copyTracker: CopyTracker;
  readonly positions: PeerPositions;
}

export class SystemChanges {
  readonly #group: Uses;
  readonly #dueWork: DueWork;
  /** The last master that subscribers were notified of, or null. */
  #knownMaster: NodeId | null = null;
  /** The lease length that the group has agreed on. */
  #leaseMs: Millis | null = null;

  constructor(group: Uses, dueWork: DueWork) {
    this.#group = group;
    this.#dueWork = dueWork;
  }

  /** Called at start when the state was restored from a checkpoint, before anything uses it. */
  restored(): void {
    const { replicated, tracker } = this.#group;
    tracker.changed(replicated.membership.membership);
    this.#leaseMs = replicated.master.leaseMs;
  }

  /** Called after each applied entry. */
  applied(instance: InstanceId, commands: readonly Command[]): void {
    this.#updateProtocol();
    if (!commands.some(({ machine }) => machine.startsWith('$'))) return;
    const { clock, groupsChanged, lease, loop, replicated } = this.#group;
    if (replicated.membership.membership.version === instance) this.#updateMembers();
    if (commands.some(({ machine }) => machine === GROUPS)) groupsChanged();
    if (replicated.master.state?.renewal === instance) this.#updateMaster(instance);
    const { handover } = replicated.master;
    if (handover?.instance === instance) lease.release(handover.version, handover.successor, clock.now());
    this.#updateLeaseMs();
    loop.deadlines.set('tasks', 0);
  }

  /** Called when a peer's checkpoint has replaced the state. */
  replaced(): void {
    this.#updateMembers();
    this.#updateMaster(null);
    this.#updateLeaseMs();
    this.#updateProtocol();
  }

  /** Called when the members or the connections have changed. */
  quorumChanged(): void {
    const { loop, time, tracker } = this.#group;
    // The group's time stops while there is no quorum.
    time.isRunning = tracker.hasQuorum();
    this.#dueWork.plan();
    loop.deadlines.set('tasks', 0);
  }

  /** Notifies subscribers if there is another master, or none, because a lease can end without an entry in the log. */
  checkMaster(): void {
    const node = this.#watchLease();
    if (node !== this.#knownMaster) this.#announceMaster(node);
  }

  /** Returns the master, and plans the next check for when its lease ends. */
  #watchLease(): NodeId | null {
    const { clock, lease, loop } = this.#group;
    const now = clock.now();
    const { node, expiresInMs } = lease.view(now);
    if (expiresInMs !== null) loop.deadlines.set('master', now + expiresInMs + 1);
    return node;
  }

  #announceMaster(node: NodeId | null): void {
    const { changes, masterCounts, name } = this.#group;
    this.#knownMaster = node;
    masterCounts.changed(name, node);
    changes.masterChanged();
  }

  #updateMembers(): void {
    const { changes, clock, lease, membersChanged, replicated, reports, trace, tracker } = this.#group;
    const { membership } = replicated.membership;
    const { gid, version, members } = membership;
    const former = tracker.current;
    reports.membersChanging(membership);
    tracker.changed(membership);
    this.#group.copyTracker.membersChanged(former);
    this.#group.positions.membersChanged();
    lease.membersChanged(clock.now());
    // If this node has lost its vote after its lease ran out by its own clock, the others still honor that lease. Release it,
    // because a leaving server waits for the next master's first entry. A lease that still lasts is handed over by
    // tasks/master-tasks.ts.
    if (members.some(({ id, role }) => id === this.#group.self && role !== 'voter'))
      lease.releaseIfExpired(clock.now());
    this.quorumChanged();
    changes.membersChanged();
    membersChanged();
    trace({ name: 'members-changed', level: 'info', fields: { gid, version, count: members.length } });
  }

  /** `instance` is the one that changed the lease, or null if a checkpoint did. */
  #updateMaster(instance: InstanceId | null): void {
    const { clock, lease, loop, replicated, trace, tracker } = this.#group;
    const { state } = replicated.master;
    if (state === null) return;
    const { node, version } = state;
    const isRenewal = instance !== null && version !== instance && node !== null;
    lease.applied(state, clock.now(), tracker.rank);
    if (instance === null || loop.hasClosed(instance)) loop.writeVariable('master', state, !isRenewal);
    if (isRenewal) {
      this.checkMaster();
      return;
    }
    this.#announceMaster(this.#watchLease());
    trace({ name: 'master-changed', level: 'info', fields: { node, version } });
  }

  #updateProtocol(): void {
    const { id, loop, replicated, trace, tracker } = this.#group;
    const { protocol } = replicated.metadata;
    if (protocol <= tracker.storedProtocol || loop.replica === null) return;
    tracker.storedProtocol = protocol;
    loop.writeVariable(PROTOCOL_VARIABLE, { version: -1, protocol });
    if (id !== MAIN) return;
    const detail = `the cluster uses protocol ${protocol}, so no node can go back to a version without it`;
    trace({ name: 'protocol-switched', level: 'info', fields: { protocol, detail } });
  }

  #updateLeaseMs(): void {
    const { clock, lease, replicated } = this.#group;
    const { leaseMs } = replicated.master;
    if (leaseMs === this.#leaseMs) return;
    this.#leaseMs = leaseMs;
    lease.leaseSet(clock.now());
  }
}
