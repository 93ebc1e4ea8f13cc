// The members of a group, and the two questions Paxos asks about them: who may vote, and how many make a quorum.
// membership-change.ts says which changes are legal. A change takes effect at the instance after the one that holds it.
import type { InstanceId, NodeId, StoreId } from './ids.js';

/** A standby becomes a voter when a slot is free. An observer never does. */
export type Role = 'voter' | 'learner' | 'standby' | 'observer';

/** The number of voters in a new cluster with fewer founders. */
export const VOTERS_MIN = 3;

export interface Member {
  readonly id: NodeId;
  readonly url: string;
  readonly role: Role;
  /** The identity of the store that it votes from, or null if it is not known yet. */
  readonly store: StoreId | null;
  /** Set for a learner that becomes a voter as soon as it has caught up. */
  readonly candidate?: true;
  /** The voter that is removed when this member becomes a voter. */
  readonly replaces?: NodeId;
  /** Set for a voter that has gone: the standby that got a vote in its place. The next change makes this one a standby. */
  readonly successor?: NodeId;
  /** Set for an observer that is removed as soon as no group needs its vote or its values. */
  readonly isLeaving?: true;
}

export interface Membership {
  /** The cluster's id, or null until instance 0 has set it. */
  readonly gid: string | null;
  /** The instance that set this membership, or -1 for the configured founding members. */
  readonly version: InstanceId;
  readonly members: readonly Member[];
  /** The number of voters that the members have agreed on. Absent: VOTERS_MIN. */
  readonly voters?: number;
  /** The latest standbys that were removed only because they were away for long. If they still run, they ask to join again. */
  readonly forgotten?: readonly NodeId[];
  /**
   * The instance at which the latest recovery or restore gave the group its gid. Absent if there was none.
   *
   * The log before it still names the former gid and the former members. A node that learned only that part would belong to the
   * former cluster: its peers would refuse it from then on, and the old members might accept it. So a peer that is behind this
   * instance gets a later checkpoint, and copies the older values afterwards. If the group has no checkpoints, the peer is told the
   * new gid first. Every member must follow that rule for as long as the group exists, which is why this is replicated.
   */
  readonly recoveredAt?: InstanceId;
  /**
   * The voters that a restore or a conversion has named, until a majority of them votes. Before that, the cluster only changes its
   * members and its lease.
   *
   * The new cluster begins with a single voter. If the command was run on two servers, both would otherwise accept writes, and each
   * sell the same seat. An empty store can only join one of them, so at most one gets a majority.
   */
  readonly awaited?: readonly NodeId[];
}

export function memberOf(membership: Membership, node: NodeId): Member | undefined {
  for (const member of membership.members) if (member.id === node) return member;
  return undefined;
}

export function votersOf(membership: Pick<Membership, 'members'>): readonly Member[] {
  return membership.members.filter((member) => member.role === 'voter');
}

/** Whether the member is removed as soon as possible, because an operator has removed it or its replacement votes. */
export function isLeaving(membership: Membership, node: NodeId): boolean {
  return membership.members.some(({ id, role, replaces, isLeaving }) =>
    id === node ? isLeaving === true : role === 'voter' && replaces === node,
  );
}

/** Like `isLeaving`, but already true while the replacement is still catching up. */
export function isOutgoing(membership: Membership, node: NodeId): boolean {
  return isLeaving(membership, node) || membership.members.some(({ replaces }) => replaces === node);
}

export function withoutLeaving(membership: Membership): Membership {
  return { ...membership, members: membership.members.filter(({ id }) => !isLeaving(membership, id)) };
}

/**
 * Whether a majority of these voters has the change that made this membership on disk as chosen, and everything before it.
 * They had to learn it before they could vote on the next instance. Until then, only the former voters can finish it.
 */
export function isLearned({ version }: Pick<Membership, 'version'>, lastChosen: InstanceId): boolean {
  return lastChosen > version;
}

/** More than half of the voters: 1 of 1, 2 of 3, 3 of 4, 3 of 5. Any two quorums have a voter in common. */
export function quorumOf(membership: Membership): number {
  return Math.floor(votersOf(membership).length / 2) + 1;
}

/**
 * Whether a vote of this node, cast from this store, counts. A wiped voter has another store and has forgotten its votes, so
 * it must be readmitted first. Before the group has a gid no stores are listed; ReplicaStart.mayBootstrap guards that time.
 */
export function mayVote(membership: Membership, node: NodeId, store: StoreId | null): boolean {
  const member = memberOf(membership, node);
  if (member === undefined || member.role !== 'voter') return false;
  return membership.gid === null || (member.store !== null && member.store === store);
}
