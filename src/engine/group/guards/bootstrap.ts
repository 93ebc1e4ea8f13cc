// Creates group `main`: instance 0 gives it its id (`gid`) and lists its members with the identities of their stores.
//
// The amnesia guard: an empty store may be a new one, or the wiped store of a member of an existing cluster. If it
// voted in the second case, two values could be chosen at one instance. So with N founders and a quorum of Q, it only votes
// after N - Q + 1 other founders have reported an empty store, too. The remaining Q - 1, which include this node, are too few to
// have chosen anything. In a cluster of three, it needs reports from both others.
import type { Millis, NodeId } from '../../../core/ids.js';
import { type Membership, memberOf, quorumOf, votersOf } from '../../../core/membership.js';
import type { MembershipChange } from '../../../core/membership-change.js';
import { FOUNDERS_MS_MAX } from '../../limits.js';
import type { BootstrapEmpty } from '../../messages.js';
import { randomId } from '../../random-id.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'loop' | 'self' | 'settings' | 'store' | 'tracker'>;

/** Variable in the store which records that this store has passed the amnesia guard. */
export const MAY_FOUND = 'founder';
/** Pause between two requests. */
const ASK_MS = 250;
/** How long the first founder may take before the others propose instance 0 too. */
const TAKEOVER_MS = 10_000;

export class Bootstrap {
  readonly #group: Uses;
  /** When this node passed the guard. */
  #passedAt: Millis = 0;
  /** Founders that have reported an empty store. */
  readonly #emptyFounders = new Set<NodeId>();
  #mayBootstrap = false;

  constructor(group: Uses) {
    this.#group = group;
  }

  /**
   * Called when the store was read. `mayBootstrap` is true if the store records that it has passed the guard, or has a promise,
   * which it can only have made after passing.
   */
  loaded(mayBootstrap: boolean): void {
    if (mayBootstrap) this.#passGuard();
  }

  /** Whether this node may vote while the group has no id. */
  get mayBootstrap(): boolean {
    return this.#mayBootstrap;
  }

  connected(peer: NodeId): void {
    if (this.#isFounding && this.#isEmpty)
      this.#group.loop.send(peer, { type: 'bootstrap-empty', ask: !this.#mayBootstrap });
  }

  received(from: NodeId, { ask }: BootstrapEmpty): void {
    if (!this.#isFounding) return;
    if (ask && this.#isEmpty) this.#group.loop.send(from, { type: 'bootstrap-empty', ask: false });
    this.#emptyFounders.add(from);
    this.#tryToPassGuard();
  }

  /** Asks the other founders whether their stores are empty. Called at intervals until the group is created. */
  ask(now: Millis): void {
    if (!this.#isFounding) return;
    this.#group.loop.deadlines.set('founding', now + ASK_MS);
    this.#tryToPassGuard();
    if (this.#mayBootstrap || !this.#isEmpty) return;
    // Ask the founders that have already answered, too. If they have created the group since then, they reply with its log.
    for (const { id } of this.#others) this.#group.loop.send(id, { type: 'bootstrap-empty', ask: true });
  }

  /** Whether to propose instance 0 now. */
  isDue(now: Millis): boolean {
    if (!this.#mayBootstrap) return false;
    const dueAt = this.#dueAt;
    if (now < dueAt) this.#group.loop.deadlines.set('founding', dueAt);
    return now >= dueAt;
  }

  /**
   * When this node proposes instance 0. It waits a moment for founders that haven't connected yet, so that the instance can list
   * their stores, and for the search for an existing cluster (`searchMs`).
   *
   * Only the first known founder proposes then, and becomes master. The others wait TAKEOVER_MS longer unless it's down, because
   * competing proposers would reject each other's ballots.
   */
  get #dueAt(): Millis {
    const { tracker, self } = this.#group;
    const known = votersOf(tracker.current).filter((voter) => tracker.storeOf(voter.id) !== null);
    const { searchMs = 0 } = this.#group.settings;
    const waitMs = Math.max(searchMs, known.length > this.#others.length ? 0 : FOUNDERS_MS_MAX);
    const first = known[0]?.id;
    const isFirst = first === undefined || first === self || !tracker.isLive(first);
    return this.#passedAt + waitMs + (isFirst ? 0 : TAKEOVER_MS);
  }

  /** Returns the command for instance 0. If another founder's command is chosen instead, that one counts. */
  command(membership: Membership): MembershipChange {
    const members = membership.members.map((member) => ({ ...member, store: this.#group.tracker.storeOf(member.id) }));
    return { op: 'found', gid: randomId(this.#group.clock), members };
  }

  /** Whether the group has no id yet, and this node is one of its founders. */
  get #isFounding(): boolean {
    const { current } = this.#group.tracker;
    return current.gid === null && memberOf(current, this.#group.self) !== undefined;
  }

  /** Whether this store has no vote and no entry of the group, and shows no sign of having lost one. */
  get #isEmpty(): boolean {
    const { replica } = this.#group.loop;
    if (this.#group.store.lostStore !== null) return false;
    return replica?.open === 0 && replica.acceptor.vote === null && this.#group.tracker.lostVote === null;
  }

  get #others(): Membership['members'] {
    return votersOf(this.#group.tracker.current).filter(({ id }) => id !== this.#group.self);
  }

  #passGuard(): void {
    this.#mayBootstrap = true;
    this.#passedAt = this.#group.clock.now();
  }

  /** Passes the guard if enough other founders have reported an empty store. */
  #tryToPassGuard(): void {
    if (this.#mayBootstrap || !this.#isEmpty) return;
    const { current } = this.#group.tracker;
    const needed = Math.min(this.#others.length, votersOf(current).length - quorumOf(current) + 1);
    if (this.#others.filter(({ id }) => this.#emptyFounders.has(id)).length < needed) return;
    this.#passGuard();
    this.#group.loop.remember(MAY_FOUND, { version: -1 });
    this.#group.loop.input({ type: 'may-bootstrap' });
  }
}
