// Makes the groups on this node match the list in `main`: opens those that it should host, and ends and deletes the others.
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
/** Groups are opened in parallel, because each waits for a pause between two commits, which is long on a slow disk. */
const OPENED_AT_ONCE = 32;

/** The groups that run on this node. */
export interface RunningGroups {
  readonly byId: ReadonlyMap<GroupId, Group>;
  /** Reads a group from the store and starts it. Throws MachinesFailed, or what the store throws. */
  open(added: AddedGroup): Promise<void>;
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
  /** The list may differ from the groups of this node. */
  #hasChanged = false;
  #isClosed = false;
  /** Why the last attempt failed, or null if it succeeded. */
  #failure: string | null = null;
  #nextLook: Timer | null = null;
  /** Groups that have left this node and still have data here. Null if their log is to be deleted. */
  readonly #leaving = new Map<GroupId, KeptCopy | null>();
  /** Groups of other nodes that need nothing from this one. */
  readonly #elsewhere = new Set<GroupId>();
  /** The placement versions that the groups on this node have seen. */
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
    this.#hasChanged = true;
    if (!this.#isReconciling) void this.#reconcile();
  }

  /** Called when a group on this node has other members, which might not include this node. */
  membersChanged(id: GroupId): void {
    const added = this.#listed.find(id);
    if (added !== undefined && !isHostOf(this.#node.self, added)) this.#lookAgain();
  }

  close(): void {
    this.#isClosed = true;
    this.#nextLook?.cancel();
    for (const { retry } of this.#withoutMachines.values()) retry.cancel();
  }

  /** Tells `main` about the groups that `recover --group` has written into this store. */
  async #reportRecoveries(): Promise<void> {
    const { self, stored, main } = this.#node;
    for (const successor of await stored.ids()) {
      if (this.#listed.find(successor) !== undefined) continue;
      const predecessor = await stored.predecessorOf(successor);
      // The group may have been removed, or another server may have recovered it first.
      if (predecessor === null || this.#listed.find(predecessor.id) === undefined) continue;
      const command: GroupsCommand = { op: 'continue', id: predecessor.id, successor, node: self, at: predecessor.at };
      await main().proposals.submitSystem(GROUPS, jsonDraft(command));
    }
  }

  async #reconcile(): Promise<void> {
    this.#isReconciling = true;
    while (this.#hasChanged) {
      this.#hasChanged = false;
      try {
        await this.#openMissing();
        this.#endOthers();
        await this.#deleteOthers();
        this.#failure = null;
      } catch (error) {
        if (this.#isClosed) return;
        this.#failed(error);
        this.#hasChanged = true;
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

  /** Opens the other groups even if one fails, and throws its error at the end. */
  async #openMissing(): Promise<void> {
    const tried = new Set<GroupId>();
    const failures: unknown[] = [];
    while (!this.#isClosed) {
      const missing = this.#listed.list.added.filter((group) => !tried.has(group.id) && this.#isMissing(group));
      const batch = missing.slice(0, OPENED_AT_ONCE);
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

  /** A group that has moved while this node was down is opened, too, until its log says so. */
  async #openIfNeeded(group: AddedGroup): Promise<void> {
    const { self, stored } = this.#node;
    if (!isHostOf(self, group) && !(await stored.hasMember(group.id, self))) {
      this.#elsewhere.add(group.id);
      return;
    }
    this.#elsewhere.delete(group.id);
    await this.#open(group);
  }

  /** Throws unless it was the app that failed. */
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
        // A new group with this name may already be listed, and the old tokens must not work for it.
        running.end(group);
        continue;
      }
      if (!isHostOf(self, added)) this.#leave(group, added);
      // Its master has to change the members.
      if ((this.#seenVersions.get(group) ?? added.version) !== added.version) group.reviewTasks();
      this.#seenVersions.set(group, added.version);
    }
  }

  /** Only the group's own log proves that it doesn't count on this node, because its master may have old news from `main`. */
  #leave(group: Group, { places }: AddedGroup): void {
    const { erasure, replica, health, replicated } = group;
    const isMember = replica === null || memberOf(replica.membership, this.#node.self) !== undefined;
    if (isMember && (replica === null || health.missingThrough === null)) {
      // The members that this node knows may all have left, too.
      for (const peer of idsOf(places ?? [])) group.askForLog(peer);
      this.#lookAgain();
      return;
    }
    this.#leaving.set(
      group.id,
      replicated.machineWithoutSnapshot === null ? null : { mayHaveStreams: erasure.mayHaveValues },
    );
    this.#node.running.end(group);
  }

  #lookAgain(): void {
    if (this.#isClosed) return;
    this.#nextLook ??= this.#node.clock.after(RETRY_MS, () => {
      this.#nextLook = null;
      this.listChanged();
    });
  }

  /** Includes groups that were removed while this node was down. */
  async #deleteOthers(): Promise<void> {
    const { stored } = this.#node;
    for (const [id, kept] of this.#leaving) {
      await (kept === null ? stored.deleteCopy(id) : stored.keepCopy(id, kept));
      this.#leaving.delete(id);
      this.#elsewhere.add(id);
      // The group may have been assigned to this node again.
      this.#hasChanged = true;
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
