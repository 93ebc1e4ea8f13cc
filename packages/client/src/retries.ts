// Decides when a long-running loop, such as a watch, `follow`, `lead` or the wait for a lock, stops retrying. A single call has
// a timeout (call.ts), but a loop has to survive outages of any length and still tell the app about a wrong address or token.
//
// The rule is: wait out what can fix itself, and give up on what needs a person. There are two kinds of errors:
//
// - A transient error (`isTransient`): no node is reachable, there's no quorum, a proxy sends its error page, and so on.
// - A refusal (`isRefusal`): a node has rejected the request, for example because it doesn't know the token or the group.
//
//   error       when                                      `check` throws
//   transient   a node has answered this client before    never
//   transient   no node has ever answered                 after `firstMs` for an outage, otherwise immediately
//   refusal     as the loop's first result                immediately
//   refusal     later                                     once refusals have continued for REFUSAL_MS
//
// So mistakes in the configuration surface at startup, but a running loop survives one node that briefly rejects a valid
// token. Errors that no retry can fix, such as an abort or a trimmed log, are always thrown immediately.
//
// A loop calls `served` after each success, `failed` after each failed attempt, and `check` before it retries. If it has been
// failing for QUIET_MS, `warn` is called once, so that it doesn't wait silently.
//
// The loops share this rule so that they survive the same faults. Otherwise a proxy's brief 404 could end `lead` on all servers
// while their watches kept running. docs/client.md describes the rule for users.
import {
  type ErrorCode,
  isOutage,
  isPaxmeshError,
  isPermanent,
  isTransient,
  type PaxmeshError,
  reasonFor,
} from './errors.js';
import { clock, warn } from './platform.js';

/** How long a loop can fail without a warning. Shorter outages are normal, for example while a node restarts. */
const QUIET_MS = 10_000;
/** How long a refusal must last to be final, because nodes learn of tokens and groups at different times. */
const REFUSAL_MS = 60_000;
/**
 * Refusals that are less than this far apart form one series. The gap must cover an attempt on a hung node between two refusals,
 * which takes 15 seconds to time out.
 */
const REFUSAL_GAP_MS = 20_000;
/** These are normal results of a wait, so `failed` ignores them. */
const IGNORED_CODES: readonly ErrorCode[] = ['aborted', 'lock-held', 'cancelled'];

export interface RetryOptions {
  /** Returns whether a node has ever answered the client. */
  readonly hasAnswered: () => boolean;
  /** How long to retry an outage if no node has ever answered, in which case the address might be wrong. */
  readonly firstMs: number;
  /** Called when the loop has been failing for QUIET_MS, and not again until it has been served. */
  readonly warn: (reason: string) => void;
}

export class Retries {
  readonly #options: RetryOptions;
  readonly #startedAt = clock.now();
  /**
   * True once the loop has been served, or has retried a transient error of a cluster that has answered before. Until then, a
   * refusal is final, because the call itself is probably wrong.
   */
  #isEstablished = false;
  /** When the current run of failures began, or null if there was none since the last success. */
  #failingSince: number | null = null;
  #hasWarned = false;
  /** The latest refusal, and when its series began. */
  #refusal: { readonly error: PaxmeshError; readonly since: number; readonly lastAt: number } | null = null;

  constructor(options: RetryOptions) {
    this.#options = options;
  }

  /** Called when a node has served the loop. Forgets all earlier failures. */
  served(): void {
    this.#isEstablished = true;
    this.#failingSince = null;
    this.#hasWarned = false;
    this.#refusal = null;
  }

  /** Records a failed attempt, and warns if that is due. Also called for the attempts that a single call retries internally. */
  readonly failed = (error: unknown): void => {
    if (!isPaxmeshError(error) || IGNORED_CODES.includes(error.code)) return;
    const now = clock.now();
    // A timeout is only reported after `silentMs` without an answer, so the failure began that much earlier.
    this.#failingSince ??= now - Number(error.details['silentMs'] ?? 0);
    // A lock is also lost if this process was paused, so don't blame the cluster unless the next attempt fails too.
    if (error.code === 'lock-lost') return;
    if (isRefusal(error)) {
      const last = this.#refusal;
      const since = last !== null && now - last.lastAt < REFUSAL_GAP_MS ? last.since : now;
      this.#refusal = { error, since, lastAt: now };
    }
    if (this.#hasWarned || now - this.#failingSince < QUIET_MS || !this.#options.hasAnswered()) return;
    this.#hasWarned = true;
    this.#options.warn(reasonFor(error));
  };

  /** Throws if the loop must give up, and returns if it should retry. Called after `failed`, when a whole call has failed. */
  check(error: unknown): void {
    if (!isPaxmeshError(error) || isPaxmeshError(error, 'aborted', 'instance-trimmed', 'instance-lost')) throw error;
    const { hasAnswered, firstMs } = this.#options;
    if (isRefusal(error)) {
      if (!this.#isEstablished) throw error;
    } else if (hasAnswered()) this.#isEstablished = true;
    else if (!isOutage(error) || clock.now() - this.#startedAt >= firstMs) throw error;
    const refusal = this.#refusal;
    if (refusal !== null && refusal.lastAt - refusal.since >= REFUSAL_MS) throw refusal.error;
  }
}

/** Returns true if a node has rejected the request for a reason that usually needs a person, such as a wrong token. */
export function isRefusal(error: unknown): boolean {
  if (!isPaxmeshError(error) || isPaxmeshError(error, 'aborted', 'lock-lost')) return false;
  return !isTransient(error) || isPermanent(error);
}

/** `what` names the loop in its warning. With null, nothing is printed, because the app reports errors itself. */
export function retriesOf(client: { readonly hasAnswered: boolean }, what: string | null, firstMs = 0): Retries {
  const warnOfWait = (reason: string): void => {
    if (what !== null) warn(`${what} is waiting for the cluster: ${reason}`);
  };
  return new Retries({ hasAnswered: () => client.hasAnswered, firstMs, warn: warnOfWait });
}
