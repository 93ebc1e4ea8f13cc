import { type Signal, useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { poll } from './cluster.js';
import { messageOf } from './task.js';

interface Polled<Value> {
  /** The last value that was read, or null before the first one. */
  readonly value: Signal<Value | null>;
  /** Why the last attempt failed, or null. */
  readonly failure: Signal<string | null>;
}

/** Reads something repeatedly while a component is shown, and immediately when a signal that `read` uses changes. */
export function usePolled<Value>(everyMs: number, read: () => Promise<Value>): Polled<Value> {
  const value = useSignal<Value | null>(null);
  const failure = useSignal<string | null>(null);
  useEffect(
    () =>
      poll(everyMs, async () => {
        try {
          value.value = await read();
          failure.value = null;
        } catch (error) {
          failure.value = messageOf(error);
        }
      }),
    [],
  );
  return { value, failure };
}
