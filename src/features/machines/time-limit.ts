// Ends an app's function that doesn't return, or that would exhaust the heap.
//
// The timeout of `vm` is the only way to stop JavaScript. It has three catches:
//
// - V8 stops between any two instructions, without running `catch` or `finally`. So the function must only read what outlives it.
// - It counts elapsed time, so it also hits a quick function in a paused or starved process.
// - Each use starts a thread, which costs as much as dozens of small commands, so those share one limit.
//
// A function therefore gets several attempts. The first is short, because that's nearly always enough. Each further one is as
// long as the heap allows at the rate at which the function allocates, up to LIMIT_MS. Only an attempt of that length which
// really got the CPU proves that the function is too slow.
import { url as debuggerUrl } from 'node:inspector';
import { GCProfiler, getHeapStatistics, promiseHooks } from 'node:v8';
import { createContext, Script } from 'node:vm';
import type { Millis } from '../../core/ids.js';
import { WrongReturn } from '../../state/state-machine.js';
import { threadMs } from '../../state/thread-time.js';

export const LIMIT_MS: Millis = 1000;
const FIRST_MS_MAX: Millis = 100;
const FIRST_MS_MIN: Millis = 10;
/** About as fast as JavaScript can allocate. */
const BYTES_PER_MS_MAX = 4_000_000;
/** A measured rate can be too low, so it only justifies this much longer an attempt, which may fill this share of the heap. */
const GROWTH_MAX = 3;
const HEAP_SHARE = 1 / 3;
/** A function that waits for a lock or a child process uses no CPU time, so even starved attempts count in the end. */
const STARVED_ATTEMPTS_MAX = 3;
const STARVED_SHARE = 1 / 4;
const LOWEST_MS: Millis = 10_000;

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
  /** How much the function has added to the heap. Null for a first attempt, which doesn't measure that. */
  readonly grownBytes: number | null;
  /** How much of the heap was free or garbage before. */
  readonly freeBytes: number;
}

/** The history of one command or query. */
export class Attempts {
  /** Why it gets no further attempt, or null. */
  excess: string | null = null;
  /** The limit for the next attempt, or undefined for the first. */
  nextMs: Millis | undefined;
  #starved = 0;

  interrupted({ ms, cpuMs, grownBytes, freeBytes }: Interruption): void {
    const certainMs = freeBytes / BYTES_PER_MS_MAX;
    // The next attempt might get the whole CPU, so the rate is by CPU time.
    const likelyMs = grownBytes === null ? 0 : (Math.max(1, cpuMs) * freeBytes * HEAP_SHARE) / Math.max(1, grownBytes);
    this.nextMs = Math.max(ms, Math.min(LIMIT_MS, Math.max(certainMs, Math.min(GROWTH_MAX * ms, likelyMs))));
    if (grownBytes === null || (ms < LIMIT_MS && this.nextMs >= Math.min(LIMIT_MS, 1.5 * ms))) return;
    if (cpuMs < STARVED_SHARE * ms && ++this.#starved < STARVED_ATTEMPTS_MAX) return;
    this.excess = ms < LIMIT_MS ? 'needs more memory than the process has' : 'takes more than a second';
  }
}

/**
 * The lowest use of the heap before a call, in this period and the one before. It stands for the live objects. The use right before
 * an attempt can be mostly garbage, which the function can have, too.
 */
const lowest = { now: Number.POSITIVE_INFINITY, before: Number.POSITIVE_INFINITY, until: 0 };

function liveBytes(used: number): number {
  if (performance.now() > lowest.until)
    Object.assign(lowest, { now: used, before: lowest.now, until: performance.now() + LOWEST_MS });
  lowest.now = Math.min(lowest.now, used);
  return Math.min(lowest.now, lowest.before);
}

/** Returns what full collections have freed. That's mostly the garbage of earlier attempts, which would hide this one's growth. */
function freedInFull(profiler: GCProfiler): number {
  const full = profiler.stop().statistics.filter(({ gcType }) => gcType === 'MarkSweepCompact');
  return full.reduce(
    (sum, { beforeGC, afterGC }) => sum + beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize,
    0,
  );
}

/** The promises that the running function has created. Null while none runs. */
let promises: Promise<unknown>[] | null = null;

export function isAppRunning(): boolean {
  return promises !== null;
}

/** Runs the app's code for at most `ms`, or else for the length of a first attempt. Returns null if it has ended in time. */
export function runLimited(interrupt: Interrupter, run: () => void, givenMs?: Millis): Interruption | null {
  const { used_heap_size: used, total_available_size: available } = getHeapStatistics();
  const live = liveBytes(used);
  const ms = givenMs ?? Math.min(FIRST_MS_MAX, Math.max(FIRST_MS_MIN, available / BYTES_PER_MS_MAX));
  const profiler = givenMs === undefined ? null : new GCProfiler();
  profiler?.start();
  const startedMs = threadMs();
  const created: Promise<unknown>[] = [];
  promises = created;
  const stopHook = promiseHooks.onInit((promise) => created.push(promise));
  try {
    if (interrupt(run, ms)) return null;
    const grownBytes = profiler && getHeapStatistics().used_heap_size - used + freedInFull(profiler);
    return { ms, cpuMs: threadMs() - startedMs, grownBytes, freeBytes: available + used - live };
  } finally {
    stopHook();
    profiler?.stop();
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
