import { aborted, onAbort } from './abort.js';
import { clock } from './platform.js';

/** Deadline of a call. */
export class Deadline {
  readonly #endsAt: number;

  constructor(ms: number) {
    this.#endsAt = clock.now() + ms;
  }

  get leftMs(): number {
    return Math.max(0, this.#endsAt - clock.now());
  }
}

/** Calls `late` for each item that has timed out. They share one timer, because ten thousand timers are expensive. */
export class Deadlines<Item extends { readonly lateAt: number }> {
  readonly #late: (item: Item) => void;
  readonly #items = new Set<Item>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #wakeAt = Number.POSITIVE_INFINITY;

  constructor(late: (item: Item) => void) {
    this.#late = late;
  }

  get size(): number {
    return this.#items.size;
  }

  add(item: Item): void {
    this.#items.add(item);
    if (item.lateAt < this.#wakeAt) this.#wake(item.lateAt);
  }

  delete(item: Item): void {
    // An idle timer must not keep the process alive.
    if (this.#items.delete(item) && this.#items.size === 0) this.#wake(Number.POSITIVE_INFINITY);
  }

  #wake(at: number): void {
    clock.clearTimeout(this.#timer);
    this.#wakeAt = at;
    if (at < Number.POSITIVE_INFINITY)
      this.#timer = clock.setTimeout(() => this.#check(), Math.max(0, at - clock.now()));
  }

  #check(): void {
    const now = clock.now();
    let next = Number.POSITIVE_INFINITY;
    const late: Item[] = [];
    for (const item of this.#items) {
      if (item.lateAt <= now) late.push(item);
      else next = Math.min(next, item.lateAt);
    }
    for (const item of late) this.#items.delete(item);
    this.#wake(next);
    for (const item of late) this.#late(item);
  }
}

/**
 * Measures how long ago something happened. The monotonic clock stops while a machine is suspended, and the wall clock
 * can be set back, so the larger difference counts.
 */
export class Stopwatch {
  readonly #monotonic = clock.now();
  readonly #wall = clock.wallNow();
  #skippedMs = 0;

  get elapsedMs(): number {
    return this.#skippedMs + Math.max(clock.now() - this.#monotonic, clock.wallNow() - this.#wall);
  }

  skip(ms: number): void {
    this.#skippedMs += ms;
  }
}

/** Rejects with `aborted` as soon as the signal fires. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimeout(() => {
      forget();
      resolve();
    }, ms);
    const forget = onAbort(signal, () => {
      clock.clearTimeout(timer);
      reject(aborted(signal));
    });
  });
}
