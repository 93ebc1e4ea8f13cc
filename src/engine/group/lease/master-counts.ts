import type { GroupId, Millis, NodeId } from '../../../core/ids.js';

/** Minimum time between two handovers, because the counts only change once the successor has acquired the lease. */
const MOVE_MS = 1000;

/**
 * Counts the groups of which each node is master. All groups on this node share the counts, to spread their masters
 * evenly.
 */
export class MasterCounts {
  readonly #masters = new Map<GroupId, NodeId | null>();
  readonly #counts = new Map<NodeId, number>();

  #movedAt: Millis = Number.NEGATIVE_INFINITY;

  of(node: NodeId): number {
    return this.#counts.get(node) ?? 0;
  }

  /** Returns whether a group can be handed over now. If so, the caller must do it. */
  claimMove(now: Millis): boolean {
    if (now - this.#movedAt < MOVE_MS) return false;
    this.#movedAt = now;
    return true;
  }

  changed(group: GroupId, node: NodeId | null): void {
    const former = this.#masters.get(group) ?? null;
    this.#masters.set(group, node);
    if (former !== null) this.#add(former, -1);
    if (node !== null) this.#add(node, 1);
  }

  #add(node: NodeId, groups: number): void {
    const count = this.of(node) + groups;
    if (count === 0) this.#counts.delete(node);
    else this.#counts.set(node, count);
  }
}
