// The group's time. Each entry carries the time of the previous entry plus the time that the proposing node has seen
// pass since. The group's time never runs faster than true time, whichever nodes propose, so nothing expires early.
import type { Millis } from '../../../core/ids.js';
import type { Value, ValueId } from '../../../core/value.js';
import { FASTEST_CLOCK } from '../../../state/limits.js';
import type { Clock } from '../../ports.js';

/** If choosing a value takes longer than this, the group could not write. Only this much of the time counts. */
const OUTAGE_MS = 5000;

export class GroupClock {
  readonly #clock: Clock;
  /** The time of the last known entry. */
  #lastMs: Millis = 0;
  /** `#runMs` when that entry was proposed, or a later reading of it. Null before the first entry. */
  #since: Millis | null = null;
  /** The last value that this node or a peer proposed, and when this node first saw it. */
  #seen: { readonly id: ValueId; readonly at: Millis } | null = null;
  /** How long the group was running before `#runsFrom`. */
  #ranMs: Millis = 0;
  /** Null while there is no quorum, which stops the group's time. */
  #runsFrom: Millis | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whole milliseconds. Can go back when the next entry arrives, but the time in the log never does. */
  get timeMs(): Millis {
    return Math.max(this.#lastMs, Math.ceil(this.#exactMs));
  }

  /** Returns when the group reaches or reached this time, or null while its time is stopped. */
  whenMs(timeMs: Millis): Millis | null {
    if (this.#runsFrom === null) return null;
    return this.#clock.now() + (timeMs - this.#exactMs) * FASTEST_CLOCK;
  }

  get isRunning(): boolean {
    return this.#runsFrom !== null;
  }

  /** Must be set to whether this node can reach a quorum. */
  set isRunning(isRunning: boolean) {
    if (isRunning === (this.#runsFrom !== null)) return;
    this.#ranMs = this.#runMs;
    this.#runsFrom = isRunning ? this.#clock.now() : null;
  }

  /** Called when this node proposes a value with `timeMs`, which is `this.timeMs`. */
  proposed({ id }: Value, timeMs: Millis): void {
    if (this.#since !== null) this.#seen = { id, at: this.#since + timeMs - this.#lastMs };
  }

  /** Called when a peer proposes the value. */
  heardOf({ id }: Value): void {
    if (this.#seen?.id !== id) this.#seen = { id, at: this.#runMs };
  }

  /** Called when the value is chosen as the next entry, with `timeMs`. */
  chosen({ id }: Value, timeMs: Millis): void {
    const since = this.#seen?.id === id ? Math.max(this.#seen.at, this.#runMs - OUTAGE_MS) : this.#runMs;
    this.#continue(timeMs, since);
  }

  /** Called when this node's state comes from a checkpoint with this time. */
  installed(timeMs: Millis): void {
    if (timeMs >= this.#lastMs) this.#continue(timeMs, this.#runMs);
  }

  /**
   * Called after each applied entry. The state is ahead of this clock after a restored backup, and during replay at
   * start.
   */
  applied(timeMs: Millis): void {
    if (timeMs > this.#lastMs) this.installed(timeMs);
  }

  #continue(timeMs: Millis, since: Millis): void {
    this.#lastMs = Math.max(this.#lastMs, timeMs);
    this.#since = since;
  }

  get #exactMs(): number {
    return this.#since === null ? 0 : this.#lastMs + this.#runMs - this.#since;
  }

  get #runMs(): Millis {
    return this.#ranMs + (this.#runsFrom === null ? 0 : (this.#clock.now() - this.#runsFrom) / FASTEST_CLOCK);
  }
}
