// Provides the files that the log is written to. preallocator.ts implements this for disks that refuse writes when they're full.
import type { Disk, DiskFile } from './disk.js';
import { segmentFile } from './segment.js';

export interface SegmentFiles {
  /** The reason why the log cannot grow, or null. */
  readonly failure: Error | null;
  /** The current segment can be written up to here without `reserve`. */
  readonly ready: number;
  /** Opens the file of segment `number`, which has space for `bytes`. Closes the file of the previous segment. */
  begin(number: number, bytes: number): Promise<DiskFile>;
  /** Returns whether the current segment can be written up to `end`. Waits while the file grows. */
  reserve(end: number): Promise<boolean>;
  /** The log now ends at `position` of the current segment. */
  advance(position: number): void;
  /** Deletes the file of a segment that is no longer needed, or keeps it as a spare for a later segment. */
  recycle(number: number): Promise<void>;
  /** Deletes all spare files, because they may still have the bytes of former segments. */
  removeSpares(): Promise<void>;
  /** When it resolves, no write is running. */
  stop(): Promise<void>;
}

/** Lets files grow with each write. Used for Redis and memory, where preallocation would gain nothing. */
export class GrowingFiles implements SegmentFiles {
  readonly failure = null;
  readonly ready = Number.POSITIVE_INFINITY;
  readonly #disk: Disk;
  #current: DiskFile | null = null;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  async begin(number: number): Promise<DiskFile> {
    await this.#current?.close();
    this.#current = await this.#disk.open(segmentFile(number), 'write');
    return this.#current;
  }

  async reserve(): Promise<boolean> {
    return true;
  }

  advance(): void {}

  recycle(number: number): Promise<void> {
    return this.#disk.remove(segmentFile(number));
  }

  async removeSpares(): Promise<void> {}

  async stop(): Promise<void> {
    await this.#current?.close();
    this.#current = null;
  }
}
