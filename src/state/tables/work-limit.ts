import type { Millis } from '../../core/ids.js';

/** Thrown when a command takes too long. All its changes are undone. */
export class TooMuchWork extends Error {
  override readonly name = 'TooMuchWork';
}

/** The clock is only read once per this many row accesses. */
const ROWS_PER_CHECK = 32;

/**
 * Limits how long a command can take. JavaScript can't be preempted, so tables call `spend` for each row that is read or changed.
 */
export class WorkLimit {
  readonly now: () => Millis;
  /** The clock for the running command, which measures either elapsed time or CPU time. */
  #clock: () => Millis;
  #deadline: Millis = Number.POSITIVE_INFINITY;
  #rows = 0;

  constructor(now: () => Millis) {
    this.now = now;
    this.#clock = now;
  }

  begin(ms: Millis, clock = this.now): void {
    this.#clock = clock;
    this.#deadline = clock() + ms;
  }

  end(): void {
    this.#deadline = Number.POSITIVE_INFINITY;
  }

  /** Counts one row access. Throws TooMuchWork if the deadline has passed. */
  spend(): void {
    this.#rows += 1;
    if (this.#rows % ROWS_PER_CHECK === 0 && this.#clock() > this.#deadline)
      throw new TooMuchWork('the command took too long');
  }
}
