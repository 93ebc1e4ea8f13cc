// Callers on this node that wait for a row to change. They are indexed by the row's name, so changes of other rows don't wake
// them.

/** The query that a machine answers with its RowListeners. */
export const LISTENERS = Symbol('listeners');

export class RowListeners<News = never> {
  readonly #byName = new Map<string, Set<(news?: News) => void>>();

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  /** The listener is called in the middle of an instance, so it must not read the state. Returns a function that removes it. */
  add(name: string, listener: (news?: News) => void): () => void {
    const listeners = this.#byName.get(name) ?? new Set();
    this.#byName.set(name, listeners.add(listener));
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#byName.delete(name);
    };
  }

  notify(name: string, news?: News): void {
    for (const listener of this.#byName.get(name) ?? []) listener(news);
  }

  /** Must be called when a checkpoint replaces the rows. */
  notifyAll(): void {
    for (const name of this.#byName.keys()) this.notify(name);
  }
}
