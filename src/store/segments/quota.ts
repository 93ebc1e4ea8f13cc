// A limit of the disk that `statfs` does not show, such as a quota, inodes, or the metadata of Btrfs. It is only known
// when a write has failed, and then the files of the store count as the whole disk.
import type { Space } from '../../engine/log-store.js';
import { type Disk, isMissing } from './disk.js';

/** With less free space than this, `statfs` explains a failed write. */
const SHOWN_BYTES_MIN = 4 * 1024 * 1024;
/** The files are measured again when this share of their size was written. */
const STALE_SHARE = 1 / 4;

export class Quota {
  /** Size of the store's files a while ago. Leaves out checkpoints, which come and go. */
  bytes = 0;
  /** Whether the limit was ever one of bytes. The store must then assume that its disk is not larger than its files. */
  isSmall = false;
  readonly #disk: Disk;
  /** Size of the files when the last write failed. Null if there has been space since. */
  #limit: number | null = null;
  #written = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  get isReached(): boolean {
    return this.#limit !== null;
  }

  async space(): Promise<Space> {
    const shown = await this.#disk.space();
    const total = this.#limit;
    return total === null ? shown : { total, free: Math.min(shown.free, total - (await this.measure())) };
  }

  /** Called when a write has failed for lack of space. Returns false if `statfs` shows that, too. */
  async reach({ syscall }: NodeJS.ErrnoException): Promise<boolean> {
    if (!this.#disk.traits.refusesWhenFull || (await this.#disk.space()).free < SHOWN_BYTES_MIN) return false;
    this.#limit = await this.measure();
    // If inodes are missing, smaller files would make it worse.
    this.isSmall ||= syscall !== 'open' && syscall !== 'mkdir';
    return true;
  }

  /** Called when the store has found more space. */
  lift(): void {
    this.#limit = null;
  }

  wrote(bytes: number): void {
    this.#written += bytes;
    // If the files cannot be measured, writes fail too, and report it.
    if (this.#written > Math.max(this.bytes * STALE_SHARE, SHOWN_BYTES_MIN)) this.measure().catch(() => undefined);
  }

  async measure(): Promise<number> {
    this.#written = 0;
    const sizeOf = (name: string) =>
      this.#disk.size(name).catch((error) => (isMissing(error) ? 0 : Promise.reject(error)));
    const sizes = await Promise.all((await this.#disk.list('')).map(sizeOf));
    this.bytes = sizes.reduce((sum, size) => sum + size, 0);
    return this.bytes;
  }
}
