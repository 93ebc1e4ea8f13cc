import type { Millis } from '../../core/ids.js';

/** Thrown when a command takes too long. All its changes are undone. */
export class TooMuchWork extends Error {
  override readonly name = 'TooMuchWork';
}

/** A command looks at the clock after this many rows. */
const ROWS = 32;

/** Limits how long a command can take. Tables report each row that it reads or changes. */
export class WorkLimit {
  readonly now: () => Millis;
  /** Measures the running command. */
  #clock: () => Millis;
  #until: Millis = Number.POSITIVE_INFINITY;
  #rows = 0;

  constructor(now: () => Millis) {
    this.now = now;
    this.#clock = now;
  }

  begin(ms: Millis, clock = this.now): void {
    this.#clock = clock;
    this.#until = clock() + ms;
  }

  end(): void {
    this.#until = Number.POSITIVE_INFINITY;
  }

  /** Throws TooMuchWork when the time is over. Must be called for each row. */
  spend(): void {
    this.#rows += 1;
    if (this.#rows % ROWS === 0 && this.#clock() > this.#until) throw new TooMuchWork('the command took too long');
  }
}
