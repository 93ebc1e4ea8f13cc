// `paxmesh compact` on one node, which gets deleted data out of the store's files.
//
// Without it, deleted data can stay on the disk indefinitely, because groups share segment files, and a segment is only rewritten
// when that frees enough space. A compaction has two steps:
//
// 1. Each group trims its log past its deleted values, as far as its retention allows (group/archive/erasure.ts).
// 2. The store replaces every log file, which rewrites the whole kept log. Searching for the affected files would be cheaper, but
//    hard to verify, because reused files contain old bytes.
//
// Deleted values that the retention still keeps are reported, and stay. A running node can't erase a value in the middle of its
// log, because each instance's checksum covers all earlier ones, so the node would differ from its peers. Erasing a stream sooner
// takes a restore (state/snapshot/stream-erasure.ts), which costs downtime and a new `gid`.
//
// The result is a statement about the disk, so the compaction starts from the groups in the store, and not from those that are
// running. A group can have a log without running if the app can't create its machines, or if it has moved away and a machine
// without snapshots made this node keep the log. Skipping those would report success while deleted values are still in the files.
// So a stored group only counts as done if it has trimmed its deleted values, or has no log with streams. Every other group is
// named in the error.
import { messageOf } from '../../base/message-of.js';
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import { InvariantBroken } from '../../core/invariant.js';
import { type AddedGroup, isAssigned, MAIN } from '../../state/system/groups.js';
import { PaxmeshError } from '../errors.js';
import type { Group } from '../group/group.js';
import type { LogStore } from '../log-store.js';
import type { Clock } from '../ports.js';
import type { RequestContext } from '../request-context.js';
import { poll } from '../sleep.js';
import type { RemainingValues } from '../views.js';
import type { GroupReconciler } from './group-reconciler.js';
import type { StoredGroups } from './stored-groups.js';

const LOG_KEPT =
  'this node kept the whole log when the group moved away, because a machine did not support snapshots; once all of them do, move the group to this node and away again';

interface Uses {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly timeoutMs: Millis;
  readonly store: Pick<LogStore, 'compact'>;
  readonly stored: StoredGroups;
  readonly reconciler: Pick<GroupReconciler, 'check' | 'isElsewhere' | 'listChanged' | 'machinesFailureOf'>;
  /** The groups that run on this node. */
  readonly groups: ReadonlyMap<GroupId, Group>;
  main(): Group;
}

/** Says why a group may still have deleted values on this node. */
type Failure = Pick<RemainingValues, 'group' | 'detail'>;

/** A stored group that hasn't trimmed its deleted values. `running` and `error` are set if it has tried. */
interface Untrimmed {
  readonly id: GroupId;
  readonly running?: Group | undefined;
  readonly error?: unknown;
}

export class Compaction {
  readonly #node: Uses;

  constructor(node: Uses) {
    this.#node = node;
  }

  /** See NodeApi. */
  async run({ deadline }: RequestContext): Promise<readonly RemainingValues[]> {
    const { clock, main, reconciler, store } = this.#node;
    if (store.compact === undefined)
      throw new PaxmeshError('command-rejected', "this node's store does not support compaction");
    // This node might not have heard of a removal yet, or might still be deleting that group.
    await main().machines.barrier({ deadline });
    reconciler.listChanged();
    await poll(clock, () => reconciler.check === null, deadline);
    if (reconciler.check !== null) throw new PaxmeshError('catching-up', reconciler.check.detail);
    const { remaining, failures } = await this.#trimGroups().catch(unfinished);
    await store.compact().catch(unfinished);
    if (failures.length > 0) throw new PaxmeshError('store-unavailable', describe([...failures, ...remaining]));
    return remaining;
  }

  /** Continues after a group has failed, because one group must not keep the deleted values of the others on the disk. */
  async #trimGroups(): Promise<{ remaining: RemainingValues[]; failures: Failure[] }> {
    const { clock, groups, reconciler, stored, timeoutMs } = this.#node;
    const remaining: RemainingValues[] = [];
    const untrimmed: Untrimmed[] = [];
    for (const id of [MAIN, ...(await stored.ids())]) {
      const running = groups.get(id);
      try {
        const kept = await running?.erasure.trimDeleted();
        if (kept === undefined) untrimmed.push({ id });
        else if (kept !== null) remaining.push(kept);
      } catch (error) {
        if (error instanceof InvariantBroken) throw error;
        untrimmed.push({ id, running, error });
      }
    }
    // Trimming also fails if the group is moving away from this node. Its whole log is then about to be deleted, so wait for that
    // before reporting a failure.
    const isSettled = () => reconciler.check === null && !untrimmed.some(({ id }) => this.#isLeaving(id));
    await poll(clock, isSettled, clock.now() + timeoutMs);
    const failures: Failure[] = [];
    for (const { id, running, error } of untrimmed) {
      const isRunning = running !== undefined && groups.get(id) === running;
      const detail = isRunning ? messageOf(error) : await this.#obstacleOf(id);
      if (detail !== null) failures.push({ group: running?.name ?? this.#listed(id)?.name ?? id, detail });
    }
    return { remaining, failures };
  }

  #isLeaving(id: GroupId): boolean {
    const listed = this.#listed(id);
    return listed !== undefined && this.#node.groups.has(id) && !isAssigned(this.#node.self, listed);
  }

  /** Says why the store may have deleted values of a group that wasn't running, or returns null if it has none. */
  async #obstacleOf(id: GroupId): Promise<string | null> {
    const { reconciler, stored } = this.#node;
    if (!(await stored.hasLog(id))) return null;
    const failure = reconciler.machinesFailureOf(id);
    if (failure !== null && this.#listed(id) !== undefined) return `${failure}; fix that, and compact again`;
    const kept = reconciler.isElsewhere(id) ? await stored.keptCopy(id) : null;
    if (kept === null) return 'the group was moved, started or removed during the compaction; compact again';
    return kept.mayHaveStreams ? LOG_KEPT : null;
  }

  /** Returns undefined for `main`, and for a group that was removed. */
  #listed(id: GroupId): AddedGroup | undefined {
    return this.#node.main().replicated.groups.find(id);
  }
}

function unfinished(cause: unknown): never {
  if (cause instanceof InvariantBroken) throw cause;
  const state = "the compaction did not finish, so deleted values may still be on this node's disk";
  throw new PaxmeshError('store-unavailable', `${state}: ${messageOf(cause)}`, { cause });
}

/** Groups with the same reason share a line, because a server that is down affects many of them. */
function describe(failures: readonly Failure[]): string {
  const groupsByDetail = new Map<string, string[]>();
  for (const { group, detail } of failures) groupsByDetail.set(detail, [...(groupsByDetail.get(detail) ?? []), group]);
  const lines = [...groupsByDetail].map(
    ([detail, groups]) => `  ${groups.length === 1 ? 'group' : 'groups'} ${groups.join(', ')}: ${detail}`,
  );
  return ["this node's files were compacted, but they may still have values of deleted streams", ...lines].join('\n');
}
