/**
 * The work that must end before a client closes, because it still needs the client: the running batches of its consumers, and in an
 * app with a node, the requests that send a watch to their callers.
 */
export class Drain {
  readonly #stops = new Set<() => Promise<unknown>>();
  readonly #watches = new AbortController();
  #hasBegun = false;

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  get isEmpty(): boolean {
    return this.#stops.size === 0;
  }

  /** Fires when all watches and feeds must end. Mirrors and calls that wait for one answer continue until the client closes. */
  get watchesEnded(): AbortSignal {
    return this.#watches.signal;
  }

  endWatches(): void {
    this.#watches.abort();
  }

  /** `stop` must resolve when the work has ended, and can be called more than once. Returns a function that removes it. */
  add(stop: () => Promise<unknown>): () => void {
    this.#stops.add(stop);
    return () => void this.#stops.delete(stop);
  }

  async run(): Promise<void> {
    this.#hasBegun = true;
    await Promise.allSettled(Array.from(this.#stops, (stop) => stop()));
  }
}
