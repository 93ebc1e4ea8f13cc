import type { Millis } from '../core/ids.js';
import type { Clock } from './ports.js';

const POLL_MS = 10;

export function sleep(clock: Clock, ms: Millis): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}

/**
 * Checks `holds` every 10 ms, and returns whether it became true before the clock reached `end`. Throws if `holds` throws. If
 * only the log can change the condition, use ChangeSignal, which doesn't poll.
 */
export async function poll(clock: Clock, holds: () => boolean, end = Number.POSITIVE_INFINITY): Promise<boolean> {
  for (;;) {
    if (holds()) return true;
    if (clock.now() >= end) return false;
    await sleep(clock, POLL_MS);
  }
}
