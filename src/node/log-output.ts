// Writes a node's log. A full disk, or a pipe that isn't being read, must not block or crash the node, so in those cases lines are
// dropped and counted. Pino's own destination throws on disk errors, and blocks on exit until the disk has space.
import { write, writeSync } from 'node:fs';

const WAITING_CHARACTERS_MAX = 1024 * 1024;
const RETRY_MS = 200;

export class LogOutput {
  /** Number of lines that were dropped since the start. */
  dropped = 0;
  readonly #fd: number;
  readonly #resumed: (dropped: number) => void;
  /** Lines behind `#piece`. */
  #waiting = '';
  #piece = Buffer.alloc(0);
  #isWriting = false;
  #retry: NodeJS.Timeout | undefined;
  #reported = 0;

  /**
   * `out`: Node.js makes a pipe non-blocking when it opens this stream. A blocked write would hold up the exit. `resumed` is called with
   * the number of dropped lines when lines are written again.
   */
  constructor({ fd }: { readonly fd: number }, resumed: (dropped: number) => void) {
    this.#fd = fd;
    this.#resumed = resumed;
  }

  write(line: string): void {
    if (this.#waiting.length + line.length <= WAITING_CHARACTERS_MAX) this.#waiting += line;
    else this.dropped++;
    if (!this.#isWriting && this.#retry === undefined) this.#write();
  }

  /** Writes what it can before the process ends. */
  end(): void {
    let rest = Buffer.concat([...(this.#isWriting ? [] : [this.#piece]), Buffer.from(this.#waiting)]);
    try {
      while (rest.length > 0) rest = rest.subarray(writeSync(this.#fd, rest));
    } catch {
      // There is still no space, and nowhere else to report that.
    }
  }

  #write(): void {
    if (this.#piece.length === 0) {
      this.#piece = Buffer.from(this.#waiting);
      this.#waiting = '';
    }
    if (this.#piece.length === 0) return;
    this.#isWriting = true;
    write(this.#fd, this.#piece, (error, written) => {
      this.#isWriting = false;
      if (error === null) this.#written(written);
      else this.#retry = setTimeout(() => this.#tryAgain(), RETRY_MS).unref();
    });
  }

  #written(bytes: number): void {
    this.#piece = this.#piece.subarray(bytes);
    const dropped = this.dropped - this.#reported;
    if (this.#piece.length === 0 && dropped > 0) {
      this.#reported = this.dropped;
      this.#resumed(dropped);
    }
    if (!this.#isWriting) this.#write();
  }

  #tryAgain(): void {
    this.#retry = undefined;
    this.#write();
  }
}
