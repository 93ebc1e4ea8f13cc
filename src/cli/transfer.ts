// Shows the progress of backups and restores.
import { describeRange } from '../engine/ranges.js';
import type { BackupHole } from '../state/snapshot/backup-format.js';

const PROGRESS_MS = 200;
const MEGABYTE = 1024 * 1024;

export async function* counted(stream: AsyncIterable<Uint8Array>, progress: Progress): AsyncGenerator<Uint8Array> {
  for await (const piece of stream) {
    progress.add(piece.length);
    yield piece;
  }
}

/** Shows the number of bytes on standard error, if that is a terminal. */
export class Progress {
  bytes = 0;
  readonly #isTerminal = process.stderr.isTTY;
  #shownAt = Number.NEGATIVE_INFINITY;

  add(bytes: number): void {
    this.bytes += bytes;
    const now = performance.now();
    if (!this.#isTerminal || now - this.#shownAt < PROGRESS_MS) return;
    this.#shownAt = now;
    process.stderr.write(`\r${sizeOf(this.bytes)} `);
  }

  /** Ends the line of the progress. */
  end(): void {
    if (this.#isTerminal && this.bytes > 0) process.stderr.write(`\r${sizeOf(this.bytes)}\n`);
  }
}

export function sizeOf(bytes: number): string {
  return bytes < MEGABYTE ? `${bytes} bytes` : `${(bytes / MEGABYTE).toFixed(1)} MB`;
}

export function holeLine({ group, first, next }: BackupHole): string {
  return `group ${group}  HOLE: no member could read ${describeRange({ first, end: next })}`;
}
