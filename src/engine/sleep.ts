import type { Millis } from '../core/ids.js';
import type { Clock } from './ports.js';

const POLL_MS = 10;

export function sleep(clock: Clock, ms: Millis): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}

/**
 * Returns whether `holds` became true before the clock reached `end`. Throws if `holds` throws. For conditions that only the log
 * changes, use ChangeSignal, which is woken.
 */
export async function poll(clock: Clock, holds: () => boolean, end = Number.POSITIVE_INFINITY): Promise<boolean> {
  for (;;) {
    if (holds()) return true;
    if (clock.now() >= end) return false;
    await sleep(clock, POLL_MS);
  }
}
