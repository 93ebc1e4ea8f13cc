// Preallocates the log's files by filling them with zeros in the background. A flush then overwrites existing blocks instead of
// growing a file, and a full disk fails a write of zeros instead of a commit. Up to half a segment is prepared ahead of the log,
// first in the current file and then in the next. Files of deleted segments are kept as spares, which need no new zeros, because
// their old frames fail the checksums of any other segment (see `seedOf`).
import type { Disk, DiskFile } from './disk.js';
import { segmentFile } from './segment.js';
import type { SegmentFiles } from './segment-files.js';
import type { SegmentSizes } from './segment-sizes.js';

const PIECE_BYTES = 1024 * 1024;
const BETWEEN_PIECES_MS = 5;
const AFTER_FAILURE_MS = 1000;
const SPARES_MAX = 2;

interface PreallocatorOptions {
  readonly sizes: SegmentSizes;
  /** If false, the frames themselves make the files grow. */
  readonly preallocates: boolean;
  readonly pause: (ms: number) => Promise<void>;
  readonly failed: (error: unknown) => void;
}

interface PreparedFile {
  path: string;
  readonly file: DiskFile;
  /** The allocated size of the file. The bytes may be zeros, frames, or leftovers of a former segment. */
  ready: number;
}

export class Preallocator implements SegmentFiles {
  readonly #disk: Disk;
  readonly #options: PreallocatorOptions;
  readonly #zeros: Buffer;
  /** Files of former segments, or prepared by an earlier opening. */
  readonly #spares: string[];
  #spareNumber: number;
  #current: PreparedFile | null = null;
  #next: PreparedFile | null = null;
  #position = 0;
  /**
   * Set when the current file has failed to grow. The log uses up its allocated part, and preallocation moves on to the next
   * file.
   */
  #isCurrentStuck = false;
  #opening: Promise<PreparedFile> | null = null;
  #growing: Promise<void> | null = null;
  #running: Promise<void> | null = null;
  #isStopped = false;
  #failure: Error | null = null;

  constructor(disk: Disk, options: PreallocatorOptions, files: readonly string[]) {
    this.#disk = disk;
    this.#options = options;
    this.#zeros = Buffer.alloc(Math.min(PIECE_BYTES, options.sizes.segmentBytes / 8));
    this.#spares = files.filter((file) => spareNumber(file) !== null);
    this.#spareNumber = Math.max(0, ...files.map((file) => spareNumber(file) ?? 0));
  }

  get failure(): Error | null {
    return this.#failure;
  }

  async begin(number: number, bytes: number): Promise<DiskFile> {
    this.#options.sizes.grow();
    if (this.#options.sizes.isShrunk) await this.#removeLarge();
    const prepared = await this.#openNext();
    await this.#disk.rename(prepared.path, segmentFile(number));
    prepared.path = segmentFile(number);
    const before = this.#current;
    this.#current = prepared;
    this.#next = null;
    this.#position = 0;
    this.#isCurrentStuck = false;
    await before?.file.close();
    if (!(await this.reserve(bytes))) throw this.#failure ?? new Error('the store is closed');
    return prepared.file;
  }

  get ready(): number {
    return this.#current?.ready ?? 0;
  }

  async reserve(end: number): Promise<boolean> {
    const current = this.#current;
    if (current === null) return false;
    if (!this.#options.preallocates) return true;
    while (current.ready < end) if (!(await this.#extend(current))) return false;
    return true;
  }

  advance(position: number): void {
    this.#position = position;
    if (!this.#options.preallocates) return;
    if (this.#isStopped || this.#running !== null || this.#ahead >= this.#goal) return;
    this.#running = this.#prepare().finally(() => {
      this.#running = null;
    });
  }

  /**
   * The rename is durable before the file is offered as a spare, so a crash can't leave new bytes under the old segment's name.
   */
  async recycle(number: number): Promise<void> {
    const isSpare =
      this.#spares.length < SPARES_MAX && (await this.#disk.size(segmentFile(number))) <= this.#reusableBytesMax;
    const spare = this.#newSpare();
    if (isSpare) await this.#disk.rename(segmentFile(number), spare);
    else await this.#disk.remove(segmentFile(number));
    if (isSpare) this.#spares.push(spare);
  }

  async removeSpares(): Promise<void> {
    this.#spares.length = 0;
    // List the directory, because a spare that failed to open is no longer in `#spares`.
    const paths = new Set((await this.#disk.list('')).filter((file) => spareNumber(file) !== null));
    await Promise.allSettled([this.#opening]);
    if (this.#next !== null) paths.add(await this.#closeNext(this.#next));
    for (const path of paths) await this.#disk.remove(path);
  }

  /** Closes the next file once no zeros are being written, and returns its path. */
  async #closeNext(next: PreparedFile): Promise<string> {
    this.#next = null;
    await Promise.allSettled([this.#growing]);
    await next.file.close();
    return next.path;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    // Their callers get the errors.
    await Promise.allSettled([this.#opening, this.#growing]);
    await this.#current?.file.close();
    await this.#next?.file.close();
    this.#current = null;
    this.#next = null;
  }

  /** Deletes the files that were prepared for larger segments. */
  async #removeLarge(): Promise<void> {
    const spares = this.#spares.splice(0);
    await Promise.allSettled([this.#opening, this.#growing]);
    const next = this.#next;
    if (next !== null && next.ready > this.#reusableBytesMax) await this.#disk.remove(await this.#closeNext(next));
    for (const spare of spares) {
      if ((await this.#disk.size(spare)) > this.#reusableBytesMax) await this.#disk.remove(spare);
      else this.#spares.push(spare);
    }
  }

  /** Files above this size aren't reused. They held a very large value, or are from a time when segments were larger. */
  get #reusableBytesMax(): number {
    return this.#options.sizes.segmentBytes + this.#zeros.length;
  }

  get #ahead(): number {
    return (this.#current?.ready ?? 0) - this.#position + (this.#next?.ready ?? 0);
  }

  get #goal(): number {
    return this.#options.sizes.aheadBytes;
  }

  async #prepare(): Promise<void> {
    while (!this.#isStopped && this.#ahead < this.#goal) {
      const isCurrentDone = this.#isCurrentStuck || (this.#current?.ready ?? 0) >= this.#options.sizes.segmentBytes;
      await this.#extend(isCurrentDone ? null : this.#current);
      await this.#options.pause(this.#failure === null ? BETWEEN_PIECES_MS : AFTER_FAILURE_MS);
    }
  }

  /** Appends one piece of zeros to `file`, or to the next file if that is null. Returns false if the write fails. */
  async #extend(file: PreparedFile | null): Promise<boolean> {
    try {
      const target = file ?? (await this.#openNext());
      if (file !== null || target.ready < this.#options.sizes.segmentBytes) await this.#grow(target);
      this.#failure = null;
      return true;
    } catch (error) {
      this.#failure = error as Error;
      this.#options.failed(error);
      if (file !== null && file === this.#current) this.#isCurrentStuck = true;
      return false;
    }
  }

  /**
   * Concurrent callers share one write. A second write of zeros to the same offset could overwrite a frame that is there by then.
   */
  #grow(target: PreparedFile): Promise<void> {
    this.#growing ??= this.#writeZeros(target).finally(() => {
      this.#growing = null;
    });
    return this.#growing;
  }

  async #writeZeros(target: PreparedFile): Promise<void> {
    if (this.#isStopped) throw new Error('the store is closed');
    if (target !== this.#current && target !== this.#next) return;
    const zeros = this.#zeros.subarray(0, this.#options.sizes.segmentBytes / 8);
    await target.file.write(zeros, target.ready);
    target.ready += zeros.length;
  }

  #openNext(): Promise<PreparedFile> {
    if (this.#next !== null) return Promise.resolve(this.#next);
    this.#opening ??= this.#openSpare().finally(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  async #openSpare(): Promise<PreparedFile> {
    const path = this.#spares.shift() ?? this.#newSpare();
    const file = await this.#disk.open(path, 'write');
    this.#next = { path, file, ready: await this.#disk.size(path) };
    return this.#next;
  }

  #newSpare(): string {
    return `spare-${++this.#spareNumber}`;
  }
}

function spareNumber(file: string): number | null {
  const [, digits] = /^spare-(\d{1,15})$/.exec(file) ?? [];
  return digits === undefined ? null : Number(digits);
}
