// Renews locks. Locks that are due in the same turn of the event loop share a command, so that a process can hold
// thousands.
import { clock } from './platform.js';

interface HeldLock {
  readonly name: string;
  readonly fence: number;
  readonly ttlMs: number;
}

/** Returns the fences of the locks that are no longer held. */
type Send = (locks: readonly HeldLock[], timeoutMs: number) => Promise<readonly number[]>;

interface Renewal {
  readonly lock: HeldLock;
  readonly resolve: (isHeld: boolean) => void;
  readonly reject: (error: unknown) => void;
}

/** Maximum number of locks per command. */
const LOCKS_MAX = 1000;

export class Renewals {
  readonly #send: Send;
  #due: Renewal[] = [];

  constructor(send: Send) {
    this.#send = send;
  }

  /** Returns whether the lock is still held. */
  renew(lock: HeldLock): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#due.push({ lock, resolve, reject });
      if (this.#due.length === 1) clock.setTimeout(() => this.#sendAll());
    });
  }

  #sendAll(): void {
    const due = this.#due;
    this.#due = [];
    for (let start = 0; start < due.length; start += LOCKS_MAX) void this.#renew(due.slice(start, start + LOCKS_MAX));
  }

  async #renew(renewals: readonly Renewal[]): Promise<void> {
    const locks = renewals.map(({ lock }) => lock);
    try {
      const lost = new Set(await this.#send(locks, Math.min(...locks.map(({ ttlMs }) => ttlMs))));
      for (const { lock, resolve } of renewals) resolve(!lost.has(lock.fence));
    } catch (error) {
      for (const { reject } of renewals) reject(error);
    }
  }
}
