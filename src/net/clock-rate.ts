// Compares the speed of a peer's clock with this node's, because leases and locks need clocks that run at nearly the same speed.
// Each heartbeat carries its sender's time. Network delays would distort the result, so only the least delayed heartbeat of each
// window is used, and the rate is the slope between those of two consecutive windows.
import type { Millis } from '../core/ids.js';

const WINDOW_MS = 5000;

interface Sample {
  readonly theirs: Millis;
  readonly ours: Millis;
}

export class ClockRate {
  /** The least delayed heartbeat of the previous window. */
  #previousBest: Sample | null = null;
  #best: Sample | null = null;
  #endsAt: Millis | null = null;
  #previousDifference = 0;
  #difference = 0;

  /**
   * 0.1 if the peer's clock runs 10% faster than this node's. A single measurement can be wrong, so this is the smaller of the
   * last two, or 0 if their signs differ.
   */
  get difference(): number {
    return this.#difference;
  }

  /** Called when a heartbeat that the peer sent at `theirs` has arrived at `ours`. */
  heard(theirs: Millis, ours: Millis): void {
    if (!Number.isFinite(theirs)) return;
    this.#endsAt ??= ours + WINDOW_MS;
    if (ours >= this.#endsAt) this.#closeWindow(ours);
    if (this.#best === null || ours - theirs < this.#best.ours - this.#best.theirs) this.#best = { theirs, ours };
  }

  #closeWindow(now: Millis): void {
    const [before, best] = [this.#previousBest, this.#best];
    if (before !== null && best !== null && best.ours > before.ours) {
      const difference = (best.theirs - before.theirs) / (best.ours - before.ours) - 1;
      const agree = Math.sign(difference) === Math.sign(this.#previousDifference);
      this.#difference = agree
        ? Math.sign(difference) * Math.min(Math.abs(difference), Math.abs(this.#previousDifference))
        : 0;
      this.#previousDifference = difference;
    }
    this.#previousBest = best;
    this.#best = null;
    this.#endsAt = now + WINDOW_MS;
  }
}
