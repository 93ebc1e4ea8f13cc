// The idempotency keys that are older than their guarantee. People repeat a command after lunch, and a queue delivers a message
// again the next morning, so a group keeps these keys for as long as that's cheap.
//
// The invariants, and what goes wrong without them:
//
// 1. They only count toward their own budget, which is a constant. If they counted as state, they could cause a refusal, and with
//    a budget from its memory, each node would forget other keys.
// 2. A group only keeps them from the first value with the flag KEEPS_LATE_KEYS. In older logs, a key can be used again after
//    it has expired, and a replay must still apply both commands.
// 3. Apart from their age, what's known of them only changes at the end of an instance, because its proposer has judged the
//    commands by the state before it.
import type { Millis } from '../../core/ids.js';
import type { GroupLimits } from '../limits.js';

interface Keyed {
  readonly key: string;
  readonly atMs: Millis;
}

export class LateKeys<Row extends Keyed> {
  /** See invariant 2. */
  isEnabled = false;
  /** Oldest first. */
  readonly rows = new Map<string, Row>();
  readonly #limits: GroupLimits;
  readonly #bytesOf: (row: Row) => number;
  #bytes = 0;

  constructor(limits: GroupLimits, bytesOf: (row: Row) => number) {
    this.#limits = limits;
    this.#bytesOf = bytesOf;
  }

  /** Returns whether a key from `atMs` still counts, even if it's older than `keyMs`. */
  covers(atMs: Millis, timeMs: Millis): boolean {
    return this.isEnabled && timeMs - atMs <= this.#limits.lateKeyMs;
  }

  get isOverBudget(): boolean {
    return this.#bytes > this.#limits.lateKeyBytesMax;
  }

  add(row: Row): void {
    this.rows.set(row.key, row);
    this.#bytes += this.#bytesOf(row);
  }

  remove(row: Row): void {
    this.rows.delete(row.key);
    this.#bytes -= this.#bytesOf(row);
  }
}
