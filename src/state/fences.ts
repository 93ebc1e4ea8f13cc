// A resource outside the cluster rejects fences below the highest one that it has seen, so a group's fences must also exceed
// those that its state doesn't know of. Those come from two places:
//
// - A recovery or a restore forgets the newest fences. Only the clock says how many there can have been, so the group continues
//   at a number that the clock determines.
// - A group that is added starts from nothing, although a removed group may have had its name. Counting those groups is enough,
//   and needs no clock, until anything in the cluster is recovered or restored. From then on, the removed group might have had
//   fences from the clock, or be forgotten itself, so new groups use the clock, too.
import type { Millis } from '../core/ids.js';

/** More fences than a group issues in one second, or between a backup and the failure that it's restored after. */
export const FENCES_PER_HISTORY = 2 ** 20;
/** More fences than a group ever issues, so that a later group with the same name can start above them. */
export const FENCES_PER_GROUP = 2 ** 38;

/** Returns the number from which fences continue after a recovery or restore. `known` is the highest fence in the state. */
export function fenceAfterGap(known: number, wallMs: Millis = 0): number {
  return Math.max(Math.floor(wallMs / 1000) * FENCES_PER_HISTORY, known + FENCES_PER_HISTORY);
}
