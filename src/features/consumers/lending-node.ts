// Decides which node lends the batches of a group. Nodes need not agree on it for safety, but two lenders make callers repeat
// each other's work.
import type { NodeId } from '../../core/ids.js';
import type { GroupApi } from '../../engine/api.js';

/** Returns whether this node lends. It must also be able to follow the log, which tells it when a loan has ended. */
export function isLending(group: GroupApi, self: NodeId): boolean {
  return lendingNode(group).lender === self && group.machines.isolation() === null;
}

/**
 * Returns the node to which a request for a loan goes next.
 *
 * A voter that lends in place of an unreachable master can't tell whether the master is dead or only their link is down. In the
 * second case, both would lend until the link is back. So it first passes each request to another voter, which passes it on to
 * the master if it can reach it, and otherwise back.
 */
export function nextNodeFor(group: GroupApi, self: NodeId, hops: number): NodeId {
  const { lender = self, otherVoter = self } = lendingNode(group);
  return lender === self && hops === 0 ? otherVoter : lender;
}

/**
 * The master lends, because clients already talk to it. A dead master keeps its lease for seconds, so the first reachable voter
 * lends instead.
 */
function lendingNode({ master, members }: GroupApi): { lender: NodeId | undefined; otherVoter?: NodeId | undefined } {
  const { node, self } = master.view();
  if (self && node !== null) return { lender: node };
  const reachable = members.list().members.filter(({ live }) => live);
  if (node !== null && reachable.some(({ id }) => id === node)) return { lender: node };
  const [first, second] = reachable.filter(({ role, needsReadmission }) => role === 'voter' && !needsReadmission);
  return { lender: first?.id, otherVoter: second?.id };
}
