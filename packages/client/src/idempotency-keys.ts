// Numbers the writes of a client. Instead of all answered keys, the server only has to remember the lowest number that
// is still in progress.

/** If a write falls this far behind the newest one, a new series starts, so that later keys can be released. */
const LAG_MAX = 10_000;

export class IdempotencyKeys {
  /** Generated on first use, because some platforms have no random numbers before the first request. */
  #client: string | null = null;
  #next = 0;
  /** All writes with lower numbers have finished. */
  #lowest = 0;
  /** Higher numbers of writes that have finished. */
  #ended = new Set<number>();

  next(): string {
    if (this.#client === null || this.#next - this.#lowest >= LAG_MAX) {
      this.#client = randomText();
      this.#next = 0;
      this.#lowest = 0;
      this.#ended = new Set();
    }
    return `${this.#client}/${this.#next++}`;
  }

  /** Called when the caller has its answer, or has stopped waiting. */
  ended(key: string): void {
    const [client, number] = key.split('/');
    if (client !== this.#client) return;
    this.#ended.add(Number(number));
    while (this.#ended.delete(this.#lowest)) this.#lowest += 1;
  }

  /** Value for the release header or field: all keys with lower numbers have finished. */
  get release(): string | undefined {
    return this.#client === null ? undefined : `${this.#client}/${this.#lowest}`;
  }
}

export function randomText(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(12));
  return btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '_')
    .replaceAll('/', '.');
}
