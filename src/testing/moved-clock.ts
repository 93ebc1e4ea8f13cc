import type { Millis } from '../core/ids.js';
import type { Clock } from '../engine/ports.js';
import { systemClock } from '../engine/system-clock.js';
import { FASTEST_CLOCK } from '../state/limits.js';

/** A node with a lease of an hour stays master if it can renew that after each step. */
export const STEP_MS_MAX = 600_000;

interface Timer {
  readonly dueAt: Millis;
  readonly fire: () => void;
}

/**
 * The system clock, moved ahead. The group's time runs slower than the monotonic clock, so the wall clock is moved by as much as the
 * group's time, and a date fires together with a timer for the same duration.
 */
export class MovedClock implements Clock {
  readonly isMoved = true;
  #aheadMs = 0;
  readonly #timers = new Set<Timer>();

  now = (): Millis => systemClock.now() + this.#aheadMs;
  wallMs = (): Millis => systemClock.wallMs() + Math.floor(this.#aheadMs / FASTEST_CLOCK);
  readonly defer = systemClock.defer;
  readonly random = systemClock.random;

  after = (ms: Millis, work: () => void): { cancel: () => void } => {
    const timer = { dueAt: this.now() + ms, fire: () => end(work) };
    const end = (then?: () => void): void => {
      this.#timers.delete(timer);
      waiting.cancel();
      then?.();
    };
    const waiting = systemClock.after(ms, timer.fire);
    this.#timers.add(timer);
    return { cancel: () => end() };
  };

  advance(ms: Millis): void {
    this.#aheadMs += ms;
    const now = this.now();
    for (const timer of [...this.#timers]) if (timer.dueAt <= now) timer.fire();
  }
}
