// The master of a group, which is the node that holds the lease. Only the holder may end a lease before its time, so
// requests to move it are sent to the holder, and are done when this node's log says so.
import type { InstanceId, Millis, NodeId } from '../../core/ids.js';
import { memberOf } from '../../core/membership.js';
import { MASTER } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import { PaxmeshError } from '../errors.js';
import { HANDOVER_MS_MAX, LAG_MAX } from '../limits.js';
import { poll, sleep } from '../sleep.js';
import type { MasterView, TimeoutOptions } from '../views.js';
import type { GroupComponents } from './group-components.js';
import type { GroupHealth } from './guards/group-health.js';
import type { Proposals } from './proposals/proposals.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'clock' | 'lease' | 'logCache' | 'loop' | 'replicated' | 'self' | 'settings' | 'tracker'
>;

const POLL_MS = 20;
/** A request to the holder is repeated after this time, because a lost link may have swallowed it. */
const REPEAT_MS = 300;

export class Master {
  readonly #group: Uses;
  readonly #health: GroupHealth;
  readonly #proposals: Proposals;

  constructor(group: Uses, health: GroupHealth, proposals: Proposals) {
    this.#group = group;
    this.#health = health;
    this.#proposals = proposals;
  }

  view(): MasterView {
    const { lease, tracker } = this.#group;
    const { node, version, renewal, leaseMs, expiresInMs, self } = lease.view(this.#group.clock.now());
    const url = node === null ? null : (memberOf(tracker.current, node)?.url ?? null);
    return { node, url, version, renewal, leaseMs, expiresInMs, self: self && this.#health.isRunning };
  }

  /** True while this process holds the lease, by its own clock and with a margin. */
  get isSelf(): boolean {
    const { lease } = this.#group;
    return this.#health.isRunning && lease.isHeld(this.#group.clock.now());
  }

  /** The node that the group wants to be master whenever it can, or null. */
  get preferred(): NodeId | null {
    return this.#group.replicated.master.preferred;
  }

  /** Whether a node has enough of the log to become master. */
  hasCaughtUp(id: NodeId): boolean {
    return this.#lastChosenAt(id) >= this.#group.logCache.lastChosen - LAG_MAX;
  }

  /** Gives the lease back, if this node holds it. `successor` gets it next; null: any voter. */
  resign(successor: NodeId | null): void {
    const { version } = this.view();
    if (version !== null) this.#group.lease.release(version, successor, this.#group.clock.now());
  }

  /** Resolves when the current master no longer holds the lease, or immediately if there is no master. */
  async release({ timeoutMs }: TimeoutOptions = {}): Promise<MasterView> {
    const { version } = this.view();
    if (version === null) return this.view();
    return this.#resignUntil((view) => view.version !== version, null, timeoutMs);
  }

  /** Resolves when `to` holds the lease. Throws member-not-found, not-caught-up. */
  async transfer(to: NodeId, { timeoutMs }: TimeoutOptions = {}): Promise<MasterView> {
    const { tracker } = this.#group;
    const role = memberOf(tracker.current, to)?.role;
    if (role === undefined) throw new PaxmeshError('member-not-found', `${to} is not a member of the group`);
    // A holder that has lost its vote keeps the lease until it runs out, but cannot get it again.
    if (role === 'voter' && this.view().node === to) return this.view();
    if (!tracker.liveVoters().some(({ id }) => id === to) || !this.hasCaughtUp(to)) {
      throw new PaxmeshError('not-caught-up', `${to} must be a connected voter that has caught up with the log`);
    }
    return this.#resignUntil(({ node }) => node === to, to, timeoutMs);
  }

  /**
   * Called before a member loses its vote. If it is the master, the voter with most of the log gets the lease first,
   * if there is time, because the group would otherwise have no master until the lease runs out.
   */
  async transferBeforeRemoval(id: NodeId, withinMs: Millis): Promise<void> {
    const successor = this.successorOf(id);
    if (this.view().node !== id || !this.#group.tracker.isLive(id) || successor === null) return;
    const isDone = ({ node }: MasterView) => node !== null && node !== id;
    try {
      await this.#resignUntil(isDone, successor, Math.min(withinMs, HANDOVER_MS_MAX));
    } catch (error) {
      // The member can still be removed, because its lease expires.
      if (!(error instanceof PaxmeshError)) throw error;
    }
  }

  /** Resolves when the group has agreed on it, which is before that node is master. Throws member-not-found. */
  async prefer(node: NodeId | null, { timeoutMs }: TimeoutOptions = {}): Promise<void> {
    const { tracker } = this.#group;
    if (node !== null && memberOf(tracker.current, node) === undefined) {
      throw new PaxmeshError('member-not-found', `${node} is not a member of the group`);
    }
    await this.#proposals.submitSystem(MASTER, jsonDraft({ op: 'prefer', node }), timeoutMs);
  }

  /** Changes the length of the lease, at least 1000 ms. Resolves when the current lease has the new length. */
  async setLease(leaseMs: Millis, { timeoutMs }: TimeoutOptions = {}): Promise<MasterView> {
    const { clock, settings } = this.#group;
    const until = clock.now() + (timeoutMs ?? settings.timeoutMs);
    await this.#proposals.submitSystem(MASTER, jsonDraft({ op: 'set-lease', leaseMs }), timeoutMs);
    const isDone = ({ node, leaseMs: present }: MasterView) => node === null || present === leaseMs;
    await poll(clock, () => isDone(this.view()), until);
    return this.view();
  }

  /** Renews the lease, or tries to get it. */
  act(now: Millis): void {
    const { replica } = this.#group.loop;
    const { lease, tracker } = this.#group;
    // Instance 0 makes its proposer master.
    const isFounded = replica !== null && replica.membership.gid !== null;
    const isEligible = isFounded && replica.mayVote && replica.isCaughtUp && this.#health.halted === null;
    // See LeaseKeeper.membersChanged.
    const knowsMembers = this.isSelf || (replica?.membership.version ?? -1) <= tracker.current.version;
    lease.act(now, isEligible && knowsMembers, tracker.rank);
  }

  #lastChosenAt(id: NodeId): InstanceId {
    const { tracker, logCache } = this.#group;
    return id === this.#group.self ? logCache.lastChosen : (tracker.lastChosenAt(id) ?? -1);
  }

  /** Returns the live voter with the longest log, other than `id`, or null if none has caught up. */
  successorOf(id: NodeId): NodeId | null {
    let successor: NodeId | null = null;
    for (const { id: candidate } of this.#group.tracker.liveVoters()) {
      if (candidate === id || !this.hasCaughtUp(candidate)) continue;
      if (successor === null || this.#lastChosenAt(candidate) >= this.#lastChosenAt(successor)) successor = candidate;
    }
    return successor;
  }

  /**
   * Asks the holder to resign until `isDone`. If that takes too long, throws proposal-timeout, with the reason if this
   * node cannot find out.
   */
  async #resignUntil(
    isDone: (view: MasterView) => boolean,
    successor: NodeId | null,
    withinMs: Millis = this.#group.settings.timeoutMs,
  ): Promise<MasterView> {
    const { clock } = this.#group;
    const until = clock.now() + withinMs;
    for (let repeatAt = clock.now(); ; ) {
      const refusal = this.#health.refusal();
      if (refusal !== null) throw refusal;
      const now = clock.now();
      if (isDone(this.view())) return this.view();
      if (now >= until) throw new PaxmeshError('proposal-timeout', 'the master did not change in time');
      if (now >= repeatAt) {
        this.#askToResign(successor);
        repeatAt = now + REPEAT_MS;
      }
      await sleep(clock, POLL_MS);
    }
  }

  #askToResign(successor: NodeId | null): void {
    const { node, version } = this.view();
    if (node === null || version === null || node === successor) return;
    if (node === this.#group.self) this.resign(successor);
    else this.#group.loop.send(node, { type: 'release-lease', version, successor });
  }
}
