// A peer announces each large page of entries with an empty `teach`. Until the page has arrived, this node doesn't ask other peers for
// it, because their copies would only make a slow link slower.
import type { NodeId } from '../../../core/ids.js';
import { ASK_MS } from '../../../core/limits.js';
import type { Teach } from '../../../core/message.js';
import { TRANSFER_SILENCE_MS_MAX } from '../../limits.js';
import type { Timer } from '../../ports.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'loop'>;

export class AwaitedPage {
  readonly #group: Uses;
  #awaited: { readonly from: NodeId; readonly timer: Timer } | null = null;

  constructor(group: Uses) {
    this.#group = group;
  }

  get isUnderWay(): boolean {
    return this.#awaited !== null;
  }

  heard(from: NodeId, { open, entries }: Teach): void {
    const { clock, loop } = this.#group;
    this.end(from);
    if (this.#awaited !== null || entries.length > 0 || open <= (loop.replica?.open ?? open)) return;
    const until = clock.now() + TRANSFER_SILENCE_MS_MAX;
    const wait = (): void => {
      const timer = clock.after(ASK_MS / 3, () => {
        this.#awaited = null;
        loop.input({ type: 'receiving-page' });
        if (clock.now() < until) wait();
      });
      this.#awaited = { from, timer };
    };
    wait();
  }

  /** Called when the link has ended, or the ping that follows a page has arrived. Without a peer, ends any wait. */
  end(peer = this.#awaited?.from): void {
    if (this.#awaited?.from !== peer) return;
    this.#awaited?.timer.cancel();
    this.#awaited = null;
  }
}
