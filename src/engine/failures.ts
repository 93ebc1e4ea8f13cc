// Carries errors between nodes.
import { type ErrorCode, type ErrorExtras, PaxmeshError } from './errors.js';

/** An error in a form that keeps its code when it's copied. */
export type Failure = { readonly problem: readonly [ErrorCode, string, ErrorExtras] } | { readonly error: unknown };

export function failureOf(error: unknown): Failure {
  if (!(error instanceof PaxmeshError)) return { error };
  const { code, message, outcome, status, extensions: details, isDecided, replayed, retryAfterMs } = error;
  const extras = { outcome, status, details, isDecided, replayed, ...(retryAfterMs !== null && { retryAfterMs }) };
  return { problem: [code, message, extras] };
}

export function errorOf(failure: Failure): unknown {
  return 'problem' in failure ? new PaxmeshError(...failure.problem) : failure.error;
}
