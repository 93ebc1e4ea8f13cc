// The timers of one machine, and what happens to one whose command fails.
import { crc32 } from 'node:zlib';
import type { Millis } from '../../core/ids.js';
import type { AppContext } from '../../state/app-machines.js';
import type { Command } from '../../state/format/command.js';
import type { Moment, Timers } from '../../state/state-machine.js';
import { lateMsOf, TimerLists } from '../../state/timer-lists.js';
import type { Catalog } from './rows/catalog.js';
import type { TimerRow } from './rows/timer-table.js';

/** The pause after a failure doubles from here. It stays short, so that deploying the fix soon catches up on the timer. */
const FAILED_MS: Millis = 1000;
const FAILED_MS_MAX: Millis = 5 * 60_000;
/** The pause after a crash grows fourfold from here. It's short at first, because most processes end for other reasons. */
const CRASHED_MS: Millis = 3000;
const CRASHED_MS_MAX: Millis = 30 * 60_000;
/** A timer that is later than this may have ended the process that was responsible for it. */
const LATE_MS: Millis = 500;
const NO_TIMERS = new TimerLists();

export class MachineTimers {
  readonly #catalog: Catalog;
  readonly #machine: string;
  /** The group's time stands still while it's down, so a timer that has ended a lone node isn't late afterwards. */
  #hasFired = false;

  constructor(catalog: Catalog, machine: string) {
    this.#catalog = catalog;
    this.#machine = machine;
  }

  get lists(): Timers {
    return this.#catalog.findTimers(this.#machine)?.lists ?? NO_TIMERS;
  }

  /** Returns undefined for the command of a caller. */
  rowOf({ timer }: Pick<Command, 'timer'>): TimerRow | undefined {
    return timer === undefined ? undefined : this.#catalog.findTimers(this.#machine)?.table.peek(timer);
  }

  /** Returns whether an earlier attempt may have ended a process. */
  isDoubtful(timer: TimerRow, now: Moment): boolean {
    return !this.#hasFired || timer.failures + timer.crashes > 0 || lateMsOf(timer, now) > LATE_MS;
  }

  /** Identifies one attempt, because each pause changes `atMs`. */
  idOf({ name, atMs }: TimerRow): number {
    return crc32(`${this.#machine} ${atMs} ${name}`);
  }

  set(name: string, timer: TimerRow | undefined): void {
    this.#catalog.timers(this.#machine, this.#catalog.headOf(this.#machine).timers).table.set(name, timer);
  }

  /** A timer has fired even if its command is rejected. */
  fired({ timer }: Command): void {
    if (timer === undefined) return;
    this.#hasFired = true;
    this.set(timer, undefined);
  }

  failed(command: Command, context: AppContext): void {
    const timer = this.rowOf(command);
    if (timer === undefined) return;
    const { failures } = timer;
    this.#postpone({ ...timer, failures: failures + 1 }, Math.min(FAILED_MS * 2 ** failures, FAILED_MS_MAX), context);
  }

  /** Returns whether the timer is to blame. The first time, it may have been announced together with the one that is. */
  crashed(command: Command, context: AppContext): boolean {
    const timer = this.rowOf(command) as TimerRow;
    const { crashes } = timer;
    this.#postpone({ ...timer, crashes: crashes + 1 }, Math.min(CRASHED_MS * 4 ** crashes, CRASHED_MS_MAX), context);
    return crashes > 0;
  }

  /** Adding the index keeps timers in their order. */
  #postpone(timer: TimerRow, ms: Millis, { timeMs, index }: AppContext): void {
    this.set(timer.name, { ...timer, clock: 'timeMs', atMs: timeMs + ms + index });
  }
}
