// Tells a slow link from a lost message. A link keeps the order of messages, so when a ping is answered, everything that was on its way
// before has arrived or was dropped. Nodes wait for that before they ask for a large message again, or send it again.
import type { NodeId } from '../../../core/ids.js';
import { TRANSFER_SILENCE_MS_MAX } from '../../limits.js';
import type { Pong } from '../../messages.js';
import { sleep } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'firstNumber' | 'loop' | 'tracker'>;

/** Pings can be dropped, too. */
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
