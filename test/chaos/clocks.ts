// Gives a real process a wrong clock. libfaketime replaces the C library's clocks, so the runtime and its timers are affected too,
// not only `Date`.
import { execFileSync } from 'node:child_process';
import { renameSync, writeFileSync } from 'node:fs';
import { works } from '../../scripts/program.js';

type Settings = Readonly<Record<string, string>>;

/** Returns why processes can't be given wrong clocks here, or null if they can. */
export function clockFault(): string | null {
  return works('faketime') ? null : 'faketime is missing';
}

/** Returns the environment of a process whose wall clock and monotonic clock both run at this rate, such as 1.04 for 4% too fast. */
export function driftingClock(rate: number): Settings {
  return { LD_PRELOAD: library(), FAKETIME: `+0 x${rate}` };
}

/** A wall clock that can be set while its process runs, as NTP or an operator would. The monotonic clock stays correct. */
export class WallClock {
  readonly #file: string;

  constructor(file: string, offset: string) {
    this.#file = file;
    this.set(offset);
  }

  /** The environment of a process that uses this clock. */
  get settings(): Settings {
    return {
      LD_PRELOAD: library(),
      FAKETIME_TIMESTAMP_FILE: this.#file,
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
    };
  }

  /** Sets the difference from the true time, such as `+1h` or `-365d`. The process notices within two seconds. */
  set(offset: string): void {
    // The process must never read a half-written file.
    writeFileSync(`${this.#file}.new`, `${offset}\n`);
    renameSync(`${this.#file}.new`, this.#file);
  }
}

/** Returns the path of the library's thread-safe build. The command `faketime` itself would hide the process from our signals. */
function library(): string {
  return execFileSync('faketime', ['-m', '-f', '+0', 'printenv', 'LD_PRELOAD'], { encoding: 'utf8' }).trim();
}
