// Files that only reserve space. If the disk is full, they are deleted, so that a node can start and write a checkpoint.
// While they are incomplete, the missing part does not count as free, so that the log does not use it.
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
/** At a quota, a checkpoint may fill the disk. This file keeps the space for the next start, which deletes that checkpoint. */
const FOR_START = 'start-reserve';
const START_BYTES = 1024 * 1024;
const SHARE = 1 / 10;
/** Large enough for the last flush, which every start writes again. */
const BYTES_MAX = 32 * 1024 * 1024;
/** A large disk only gets full suddenly if it has a quota, so its reserve is a share of the store, but at least this. */
const BYTES_MIN = 4 * 1024 * 1024;
const STORE_SHARE = 1 / 5;
/** A disk is large if it has this many times the reserve free. */
const FREE_LARGE = 100;
/** The reserve only grows if this many times its missing part is free. */
const FREE_MIN = 2;
const PIECE_BYTES = 1024 * 1024;
const BETWEEN_PIECES_MS = 20;
/** How often a store at its quota looks for more space. The pause doubles each time. */
const PROBE_MS = 1000;
const PROBE_MS_MAX = 8000;

export class Reserve {
  readonly #disk: Disk;
  readonly #space: FreeSpace;
  readonly #quota: Quota;
  readonly #pause: (ms: number) => Promise<void>;
  #bytes = 0;
  /** Changes of the files follow each other. */
  readonly #mutex = new Mutex();
  #isStopped = true;
  #isWatching = false;
  /** A checkpoint is being written, which needs the space more than a probe does. */
  #isNeeded = false;

  constructor(disk: Disk, space: FreeSpace, quota: Quota, pause: (ms: number) => Promise<void>) {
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
    // Without its reserve, the store may have been at its quota when the last process ended.
    const isInDoubt = !isNew && this.#bytes < Math.min(this.#goal, BYTES_MIN) && this.#mayGrow;
    if (this.#quota.isReached || isInDoubt) await this.#mutex.run(() => this.#probe());
    else this.grow();
  }

  /** The free space, without the part that the reserve still lacks. */
  get space(): Space {
    const space = this.#space.now;
    return { total: space.total, free: space.free - Math.max(0, this.#goalIn(space) - this.#bytes) };
  }

  get #goal(): number {
    return this.#goalIn(this.#space.now);
  }

  #goalIn({ total, free }: Space): number {
    if (total === Number.POSITIVE_INFINITY) return 0;
    const ofDisk = Math.min(Math.floor(total * SHARE), BYTES_MAX);
    if (free <= FREE_LARGE * ofDisk && !this.#quota.isSmall) return ofDisk;
    return Math.min(Math.max(Math.floor(this.#quota.bytes * STORE_SHARE), BYTES_MIN), BYTES_MAX);
  }

  get #mayGrow(): boolean {
    const lacking = this.#goal - this.#bytes;
    return lacking > 0 && this.#space.now.free >= FREE_MIN * lacking && !this.#quota.isReached;
  }

  /** Creates the reserve in the background. */
  grow(): void {
    if (this.#mutex.isHeld || this.#isStopped || !this.#mayGrow) return;
    // After a failure the next commit tries again.
    this.#mutex.run(() => this.#grow(BETWEEN_PIECES_MS)).catch(this.failed);
  }

  /** Called with the error of any write. Gives the reserve back if the store has reached a quota. */
  readonly failed = (failure: unknown): void => {
    if (!isFull(failure) || this.#isStopped) return;
    // If this fails, the next write does, too, and reports it.
    this.#mutex.run(async () => (await this.#reach(failure)) && this.#remove()).catch(() => undefined);
  };

  /** Gives the reserve back if the store failed because it was full. Returns whether there was one. */
  async release(failure: unknown): Promise<boolean> {
    if (!isFull(failure)) return false;
    return this.#mutex.run(async () => {
      await this.#reach(failure);
      return this.#remove();
    });
  }

  /** Called before each write of a checkpoint. When it resolves, no probe uses the space. */
  async makeRoom(): Promise<void> {
    this.#isNeeded = true;
    if (!this.#quota.isReached) return;
    // Without this space, the checkpoint must still be tried, because only it can free some.
    await this.#mutex.run(() => this.#keepForStart()).catch(() => undefined);
  }

  async #keepForStart(): Promise<void> {
    if ((await this.#disk.size(FOR_START).catch(() => 0)) === START_BYTES) return;
    await withFile(this.#disk, FOR_START, 'write', (file) => file.write(Buffer.alloc(START_BYTES), 0));
  }

  /** Like `release`, but also gives back the space that only a start may use. */
  async releaseAll(failure: unknown): Promise<boolean> {
    const isKept = isFull(failure) && (await this.#disk.list('')).includes(FOR_START);
    const isReleased = await this.release(failure);
    if (isKept) await this.#disk.remove(FOR_START);
    return isKept || isReleased;
  }

  /** When it resolves, no write is running. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#mutex.idle;
  }

  /** Whether something else waits for its turn, such as a release. */
  get #mustYield(): boolean {
    return this.#isStopped || this.#mutex.isWanted;
  }

  async #reach(failure: NodeJS.ErrnoException): Promise<boolean> {
    const isReached = await this.#quota.reach(failure);
    if (isReached) void this.#watch();
    return isReached;
  }

  /** Looks for more space until there is some, because nothing reports that a quota was raised. */
  async #watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    for (let pauseMs = PROBE_MS; this.#quota.isReached; pauseMs = Math.min(2 * pauseMs, PROBE_MS_MAX)) {
      await this.#pause(pauseMs - PROBE_MS);
      this.#isNeeded = false;
      await this.#pause(PROBE_MS);
      // The next opening probes.
      if (this.#isStopped) break;
      if (!this.#isNeeded && this.#quota.isReached) await this.#mutex.run(() => this.#probe()).catch(() => undefined);
    }
    this.#isWatching = false;
  }

  /** Lifts the quota if the whole reserve and some more can be written. Otherwise leaves all space to the store. */
  async #probe(): Promise<void> {
    let isWhole = false;
    try {
      if (await this.#grow(0)) {
        const margin = Buffer.alloc(Math.min(Math.floor(this.#quota.bytes * SHARE), BYTES_MIN));
        await withFile(this.#disk, MARGIN, 'write', (file) => file.write(margin, 0));
        await this.#disk.remove(MARGIN);
        isWhole = true;
      }
    } catch (error) {
      if (isFull(error)) await this.#reach(error);
    }
    if (isWhole) this.#quota.lift();
    else await this.#remove();
    if (this.#quota.isReached) void this.#watch();
    await this.#space.changed();
  }

  /** Returns whether the reserve is complete. */
  async #grow(pauseMs: number): Promise<boolean> {
    const goal = this.#goal;
    await withFile(this.#disk, PATH, 'write', async (file) => {
      while (this.#bytes < goal && !this.#mustYield) {
        const piece = Buffer.alloc(Math.min(PIECE_BYTES, goal - this.#bytes));
        await file.write(piece, this.#bytes);
        this.#bytes += piece.length;
        this.#space.wrote(piece.length);
        // The first part must get its space before the log does.
        if (pauseMs > 0 && this.#bytes > BYTES_MIN) await this.#pause(pauseMs);
      }
    });
    for (let count = (await this.#disk.list(INODES)).length; count < INODE_COUNT && !this.#mustYield; count++) {
      await withFile(this.#disk, `${INODES}/${count}`, 'write', async () => undefined);
    }
    return !this.#mustYield;
  }

  /** Returns whether there were files. */
  async #remove(): Promise<boolean> {
    const names = (await this.#disk.list('')).filter((name) => name.startsWith(PATH));
    for (const name of await this.#disk.list(INODES)) names.push(`${INODES}/${name}`);
    for (const name of names) await this.#disk.remove(name);
    this.#bytes = 0;
    await this.#space.changed();
    return names.length > 0;
  }
}
