// Texts of a worker that are too large for the log. Repeating the call would not help, and BullMQ would run the job again.
import { PaxmeshError } from '@paxmesh/client';

const TEXT_MAX = 64 * 1024;
const STACKS_MAX = 10;
const LARGE_MIN = 1024 * 1024;

/** What BullMQ stores with a failed attempt. */
type Failure = Readonly<Record<string, unknown>>;

export function shortened(text: string): string {
  return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}… (${text.length} characters)` : text;
}

/** Shortens the message of an error, which is also the beginning of its stack. */
export function shortFailure(failure: Failure = {}): Failure {
  const { failedReason, stacktrace } = failure as { readonly failedReason?: string; readonly stacktrace?: string };
  return {
    ...failure,
    ...(failedReason && { failedReason: shortened(failedReason) }),
    ...(stacktrace && stacktrace.length > TEXT_MAX && { stacktrace: shortStacks(stacktrace) }),
  };
}

/** `stacktrace` has the stacks of all attempts as JSON. */
function shortStacks(stacktrace: string): string {
  return JSON.stringify((JSON.parse(stacktrace) as string[]).slice(-STACKS_MAX).map(shortened));
}

/** Returns an error with which BullMQ fails the job without another attempt, because its work is done. */
export function resultRefused(error: unknown, result: string): unknown {
  const { cause } = error as Error;
  // Workers retry after too-much-work, but a large result would fail every time.
  const isTooMuch = cause instanceof PaxmeshError && cause.code === 'too-much-work' && result.length > LARGE_MIN;
  const reason = isTooMuch ? cause : error;
  if (!(reason instanceof PaxmeshError)) return error;
  const advice = isTooMuch || reason.code === 'value-too-large' ? '; return only what you need' : '';
  const text = `the job is done, but its result was not stored: ${reason.message}${advice}`;
  return Object.assign(new Error(text, { cause: reason }), { name: 'UnrecoverableError' });
}
