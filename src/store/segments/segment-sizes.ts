import type { Quota } from './quota.js';

const SEGMENT_BYTES_MIN = 1024 * 1024;
/** Space is freed one segment at a time, so a small disk needs small segments. */
const SEGMENTS_PER_DISK = 64;
/** A small store has small segments, too, and prepares little, because it may be close to a quota that it doesn't know yet. */
const SEGMENTS_PER_STORE = 4;
const FIRST_SEGMENT_BYTES = 8 * 1024 * 1024;
const AHEAD_SHARE = 1 / 5;
const FIRST_AHEAD_BYTES = 4 * 1024 * 1024;
const AHEAD_BYTES_MIN = 128 * 1024;

/** The sizes of a store's files, which grow with it, and shrink if it reaches a quota. */
export class SegmentSizes {
  readonly #quota: Quota;
  readonly #usualBytes: number;
  #grownBytes = FIRST_SEGMENT_BYTES;

  /** `usualBytes` is the size of a segment in a large store without a quota. */
  constructor(quota: Quota, usualBytes: number) {
    this.#quota = quota;
    this.#usualBytes = usualBytes;
  }

  get segmentBytes(): number {
    return Math.min(this.isShrunk ? segmentBytesFor(this.#quota.bytes) : this.#grownBytes, this.#usualBytes);
  }

  /** Called only when a segment begins, because a commit would have to wait for a file that suddenly needs to be larger. */
  grow(): void {
    this.#grownBytes = Math.max(this.#grownBytes, Math.floor(this.#quota.bytes / SEGMENTS_PER_STORE));
  }

  /** How much space is prepared ahead of the log. */
  get aheadBytes(): number {
    // Each restart abandons the preallocated part of the current segment, and at a quota, that space comes out of the reserve.
    if (this.#quota.isReached) return AHEAD_BYTES_MIN;
    return Math.min(this.segmentBytes / 2, Math.max(this.#quota.bytes * AHEAD_SHARE, FIRST_AHEAD_BYTES));
  }

  /** Whether a quota has reduced the segment size. Files from before that are then replaced as soon as possible. */
  get isShrunk(): boolean {
    return this.#quota.hasHitByteLimit;
  }
}

export function segmentBytesFor(diskBytes: number): number {
  return Math.max(Math.floor(diskBytes / SEGMENTS_PER_DISK), SEGMENT_BYTES_MIN);
}
