// Renews a lock and detects its end. It is valid for nine tenths of its lifetime after the last successful
// request was sent, so it ends in this process before it can end in the cluster.
import { either, onAbort } from './abort.js';
import { isPaxmeshError, isTransient, PaxmeshError, type PaxmeshErrorOptions } from './errors.js';
import type { Request } from './nodes.js';
import { clock } from './platform.js';
import type { Command, Requests } from './requests.js';
import { pause, Stopwatch } from './time.js';

/** Fields that identify a lock in commands. */
export interface Name {
  readonly name: string;
  readonly owner: string;
}

export interface Granted {
  readonly fence: number;
  /** Only for a semaphore: the lock that was acquired. */
  readonly name?: string;
}

interface LockTerms {
  /** The request that waits for a held lock. */
  readonly waiting: Request | undefined;
  readonly slots: number | undefined;
  readonly failed: Command['failed'];
}

export interface LeaseTerms {
  readonly holding: Name;
  readonly ttlMs: number;
  /** Also fires the lease's signal. The lease itself is held until it is released. */
  readonly signal?: AbortSignal | undefined;
}

const VALID_SHARE = 0.9;
/** If the response took more than this share of the lifetime, the request has probably waited for the lock. */
const PROMPT_SHARE = 0.1;
/** Number of renewals per lifetime. */
const RENEWALS = 3;
/** Maximum number of attempts per lifetime if each of them fails immediately. */
const RETRIES = 30;
const RELEASE_MS = 5000;
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Leases that this process has or has requested. Only `createTestNode` uses this, to move their time. */
export const leases = new Set<Pick<Lease, 'gid' | 'skip'>>();

/** A lock, as its holder sees it. */
export class Lease {
  readonly fence: number;
  readonly #requests: Requests;
  /** History that the fence belongs to. */
  readonly #gid: string | null;
  readonly #terms: LeaseTerms;
  readonly #ended = new AbortController();
  readonly #notified = new AbortController();
  #since: Stopwatch;
  #endTimer: ReturnType<typeof setTimeout> | undefined;
  /** The error of the last renewal. */
  #failure: unknown;
  readonly #forget: () => void;

  /** `since` was started before the successful request was sent. */
  constructor(requests: Requests, terms: LeaseTerms, { fence }: Granted, since: Stopwatch) {
    this.fence = fence;
    this.#requests = requests;
    this.#gid = requests.nodes.gid;
    this.#terms = terms;
    this.#since = since;
    this.#forget = onAbort(terms.signal, () => this.#notified.abort(terms.signal?.reason));
  }

  static async acquire(requests: Requests, terms: LeaseTerms, lock: Partial<LockTerms> = {}): Promise<Lease> {
    const { waiting, slots, failed } = lock;
    // The lifetime starts with the first request, because that one may have acquired the lock.
    const since = new Stopwatch();
    const { holding, ttlMs, signal } = terms;
    const value = { op: 'acquire', ...holding, ttlMs, slots };
    const undo = (late: Granted) => releaseLease(requests, grantedOf(holding, late), late.fence, requests.nodes.gid);
    const command = { machine: 'lock', value, undo, waiting, failed };
    const requested = { gid: requests.nodes.gid, skip: (ms: number) => since.skip(ms) };
    leases.add(requested);
    try {
      const { result } = await requests.command<Granted>(command, { signal });
      const lease = new Lease(requests, { ...terms, holding: grantedOf(holding, result) }, result, since);
      if (since.elapsedMs >= ttlMs * PROMPT_SHARE) {
        // The lock may have been granted a while ago, so it must be renewed to find out how long it is valid.
        try {
          await lease.#renew();
        } catch (error) {
          await lease.release();
          throw error;
        }
      }
      void lease.#keepRenewing();
      return lease;
    } finally {
      leases.delete(requested);
    }
  }

  /** Name of the lock. */
  get name(): string {
    return this.#terms.holding.name;
  }

  get gid(): string | null {
    return this.#gid;
  }

  get isHeld(): boolean {
    if (this.#ended.signal.aborted) return false;
    if (this.#leftMs > 0) return true;
    this.#end('was not renewed in time', this.#failure);
    return false;
  }

  get signal(): AbortSignal {
    // Ends the lease if its time is over, even if the timer is late.
    void this.isHeld;
    return this.#notified.signal;
  }

  /** Throws lock-lost if it has ended. */
  check(): void {
    if (!this.isHeld) throw lost(this.#terms.holding, 'has ended');
  }

  /** Lets `ms` pass as if this process had been paused. */
  skip(ms: number): void {
    this.#since.skip(ms);
    if (this.isHeld) this.#scheduleEnd();
  }

  /** Renews it until it ends or the client is closed. */
  async #keepRenewing(): Promise<void> {
    leases.add(this);
    this.#scheduleEnd();
    const { closing } = this.#requests;
    const over = either(this.#ended.signal, closing);
    while (this.isHeld && !closing.aborted) {
      try {
        await pause(Math.min(this.#renewInMs, TIMER_MS_MAX), over.signal);
        if (this.isHeld) await this.#renew();
      } catch (error) {
        // Other errors may be temporary, so the renewal is retried while there is time.
        if (isPaxmeshError(error, 'lock-lost')) this.#end('has ended in the cluster', error);
        this.#failure = error;
      }
    }
    over.forget();
    leases.delete(this);
    // A closed client must not keep the process alive. Leases that were not released then expire.
    clock.clearTimeout(this.#endTimer);
  }

  /** Time until the next renewal, or until the retry of a failed one. */
  get #renewInMs(): number {
    const { ttlMs } = this.#terms;
    return this.#failure === undefined ? Math.max(0, ttlMs / RENEWALS - this.#since.elapsedMs) : ttlMs / RETRIES;
  }

  /** Throws lock-lost if the cluster no longer has this lease. */
  async #renew(): Promise<void> {
    const since = new Stopwatch();
    const { holding, ttlMs } = this.#terms;
    const { fence } = this;
    // In a new history, another client may hold it with the same fence.
    const isPresent = this.#gid === this.#requests.nodes.gid;
    const isHeld = isPresent && (await this.#requests.renewals.renew({ name: holding.name, fence, ttlMs }));
    if (!isHeld) throw lost(holding, 'has ended');
    this.#since = since;
    this.#failure = undefined;
    this.#scheduleEnd();
  }

  /** Releases the lease. If no node answers within RELEASE_MS, this resolves anyway, and the lease stays held until it expires. */
  release(): Promise<void> {
    this.#end('was released');
    return releaseLease(this.#requests, this.#terms.holding, this.fence, this.#gid);
  }

  get #leftMs(): number {
    return this.#terms.ttlMs * VALID_SHARE - this.#since.elapsedMs;
  }

  #scheduleEnd(): void {
    clock.clearTimeout(this.#endTimer);
    if (this.#ended.signal.aborted) return;
    const leftMs = Math.max(0, Math.min(this.#leftMs, TIMER_MS_MAX));
    this.#endTimer = clock.setTimeout(() => this.isHeld && this.#scheduleEnd(), leftMs);
  }

  #end(what: string, cause?: unknown): void {
    clock.clearTimeout(this.#endTimer);
    this.#forget();
    this.#ended.abort();
    const details = this.#leftMs > 0 ? {} : { silentMs: Math.round(this.#since.elapsedMs) };
    this.#notified.abort(lost(this.#terms.holding, what, { cause, details }));
  }
}

async function releaseLease(requests: Requests, holding: Name, fence: number, gid: string | null): Promise<void> {
  const value = { op: 'release', ...holding, fence };
  try {
    await requests.command({ machine: 'lock', value, gid, queue: 'releases' }, { timeoutMs: RELEASE_MS });
  } catch (error) {
    // It has already ended, another owner holds it, or no node answers.
    if (!isTransient(error) && !isPaxmeshError(error, 'key-not-found', 'lock-held', 'precondition-failed')) throw error;
  }
}

/** Returns the lock that was granted, which is one of several for a semaphore. */
function grantedOf(holding: Name, { name }: Granted): Name {
  return name === undefined ? holding : { ...holding, name };
}

/** `what`: how it has ended. */
function lost({ name }: Name, what: string, options: PaxmeshErrorOptions = {}): PaxmeshError {
  return new PaxmeshError('lock-lost', `the lock ${name} ${what}`, options);
}

/** Sends commands only while a lock is held. With `ifLock`, the cluster also rejects those that arrive too late. */
export function whileHeld(requests: Requests, lease: Lease, ifLock: string): Requests {
  return {
    renewals: requests.renewals,
    closing: requests.closing,
    drain: requests.drain,
    nodes: requests.nodes,
    command: async (command, options) => {
      lease.check();
      // A request has only one gid. If the lease's or the command's is outdated, send that one, so that the cluster refuses the write.
      const gid = lease.gid === requests.nodes.gid ? (command.gid ?? lease.gid) : lease.gid;
      return requests.command({ ...command, gid, ifLock }, options);
    },
    read: (line, options) => requests.read(line, options),
    send: (request, options) => requests.send(request, options),
  };
}
