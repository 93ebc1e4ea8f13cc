// The master of a group, which is the node that holds the lease. Only the holder may end a lease before its time, so a request to
// move it has two steps. First the log records the request against the current tenure, which gives an idempotency key something to
// decide. Then the holder releases the lease, when it applies that record or gets a message, whichever comes first. A repeat finds
// the same tenure in the record, so it can never end a later one.
import type { InstanceId, Millis, NodeId } from '../../core/ids.js';
import { memberOf } from '../../core/membership.js';
import { MASTER } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import { PaxmeshError, partlyDone } from '../errors.js';
import { HANDOVER_MS_MAX, LAG_MAX } from '../limits.js';
import { contextOf, type RequestContext, type RequestOptions } from '../request-context.js';
import { poll, sleep } from '../sleep.js';
import type { MasterView } from '../views.js';
import type { GroupComponents } from './group-components.js';
import type { GroupHealth } from './guards/group-health.js';
import type { Proposals } from './proposals/proposals.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'clock' | 'lease' | 'logCache' | 'loop' | 'replicated' | 'self' | 'settings' | 'tracker'
>;

const POLL_MS = 20;
/** A request to the holder is repeated after this time, because it may have been lost with a broken link. */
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

  /** Releases the lease if this node holds it. `successor` gets it next, or any voter if that is null. */
  resign(successor: NodeId | null): void {
    const { version } = this.view();
    if (version !== null) this.#group.lease.release(version, successor, this.#group.clock.now());
  }

  /** Resolves when the current master no longer holds the lease, or immediately if there is no master. */
  async release(options: RequestOptions = {}): Promise<MasterView> {
    return this.#handOver(null, this.#contextOf(options));
  }

  /** Resolves when `to` holds the lease. Throws member-not-found, not-caught-up. */
  async transfer(to: NodeId, options: RequestOptions = {}): Promise<MasterView> {
    return this.#handOver(to, this.#contextOf(options));
  }

  async #handOver(successor: NodeId | null, context: RequestContext): Promise<MasterView> {
    // With a key, even a request that has nothing to do is recorded, or a late copy of it could move the lease of a later master.
    // A node that doesn't follow the log misses renewals and new masters, so it can't tell that there's nothing to do.
    const isDoneAlready = this.#health.refusalIfOutdated() === null && this.#isHolder(successor);
    if (context.idempotency === undefined && isDoneAlready) return this.view();
    const { result, replayed } = await this.#proposals.once(context, async () => {
      if (successor !== null && !this.#isHolder(successor)) this.#checkSuccessor(successor);
      return this.#proposals.submitSystem(MASTER, jsonDraft({ op: 'hand-over', successor }), context);
    });
    const { version } = result as { readonly version: InstanceId | null };
    const isDone = (view: MasterView): boolean => {
      if (successor === null) return version === null || view.version !== version;
      // A third node can acquire the released lease before the successor does. The original request then asks that node to
      // resign, too. A repeat must not, because it can't tell that node from a legitimate later master, so it accepts any new
      // tenure.
      return replayed ? view.node !== null && view.version !== version : view.node === successor;
    };
    return this.#resignUntil(isDone, successor, context.deadline).catch(
      partlyDone('the master was asked to release its lease'),
    );
  }

  /** Returns whether this node id holds the lease and is a voter. For null, returns whether the lease is free. */
  #isHolder(node: NodeId | null): boolean {
    // A holder that has lost its vote keeps the lease until it runs out, but cannot get it again.
    return (
      this.view().node === node && (node === null || memberOf(this.#group.tracker.current, node)?.role === 'voter')
    );
  }

  /** Throws member-not-found, not-caught-up. */
  #checkSuccessor(id: NodeId): void {
    this.#checkMember(id);
    if (!this.#group.tracker.liveVoters().some((voter) => voter.id === id) || !this.hasCaughtUp(id))
      throw new PaxmeshError('not-caught-up', `${id} must be a connected voter that has caught up with the log`);
  }

  #checkMember(id: NodeId): void {
    if (memberOf(this.#group.tracker.current, id) === undefined)
      throw new PaxmeshError('member-not-found', `${id} is not a member of the group`);
  }

  /**
   * Called after a change of the members. A master that has lost its vote hands the lease over (master-tasks.ts). This waits for that, if
   * there is time, because the group would have no master until the lease runs out if that node were removed or switched off first.
   */
  async untilWithVoter(until: Millis): Promise<void> {
    const { clock, lease, tracker } = this.#group;
    const holder = this.view().node;
    const isHandingOver = lease.state?.node === null && lease.state.successor !== null;
    if (holder === null ? !isHandingOver : !tracker.isLive(holder)) return;
    const isDone = () => this.view().node !== null && this.#isHolder(this.view().node);
    await poll(clock, isDone, Math.min(until, clock.now() + HANDOVER_MS_MAX));
  }

  /** Resolves when the group has agreed on it, which is before that node is master. Throws member-not-found. */
  async prefer(node: NodeId | null, options: RequestOptions = {}): Promise<void> {
    const context = this.#contextOf(options);
    await this.#proposals.once(context, async () => {
      if (node !== null) this.#checkMember(node);
      return this.#proposals.submitSystem(MASTER, jsonDraft({ op: 'prefer', node }), context);
    });
  }

  /** Changes the length of the lease, at least 1000 ms. Resolves when the current lease has the new length. */
  async setLease(leaseMs: Millis, options: RequestOptions = {}): Promise<MasterView> {
    const { clock, replicated } = this.#group;
    const context = this.#contextOf(options);
    await this.#proposals.submitSystem(MASTER, jsonDraft({ op: 'set-lease', leaseMs }), context);
    // Another request may have set another length since.
    const isDone = ({ node, leaseMs: present }: MasterView) => node === null || present === replicated.master.leaseMs;
    await poll(clock, () => isDone(this.view()), context.deadline);
    return this.view();
  }

  #contextOf(options: RequestOptions): RequestContext {
    return contextOf(options, this.#group.clock, this.#group.settings.timeoutMs);
  }

  /** Renews the lease, or tries to get it. */
  act(now: Millis): void {
    const { replica } = this.#group.loop;
    const { lease, tracker } = this.#group;
    // There is no lease to compete for before instance 0, which makes its proposer the first master.
    const isFounded = replica !== null && replica.membership.gid !== null;
    const isEligible = isFounded && replica.mayVote && replica.isCaughtUp && this.#health.halted === null;
    // Don't acquire the lease before the newest membership is applied. If it has made this node a voter, the holder may have just
    // extended the lease without this node's promise. Applying it starts the wait that covers this (LeaseKeeper.membersChanged).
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
   * Keeps asking the holder to resign until `isDone`. Throws proposal-timeout at `until`, or this node's refusal if it stops
   * serving the group.
   */
  async #resignUntil(
    isDone: (view: MasterView) => boolean,
    successor: NodeId | null,
    until: Millis,
  ): Promise<MasterView> {
    const { clock } = this.#group;
    for (let repeatAt = clock.now(); ; ) {
      const refusal = this.#health.refusal();
      if (refusal !== null) throw refusal;
      const now = clock.now();
      if (isDone(this.view())) return this.view();
      if (now >= until)
        throw new PaxmeshError('proposal-timeout', 'the master did not change in time', { outcome: 'committed' });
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
