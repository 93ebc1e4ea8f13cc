// Ballast: files that do nothing but occupy space, so that the store can delete them when the disk is full. The engine stops
// writing before that point (engine/loop/store-capacity.ts), but another program or a quota can take the rest without warning. A
// store must write a new segment to open, and a checkpoint before most trims, so without ballast it could never free anything.
//
//   reserve          zeros, at most 32 MB. Deleted when an opening or a checkpoint fails for lack of space, or at a quota.
//   inodes/          empty files, for a disk that runs out of inodes. Deleted together with `reserve`.
//   start-reserve    written before a checkpoint while `reserve` is missing, and only deleted for an opening.
//   reserve-margin   exists only during a probe.
//
// While `reserve` is smaller than its target, the missing part doesn't count as free. So the space that its deletion has freed is
// used for checkpoints and deletes, but the engine doesn't admit new data for it.
//
// This class also finds out when a quota no longer applies (see quota.ts). Nothing reports that, so it probes: it writes the
// whole reserve and a margin. If that succeeds, the quota is forgotten. If not, the files are deleted again.
import type { Space } from '../../engine/log-store.js';
import { type Disk, isFull, withFile } from './disk.js';
import type { FreeSpace } from './free-space.js';
import { Mutex } from './mutex.js';
import type { Quota } from './quota.js';

const PATH = 'reserve';
/** A directory of empty files. Each start needs two inodes, and a checkpoint up to three. */
const INODES = 'inodes';
const INODE_COUNT = 16;
/** Written and deleted again, to prove that there is more space than the reserve needs. */
const MARGIN = `${PATH}-margin`;
/**
 * Once the reserve is deleted, a checkpoint may take all of its space. This file keeps enough for the next start, which deletes
 * that checkpoint.
 */
const START_RESERVE = 'start-reserve';
const START_BYTES_MAX = 1024 * 1024;
/** When there's little space, `start-reserve` only takes this share of it, and leaves the rest to the checkpoint. */
const START_SHARE = 1 / 4;
/** The reserve of a small or nearly full disk, as a share of the disk. Also the margin of a probe, as a share of the store. */
const SHARE = 1 / 10;
/** Large enough for the last flush, which every start writes again. */
const BYTES_MAX = 32 * 1024 * 1024;
/**
 * A disk with plenty of free space only fills up suddenly if it has a quota. Its reserve is therefore sized for the store instead
 * of the disk: STORE_SHARE of the store's files, but at least this.
 */
const BYTES_MIN = 4 * 1024 * 1024;
const STORE_SHARE = 1 / 5;
/** A disk has plenty of space if this many times its usual reserve is free. */
const LARGE_DISK_FACTOR = 100;
/** The reserve only grows if this many times its missing part is free. */
const FREE_TO_GROW_FACTOR = 2;
const PIECE_BYTES = 1024 * 1024;
const BETWEEN_PIECES_MS = 20;
/** Time between two probes. It doubles each time, up to the maximum. */
const PROBE_MS = 1000;
const PROBE_MS_MAX = 8000;

export class Reserve {
  readonly #disk: Disk;
  readonly #space: FreeSpace;
  readonly #quota: Quota;
  readonly #pause: (ms: number, isAwaited?: boolean) => Promise<void>;
  #bytes = 0;
  /** Held while the files are written or deleted. */
  readonly #mutex = new Mutex();
  #isStopped = true;
  #isProbing = false;
  /**
   * Set by each block of a checkpoint, and cleared a second before each probe. A probe would take the space from the checkpoint.
   */
  #isCheckpointing = false;

  constructor(disk: Disk, space: FreeSpace, quota: Quota, pause: (ms: number, isAwaited?: boolean) => Promise<void>) {
    this.#disk = disk;
    this.#space = space;
    this.#quota = quota;
    this.#pause = pause;
  }

  /** Called at each opening of the store, before it writes. `isNew`: it has no log yet. */
  async start(isNew: boolean): Promise<void> {
    this.#isStopped = false;
    if (!this.#disk.traits.refusesWhenFull) return;
    this.#bytes = (await this.#disk.list('')).includes(PATH) ? await this.#disk.size(PATH) : 0;
    await this.#quota.measure();
    // A quota is only known in memory. If the reserve is missing although it seems to fit, the last process may have deleted it
    // at a quota, so probe before the engine sees any free space.
    const mayBeAtQuota = !isNew && this.#bytes < Math.min(this.#targetBytes, BYTES_MIN) && this.#mayGrow;
    if (this.#quota.isReached || mayBeAtQuota) await this.#mutex.run(() => this.#probe());
    else this.grow();
  }

  /** The free space, without the part that the reserve still lacks. */
  get space(): Space {
    const space = this.#space.now;
    return { total: space.total, free: space.free - Math.max(0, this.#targetFor(space) - this.#bytes) };
  }

  get #targetBytes(): number {
    return this.#targetFor(this.#space.now);
  }

  #targetFor({ total, free }: Space): number {
    if (total === Number.POSITIVE_INFINITY) return 0;
    const ofDisk = Math.min(Math.floor(total * SHARE), BYTES_MAX);
    if (free <= LARGE_DISK_FACTOR * ofDisk && !this.#quota.hasHitByteLimit) return ofDisk;
    return Math.min(Math.max(Math.floor(this.#quota.bytes * STORE_SHARE), BYTES_MIN), BYTES_MAX);
  }

  get #mayGrow(): boolean {
    const lacking = this.#targetBytes - this.#bytes;
    return lacking > 0 && this.#space.now.free >= FREE_TO_GROW_FACTOR * lacking && !this.#quota.isReached;
  }

  /** Creates the reserve in the background. */
  grow(): void {
    if (this.#mutex.isHeld || this.#isStopped || !this.#mayGrow) return;
    // After a failure the next commit tries again.
    this.#mutex.run(() => this.#grow(BETWEEN_PIECES_MS)).catch(this.failed);
  }

  /**
   * Called with the error of any write. Deletes the reserve if the error reveals a quota, but not if the disk is visibly full.
   */
  readonly failed = (failure: unknown): void => {
    if (!isFull(failure) || this.#isStopped) return;
    // If this fails, the next write does, too, and reports it.
    this.#mutex.run(async () => (await this.#detectQuota(failure)) && this.#remove()).catch(() => undefined);
  };

  /** Deletes the reserve if `failure` means a full disk or a quota. Returns whether it deleted anything. */
  async release(failure: unknown): Promise<boolean> {
    if (!isFull(failure)) return false;
    return this.#mutex.run(async () => {
      await this.#detectQuota(failure);
      return this.#remove();
    });
  }

  /** Called before each block of a checkpoint is written. When it resolves, no probe is using the space. */
  async makeRoom(): Promise<void> {
    this.#isCheckpointing = true;
    const bytes = Math.min(Math.floor(this.#targetBytes * START_SHARE), START_BYTES_MAX);
    // A reserve that is still growing is about to be large enough.
    const isMissing = this.#quota.isReached || (this.#bytes < bytes && !this.#mayGrow);
    if (!isMissing || !this.#disk.traits.refusesWhenFull) return;
    // If even `start-reserve` doesn't fit, try the checkpoint anyway, because the log can't be trimmed without one.
    await this.#mutex.run(() => this.#keepForStart(bytes)).catch(() => undefined);
  }

  async #keepForStart(bytesMax: number): Promise<void> {
    const keptBytes = await this.#disk.size(START_RESERVE).catch(() => 0);
    if (keptBytes >= bytesMax) return;
    // Another program may have taken most of what the reserve freed. At a quota, there's no way to measure what's left.
    await this.#space.changed();
    const availableBytes = this.#quota.isReached ? Number.POSITIVE_INFINITY : keptBytes + this.#space.now.free;
    const bytes = Math.min(bytesMax, Math.floor(availableBytes * START_SHARE));
    if (keptBytes >= bytes) return;
    await withFile(this.#disk, START_RESERVE, 'write', (file) => file.write(Buffer.alloc(bytes), 0));
  }

  /** Like `release`, but also deletes `start-reserve`. Only for an opening that has failed. */
  async releaseAll(failure: unknown): Promise<boolean> {
    const isKept = isFull(failure) && (await this.#disk.list('')).includes(START_RESERVE);
    const isReleased = await this.release(failure);
    if (isKept) await this.#disk.remove(START_RESERVE);
    return isKept || isReleased;
  }

  /** When it resolves, no write is running. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#mutex.idle;
  }

  /** Whether growing must stop, because the store is closing or another operation, such as a release, is waiting. */
  get #mustYield(): boolean {
    return this.#isStopped || this.#mutex.isWanted;
  }

  async #detectQuota(failure: NodeJS.ErrnoException): Promise<boolean> {
    const isReached = await this.#quota.detect(failure);
    if (isReached) void this.#probeUntilLifted();
    return isReached;
  }

  /** Probes until the quota is lifted or the store stops, because nothing reports that a quota was raised. */
  async #probeUntilLifted(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    for (let pauseMs = PROBE_MS; this.#quota.isReached; pauseMs = Math.min(2 * pauseMs, PROBE_MS_MAX)) {
      await this.#pause(pauseMs - PROBE_MS);
      this.#isCheckpointing = false;
      await this.#pause(PROBE_MS);
      // The next opening probes.
      if (this.#isStopped) break;
      if (!this.#isCheckpointing && this.#quota.isReached)
        await this.#mutex.run(() => this.#probe()).catch(() => undefined);
    }
    this.#isProbing = false;
  }

  /**
   * Lifts the quota if the whole reserve and a margin can be written. Otherwise deletes them, so that the store can use the
   * space.
   */
  async #probe(): Promise<void> {
    let hasSpace = false;
    try {
      if (await this.#grow(0)) {
        const margin = Buffer.alloc(Math.min(Math.floor(this.#quota.bytes * SHARE), BYTES_MIN));
        await withFile(this.#disk, MARGIN, 'write', (file) => file.write(margin, 0));
        await this.#disk.remove(MARGIN);
        hasSpace = true;
      }
    } catch (error) {
      if (isFull(error)) await this.#detectQuota(error);
    }
    if (hasSpace) this.#quota.lift();
    else await this.#remove();
    if (this.#quota.isReached) void this.#probeUntilLifted();
    await this.#space.changed();
  }

  /** Returns whether the reserve is complete. */
  async #grow(pauseMs: number): Promise<boolean> {
    const targetBytes = this.#targetBytes;
    await withFile(this.#disk, PATH, 'write', async (file) => {
      while (this.#bytes < targetBytes && !this.#mustYield) {
        const piece = Buffer.alloc(Math.min(PIECE_BYTES, targetBytes - this.#bytes));
        await file.write(piece, this.#bytes);
        this.#bytes += piece.length;
        this.#space.wrote(piece.length);
        // Write the first BYTES_MIN without pauses, so that under a small quota the reserve gets its space before the log does.
        // `stop` and `release` wait for the mutex, and so for this pause.
        if (pauseMs > 0 && this.#bytes > BYTES_MIN) await this.#pause(pauseMs, true);
      }
    });
    for (let count = (await this.#disk.list(INODES)).length; count < INODE_COUNT && !this.#mustYield; count++) {
      await withFile(this.#disk, `${INODES}/${count}`, 'write', async () => undefined);
    }
    return !this.#mustYield;
  }

  /** Returns whether there were files. */
  async #remove(): Promise<boolean> {
    const names: string[] = (await this.#disk.list('')).filter((name) => name === PATH || name === MARGIN);
    for (const name of await this.#disk.list(INODES)) if (/^\d+$/.test(name)) names.push(`${INODES}/${name}`);
    for (const name of names) await this.#disk.remove(name);
    this.#bytes = 0;
    await this.#space.changed();
    return names.length > 0;
  }
}
