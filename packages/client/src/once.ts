import { isPaxmeshError, isTransient } from './errors.js';
import { KeyValues } from './kv.js';
import { type Loop, lineOf, runLocked } from './lead.js';
import type { Lock } from './lock.js';
import { checkFunction, checkName, checkOptions } from './options.js';
import { warn } from './platform.js';
import type { CallOptions, Requests } from './requests.js';

export interface OnceOptions extends CallOptions {
  /** How long the cluster remembers the name. Default: 90 days. */
  readonly ttlMs?: number;
  /**
   * False (default): at most once, so if the process dies in the middle, `run` is not repeated. True: until it is done,
   * so if the process dies, or `run` throws or returns after its lock's signal has fired, another process runs it again, and
   * parts of it may happen twice.
   */
  readonly takeOver?: boolean;
}

const TTL_MS = 90 * 24 * 3600 * 1000;
/** If the lock is granted but the work keeps failing with outages, a warning is printed when the backoff reaches this pause. */
const REPORTED_PAUSE_MS = 16_000;
const OPTIONS = { ttlMs: true, takeOver: true, timeoutMs: true, signal: true } as const;

/**
 * Returns whether this call ran `run` to its end. The key `once/{name}` marks it as claimed, or with `takeOver`, as
 * done. `run` only gets a lock with `takeOver`, and should stop when the lock's signal fires.
 */
export async function once(
  requests: Requests,
  name: string,
  run: (term?: Lock) => unknown,
  options: OnceOptions = {},
): Promise<boolean> {
  checkName(name);
  checkFunction('run', run);
  checkOptions(options, OPTIONS);
  const { ttlMs = TTL_MS, takeOver = false, ...call } = options;
  const key = `once/${name}`;
  if (takeOver) {
    // Set when `run` has finished, so that this process doesn't repeat the work if only writing the key fails.
    let isDone = false;
    const runUntilDone = async (term: Lock): Promise<boolean> => {
      if ((await term.kv.entry(key, call)) !== null) return isDone;
      if (!isDone) {
        await run(term);
        // Work that was told to stop might be incomplete, so it must not be marked as done. The cluster wouldn't refuse the key,
        // because a closing client still holds the lock.
        term.signal.throwIfAborted();
        isDone = true;
      }
      await term.kv.put(key, { doneAt: new Date().toISOString() }, { ttlMs, ...call });
      return true;
    };
    const what = `once ${name}`;
    const failed: Loop['failed'] = ({ error, hasRun, pauseMs }) => {
      if (!hasRun || !isTransient(error)) throw error;
      if (pauseMs === REPORTED_PAUSE_MS) warn(`${what} keeps failing: ${lineOf(error)}`);
    };
    return (
      (await runLocked(
        requests,
        key,
        runUntilDone,
        { signal: call.signal },
        { what, outlastsRefusals: true, failed },
      )) ?? false
    );
  }
  try {
    const claim = { claimedAt: new Date().toISOString() };
    await new KeyValues(requests).put(key, claim, { ttlMs, ifAbsent: true, ...call });
  } catch (error) {
    if (isPaxmeshError(error, 'precondition-failed')) return false;
    throw error;
  }
  await run();
  return true;
}
