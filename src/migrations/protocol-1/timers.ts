import { type Command, isInternal } from '../../state/format/command.js';
import type { Moment, Timer, Timers } from '../../state/state-machine.js';
import { mix, sumOfText } from '../../state/tables/text-bytes.js';
import { TimerLists } from '../../state/timer-lists.js';

/** The timers of a machine, which are part of its replicated state. */
export class ObjectTimers extends TimerLists {
  /** Equal for equal timers, and 0 if there are none. */
  checksum = 0;
  readonly #byName = new Map<string, Timer>();

  constructor(timers: readonly Timer[]) {
    super();
    for (const timer of timers) this.set(timer.name, timer);
  }

  get(name: string): Timer | undefined {
    return this.#byName.get(name);
  }

  /** Replaces the timer with this name, or clears it if `timer` is undefined. */
  set(name: string, timer: Timer | undefined): void {
    const former = this.#byName.get(name);
    this.replace(former, timer);
    if (former !== undefined) this.#count(former, -1);
    if (timer === undefined) return void this.#byName.delete(name);
    this.#byName.set(name, timer);
    this.#count(timer, 1);
  }

  #count({ name, clock, atMs, json }: Timer, sign: 1 | -1): void {
    const sum = sumOfText(json, sumOfText(name, sumOfText(clock, atMs | 0)));
    this.checksum = (this.checksum + sign * mix(sum)) | 0;
  }
}

/** Returns the name of the timer that proposed a converted command, or undefined if a caller sent it. See unnumbered/typed-machines.ts. */
export function timerOfConverted(command: Command, timers: Timers, now: Moment): string | undefined {
  if (!isInternal(command)) return undefined;
  // If no timer is due, any name makes the machine refuse the command.
  return timers.due(now, 1)[0]?.name ?? '';
}
