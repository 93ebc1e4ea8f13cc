// The states of a group on this node, and what the node answers in each.
import type { ErrorCode } from '../../errors.js';
import type { Difference } from './difference.js';

/** A phase is a state that is set by an event, and lasts until the next one. */
export type Phase =
  | { readonly name: 'running' }
  | { readonly name: 'loading' | 'fenced' | 'halted' | 'moved' | 'removed'; readonly detail: string }
  | { readonly name: 'repairing'; readonly detail: string; readonly difference: Difference }
  /** If the store fails during a repair, `difference` is kept, so that the repair continues when the store is back. */
  | { readonly name: 'store-away'; readonly detail: string; readonly difference: Difference | null };

/** A running group can also be in a temporary state, which ends when its cause goes away. */
export type GroupState =
  | Phase
  | { readonly name: 'stuck' | 'store-behind' | 'rejoining' | 'outside'; readonly detail: string };

interface StateBehavior {
  /** The error for proposals and linearizable reads. */
  readonly code: ErrorCode;
  /** The check of /readyz that fails. Null if that is left to the checks of the membership and the log's position. */
  readonly check: 'store' | 'log' | null;
  /** Whether local reads get this node's state, and peers its checkpoints. */
  readonly showsState: boolean;
  /**
   * Whether proposals are forwarded to another node, which must report their outcomes, because this node can't learn them from
   * its log.
   */
  readonly forwardsProposals: boolean;
}

export const STATE_BEHAVIOR: Readonly<Record<Exclude<GroupState['name'], 'running'>, StateBehavior>> = {
  // The first load is running. Only its end tells whether the state was found to be wrong before the restart.
  loading: { code: 'store-unavailable', check: 'store', showsState: false, forwardsProposals: false },
  // The store has failed, and is being reopened.
  'store-away': { code: 'store-unavailable', check: 'store', showsState: true, forwardsProposals: true },
  // The store hangs or is full, and the other nodes continue without this one.
  'store-behind': { code: 'store-unavailable', check: 'store', showsState: true, forwardsProposals: true },
  // Another process has opened the store.
  fenced: { code: 'fenced', check: 'store', showsState: false, forwardsProposals: false },
  // The next instance can't be applied, or is missing.
  stuck: { code: 'halted', check: 'log', showsState: true, forwardsProposals: false },
  // The state differs from the majority's, and is being replaced.
  repairing: { code: 'halted', check: 'log', showsState: false, forwardsProposals: false },
  // The log or the state is wrong, or this build can't read it.
  halted: { code: 'halted', check: 'log', showsState: false, forwardsProposals: false },
  // This node has deleted its copy, or only has the log from before a recovery, and hasn't caught up yet.
  rejoining: { code: 'catching-up', check: null, showsState: true, forwardsProposals: false },
  // This node isn't in the member list.
  outside: { code: 'not-a-member', check: null, showsState: true, forwardsProposals: false },
  // The group has moved to other servers.
  moved: { code: 'catching-up', check: null, showsState: true, forwardsProposals: false },
  // The group was removed from the cluster.
  removed: { code: 'group-not-found', check: null, showsState: true, forwardsProposals: false },
};

/** Returns whether a group can go from one phase to another. It never returns to a less final one. */
export function mayFollow(former: Phase['name'], next: Phase['name']): boolean {
  // A store failure doesn't end the first load, and `store-away` would show the state that is still being loaded.
  if (former === 'loading' && next === 'store-away') return false;
  return FINALITY[next] >= FINALITY[former];
}

const FINALITY = { loading: 0, running: 0, 'store-away': 0, repairing: 0, halted: 1, fenced: 2, moved: 3, removed: 3 };
