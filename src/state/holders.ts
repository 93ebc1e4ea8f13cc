// Knows which work each process holds. A node that takes a process for dead gives its work to others before its time is over. That's a
// guess, so it must only be used for work that can run twice. Only the node that proposes the change needs it, so it's not part of the state.

export class Holders {
  /** Processes that have ended, as far as this node knows. */
  readonly #ended: ReadonlySet<string>;
  /** The names of what each process holds. */
  readonly #held = new Map<string, Set<string>>();
  /** How much is held by processes that have ended. */
  #lostCount = 0;

  constructor(ended: ReadonlySet<string>) {
    this.#ended = ended;
  }

  /** Called when the holder of something may have changed. Null: there is none, or it is not known. */
  changed(name: string, former: string | null, next: string | null): void {
    if (former === next) return;
    if (former !== null) {
      const held = this.#held.get(former);
      if (held?.delete(name) === true && this.#ended.has(former)) this.#lostCount -= 1;
      if (held?.size === 0) this.#held.delete(former);
    }
    if (next === null) return;
    const held = this.#held.get(next);
    if (held === undefined) this.#held.set(next, new Set([name]));
    else held.add(name);
    if (this.#ended.has(next)) this.#lostCount += 1;
  }

  /** Returns the names under which a process holds something. It gets another one when it was cut off. */
  namesOf(process: string): readonly string[] {
    return [...this.#held.keys()].filter((name) => name.startsWith(`${process}#`));
  }

  /** Called once for each process, right before it is in the set of those that have ended. */
  end(process: string): void {
    this.#lostCount += this.#held.get(process)?.size ?? 0;
  }

  get hasLost(): boolean {
    return this.#lostCount > 0;
  }

  /** Returns the names of what is held by processes that have ended. */
  lost(): readonly string[] {
    if (this.#lostCount === 0) return [];
    return [...this.#held].flatMap(([process, names]) => (this.#ended.has(process) ? [...names] : []));
  }
}
