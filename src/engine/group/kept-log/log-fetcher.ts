// Sends `log-request`s to other members, and matches their replies. It also tells whether this node's member list is current,
// which decides whether "no member has it" can be trusted (kept-log.ts).
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { BLOCK_MS_MAX } from '../../limits.js';
import type { LogReply } from '../../messages.js';
import { poll } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';
import type { Pings } from '../slow-links/pings.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'firstNumber' | 'loop' | 'self' | 'tracker'> & { readonly pings: Pings };

/** Maximum number of requests in flight. */
export const REQUESTS_MAX = 32;
/** The timeout is this many times as long as the last reply with entries took. It doubles after a request has timed out. */
const TIMEOUT_FACTOR = 4;
const TIMEOUT_MS_MIN = 1000;

export class LogFetcher {
  readonly #group: Uses;
  readonly #requests = new Map<number, { readonly peer: NodeId; readonly end: (reply: LogReply | null) => void }>();
  #nextId: number;
  #timeoutMs: Millis = TIMEOUT_MS_MIN;
  /** The peer that most recently sent entries. */
  #lastSource: NodeId | null = null;
  #isClosed = false;

  constructor(group: Uses) {
    this.#group = group;
    this.#nextId = group.firstNumber;
  }

  /** The other members, beginning with the one that last sent entries. */
  get members(): readonly NodeId[] {
    const { self, tracker } = this.#group;
    const ids = tracker.current.members.map(({ id }) => id).filter((id) => id !== self);
    return [...ids.filter((id) => id === this.#lastSource), ...ids.filter((id) => id !== this.#lastSource)];
  }

  /** The instance after the last change of members that this node has applied. */
  get membersSince(): InstanceId {
    return this.#group.tracker.current.version + 1;
  }

  /**
   * Returns whether this node's log shows that the members haven't changed at `instance` or later. Returns false while the store
   * is away, or while the node relearns a lost part of its log, because that part might have a change.
   */
  areUnchangedSince(instance: InstanceId): boolean {
    const { replica } = this.#group.loop;
    return replica !== null && replica.open >= this.#group.tracker.formerOpen && replica.membership.version < instance;
  }

  /**
   * Whether the connected members would know if the member list had changed. That normally takes a quorum of voters with their
   * original stores, because a voter with a new disk has forgotten any change.
   *
   * If most voters have lost their disks, there's no quorum until the group is recovered. The remaining voters are then trusted,
   * unless some node claims to have a longer log.
   */
  get canConfirmMembers(): boolean {
    const { loop, tracker } = this.#group;
    return tracker.hasQuorum() || (tracker.liveVoters().length > 0 && loop.replica?.missing === 0);
  }

  /**
   * Asks a peer for up to `limit` entries from `from` on. Returns null if the peer is down, its reply is invalid or doesn't come,
   * too many requests are in flight, or the group is closed.
   */
  async ask(peer: NodeId, from: InstanceId, limit: number): Promise<LogReply | null> {
    const { clock, loop, pings, tracker } = this.#group;
    const hasFreeSlot = () => this.#requests.size < REQUESTS_MAX;
    if (!hasFreeSlot()) await poll(clock, hasFreeSlot, clock.now() + this.#timeoutMs);
    if (this.#isClosed || !hasFreeSlot() || !tracker.isLive(peer)) return null;
    const id = this.#nextId++;
    const askedAt = clock.now();
    const reply = await new Promise<LogReply | null>((end) => {
      const timer = clock.after(this.#timeoutMs, () => {
        this.#timeoutMs = Math.min(2 * (clock.now() - askedAt), BLOCK_MS_MAX);
        // The link might only be slow. It keeps messages in order, so a reply that was already sent arrives before the answer to
        // a ping.
        void pings.roundTrip(peer).then(() => end(null));
      });
      this.#requests.set(id, {
        peer,
        end: (result) => {
          timer.cancel();
          end(result);
        },
      });
      loop.send(peer, { type: 'log-request', id, from, limit, membersSince: this.membersSince });
    });
    this.#requests.delete(id);
    if (reply === null || reply.entries.length === 0) return reply;
    this.#lastSource = peer;
    this.#timeoutMs = Math.min(Math.max(TIMEOUT_FACTOR * (clock.now() - askedAt), TIMEOUT_MS_MIN), BLOCK_MS_MAX);
    const isValid = reply.entries.length <= limit && reply.entries.every(({ instance }, at) => instance === from + at);
    return isValid ? reply : null;
  }

  answered(from: NodeId, reply: LogReply): void {
    const request = this.#requests.get(reply.id);
    if (request?.peer === from) request.end(reply);
  }

  disconnected(peer: NodeId): void {
    for (const request of this.#requests.values()) if (request.peer === peer) request.end(null);
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  close(): void {
    this.#isClosed = true;
    for (const { end } of this.#requests.values()) end(null);
  }
}
