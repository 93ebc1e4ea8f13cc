// A request has one deadline, one idempotency key and one caller, however many steps it takes. They travel together, like Go's
// `context.Context`: the context is made once, when the request begins, and each step gets it from the step before.
//
// The deadline is a point in time rather than a duration, so a step can't start the time limit again. The key decides the first
// commit of a change (Proposals.once). Later steps follow from that commit, and are proposed without the key.
import type { Millis } from '../core/ids.js';
import type { Clock } from './ports.js';

export interface RequestContext {
  /** When the request must be answered, by the clock of this node. */
  readonly deadline: Millis;
  /** Name of the caller's token. Absent if the cluster has no tokens. */
  readonly client?: string | undefined;
  /** Absent if the caller has sent no idempotency key. */
  readonly idempotency?: Idempotency | undefined;
}

export interface Idempotency {
  readonly key: string;
  /**
   * Checksum of what the caller has asked for, which tells a repeat from another request with the same key. The bytes of the command
   * can't tell that, because many commands are computed from the current state, and so differ in each attempt.
   */
  readonly digest: number;
  /** Called if the answer is that of an earlier attempt. */
  replayed(): void;
}

/** How long an operation can take, with all its steps. Default: the node's timeout. */
export interface TimeoutOptions {
  readonly timeoutMs?: Millis | undefined;
}

/** A route passes the context of its request. A program in the node's process only passes a time limit, which starts with the call. */
export type RequestOptions = RequestContext | TimeoutOptions;

/** Returns the context of a call. `defaultMs` is the node's timeout. */
export function contextOf(options: RequestOptions, clock: Pick<Clock, 'now'>, defaultMs: Millis): RequestContext {
  return 'deadline' in options ? options : { deadline: clock.now() + (options.timeoutMs ?? defaultMs) };
}

/** Returns the context for the steps after the first commit, which has used the key. */
export function withoutKey({ deadline, client }: RequestContext): RequestContext {
  return { deadline, client };
}

/** Returns the deadline for a step that can use this share of the remaining time, and has to leave the rest to later steps. */
export function shareOf({ deadline }: RequestContext, clock: Pick<Clock, 'now'>, share: number): Millis {
  const now = clock.now();
  return now + share * Math.max(0, deadline - now);
}
