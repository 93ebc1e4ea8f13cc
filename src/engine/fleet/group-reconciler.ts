// Makes the groups on this node match the list in `main`. Each pass opens the groups that this node should host, ends the others,
// and deletes their data. A pass compares the whole list with what's running and stored, so it also handles changes that happened
// while the node was down, and can simply be repeated after a failure. Only one pass runs at a time, and the node is unready
// during it.
import { messageOf } from '../../base/message-of.js';
import type { GroupId, NodeId } from '../../core/ids.js';
import { memberOf } from '../../core/membership.js';
import { GROUPS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import {
  type AddedGroup,
  type GroupsCommand,
  type GroupsMachine,
  idsOf,
  isHostOf,
  MAIN,
} from '../../state/system/groups.js';
import { MachinesFailed, PaxmeshError } from '../errors.js';
import type { Group } from '../group/group.js';
import type { Clock, Timer, Trace } from '../ports.js';
import { sleep } from '../sleep.js';
import type { ReadyCheck } from '../views.js';
import type { KeptCopy, StoredGroups } from './stored-groups.js';

const CATCH_UP_RETRY_MS = 20;
const RETRY_MS = 1000;
/** How often the app is asked again for machines that it couldn't create. */
const MACHINES_RETRY_MS = 5000;
/**
 * Number of groups that are opened in parallel. Each has to wait for a gap between two commits, which takes long on a slow disk.
 */
const OPEN_CONCURRENCY = 32;

/** The groups that run on this node. */
export interface RunningGroups {
  readonly byId: ReadonlyMap<GroupId, Group>;
  /** Reads a group from the store and starts it. Throws MachinesFailed, or what the store throws. */
  open(added: AddedGroup): Promise<void>;
  /** Stops a group, and leaves its data in the store. */
  end(group: Group): void;
}

interface Uses {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly running: RunningGroups;
  readonly stored: StoredGroups;
  main(): Group;
}

export class GroupReconciler {
  readonly #node: Uses;
  #isCaughtUp = false;
  #isReconciling = false;
  /** Set when another pass is needed. */
  #needsPass = false;
  #isClosed = false;
  /** Why the last attempt failed, or null if it succeeded. */
  #failure: string | null = null;
  #recheckTimer: Timer | null = null;
  /**
   * Groups that have moved away and were ended, but whose data hasn't been dealt with yet. Null means that the log is to be
   * deleted.
   */
  readonly #leaving = new Map<GroupId, KeptCopy | null>();
  /** Groups of other nodes for which this one has nothing to open or delete. Passes skip them without reading the store. */
  readonly #elsewhere = new Set<GroupId>();
  /** The placement version of each local group at the last check, to detect changes. */
  readonly #seenVersions = new WeakMap<Group, AddedGroup['version']>();
  /** Groups whose machines the app couldn't create. The node is ready without them, so that one tenant can't stop all others. */
  readonly #withoutMachines = new Map<GroupId, { readonly detail: string; readonly retry: Timer }>();

  constructor(node: Uses) {
    this.#node = node;
  }

  /** Whether this node knows the current groups. Before that, it might serve one that was removed while it was down. */
  get isCaughtUp(): boolean {
    return this.#isCaughtUp;
  }

  /** Returns why the app couldn't create the machines of this group, or null. */
  machinesFailureOf(id: GroupId): string | null {
    return this.#withoutMachines.get(id)?.detail ?? null;
  }

  /** Whether this group is on other nodes, and has finished leaving this one if it was ever here. */
  isElsewhere(id: GroupId): boolean {
    return this.#elsewhere.has(id);
  }

  /** A check that fails while this node may lack groups of the list, or null. */
  get check(): ReadyCheck | null {
    if (this.#isCaughtUp && !this.#isReconciling) return null;
    const detail = `this node might not have all groups yet${this.#failure === null ? '' : `: ${this.#failure}`}`;
    return { name: `${MAIN}/groups`, ok: false, code: 'catching-up', detail };
  }

  /** Waits for the current list, calls `onCaughtUp`, and starts to follow the list. Retries until it's closed. */
  async start(onCaughtUp: () => void): Promise<void> {
    while (!this.#isClosed && !this.#isCaughtUp) {
      try {
        await this.#node.main().machines.barrier();
        await this.#reportRecoveries();
        this.#isCaughtUp = true;
      } catch (error) {
        // `main` refuses until it has a majority and its log, which is normal at a start. Its own checks report that.
        if (!(error instanceof PaxmeshError)) this.#failed(error);
        await sleep(this.#node.clock, CATCH_UP_RETRY_MS);
      }
    }
    if (this.#isClosed) return;
    this.#failure = null;
    onCaughtUp();
    this.listChanged();
  }

  /** Called when the list in `main` may have changed. */
  listChanged(): void {
    if (!this.#isCaughtUp) return;
    this.#endOthers();
    this.#needsPass = true;
    if (!this.#isReconciling) void this.#reconcile();
  }

  /**
   * Called when the members of a local group have changed. If the group is moving away, this may be the removal that `#leave`
   * waits for.
   */
  membersChanged(id: GroupId): void {
    const added = this.#listed.find(id);
    if (added !== undefined && !isHostOf(this.#node.self, added)) this.#scheduleRecheck();
  }

  close(): void {
    this.#isClosed = true;
    this.#recheckTimer?.cancel();
    for (const { retry } of this.#withoutMachines.values()) retry.cancel();
  }

  /**
   * Tells `main` about the groups that `recover --group` has written into this store. Must precede the first pass, which would
   * delete them because the list doesn't have their new ids.
   */
  async #reportRecoveries(): Promise<void> {
    const { self, stored, main } = this.#node;
    for (const successor of await stored.ids()) {
      if (this.#listed.find(successor) !== undefined) continue;
      const predecessor = await stored.predecessorOf(successor);
      // The group may have been removed, or another server may have recovered it first.
      if (predecessor === null || this.#listed.find(predecessor.id) === undefined) continue;
      const command: GroupsCommand = { op: 'continue', id: predecessor.id, successor, node: self, at: predecessor.at };
      await main().proposals.submitSystem(GROUPS, jsonDraft(command));
      // If the store has failed since, the outcome came from a peer, and this node's list still has the old id.
      await main().machines.barrier();
    }
  }

  async #reconcile(): Promise<void> {
    this.#isReconciling = true;
    while (this.#needsPass) {
      this.#needsPass = false;
      try {
        await this.#openMissing();
        this.#endOthers();
        await this.#deleteOthers();
        this.#failure = null;
      } catch (error) {
        if (this.#isClosed) return;
        this.#failed(error);
        this.#needsPass = true;
        await sleep(this.#node.clock, RETRY_MS);
      }
    }
    this.#isReconciling = false;
  }

  /** Logs a failure, unless the attempt before it had the same one. */
  #failed(error: unknown): void {
    const detail = messageOf(error);
    if (this.#isClosed || detail === this.#failure) return;
    this.#failure = detail;
    this.#node.trace({ name: 'group-not-ready', level: 'warn', fields: { detail } });
  }

  /** Tries each missing group once. If one fails, the others are still opened, and the first error is thrown at the end. */
  async #openMissing(): Promise<void> {
    const tried = new Set<GroupId>();
    const failures: unknown[] = [];
    while (!this.#isClosed) {
      const missing = this.#listed.list.added.filter((group) => !tried.has(group.id) && this.#isMissing(group));
      const batch = missing.slice(0, OPEN_CONCURRENCY);
      if (batch.length === 0) break;
      for (const { id } of batch) tried.add(id);
      await Promise.all(batch.map((group) => this.#openIfNeeded(group).catch((error) => failures.push(error))));
    }
    if (failures.length > 0) throw failures[0];
  }

  #isMissing(group: AddedGroup): boolean {
    const { id } = group;
    if (this.#node.running.byId.has(id) || this.#leaving.has(id) || this.#withoutMachines.has(id)) return false;
    return !this.#elsewhere.has(id) || isHostOf(this.#node.self, group);
  }

  /**
   * Also opens a group that has moved away while this node was down, because only the group's own log can release this node: see
   * `#leave`.
   */
  async #openIfNeeded(group: AddedGroup): Promise<void> {
    const { self, stored } = this.#node;
    if (!isHostOf(self, group) && !(await stored.hasMember(group.id, self))) {
      this.#elsewhere.add(group.id);
      return;
    }
    this.#elsewhere.delete(group.id);
    await this.#open(group);
  }

  /** If the app can't create the group's machines, this logs the failure and schedules a retry. Other errors are thrown. */
  async #open(group: AddedGroup): Promise<void> {
    const { clock, running, trace } = this.#node;
    const formerFailure = this.machinesFailureOf(group.id);
    this.#withoutMachines.delete(group.id);
    try {
      await running.open(group);
    } catch (error) {
      if (!(error instanceof MachinesFailed)) throw error;
      const { message: detail } = error;
      if (detail !== formerFailure) trace({ name: 'group-not-ready', level: 'error', fields: { detail } });
      const retry = clock.after(MACHINES_RETRY_MS, () => void this.#retryMachines(group.id));
      this.#withoutMachines.set(group.id, { detail, retry });
    }
  }

  /** Runs outside of `#reconcile`, which would make the node unready for each attempt. */
  async #retryMachines(id: GroupId): Promise<void> {
    const added = this.#listed.find(id);
    try {
      if (added === undefined) this.#withoutMachines.delete(id);
      else await this.#open(added);
    } catch (error) {
      this.#failed(error);
      this.listChanged();
    }
  }

  /** Ends groups that were removed, or have moved to other nodes. */
  #endOthers(): void {
    const { self, running } = this.#node;
    for (const group of [...running.byId.values()]) {
      if (group.id === MAIN) continue;
      const added = this.#listed.find(group.id);
      if (added === undefined) {
        // This can't wait for a pass. A new group with the same name may already be listed, and its tokens would give access to
        // this group's data.
        running.end(group);
        continue;
      }
      if (!isHostOf(self, added)) this.#leave(group, added);
      // The placement has changed, so the group's master must check whether to change the members.
      if ((this.#seenVersions.get(group) ?? added.version) !== added.version) group.reviewTasks();
      this.#seenVersions.set(group, added.version);
    }
  }

  /**
   * Ends a group that `main` no longer assigns to this node, but only once the group's own log has removed this node. The group's
   * master may be following an older placement, and still count on this node's vote. The exception is a node that has deleted its
   * copy earlier and hasn't received a new one, because it has nothing to lose.
   */
  #leave(group: Group, { places }: AddedGroup): void {
    const { erasure, replica, health, replicated } = group;
    const isMember = replica === null || memberOf(replica.membership, this.#node.self) !== undefined;
    if (isMember && (replica === null || health.missingThrough === null)) {
      // Ask the newly assigned servers for the log, because all members that this node knows may have left the group, too.
      for (const peer of idsOf(places ?? [])) group.askForLog(peer);
      this.#scheduleRecheck();
      return;
    }
    this.#leaving.set(
      group.id,
      replicated.machineWithoutSnapshot === null ? null : { mayHaveStreams: erasure.mayHaveValues },
    );
    this.#node.running.end(group);
  }

  #scheduleRecheck(): void {
    if (this.#isClosed) return;
    this.#recheckTimer ??= this.#node.clock.after(RETRY_MS, () => {
      this.#recheckTimer = null;
      this.listChanged();
    });
  }

  /** Deletes the data of groups that have moved away or were removed, including those removed while this node was down. */
  async #deleteOthers(): Promise<void> {
    const { stored } = this.#node;
    for (const [id, kept] of this.#leaving) {
      await (kept === null ? stored.deleteCopy(id) : stored.keepCopy(id, kept));
      this.#leaving.delete(id);
      this.#elsewhere.add(id);
      // The group may have been assigned to this node again.
      this.#needsPass = true;
    }
    for (const id of await stored.ids()) {
      if (this.#listed.find(id) !== undefined) continue;
      await stored.deleteGroup(id);
      this.#elsewhere.delete(id);
    }
  }

  get #listed(): GroupsMachine {
    return this.#node.main().replicated.groups;
  }
}
