// Runs many small steps without delaying requests and votes, which need the same thread.
import { performance } from 'node:perf_hooks';
import type { Millis } from 'paxmesh/feature';

/** A turn ends after the step in which this time is over. */
const TURN_MS = 5;
/** After a turn, the thread is left to others for this many times as long. */
const REST = 2;

export class Turns {
  readonly #step: () => boolean;
  #restsUntil: Millis = 0;
  #timer: NodeJS.Timeout | undefined;

  /** `step` returns whether there is more to do. */
  constructor(step: () => boolean) {
    this.#step = step;
  }

  /** Must be called when there is something to do. */
  begin(): void {
    this.#timer ??= setTimeout(() => this.#take(), this.#restsUntil - performance.now());
  }

  #take(): void {
    this.#timer = undefined;
    const from = performance.now();
    let now = from;
    let hasMore = true;
    while (hasMore && now - from < TURN_MS) {
      hasMore = this.#step();
      now = performance.now();
    }
    this.#restsUntil = now + (now - from) * REST;
    if (hasMore) this.begin();
  }
}
