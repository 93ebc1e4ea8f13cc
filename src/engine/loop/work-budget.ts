// Cooperative scheduling for long work, such as answering thousands of callers or scanning a large request. Node.js has one
// thread, so such work would delay votes and lease renewals. All of it therefore shares a budget of about 10 ms per turn of
// Node.js's event loop, and whatever doesn't fit continues in a later turn.
import type { Millis } from '../../core/ids.js';
import type { Clock } from '../ports.js';

/** The budget of a turn. Callers charge it with estimates, because the clock doesn't advance during a turn in simulations. */
const TURN_MICROS = 10_000;
/**
 * Time limit for a turn, because some estimates are too low: code may run for the first time, and users' machines may
 * be slow.
 */
const TURN_MS = 10;
/** Estimated time between two pauses of a scan. */
const SCAN_MICROS = 500;
/** Estimated speed at which the state is written as JSON. */
export const BYTES_PER_MICRO = 40;
/** Estimated time to answer a request or to send a frame. */
export const ANSWER_MICROS = 50;
/** How many callers of `Waiters.wait` share one promise, and are therefore resumed in the same turn. */
const BATCH_MAX = 100;
/** At least this many watchers are resumed in each turn, so that other work can't starve them. */
const WATCHERS_MIN = 20;

interface Work {
  readonly work: () => void;
  readonly micros: number;
}

/** There is one budget for the whole node, and all long work must use it. */
export class WorkBudget {
  readonly #clock: Pick<Clock, 'now' | 'defer'>;
  /** Work for later turns, in order. */
  #waiting: Work[] = [];
  /** The callbacks that resume the loops that wait in `next`. */
  #loops: (() => void)[] = [];
  /** The callbacks that resume the watchers (feeds and long polls) that wait for a turn, in order. */
  #watchers: (() => void)[] = [];
  #leftMicros = 0;
  /** When work began in this turn, or null. */
  #beganAt: Millis | null = null;

  constructor(clock: Pick<Clock, 'now' | 'defer'>) {
    this.#clock = clock;
  }

  /** Whether this turn's budget is used up. */
  get isOver(): boolean {
    return this.#beganAt !== null && (this.#leftMicros <= 0 || this.#clock.now() - this.#beganAt >= TURN_MS);
  }

  spend(micros: number): void {
    this.#begin();
    this.#leftMicros -= micros;
  }

  /** Runs the work immediately, or in a later turn if the budget is used up. `micros` is its estimated duration. */
  schedule(work: () => void, micros: number): void {
    if (this.isOver) this.#waiting.push({ work, micros });
    else {
      this.spend(micros);
      work();
    }
  }

  /**
   * Resumes a client that watches for changes, immediately or in a later turn. One write can wake thousands of them, so they have
   * the lowest priority.
   */
  wake(resume: () => void): void {
    if (this.isOver) this.#watchers.push(resume);
    else {
      this.spend(ANSWER_MICROS);
      resume();
    }
  }

  /**
   * Resolves in the next turn. A long loop calls `if (budget.isOver) await budget.next();` before each iteration, and `spend` in
   * it.
   */
  next(): Promise<void> {
    return new Promise((resolve) => {
      this.#loops.push(resolve);
      this.#begin();
    });
  }

  /** Runs a generator to its end and returns its result. Each `yield` is a point at which it can be continued in a later turn. */
  async finish<T>(scan: Generator<undefined, T>): Promise<T> {
    for (;;) {
      const { done, value } = scan.next();
      if (done === true) return value;
      this.spend(SCAN_MICROS);
      if (this.isOver) await this.next();
    }
  }

  /**
   * Passes a stream through, and pauses whenever the budget is used up. A stream that does no I/O would otherwise never yield.
   */
  async *divide(stream: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of stream) {
      this.spend(piece.length / BYTES_PER_MICRO);
      yield piece;
      if (this.isOver) await this.next();
    }
  }

  #begin(): void {
    if (this.#beganAt !== null) return;
    this.#beganAt = this.#clock.now();
    this.#leftMicros = TURN_MICROS;
    this.#clock.defer(() => this.#end());
  }

  #end(): void {
    this.#beganAt = null;
    const [waiting, loops] = [this.#waiting, this.#loops];
    this.#waiting = [];
    this.#loops = [];
    for (const { work, micros } of waiting) this.schedule(work, micros);
    // The first loop may use up the whole turn, so a different one goes first each time.
    for (const resume of [...loops.slice(1), ...loops.slice(0, 1)]) resume();
    let resumed = 0;
    for (; resumed < this.#watchers.length && (resumed < WATCHERS_MIN || !this.isOver); resumed++) {
      this.spend(ANSWER_MICROS);
      this.#watchers[resumed]?.();
    }
    this.#watchers = this.#watchers.slice(resumed);
  }
}

interface Batch<News> {
  readonly news: Promise<News>;
  readonly notify: (news: News) => void;
  size: number;
}

/**
 * Callers that wait for the same notification. They share promises in batches, because a promise costs as much as a short answer.
 */
export class Waiters<News> {
  readonly #budget: WorkBudget;
  #batches: Batch<News>[] = [];

  constructor(budget: WorkBudget) {
    this.#budget = budget;
  }

  wait(): Promise<News> {
    let batch = this.#batches.at(-1);
    if (batch === undefined || batch.size === BATCH_MAX) {
      let notify: Batch<News>['notify'] = () => undefined;
      const news = new Promise<News>((resolve) => {
        notify = resolve;
      });
      batch = { news, notify, size: 0 };
      this.#batches.push(batch);
    }
    batch.size += 1;
    return batch.news;
  }

  /** Answers all current callers. */
  notify(news: News): void {
    const batches = this.#batches;
    this.#batches = [];
    for (const { notify, size } of batches) this.#budget.schedule(() => notify(news), size * ANSWER_MICROS);
  }
}
