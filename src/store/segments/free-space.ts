// Estimates the free space of a store without waiting for the disk: the last measurement, minus the bytes written since.
import { type Space, UNLIMITED } from '../../engine/log-store.js';

const STALE_MS = 1000;
/** The space is read again when this share of the store was written. */
const STALE_SHARE = 1 / 256;

export class FreeSpace {
  readonly #read: () => Promise<Space>;
  readonly #clock: () => number;
  #space = UNLIMITED;
  #written = 0;
  #readAt = Number.NEGATIVE_INFINITY;
  #reading: Promise<void> | null = null;

  constructor(read: () => Promise<Space>, clock: () => number) {
    this.#read = read;
    this.#clock = clock;
  }

  get now(): Space {
    const { total, free } = this.#space;
    if (this.#isStale) void this.refresh();
    return { total, free: free - this.#written };
  }

  wrote(bytes: number): void {
    this.#written += bytes;
    // Also refresh an old value, because another program may have freed space, and the next command would be refused needlessly.
    if (this.#isStale || this.#written > this.#space.total * STALE_SHARE) void this.refresh();
  }

  /**
   * Like `refresh`, but waits for a measurement that starts after this call, so that it includes files that were just deleted.
   */
  async changed(): Promise<void> {
    await this.#reading;
    await this.refresh();
  }

  refresh(): Promise<void> {
    this.#reading ??= this.#measure().finally(() => {
      this.#reading = null;
    });
    return this.#reading;
  }

  get #isStale(): boolean {
    return this.#clock() - this.#readAt > STALE_MS;
  }

  async #measure(): Promise<void> {
    this.#readAt = this.#clock();
    const before = this.#written;
    try {
      this.#space = await this.#read();
      this.#written -= before;
    } catch {
      // When the space cannot be read, writes fail too, and report it.
    }
  }
}
