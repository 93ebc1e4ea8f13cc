/** The work that must end before a client closes, because it still needs the client: the running batches of its consumers. */
export class Drain {
  readonly #stops = new Set<() => Promise<unknown>>();
  #hasBegun = false;

  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  get isEmpty(): boolean {
    return this.#stops.size === 0;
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
