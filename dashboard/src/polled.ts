// Keeps what the page has read up to date, and knows when it isn't. All data on the page comes through `Polled`, so a component can
// always ask `isCurrent` before it claims anything, such as "all is well" or "there are none".
import { PaxmeshError } from '@paxmesh/client';
import { batch, computed, effect, signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import { messageOf } from './task.js';

/** A node needs one second to find out that others are frozen, so a read only counts as late well after that. */
const LATE_MS = 2500;
const RETRY_MS = 500;
const RETRY_MS_MAX = 2000;

/** False while the page is in the background. Polling pauses then. */
const isVisible = signal(!document.hidden);
document.addEventListener('visibilitychange', () => {
  isVisible.value = !document.hidden;
});

export const pause = (ms: number): Promise<void> => new Promise((done) => setTimeout(done, ms));

/**
 * Runs `work` while the page is visible. When a signal that it has read changes, it is aborted and runs again. It also runs again
 * after an error. Without that, one error would end the updates of the page.
 */
export function whileVisible(work: (signal: AbortSignal) => Promise<void>): () => void {
  const failures = signal(0);
  return effect(() => {
    void failures.value;
    if (!isVisible.value) return;
    const ending = new AbortController();
    work(ending.signal).catch(async (error: unknown) => {
      if (ending.signal.aborted) return;
      if (!(error instanceof PaxmeshError)) reportError(error);
      await pause(RETRY_MS);
      if (!ending.signal.aborted) failures.value += 1;
    });
    return () => ending.abort();
  });
}

/** Returns one value, or a series of them. The signals that it reads before its first await are its question. */
type Read<Value> = (signal: AbortSignal) => Promise<Value> | AsyncIterable<Value>;

export class Polled<Value> {
  /** The last value that was read, or null before the first one. */
  readonly value = signal<Value | null>(null);
  /** When it was read. */
  readonly readAt = signal<Date | null>(null);
  /** False after a failure, while an answer is late, and while `value` is from another question or from before a pause. */
  readonly isCurrent = signal(false);
  /** What the last attempt has thrown, or null. */
  readonly error = signal<unknown>(null);
  readonly failure = computed(() => (this.error.value === null ? null : messageOf(this.error.value)));
  readonly #refreshes = signal(0);

  /** Reads repeatedly, and immediately when the question changes. Answers to an earlier question are dropped. */
  start(everyMs: number, read: Read<Value>): () => void {
    return whileVisible(async (signal) => {
      void this.#refreshes.value;
      signal.addEventListener('abort', () => (this.isCurrent.value = false));
      while (!signal.aborted) {
        await this.#attempt(read, signal);
        await pause(this.error.peek() === null ? everyMs : Math.min(everyMs, RETRY_MS_MAX));
      }
    });
  }

  /** Reads again now. After a write, pass what was written, because a read that's in flight would bring back the old value. */
  refresh(written: Value | null = this.value.peek()): void {
    batch(() => {
      this.value.value = written;
      this.#refreshes.value += 1;
    });
  }

  async #attempt(read: Read<Value>, signal: AbortSignal): Promise<void> {
    const late = setTimeout(() => {
      if (!signal.aborted) this.isCurrent.value = false;
    }, LATE_MS);
    try {
      const result = read(signal);
      for await (const value of result instanceof Promise ? [result] : result) {
        if (signal.aborted) return;
        clearTimeout(late);
        batch(() => {
          this.value.value = value;
          this.readAt.value = new Date();
          this.isCurrent.value = true;
          this.error.value = null;
        });
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof PaxmeshError)) reportError(error);
      batch(() => {
        this.isCurrent.value = false;
        this.error.value = error;
      });
    } finally {
      clearTimeout(late);
    }
  }
}

/** Polls while a component is shown. */
export function usePolled<Value>(everyMs: number, read: Read<Value>): Polled<Value> {
  const [polled] = useState(() => new Polled<Value>());
  useEffect(() => polled.start(everyMs, read), []);
  return polled;
}
