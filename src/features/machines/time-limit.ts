// Ends an app's function that doesn't return, or that would exhaust the heap.
//
// The timeout of `vm` is the only way to stop JavaScript. It has three catches:
//
// - V8 stops between any two instructions, without running `catch` or `finally`. So the function must only read what outlives it.
// - It counts elapsed time, so it also hits a quick function in a paused or starved process.
// - Each use starts a thread, which costs as much as dozens of small commands, so those share one limit.
//
// A function therefore gets several attempts. The first is short, because it's nearly always enough, and because it shows how fast
// the function allocates. The next is as long as the heap allows at that rate, up to LIMIT_MS. Only an attempt of that length which
// really got the CPU proves that the function is too slow.
import { url as debuggerUrl } from 'node:inspector';
import { getHeapStatistics, promiseHooks } from 'node:v8';
import { createContext, Script } from 'node:vm';
import type { Millis } from '../../core/ids.js';
import { WrongReturn } from '../../state/state-machine.js';
import { threadMs } from '../../state/thread-time.js';

export const LIMIT_MS: Millis = 1000;
const FIRST_MS_MAX: Millis = 100;
const FIRST_MS_MIN: Millis = 10;
/** About as fast as JavaScript can allocate. */
const BYTES_PER_MS_MAX = 4_000_000;
/** An attempt is at most this many times longer than the one that its rate was measured in. */
const GROWTH_MAX = 8;
/** A function that waits for a lock or a child process uses no CPU time, so even starved attempts count in the end. */
const STARVED_ATTEMPTS_MAX = 3;

/** Returns false if `run` was interrupted after `ms`. Simulations replace it, because it uses the real clock. */
export type Interrupter = (run: () => void, ms: Millis) => boolean;

const CALL = new Script('run()');
let sandbox: { run?: (() => void) | undefined } | undefined;

export const interrupter: Interrupter = (run, ms) => {
  // A breakpoint would use up any limit.
  if (debuggerUrl() !== undefined) {
    run();
    return true;
  }
  sandbox ??= createContext({});
  sandbox.run = run;
  try {
    CALL.runInContext(sandbox, { timeout: Math.ceil(ms), displayErrors: false });
    return true;
  } catch (error) {
    if (Object(error).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') return false;
    throw error;
  } finally {
    sandbox.run = undefined;
  }
};

/** What an interrupted attempt has shown. */
export interface Interruption {
  readonly ms: Millis;
  readonly cpuMs: Millis;
  readonly usedBefore: number;
  readonly usedAfter: number;
  readonly available: number;
}

/** The history of one command or query. */
export class Attempts {
  /** Why it gets no further attempt, or null. */
  excess: string | null = null;
  /** The limit for the next attempt, or undefined for the first. */
  nextMs: Millis | undefined;
  #starved = 0;
  /** The best figures so far, because each attempt begins with the garbage of the one before. */
  #usedBefore = Number.POSITIVE_INFINITY;
  #available = 0;

  interrupted({ ms, cpuMs, usedBefore, usedAfter, available }: Interruption): void {
    if (ms >= LIMIT_MS) {
      if (2 * cpuMs >= ms || ++this.#starved === STARVED_ATTEMPTS_MAX) this.excess = 'takes more than a second';
      return;
    }
    this.#usedBefore = Math.min(this.#usedBefore, usedBefore);
    this.#available = Math.max(this.#available, available);
    const untilHalfFullMs = (ms * this.#available) / 2 / Math.max(1, usedAfter - this.#usedBefore);
    const safeMs = Math.max(this.#available / BYTES_PER_MS_MAX, Math.min(GROWTH_MAX * ms, untilHalfFullMs));
    this.nextMs = Math.min(LIMIT_MS, safeMs);
    if (safeMs < Math.min(LIMIT_MS, 1.5 * ms)) this.excess = 'needs more memory than the process has';
  }
}

/** The promises that the running function has created. Null while none runs. */
let promises: Promise<unknown>[] | null = null;

export function isAppRunning(): boolean {
  return promises !== null;
}

/** Runs the app's code for at most `ms`, or else for the length of a first attempt. Returns null if it has ended in time. */
export function runLimited(interrupt: Interrupter, run: () => void, givenMs?: Millis): Interruption | null {
  const { used_heap_size: usedBefore, total_available_size: available } = getHeapStatistics();
  const ms = givenMs ?? Math.min(FIRST_MS_MAX, Math.max(FIRST_MS_MIN, available / BYTES_PER_MS_MAX));
  const startedMs = threadMs();
  const created: Promise<unknown>[] = [];
  promises = created;
  const stopHook = promiseHooks.onInit((promise) => created.push(promise));
  try {
    if (interrupt(run, ms)) return null;
    return { ms, cpuMs: threadMs() - startedMs, usedBefore, usedAfter: getHeapStatistics().used_heap_size, available };
  } finally {
    stopHook();
    promises = null;
    // `mustLeaveNoPromise` has failed their function. An unhandled rejection would end the process as well.
    for (const promise of created) promise.catch(() => undefined);
  }
}

/** Throws WrongReturn if a function under the running limit has created a promise, whose work no transaction could contain. */
export function mustLeaveNoPromise(what: string): void {
  if (promises === null || promises.length === 0) return;
  throw new WrongReturn(
    `${what} has started asynchronous work; await what it needs before you call the machine, and append an event for what must follow`,
  );
}
