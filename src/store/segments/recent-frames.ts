// Keeps the frames that were read a moment ago. After a start, each group reads its own records, which are in the same frames as
// those of all other groups.
import type { RawFrame } from './frame-reader.js';
import type { Segment } from './segment.js';

const BYTES_MAX = 16 * 1024 * 1024;
/** Frames with large values gain nothing, and would soon take all the space. */
const FRAME_BYTES_MAX = BYTES_MAX / 16;
/** All frames are dropped after this time, so that damage on the disk is noticed. */
const KEPT_MS = 10_000;

export class RecentFrames {
  readonly #pause: (ms: number) => Promise<void>;
  readonly #frames = new Map<string, RawFrame>();
  #bytes = 0;

  constructor(pause: (ms: number) => Promise<void>) {
    this.#pause = pause;
  }

  get(segment: Segment, position: number): RawFrame | undefined {
    return this.#frames.get(`${segment.number} ${position}`);
  }

  /**
   * A full cache evicts nothing. Every group reads the frames in the same order, so LRU would evict each one before its next use.
   */
  add(segment: Segment, { position, header, bytes }: RawFrame): void {
    if (bytes.length > FRAME_BYTES_MAX || this.#bytes + bytes.length > BYTES_MAX) return;
    if (this.#frames.size === 0) void this.#dropLater();
    // Copy the bytes, because a view would keep the whole read buffer in memory.
    this.#frames.set(`${segment.number} ${position}`, { position, header, bytes: Buffer.from(bytes) });
    this.#bytes += bytes.length;
  }

  async #dropLater(): Promise<void> {
    await this.#pause(KEPT_MS);
    this.#frames.clear();
    this.#bytes = 0;
  }
}
