/// <reference lib="esnext.disposable" preserve="true" />
import { either, onAbort } from './abort.js';
import { isForeign, isOutage, isPaxmeshError } from './errors.js';
import { randomText } from './idempotency-keys.js';
import { Lease, whileHeld } from './lease.js';
import type { Request } from './nodes.js';
import { Operations } from './operations.js';
import { checkName, checkNumber, checkOptions, encodeName } from './options.js';
import { processName } from './platform.js';
import type { Requests } from './requests.js';
import { isRefusal, type Retries, retriesOf } from './retries.js';
import { Deadline, pause } from './time.js';

export interface LockOptions {
  /**
   * How long the lock lasts if this process dies; at least 1000. Default: 10000. It is renewed until you release it.
   */
  readonly ttlMs?: number;
  /** How long to wait for a held lock. Default: 0, which throws lock-held immediately. */
  readonly waitMs?: number;
  /** Owner of the lock, for display. Default: the machine and the process, such as `web-1:4711`. */
  readonly owner?: string | undefined;
  /** Ends the wait for the lock. Once you hold the lock, this fires `lock.signal`, but does not release it. */
  readonly signal?: AbortSignal | undefined;
}

export const TTL_MS = 10_000;
const TTL_MS_MIN = 1000;
const OPTIONS = { ttlMs: true, waitMs: true, owner: true, signal: true } as const;
/** Longest wait of one request. It is limited to detect nodes that have stopped answering. */
const REQUEST_MS_MAX = 15_000;
const RETRY_MS = 1000;

/** The cluster rejects writes made through a lock (`lock.kv`, `lock.propose`, …) once the lock has ended. */
export class Lock extends Operations implements AsyncDisposable {
  readonly name: string;
  /**
   * Higher for every new holder in the group. Pass it to the resource that the lock protects, so that it can reject
   * late writes.
   */
  readonly fence: number;
  readonly #lease: Lease;

  constructor(requests: Requests, lease: Lease) {
    super(whileHeld(requests, lease, `${encodeName(lease.name)}=${lease.fence}`));
    this.name = lease.name;
    this.fence = lease.fence;
    this.#lease = lease;
  }

  /** Reads the clock, so it is right even if the event loop was blocked and timers are late. */
  get isHeld(): boolean {
    return this.#lease.isHeld;
  }

  /**
   * Fires when the lock is released or lost, a tenth of `ttlMs` before another owner can acquire it. If this process was frozen or
   * blocked at that time, it fires as soon as the process runs again.
   */
  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  /** Resolves when the lock is released, or within five seconds if the cluster is unavailable. The lock then stays held until it expires. */
  release(): Promise<void> {
    return this.#lease.release();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }
}

interface LockKind {
  /** The size of a semaphore, whose locks are `name/0`, `name/1` and so on. */
  readonly slots?: number;
  /** Only for `lead` and `once`, whose retries continue from one lock to the next. */
  readonly leader?: { readonly retries: Retries; readonly outlastsRefusals: boolean };
}

/** Throws lock-held if no lock is free within `waitMs`. Until then, it also waits for the end of an outage. */
export async function acquireLock(
  requests: Requests,
  name: string,
  options: LockOptions = {},
  kind: LockKind = {},
): Promise<Lock> {
  checkName(name);
  checkOptions(options, OPTIONS);
  const { signal, forget } = either(options.signal, requests.closing);
  try {
    const lock = await waitForLock(requests, name, { ...options, signal }, kind);
    onAbort(lock.signal, forget);
    return lock;
  } catch (error) {
    forget();
    throw error;
  }
}

async function waitForLock(
  requests: Requests,
  name: string,
  options: LockOptions,
  { slots, leader }: LockKind,
): Promise<Lock> {
  const { ttlMs = TTL_MS, waitMs = 0, owner = processName(), signal } = options;
  checkTtl(ttlMs);
  checkNumber('waitMs', waitMs, 0);
  const terms = { holding: { name, owner }, ttlMs, signal };
  const deadline = new Deadline(waitMs);
  const retries = leader?.retries ?? retriesOf(requests.nodes, `lock ${name}`);
  const failed = waitMs === 0 ? undefined : retries.failed;
  // This id keeps the caller's place in the lock's queue from one request to the next.
  const waiter = randomText();
  // A leader first asks without waiting, because the answer proves that its address and its token are right.
  for (let requestMs = leader === undefined ? REQUEST_MS_MAX : 0; ; ) {
    const waiting = waitingRequest(name, { owner, ttlMs, slots, waiter }, Math.min(deadline.leftMs, requestMs));
    try {
      const lease = await Lease.acquire(requests, terms, { waiting, slots, failed });
      retries.served();
      return new Lock(requests, lease);
    } catch (error) {
      if (deadline.leftMs === 0) throw error;
      if (isPaxmeshError(error, 'lock-held', 'lock-lost', 'cancelled')) {
        retries.served();
        requestMs = REQUEST_MS_MAX;
        continue;
      }
      if (isRefusal(error) && leader?.outlastsRefusals === false) throw error;
      // A proxy's 502 shows that the address is right, although no node has answered yet.
      if (leader === undefined || !(isForeign(error) && isOutage(error))) retries.check(error);
      await pause(Math.min(RETRY_MS, deadline.leftMs), signal);
    }
  }
}

/** Throws invalid-request. */
export function checkTtl(ttlMs: number): void {
  checkNumber('ttlMs', ttlMs, TTL_MS_MIN);
}

/** Returns the request that waits in line for a lock, or undefined if the caller does not want to wait. */
function waitingRequest(name: string, order: object, waitMs: number): Request | undefined {
  if (waitMs === 0) return undefined;
  return {
    method: 'PUT',
    path: '/locks',
    query: { name, waitMs: Math.ceil(waitMs) },
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(order),
    waitMs,
  };
}
