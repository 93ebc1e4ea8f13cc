import type { Quota } from './quota.js';

const SEGMENT_BYTES_MIN = 1024 * 1024;
/** Space is given back by segments, so a small disk has small ones. */
const SEGMENTS_PER_DISK = 64;
/** A small store prepares little, because a quota that it doesn't know yet may be smaller than a segment. */
const AHEAD_SHARE = 1 / 5;
const FIRST_AHEAD_BYTES = 4 * 1024 * 1024;
const AHEAD_BYTES_MIN = 128 * 1024;

/** The sizes of a store's files, which shrink if it reaches a quota. */
export class SegmentSizes {
  readonly #quota: Quota;
  readonly #usualBytes: number;

  /** `usualBytes` is the size of a segment without a quota. */
  constructor(quota: Quota, usualBytes: number) {
    this.#quota = quota;
    this.#usualBytes = usualBytes;
  }

  get segmentBytes(): number {
    return this.isShrunk ? Math.min(segmentBytesFor(this.#quota.bytes), this.#usualBytes) : this.#usualBytes;
  }

  /** How much space is prepared ahead of the log. */
  get aheadBytes(): number {
    // Each start leaves the prepared space unused, and at a quota, that comes out of the reserve.
    if (this.#quota.isReached) return AHEAD_BYTES_MIN;
    return Math.min(this.segmentBytes / 2, Math.max(this.#quota.bytes * AHEAD_SHARE, FIRST_AHEAD_BYTES));
  }

  /** Whether much larger files must give their space back soon. */
  get isShrunk(): boolean {
    return this.#quota.isSmall;
  }
}

export function segmentBytesFor(diskBytes: number): number {
  return Math.max(Math.floor(diskBytes / SEGMENTS_PER_DISK), SEGMENT_BYTES_MIN);
}
