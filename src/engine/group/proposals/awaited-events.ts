// Delays the answer to a command until its events are in their streams. They're appended in a later instance
// (state/outbox.ts). The outbox itself says which commands that concerns, so repeats and installed checkpoints need no special case.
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
 * The share of a request's time after which it no longer waits for events. The caller must learn that its command was committed before it
 * gives up, even from a busy node, or it could only report an unknown outcome.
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

  /** Returns a callback that passes each result on to `settle` when its events are appended, or marked as late. Called when a request begins. */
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

  /** Calls `release` with the results when none of them has events that wait, which can be immediately, or at `until`. */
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
    // Repeats have earlier positions, so the last result isn't always the last to be complete.
    const wait = { position: waiting.reduce((one, other) => (isAfter(one, other) ? one : other)), end };
    const timer = clock.after(Math.max(0, until - clock.now()), end);
    this.#waits.add(wait);
  }

  /** Returns the result with an outcome that says if its events still wait. */
  marked<Result extends CommandResult>(result: Result): Result {
    return this.#isWaiting(result) ? { ...result, outcome: withPendingEvents(result.outcome) } : result;
  }

  /** Called when the state has changed. */
  advanced(): void {
    for (const wait of this.#waits) if (!this.#group.replicated.features.outbox.has(wait.position)) wait.end();
  }

  /** Answers all callers now. Their events are appended by another node. */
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
