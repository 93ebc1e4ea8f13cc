// Limits the logs of all groups that set no `keepBytes` to half of the store together.
//
// Each of them may keep a quarter of the store, so four could fill it with nothing but old lease renewals. Dividing the half
// evenly would waste most of it, because most groups are small. So the largest logs give way first. The node finds the size at
// which it has to cut them for the sum to fit, its "share", and smaller logs keep everything:
//
//     bytes |  .
//           |  .  .
//     share |--#--#--#-------------         #: kept, 90% of the half together
//           |  #  #  #  #                   .: expires
//           |  #  #  #  #  #  #  #
//           +----------------------> groups
//
// A node doesn't apply its share itself, but commits it to the settings of `main`. A group's `keepBytes` is then the share that a
// majority of its voters has (state/system/settings.ts). That takes one commit for any number of groups, and to everything else it
// looks like an operator's change of the retention, which also works on a full store.
//
// The invariants, and what goes wrong without them:
//
// 1. All members of a group get the same `keepBytes` from replicated state. Otherwise readers would find very different logs on
//    different nodes, and one small disk could expire values that the others have space for.
// 2. Only the log within the retention's limits counts, and only the size of the store, not its free space. Otherwise live
//    streams, or another program that fills the disk, would expire the values of all groups.
// 3. The size of the store never shrinks while the process runs, because a store that hits a quota reports its own files as the whole disk.
import { messageOf } from '../../base/message-of.js';
import type { GroupId, NodeId } from '../../core/ids.js';
import { memberOf } from '../../core/membership.js';
import { SETTINGS } from '../../state/format/batch.js';
import type { ReplicatedState } from '../../state/replicated-state.js';
import { jsonDraft } from '../../state/state-machine.js';
import type { Share } from '../../state/system/settings.js';
import { PaxmeshError } from '../errors.js';
import type { Group } from '../group/group.js';
import { SHARED_PART } from '../limits.js';
import { type LogStore, storeBytesOf } from '../log-store.js';
import type { Clock, Timer, Trace } from '../ports.js';

interface Uses {
  readonly self: NodeId;
  readonly store: LogStore;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly groups: ReadonlyMap<GroupId, Group>;
  main(): Group;
  /** Whether this node has opened all its groups. */
  hasAllGroups(): boolean;
}

/** Many groups and large checkpoints reduce the budget to this part of the store, which still has space for one group's default. */
const SHARED_PART_MIN = 0.28;
/**
 * The space that a group takes beside its log. Each of a store's files begins with the variables of every group, and a small store
 * has small files, so with a hundred groups that's a large part of it.
 */
const GROUP_BYTES = 128 * 1024;
/** Logs that exceed the budget are cut to this part of it, so that the next change is a tenth of the budget away. */
const CUT_TO_SHARE = 0.9;
/** The limit is lifted when the logs have shrunk to this part of the budget, for example because groups were removed. */
const LIFT_AT_SHARE = 0.7;
const SHARE_BYTES_MIN = 4096;
const CHECK_MS = 1000;

export class StoreShares {
  readonly #node: Uses;
  #storeBytes = 0;
  /** The shares for which the groups were last asked to trim. */
  #applied: readonly Share[] | undefined;
  #timer: Timer | null = null;
  #isProposing = false;

  constructor(node: Uses) {
    this.#node = node;
  }

  start(): void {
    this.#timer = this.#node.clock.after(CHECK_MS, () => {
      this.start();
      this.#check();
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    const { groups, hasAllGroups, main, self, store } = this.#node;
    const { replicated, tracker } = main();
    const { shares } = replicated.settings;
    // An idle group has no entry that would make it notice its new limit.
    if (shares !== this.#applied) for (const group of groups.values()) group.trimmer.freeSpace();
    this.#applied = shares;

    this.#storeBytes = Math.max(this.#storeBytes, storeBytesOf(store));
    if (this.#isProposing || !hasAllGroups()) return;
    if (memberOf(tracker.current, self) === undefined) return;
    const present = shares?.find(({ node }) => node === self)?.keepBytes ?? null;
    const sizes = Array.from(groups.values(), (group) => sharedBytesOf(group.replicated, present ?? Infinity));
    const keepBytes = nextShare(sizes, present, this.#budgetBytes);
    if (keepBytes !== present) void this.#propose({ node: self, keepBytes });
  }

  /** The checkpoints count twice, because the next ones are written before they are deleted. */
  get #budgetBytes(): number {
    let otherBytes = 0;
    for (const { checkpoints } of this.#node.groups.values())
      otherBytes += GROUP_BYTES + 2 * (checkpoints.list()[0]?.bytes ?? 0);
    return Math.max(SHARED_PART * this.#storeBytes - otherBytes, SHARED_PART_MIN * this.#storeBytes);
  }

  async #propose(share: Share): Promise<void> {
    const { main, trace } = this.#node;
    this.#isProposing = true;
    try {
      await main().proposals.submitSystem(SETTINGS, jsonDraft({ share }));
      trace({ name: 'share-changed', level: 'info', fields: { keepBytes: share.keepBytes } });
    } catch (error) {
      // The next check tries again. The status already says why `main` can't commit.
      const level = error instanceof PaxmeshError ? 'debug' : 'error';
      trace({ name: 'share-failed', level, fields: { reason: messageOf(error) } });
    } finally {
      this.#isProposing = false;
    }
  }
}

/** Returns how much log the group keeps if it follows this share, or 0 if it has its own `keepBytes`. */
function sharedBytesOf({ metadata: { marks, refusals }, settings }: ReplicatedState, share: number): number {
  if (!settings.isSharing) return 0;
  const { retention } = settings;
  const limit = marks.expiredBefore({ ...retention, keepBytes: Math.min(retention.keepBytes, share) });
  return marks.limitedBytesFrom(Math.max(limit, refusals.forgottenBefore));
}

/** Returns a node's share for logs of these sizes, or null if they need no limit. */
function nextShare(sizes: readonly number[], present: number | null, budgetBytes: number): number | null {
  const usedBytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
  if (usedBytes <= budgetBytes) return usedBytes < LIFT_AT_SHARE * budgetBytes ? null : present;
  let leftBytes = CUT_TO_SHARE * budgetBytes;
  let count = sizes.length;
  for (const bytes of sizes.toSorted((one, other) => one - other)) {
    if (bytes * count >= leftBytes) break;
    leftBytes -= bytes;
    count--;
  }
  // A log only ends between two instances, so logs with large values exceed their share, and the cut must be lower.
  const lowered = ((present ?? Infinity) * CUT_TO_SHARE * budgetBytes) / usedBytes;
  return Math.ceil(Math.max(SHARE_BYTES_MIN, Math.min(leftBytes / count, lowered)));
}
