// What a command did on the node that proposed it, as the log has it. Every node makes the changes, and none of them
// decides anything again.

import { type CommandOutcome, type FinalOutcome, REFUSAL_CODES, type RefusalCode } from '../outcome.js';
import type { TableChanges } from '../tables/tables.js';

/** How the rest of `Done` is read. Only append to it. */
export const KIND = {
  /** The result follows. */
  applied: 0,
  /** The same for a command that changed nothing and never could. */
  read: 1,
  /** A short form of the result follows. The state completes it (TableState.resultOf). */
  brief: 2,
  /** The position in REFUSAL_CODES, the reason and perhaps the details follow. */
  refused: 3,
  /** An earlier command has the same idempotency key, and its outcome is the answer. */
  repeated: 4,
  /** A short form, as above, of what a command has read that changed nothing and never could. */
  briefRead: 5,
} as const;

export type Done = readonly [changes: readonly TableChanges[], kind: number, ...outcome: unknown[]];

export function doneOf(changes: readonly TableChanges[], outcome: FinalOutcome): Done {
  if (!outcome.applied) {
    const { code, reason, details } = outcome;
    const refused = [changes, KIND.refused, REFUSAL_CODES.indexOf(code), reason] as const;
    return details === undefined ? refused : [...refused, details];
  }
  const { result, isRead, isBrief } = outcome;
  const kind = isRead ? (isBrief ? KIND.briefRead : KIND.read) : isBrief ? KIND.brief : KIND.applied;
  return [changes, kind, result];
}

/** Returns null for a repeated command. */
export function outcomeOfDone([, kind, result, reason, details]: Done): CommandOutcome | null {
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
      // A later version may have more codes.
      const code = (REFUSAL_CODES[result as number] ?? 'command-rejected') as Exclude<
        RefusalCode,
        'idempotency-replayed'
      >;
      const refused = { applied: false, code, reason: String(reason) } as const;
      return details === undefined ? refused : { ...refused, details: details as Readonly<Record<string, unknown>> };
    }
    default:
      return null;
  }
}
