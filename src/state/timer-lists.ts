import type { Millis } from '../core/ids.js';
import type { Moment, Timer, Timers } from './state-machine.js';
import { compareKeys } from './tables/compare-keys.js';
import { SortedList } from './tables/sorted-list.js';

/** A shorter delay is normal during a burst or a failover. */
const OVERDUE_MS = 5000;

/** A position in the timers of one clock. */
export type TimerPlace = Pick<Timer, 'name' | 'atMs'>;

/** The timers of a machine in the order in which they fire. The two clocks can't be compared, so each has its own list. */
export class TimerLists implements Timers {
  readonly #byTime = { timeMs: new SortedList<Timer>(compareTimers), wallMs: new SortedList<Timer>(compareTimers) };

  get size(): number {
    return this.#byTime.timeMs.size + this.#byTime.wallMs.size;
  }

  nextAt(clock: keyof Moment): Millis | null {
    return this.#byTime[clock].first?.atMs ?? null;
  }

  due(now: Moment, limit: number, matches?: (timer: Timer) => boolean): readonly Timer[] {
    const due: Timer[] = [];
    for (const list of Object.values(this.#byTime)) {
      const end = due.length + limit;
      for (const timer of list) {
        if (due.length === end || lateMsOf(timer, now) < 0) break;
        if (matches?.(timer) !== false) due.push(timer);
      }
    }
    return mostLate(due, now, limit);
  }

  /** Returns the first `limit` timers after a place in each list, in the order in which they're due. */
  after(places: Partial<Record<keyof Moment, TimerPlace>>, now: Moment, limit: number): readonly Timer[] {
    const found: Timer[] = [];
    for (const clock of ['timeMs', 'wallMs'] as const) {
      const [place, end] = [places[clock], found.length + limit];
      const position = (timer: Timer): number => (place === undefined || compareTimers(timer, place) > 0 ? 1 : -1);
      for (const timer of this.#byTime[clock].from(position)) if (found.push(timer) === end) break;
    }
    return mostLate(found, now, limit);
  }

  overdue(now: Moment): { readonly count: number; readonly ms: Millis } {
    let [count, ms] = [0, 0];
    for (const list of Object.values(this.#byTime)) {
      for (const timer of list) {
        if (lateMsOf(timer, now) < OVERDUE_MS) break;
        count += 1;
        ms = Math.max(ms, lateMsOf(timer, now));
      }
    }
    return { count, ms };
  }

  /** Returns all timers, in the same order on all nodes. */
  list(): readonly Timer[] {
    return [...this.#byTime.timeMs, ...this.#byTime.wallMs];
  }

  replace(former: Timer | undefined, next: Timer | undefined): void {
    if (former !== undefined) this.#byTime[former.clock].remove(former);
    if (next !== undefined) this.#byTime[next.clock].add(next);
  }
}

/** Returns how long ago the timer became due. It's negative before that. */
export function lateMsOf({ clock, atMs }: Timer, now: Moment): Millis {
  return now[clock] - atMs;
}

function mostLate(timers: Timer[], now: Moment, limit: number): readonly Timer[] {
  return timers.sort((one, other) => lateMsOf(other, now) - lateMsOf(one, now)).slice(0, limit);
}

function compareTimers(one: TimerPlace, other: TimerPlace): number {
  return one.atMs - other.atMs || compareKeys(one.name, other.name);
}
