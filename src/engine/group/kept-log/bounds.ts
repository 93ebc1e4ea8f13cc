// The bounds of a group's log on one node: from where it can be read, and up to where it may be deleted. Both follow from the
// inputs of one function, `logBounds`. trimmer.ts carries out the deletions, and no other part of a running group deletes a
// record.
//
// A checkpoint has the state, but not the values of `log` and of streams, or the commands of users' machines. Those only exist in
// the log, so the log is users' data, and a node can't simply delete what its checkpoint covers. Here is a node that was down for
// a while, has installed a checkpoint, and is now copying the instances that it missed:
//
//     forgottenBefore   firstKept = firstRetained   firstValue                                        applied
//            |                      |                    |                                               |
//   ---------+----------------------+--------------------+-----------------------------------------------+--->  the group's log
//   gone     |  expired             |  kept              v    v      v  v          v       v   v     v   |      (v: a value)
//            |                      |                                                                    |
//              [======= a detached range =========)?         <-- being copied    [====== the log ========]      this node's store
//                                   |              |                             |         |
//                     trimBefore = evictBefore   an undecided vote           logStart  firstNeeded
//
// On a nearly full disk, `trimBefore` can move up to `firstValue`, and `evictBefore` up to `firstNeeded`. `forgottenBefore`
// follows the trims. It also moves when a copy ends, or finds that the other members have given up its oldest instances.
//
// Nodes don't agree on these positions, because freeing space would then need a commit, which a full disk can prevent. Each node
// computes its own from the replicated retention, so they differ a little, and a reader may find a few expired instances on one
// node only.
//
// The invariants, and what goes wrong without them:
//
// 1. forgottenBefore <= firstKept <= firstValue. Readers are never told that a kept value was trimmed, whether or not this node
//    has it, because the node can fetch it from another member. Nor are they given an instance whose outcomes the node has
//    forgotten, because a refused command would then look as if it had been applied.
// 2. forgottenBefore <= firstRetained <= firstValue. A longer retention doesn't bring back what has expired, because some nodes
//    have deleted it, and the others would wait forever to copy it.
// 3. trimBefore <= firstValue. A node never deletes a kept value unilaterally, however full its disk is.
// 4. trimBefore <= evictBefore <= firstNeeded. Even a full node keeps the log after the checkpoint that it would restart from.
// 5. trimBefore <= firstOriginal. Old values of streams are copied into pages at the end of the log, and the records that had
//    them, the originals, then expire. But until this node has stored the pages, its originals might be the last copy
//    (archive/originals.ts). So they can only be evicted, like kept values, and only if the pages don't fit otherwise.
//
// `forgottenBefore` is saved in checkpoints, and so reaches other nodes. It must therefore never pass a live value of a stream
// unless the same state has the move of that value. KeptLog.loaded explains how a restart could break that.
import type { InstanceId } from '../../../core/ids.js';
import { invariant } from '../../../core/invariant.js';
import type { Retention } from '../../../state/system/settings.js';

/** What the replicated state knows about the log. The methods only read. */
export interface LogIndex {
  readonly retention: Retention;
  /** The log below this instance has expired for good, and the outcomes of its commands are forgotten. */
  readonly forgottenBefore: InstanceId;
  /** The first instance after the last restore of a backup, or -1. */
  readonly firstAfterRestore: InstanceId;
  /**
   * Returns the instance below which this retention keeps nothing, in a log of at most `bytesMax`. It's at least
   * `forgottenBefore`.
   */
  expiredBefore(retention: Retention, bytesMax?: number): InstanceId;
  /** Returns an instance at or shortly before the first value from `from` on, or Infinity if there is none. */
  nextValue(from: InstanceId): InstanceId;
}

/** What the node needs of its log besides the values, and how much space it has for it. */
export interface LogDemands {
  /** The last instance in the checkpoint that a restart could fall back on, or -1 if it would replay the whole log. */
  readonly fallback: InstanceId;
  /** For each running backup and checkpoint transfer, the first instance that it still has to read. */
  readonly holds: readonly InstanceId[];
  /**
   * Whether the store is nearly full. Holds then don't count, because a slow download must not make the cluster refuse writes.
   */
  readonly isShort: boolean;
  /** The size to which this log must shrink while the store is nearly full, or Infinity. */
  readonly bytesMax: number;
  /** The first instance that may have values of streams whose page isn't in the store, or Infinity if it has all pages. */
  readonly firstOriginal: InstanceId;
  /** Whether the store has space for the part of the log that it lacks. */
  readonly canCopy: boolean;
}

export interface LogBounds {
  /** The first instance that can be read through this node, from its own store or from another member's. */
  readonly firstKept: InstanceId;
  /** The first instance that the retention keeps. Nothing expires while trimming is paused. */
  readonly firstRetained: InstanceId;
  /** The first retained instance that may have a value, or Infinity if the log has nothing that a checkpoint lacks. */
  readonly firstValue: InstanceId;
  /** The first instance that a restart or a hold needs. */
  readonly firstNeeded: InstanceId;
  /** The records below this instance can be deleted. */
  readonly trimBefore: InstanceId;
  /**
   * A nearly full store can delete the records below this instance, too, once a majority of the other voters reports having them.
   */
  readonly evictBefore: InstanceId;
}

/** For callers that only read the log, and therefore allow no deletion. */
export const DELETE_NOTHING: LogDemands = {
  fallback: -1,
  holds: [],
  isShort: false,
  bytesMax: Number.POSITIVE_INFINITY,
  firstOriginal: Number.POSITIVE_INFINITY,
  canCopy: true,
};

/**
 * Returns the bounds of a log. `logStart` is the instance from which this node's store has an unbroken log. Throws
 * InvariantBroken if the bounds aren't in order.
 */
export function logBounds(index: LogIndex, logStart: InstanceId, demands: LogDemands): LogBounds {
  const { retention, forgottenBefore, firstAfterRestore } = index;
  const isPaused = retention.trimming === 'paused';
  const firstRetained = isPaused ? forgottenBefore : index.expiredBefore(retention);
  const firstValue = index.nextValue(firstRetained);

  // If the retained log has no values, the part before `logStart` isn't worth copying, so readers only get what this node has.
  // The exception is a log that still retains the first instance after a restore. Readers of the old cluster continue there, so
  // it must be readable through every member, although only the restored node has it at first.
  const readsElsewhere = firstValue !== Number.POSITIVE_INFINITY || firstAfterRestore >= firstRetained;
  const firstKept = Math.max(forgottenBefore, readsElsewhere ? Math.min(logStart, firstRetained) : logStart);

  const firstNeeded = Math.min(demands.fallback + 1, ...(demands.isShort ? [] : demands.holds));
  const mustShrink = !isPaused && demands.bytesMax < Infinity;
  const firstFitting = mustShrink ? index.expiredBefore(retention, demands.bytesMax) : firstRetained;
  const { canCopy, firstOriginal } = demands;
  const evictBefore = Math.min(Math.max(firstFitting, firstKept), firstNeeded, canCopy ? firstOriginal : Infinity);
  const trimBefore = Math.min(evictBefore, firstValue, firstOriginal);

  const bounds = { firstKept, firstRetained, firstValue, firstNeeded, trimBefore, evictBefore };
  invariant(areInOrder(bounds, forgottenBefore, demands), 'log-bounds', () => {
    return `the bounds of the log are out of order: ${JSON.stringify({ forgottenBefore, ...bounds })}`;
  });
  return bounds;
}

/** See the invariants at the top of this file. */
function areInOrder(bounds: LogBounds, forgottenBefore: InstanceId, { firstOriginal }: LogDemands): boolean {
  const { firstKept, firstRetained, firstValue, firstNeeded, trimBefore, evictBefore } = bounds;
  return (
    forgottenBefore <= Math.min(firstKept, firstRetained) &&
    Math.max(firstKept, firstRetained, trimBefore) <= firstValue &&
    trimBefore <= evictBefore &&
    evictBefore <= firstNeeded &&
    trimBefore <= firstOriginal
  );
}
