// The rule for all loops: which errors they wait for, for how long, and when they say so. docs/client.md describes it. With a
// rule for each loop, a proxy's brief 404 could end `lead` on all servers while watches survived it.
import {
  type ErrorCode,
  isOutage,
  isPassing,
  isPaxmeshError,
  isPermanent,
  type PaxmeshError,
  reasonFor,
} from './errors.js';
import { clock, warn } from './platform.js';

/** Shorter outages are normal, for example while a node restarts. */
const QUIET_MS = 10_000;
/** How long a refusal must last to be final, because nodes learn of tokens and groups at different times. */
const REFUSAL_MS = 60_000;
/** Refusals with less time between them count as one, even if other nodes are down. A silent node takes 15 seconds. */
const REFUSAL_GAP_MS = 20_000;
const NO_FAILURES: readonly ErrorCode[] = ['aborted', 'lock-held', 'cancelled'];

export interface RetryOptions {
  /** Returns whether a node has ever answered the client. */
  readonly hasAnswered: () => boolean;
  /** How long an outage can last until then, when the address may be wrong. */
  readonly firstMs: number;
  /** Called once if a wait takes long. */
  readonly say: (reason: string) => void;
}

export class Retries {
  readonly #options: RetryOptions;
  readonly #startedAt = clock.now();
  /** A refusal of the very first request is final, because the call itself is probably wrong. */
  #hasBegun = false;
  /** Null while the loop works. */
  #failingSince: number | null = null;
  #hasSaid = false;
  #refusal: { readonly error: PaxmeshError; readonly since: number; readonly lastAt: number } | null = null;

  constructor(options: RetryOptions) {
    this.#options = options;
  }

  /** Called when a node has served the loop. */
  served(): void {
    this.#hasBegun = true;
    this.#failingSince = null;
    this.#hasSaid = false;
    this.#refusal = null;
  }

  /** Called with the error of each attempt, even within a call. */
  readonly failed = (error: unknown): void => {
    if (!isPaxmeshError(error) || NO_FAILURES.includes(error.code)) return;
    const now = clock.now();
    // A silence is only noticed after a while.
    this.#failingSince ??= now - Number(error.details['silentMs'] ?? 0);
    // Only the next attempt shows whether the cluster was the reason, or a pause of this process.
    if (error.code === 'lock-lost') return;
    if (isRefusal(error)) {
      const last = this.#refusal;
      const since = last !== null && now - last.lastAt < REFUSAL_GAP_MS ? last.since : now;
      this.#refusal = { error, since, lastAt: now };
    }
    if (this.#hasSaid || now - this.#failingSince < QUIET_MS || !this.#options.hasAnswered()) return;
    this.#hasSaid = true;
    this.#options.say(reasonFor(error));
  };

  /** Called after `failed` if a whole call has failed. Throws the error that ends the loop, if there is one. */
  check(error: unknown): void {
    if (!isPaxmeshError(error) || isPaxmeshError(error, 'aborted', 'instance-trimmed', 'instance-lost')) throw error;
    const { hasAnswered, firstMs } = this.#options;
    if (isRefusal(error)) {
      if (!this.#hasBegun) throw error;
    } else if (hasAnswered()) this.#hasBegun = true;
    else if (!isOutage(error) || clock.now() - this.#startedAt >= firstMs) throw error;
    const refusal = this.#refusal;
    if (refusal !== null && refusal.lastAt - refusal.since >= REFUSAL_MS) throw refusal.error;
  }
}

/** Returns true for an answer of a node that only a person can change. */
export function isRefusal(error: unknown): boolean {
  if (!isPaxmeshError(error) || isPaxmeshError(error, 'aborted', 'lock-lost')) return false;
  return !isPassing(error) || isPermanent(error);
}

/** `what` names the loop in its line. Null: the app reports errors itself. */
export function retriesOf(client: { readonly hasAnswered: boolean }, what: string | null, firstMs = 0): Retries {
  const say = (reason: string): void => {
    if (what !== null) warn(`${what} is waiting for the cluster: ${reason}`);
  };
  return new Retries({ hasAnswered: () => client.hasAnswered, firstMs, say });
}
