// A copy is only given up, by a member that leaves or whose disk is nearly full, when a majority of the other voters has one.
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { memberOf, votersOf } from '../../../core/membership.js';
import type { LogReply } from '../../messages.js';
import type { ReadyCheck } from '../../views.js';
import type { PeerLogs } from '../copying/peer-logs.js';
import type { GroupComponents } from '../group-components.js';
import type { KeptValues } from './kept-values.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'capacity' | 'followers' | 'name' | 'self' | 'tracker'>;

const NONE = Number.POSITIVE_INFINITY;
const MEGABYTE = 1024 * 1024;

export class Copies {
  readonly #group: Uses;
  readonly #values: KeptValues;
  readonly #peers: PeerLogs;

  constructor(group: Uses, values: KeptValues, peers: PeerLogs) {
    this.#group = group;
    this.#values = values;
    this.#peers = peers;
  }

  /** Returns a check that fails while this node copies, because operators wait for it before they replace the next server. */
  ready(): readonly ReadyCheck[] {
    if (this.#values.isComplete) return [];
    const { capacity, name, self, tracker } = this.#group;
    const bytes = this.#values.missingBytes;
    const hasSpace = capacity.hasSpare(bytes);
    const lack = `this node lacks about ${Math.ceil(bytes / MEGABYTE)} MB of older values`;
    const copying = this.#values.hasNoSource ? 'which no member that is up has' : 'and is copying them';
    const detail = `${lack}, ${hasSpace ? copying : 'and has no space for them; add space, or shorten the retention'}`;
    const ok = (hasSpace && this.#values.hasNoSource) || memberOf(tracker.current, self)?.role === 'observer';
    return [{ name: `${name}/values`, ok, code: 'catching-up', detail }];
  }

  /** Returns whether a majority of the other voters has all values, and stays. Must be called again while it returns false. */
  canDoWithout(member: NodeId, stays: (voter: NodeId) => boolean = () => true): boolean {
    return this.#values.firstValue === NONE || this.#mostOthers(member, (_, voter) => stays(voter));
  }

  /** Like canDoWithout. A member of `main` also stays until the groups with the same members can do without it. */
  mayRemove(member: NodeId): boolean {
    // Each has to ask the other voters, so none waits for the answer of another.
    return [this.canDoWithout(member), ...this.#group.followers(member)].every(Boolean);
  }

  /** A voter that stops is expected back. Any other member may have handed its vote over. */
  mayStop(): boolean {
    const { self, tracker } = this.#group;
    const role = memberOf(tracker.current, self)?.role ?? 'voter';
    return role === 'voter' || !tracker.hasQuorum() || this.canDoWithout(self);
  }

  /**
   * Returns the first instance that must stay although the disk is nearly full. The others are only asked while it is, so of two
   * nodes that run out of space together, at least one knows about the other.
   */
  firstNeeded(): InstanceId {
    const { capacity, self } = this.#group;
    const first = capacity.isShort ? this.#values.firstValue : NONE;
    return first === NONE || this.#mostOthers(self, ({ isShort }) => !isShort) ? NONE : first;
  }

  #mostOthers(member: NodeId, isFit: (store: Pick<LogReply, 'isShort'>, voter: NodeId) => boolean): boolean {
    const { capacity, self, tracker } = this.#group;
    const { current } = tracker;
    const others = votersOf(current).filter(({ id }) => id !== member);
    const holders = others.filter(({ id }) => {
      if (id === self) return this.#values.isComplete && isFit(capacity, id);
      const reply = this.#peers.poll(id);
      // An empty store lacks nothing as far as it knows.
      return reply !== null && reply.isComplete && reply.lastChosen >= Math.max(current.version, 0) && isFit(reply, id);
    });
    return 2 * holders.length > others.length;
  }
}
