import { acquireLock, type Lock, type LockOptions } from './lock.js';
import { checkFunction, checkName, checkNumber, checkOptions } from './options.js';
import type { Requests } from './requests.js';

const SLOTS_MAX = 1000;

/** Lets at most `slots` callers run at a time, across all processes. Each slot is a lock: `name/0`, `name/1`, … */
export class Semaphore {
  readonly #requests: Requests;
  readonly #name: string;
  readonly #slots: number;

  constructor(requests: Requests, name: string, slots: number) {
    checkName(name);
    checkNumber('slots', slots, 1, SLOTS_MAX);
    this.#requests = requests;
    this.#name = name;
    this.#slots = slots;
  }

  /** Waits for a slot, runs `run` in it, and returns its result. `slot.signal` fires if the slot is lost. */
  async run<Result>(
    run: (slot: Lock) => Result | Promise<Result>,
    options: Omit<LockOptions, 'waitMs'> = {},
  ): Promise<Result> {
    checkFunction('run', run);
    checkOptions(options, { ttlMs: true, owner: true, signal: true });
    const slot = await this.acquire({ ...options, waitMs: Number.POSITIVE_INFINITY });
    try {
      return await run(slot);
    } finally {
      // A failed release must not hide the result or error of `run`. The slot then expires after its TTL.
      await slot.release().catch(() => undefined);
    }
  }

  /** Throws lock-held if no slot is free within `waitMs`. */
  acquire(options?: LockOptions): Promise<Lock> {
    return acquireLock(this.#requests, this.#name, options, { slots: this.#slots });
  }
}
