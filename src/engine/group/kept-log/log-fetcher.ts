// Fetches parts of the log from other members, and knows when their answers are those of all current members.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { BLOCK_MS_MAX } from '../../limits.js';
import type { LogReply } from '../../messages.js';
import { poll } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';
import type { Pings } from '../slow-links/pings.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'firstNumber' | 'loop' | 'self' | 'tracker'> & { readonly pings: Pings };

/** Requests that wait for a reply at the same time. */
export const REQUESTS_MAX = 32;
/** A request for entries waits this many times as long as the last ones took, and twice as long after each one without a reply. */
const PATIENCE_FACTOR = 4;
const PATIENCE_MS_MIN = 1000;

export class LogFetcher {
  readonly #group: Uses;
  readonly #requests = new Map<number, { readonly peer: NodeId; readonly end: (reply: LogReply | null) => void }>();
  #number: number;
  #patienceMs: Millis = PATIENCE_MS_MIN;
  /** The peer that most recently sent entries. */
  #source: NodeId | null = null;
  #isClosed = false;

  constructor(group: Uses) {
    this.#group = group;
    this.#number = group.firstNumber;
  }

  /** The other members, the most promising one first. */
  get members(): readonly NodeId[] {
    const { self, tracker } = this.#group;
    const ids = tracker.current.members.map(({ id }) => id).filter((id) => id !== self);
    return [...ids.filter((id) => id === this.#source), ...ids.filter((id) => id !== this.#source)];
  }

  /** The instance after the last change of members that this node has applied. */
  get membersSince(): InstanceId {
    return this.#group.tracker.current.version + 1;
  }

  /** Returns false if the log of this node changes the members from this instance on, or if a part that it has lost might. */
  areUnchangedSince(instance: InstanceId): boolean {
    const { replica } = this.#group.loop;
    return replica !== null && replica.open >= this.#group.tracker.formerOpen && replica.membership.version < instance;
  }

  /**
   * Whether the members would know of a later change, which a voter with a new disk has forgotten. If most have new disks, the group
   * must be recovered, so the word of the remaining voters counts unless some node has a longer log.
   */
  get wouldKnowOfChange(): boolean {
    const { loop, tracker } = this.#group;
    return tracker.hasQuorum() || (tracker.liveVoters().length > 0 && loop.replica?.missing === 0);
  }

  /** Returns null if the peer is down, or has not replied in time although its link is free. */
  async ask(peer: NodeId, from: InstanceId, limit: number): Promise<LogReply | null> {
    const { clock, loop, pings, tracker } = this.#group;
    const hasTurn = () => this.#requests.size < REQUESTS_MAX;
    if (!hasTurn()) await poll(clock, hasTurn, clock.now() + this.#patienceMs);
    if (this.#isClosed || !hasTurn() || !tracker.isLive(peer)) return null;
    const id = this.#number++;
    const askedAt = clock.now();
    const reply = await new Promise<LogReply | null>((end) => {
      const timer = clock.after(this.#patienceMs, () => {
        this.#patienceMs = Math.min(2 * (clock.now() - askedAt), BLOCK_MS_MAX);
        // The reply may be on its way.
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
    this.#source = peer;
    this.#patienceMs = Math.min(Math.max(PATIENCE_FACTOR * (clock.now() - askedAt), PATIENCE_MS_MIN), BLOCK_MS_MAX);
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
