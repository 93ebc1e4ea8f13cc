// Keeps a feed only a few seconds ahead of its reader. Otherwise the socket's buffers would hold minutes of frames for a slow reader, our
// pongs would wait behind them, and a library that sends its own pings, such as Python's `websockets`, would close the connection.
import { performance } from 'node:perf_hooks';
import { setTimeout } from 'node:timers';
import type { WebSocket } from 'ws';

/** Limits for the number of frames between two pings. At most two such batches are unread. */
const BATCH_MIN = 4;
const BATCH_MAX = 4096;
/** A batch has as many frames as the reader gets through in this time. */
const BATCH_MS = 2000;
/** Batches grow slowly, because a library's queue makes even a slow reader look fast at first. */
const GROWTH = 1.25;
/** A client that hasn't answered the first ping after this time isn't slowed down until it answers one. */
const FIRST_PONG_MS = 1000;

export class Pace {
  readonly #socket: WebSocket;
  #batch = BATCH_MIN;
  /** Numbers of frames: sent so far, sent before the last batch's ping, and confirmed by a pong. */
  #sent = 0;
  #pinged = 0;
  #read = -1;
  #pingedAt = performance.now();
  #isMute = false;
  #resume: (() => void) | null = null;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    socket.on('pong', (data) => {
      if (!/^\d+$/.test(String(data))) return;
      this.#isMute = false;
      this.#read = Number(String(data));
      if (this.#read >= this.#pinged) this.#resume?.();
    });
    socket.once('close', () => this.#resume?.());
    this.ping();
    setTimeout(() => {
      this.#isMute = this.#read < 0;
      if (this.#isMute) this.#resume?.();
    }, FIRST_PONG_MS).unref();
  }

  /** Each ping carries the number of frames before it, which the pong repeats (RFC 6455, section 5.5.3). */
  ping(): void {
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.ping(String(this.#sent));
  }

  /** Must be called after each frame. Returns a promise if the next frame must wait for the reader. */
  afterFrame(): Promise<void> | undefined {
    if (++this.#sent - this.#pinged < this.#batch) return undefined;
    if (this.#read >= this.#pinged || this.#isMute) return void this.#nextBatch();
    return new Promise((resolve) => {
      this.#resume = () => {
        this.#resume = null;
        this.#nextBatch();
        resolve();
      };
    });
  }

  #nextBatch(): void {
    const now = performance.now();
    const batch = this.#batch * Math.min(GROWTH, BATCH_MS / (now - this.#pingedAt));
    this.#batch = Math.min(Math.max(batch, BATCH_MIN), BATCH_MAX);
    this.#pinged = this.#sent;
    this.#pingedAt = now;
    this.ping();
  }
}
