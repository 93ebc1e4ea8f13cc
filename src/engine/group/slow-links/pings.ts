// Tells a slow link from a lost message, which a timeout can't do. If a megabyte needs ten seconds and is sent again every two,
// the copies queue up on the link, and it never recovers.
//
// A link keeps the order of messages in each direction, so a ping works as a marker behind a large message:
//
//     this node ── large message ── ping ──> peer        the pong arrives after the message has been delivered or dropped,
//     this node <── large reply ─── pong ─── peer        and after any reply that the peer sent before it
//
// Nodes wait for the pong before they send a large message again, or ask for it again. repeat-filter.ts does that for Paxos
// messages, and the transfers of entries and checkpoints do it for their own.
//
// The invariants, and what goes wrong without them:
//
// 1. The peer's event loop answers every ping, even if it lacks the group or its store is down. Otherwise a peer that drops
//    messages would look like a slow link, and retries would be delayed.
// 2. Every wait ends: with the pong, with the link, or after TRANSFER_SILENCE_MS_MAX. Otherwise a lost pong could block retries
//    forever.
import type { NodeId } from '../../../core/ids.js';
import { TRANSFER_SILENCE_MS_MAX } from '../../limits.js';
import type { Pong } from '../../messages.js';
import { sleep } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'firstNumber' | 'loop' | 'tracker'>;

/** A ping is repeated after this time, because it can be dropped like any other message. */
const REPEAT_MS = 1000;

interface Wait {
  readonly peer: NodeId;
  readonly id: number;
  readonly end: () => void;
}

export class Pings {
  readonly #group: Uses;
  readonly #waits = new Set<Wait>();
  #nextId: number;

  constructor(group: Uses) {
    this.#group = group;
    this.#nextId = group.firstNumber;
  }

  /** Resolves when the peer has answered, has lost its link, or has been silent for too long. */
  roundTrip(peer: NodeId): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        this.#waits.delete(wait);
        resolve();
      };
      const wait = { peer, id: this.#nextId++, end };
      this.#waits.add(wait);
      void this.#ping(wait);
    });
  }

  async #ping(wait: Wait): Promise<void> {
    const { clock, loop, tracker } = this.#group;
    const until = clock.now() + TRANSFER_SILENCE_MS_MAX;
    while (this.#waits.has(wait) && tracker.isLive(wait.peer) && clock.now() < until) {
      loop.send(wait.peer, { type: 'ping', id: wait.id });
      await sleep(clock, REPEAT_MS);
    }
    wait.end();
  }

  answered(peer: NodeId, { id }: Pong): void {
    for (const wait of this.#waits) if (wait.peer === peer && wait.id === id) wait.end();
  }

  disconnected(peer: NodeId): void {
    for (const wait of this.#waits) if (wait.peer === peer) wait.end();
  }

  close(): void {
    for (const { end } of this.#waits) end();
  }
}
