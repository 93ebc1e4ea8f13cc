// The record of a command that its proposer has run or refused: the changed rows and the outcome. Nodes apply it without deciding
// anything again. For example, `[[["kv","stock",0]], 0, {"etag":"10.0"}]` removes the key `stock`, and answers with an ETag.

import { isIndex } from '../../base/checks.js';
import { type CommandOutcome, type FinalOutcome, REFUSAL_CODES, type RefusalCode } from '../outcome.js';
import type { TableChanges } from '../tables/tables.js';

/** Says what follows it in an `ExecutionResult`. The numbers are in the log, so only append. */
export const KIND = {
  /** The result follows. */
  applied: 0,
  /** The result of a read-only command follows. Its idempotency key isn't remembered. */
  read: 1,
  /** A brief form of the result follows, from which TableState.resultOf rebuilds it. */
  brief: 2,
  /** The position in REFUSAL_CODES, the reason and perhaps the details follow. */
  refused: 3,
  /** An earlier command has the same idempotency key, and its outcome is the answer. */
  repeated: 4,
  /** A brief form of the result of a read-only command follows. */
  briefRead: 5,
  /** Protocol 3: a whole outcome follows. A conversion records it for a command that every node has run in protocol 1. */
  whole: 6,
} as const;

export type ExecutionResult = readonly [changes: readonly TableChanges[], kind: number, ...outcome: unknown[]];

export function executionResultOf(changes: readonly TableChanges[], outcome: FinalOutcome): ExecutionResult {
  if (!outcome.applied) {
    const { code, reason, details } = outcome;
    const refused = [changes, KIND.refused, REFUSAL_CODES.indexOf(code), reason] as const;
    return details === undefined ? refused : [...refused, details];
  }
  const { result, isRead, isBrief } = outcome;
  const kind = isRead ? (isBrief ? KIND.briefRead : KIND.read) : isBrief ? KIND.brief : KIND.applied;
  return [changes, kind, result];
}

const KIND_MAX = Math.max(...Object.values(KIND));

/** Returns whether parsed JSON has the shape of a result, with a known outcome. It doesn't look inside the rows. */
export function isExecutionResult(result: unknown): result is ExecutionResult {
  if (!Array.isArray(result) || !Array.isArray(result[0]) || !result[0].every(isTableChanges)) return false;
  const kind: unknown = result[1];
  if (kind === KIND.whole) return result[2]?.applied === true || REFUSAL_CODES.includes(result[2]?.code);
  return isIndex(kind, KIND_MAX + 1) && (kind !== KIND.refused || isIndex(result[2], REFUSAL_CODES.length));
}

function isTableChanges(changes: unknown): boolean {
  return Array.isArray(changes) && typeof changes[0] === 'string' && changes.length % 2 === 1;
}

/** Returns the recorded outcome, or null for a repeated idempotency key, whose outcome the caller must look up. */
export function recordedOutcomeOf([, kind, result, reason, details]: ExecutionResult): CommandOutcome | null {
  switch (kind) {
    case KIND.applied:
      return { applied: true, result };
    case KIND.read:
      return { applied: true, result, isRead: true };
    case KIND.brief:
      return { applied: true, result, isBrief: true };
    case KIND.briefRead:
      return { applied: true, result, isBrief: true, isRead: true };
    case KIND.refused: {
      const code = REFUSAL_CODES[result as number] as Exclude<RefusalCode, 'idempotency-replayed'>;
      const refused = { applied: false, code, reason: String(reason) } as const;
      return details === undefined ? refused : { ...refused, details: details as Readonly<Record<string, unknown>> };
    }
    case KIND.whole:
      return result as CommandOutcome;
    default:
      return null;
  }
}
