/** Runs asynchronous operations one at a time, in the order of their arrival. */
export class Mutex {
  #isHeld = false;
  readonly #waiting: (() => void)[] = [];

  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Whether an operation is waiting for the one that runs. */
  get isWanted(): boolean {
    return this.#waiting.length > 0;
  }

  /** Resolves when all operations that are now running or waiting have ended. */
  get idle(): Promise<void> {
    return this.run(() => undefined);
  }

  /** Returns false if it's held. Otherwise the caller now holds it, and can start without waiting for other microtasks. */
  tryAcquire(): boolean {
    if (this.#isHeld) return false;
    this.#isHeld = true;
    return true;
  }

  async acquire(): Promise<void> {
    if (!this.tryAcquire()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }

  release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#isHeld = false;
    else next();
  }

  async run<T>(work: () => Promise<T> | T): Promise<T> {
    await this.acquire();
    try {
      return await work();
    } finally {
      this.release();
    }
  }
}
