// A limit that `statfs` doesn't show, such as a user's quota, the number of inodes, or the metadata space of Btrfs. The store
// only learns of it when a write fails although the disk seems to have space. It then reports the size of its own files at that
// moment as the size of the disk, so the engine sees an ordinary full disk. reserve.ts probes for more space, and then calls
// `lift`.
import type { Space } from '../../engine/log-store.js';
import { type Disk, isMissing } from './disk.js';

/** If `statfs` shows less free space than this, a failed write means an ordinary full disk, and not a quota. */
const SHOWN_BYTES_MIN = 4 * 1024 * 1024;
/** The files are measured again when this share of their size was written. */
const STALE_SHARE = 1 / 4;

export class Quota {
  /** Size of the store's files at the last `measure`. Leaves out checkpoints, which come and go. */
  bytes = 0;
  /**
   * Whether the store has ever hit a limit on bytes, as opposed to inodes. It stays set after `lift`, because the limit is
   * probably still near, so segments and the reserve are sized for the store instead of the disk.
   */
  hasHitByteLimit = false;
  readonly #disk: Disk;
  /** Size of the files when a write last hit the quota. Null if none has, or if the quota was lifted since. */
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

  /**
   * Called when a write has failed for lack of space. Returns true if it has hit a quota, or false if the disk is visibly full.
   */
  async detect({ syscall }: NodeJS.ErrnoException): Promise<boolean> {
    if (!this.#disk.traits.refusesWhenFull || (await this.#disk.space()).free < SHOWN_BYTES_MIN) return false;
    this.#limit = await this.measure();
    // A failure to create a file suggests a lack of inodes, which smaller segments would make worse.
    this.hasHitByteLimit ||= syscall !== 'open' && syscall !== 'mkdir';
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
