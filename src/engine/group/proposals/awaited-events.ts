// Delays the answer to a command until the events that its machine has added are in their streams, so that the caller can read
// them. They're appended in a later instance (state/outbox.ts). This class only asks the outbox whether it still has a row for
// the command, so repeated requests and installed checkpoints need no special case.
import type { Millis } from '../../../core/ids.js';
import type { CommandPosition } from '../../../state/outbox.js';
import { PaxmeshError } from '../../errors.js';
import { ANSWER_MICROS } from '../../loop/work-budget.js';
import type { GroupComponents } from '../group-components.js';
import { firstResultOf, withPendingEvents } from './answers.js';
import type { CallerResult, CommandResult, Settle } from './proposal.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'budget' | 'clock' | 'replicated'>;

/**
 * A request waits for its events for at most this share of its time, and then gets `events-pending`. That answer must reach the
 * caller before it gives up, even from a busy node, or it wouldn't learn that its command was committed.
 */
const WAITING_SHARE = 3 / 4;

interface Wait {
  readonly position: CommandPosition;
  readonly end: () => void;
}

export class AwaitedEvents {
  readonly #group: Uses;
  readonly #waits = new Set<Wait>();

  constructor(group: Uses) {
    this.#group = group;
  }

  get size(): number {
    return this.#waits.size;
  }

  /**
   * Wraps `settle`, so that each result is passed on when its events are appended. If that takes too long, the result is marked
   * with `hasPendingEvents`. Must be called when the request begins, because it measures the time left until `deadline`.
   */
  after(settle: Settle, deadline: Millis): Settle {
    const { budget, clock, replicated } = this.#group;
    const until = deadline - (1 - WAITING_SHARE) * (deadline - clock.now());
    return (results, first, count) => {
      if (results instanceof PaxmeshError || replicated.features.outbox.size === 0)
        return settle(results, first, count);
      // Consecutive results with events share one wait, because a timer for each would cost more than its command.
      for (let start = 0, end = 0; start < count; start = end) {
        const isWaiting = this.#isWaiting(results[start] as CallerResult);
        while (end < count && this.#isWaiting(results[end] as CallerResult) === isWaiting) end++;
        const [part, offset] = [results.slice(start, end), first + start];
        if (!isWaiting) settle(part, offset, part.length);
        else
          this.hold(part, until, (held) =>
            budget.schedule(() => settle(held, offset, held.length), held.length * ANSWER_MICROS),
          );
      }
    };
  }

  /** Calls `release` once the events of all results are appended, which can be immediately, and at `until` at the latest. */
  hold<Result extends CommandResult>(
    results: readonly Result[],
    until: Millis,
    release: (results: readonly Result[]) => void,
  ): void {
    const { clock } = this.#group;
    const waiting = results.filter((result) => this.#isWaiting(result)).map(firstResultOf);
    if (waiting.length === 0) return void release(results);
    const end = (): void => {
      timer.cancel();
      if (this.#waits.delete(wait)) release(results.map((result) => this.marked(result)));
    };
    // Events are appended in log order, so it's enough to wait for the highest position. That isn't always the last result's,
    // because a repeated request has the position of its first command.
    const wait = { position: waiting.reduce((one, other) => (isAfter(one, other) ? one : other)), end };
    const timer = clock.after(Math.max(0, until - clock.now()), end);
    this.#waits.add(wait);
  }

  /** Returns the result, marked with `hasPendingEvents` if its events aren't appended yet. */
  marked<Result extends CommandResult>(result: Result): Result {
    return this.#isWaiting(result) ? { ...result, outcome: withPendingEvents(result.outcome) } : result;
  }

  /** Called when the state has changed. */
  advanced(): void {
    for (const wait of this.#waits) if (!this.#group.replicated.features.outbox.has(wait.position)) wait.end();
  }

  /** Answers all waiting callers immediately, because this node is stopping. Another node will append their events. */
  abandon(): void {
    for (const wait of this.#waits) wait.end();
  }

  /** Returns whether the command, or the first one with its idempotency key, has events that aren't appended yet. */
  #isWaiting(result: CommandResult): boolean {
    return this.#group.replicated.features.outbox.has(firstResultOf(result));
  }
}

function isAfter(one: CommandPosition, other: CommandPosition): boolean {
  return (one.instance - other.instance || one.index - other.index) > 0;
}
