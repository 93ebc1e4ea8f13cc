import { type Outcome, PaxmeshError } from './errors.js';

/** All calls with the same signal share one listener, because platforms warn about a signal with many. */
const callbacks = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `callback` when the signal fires, or now if it has fired. Returns a function that removes the callback. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return () => undefined;
  if (signal.aborted) callback();
  const all = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, all);
    signal.addEventListener('abort', () => {
      for (const each of all) each();
    });
  }
  all.add(callback);
  return () => void all.delete(callback);
}

const nothing = (): void => undefined;

/** Returns a signal that fires when any of these does. */
export function either(signal: AbortSignal | undefined, other: AbortSignal): AbortSignal {
  if (signal === undefined) return other;
  // Node.js 20 garbage-collects a signal of AbortSignal.timeout that has no listener, and then it never fires.
  onAbort(signal, nothing);
  return AbortSignal.any([signal, other]);
}

export function aborted(signal: AbortSignal | undefined, outcome: Outcome = 'none'): PaxmeshError {
  return new PaxmeshError('aborted', 'the call was aborted by its signal', { outcome, cause: signal?.reason });
}

interface Closable {
  close(): Promise<void>;
}

let unused: FinalizationRegistry<() => void> | undefined;

/**
 * Closes a client when the signal fires. Does not keep unused clients alive, because an app may create one for each
 * request.
 */
export function closeWith(signal: AbortSignal, client: Closable): void {
  // Cloudflare Workers with an older compatibility date have no WeakRef, so there the signal keeps the client alive.
  if (typeof WeakRef === 'undefined') return void onAbort(signal, () => void client.close());
  const used = new WeakRef(client);
  const forget = onAbort(signal, () => void used.deref()?.close());
  unused ??= new FinalizationRegistry((forgetUnused) => forgetUnused());
  unused.register(client, forget);
}
