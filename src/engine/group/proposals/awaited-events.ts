// Holds back the answer to a command until the events that it has added are in their streams, which takes a second commit
// (state/outbox.ts). The outbox itself says which commands that concerns, so repeats and installed checkpoints need no special case.
import type { Millis } from '../../../core/ids.js';
import type { CommandPosition } from '../../../state/outbox.js';
import { PaxmeshError } from '../../errors.js';
import { ANSWER_MICROS } from '../../loop/work-budget.js';
import type { GroupComponents } from '../group-components.js';
import { firstResultOf, lateEvents } from './answers.js';
import type { CallerResult, CommandResult, Settle } from './proposal.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'budget' | 'clock' | 'replicated'>;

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

  /** Returns a callback that passes each result on to `settle` when its events are appended, or an error at the deadline. */
  after(settle: Settle, deadline: Millis): Settle {
    return (results, first, count) => {
      if (results instanceof PaxmeshError || this.#group.replicated.features.outbox.size === 0)
        return settle(results, first, count);
      // Consecutive results with events share one wait, because a timer for each would cost more than its command.
      for (let start = 0, end = 0; start < count; start = end) {
        const isWaiting = this.isWaiting(results[start] as CallerResult);
        while (end < count && this.isWaiting(results[end] as CallerResult) === isWaiting) end++;
        const part = results.slice(start, end);
        if (isWaiting) this.#hold(part, settle, first + start, deadline);
        else settle(part, first + start, part.length);
      }
    };
  }

  /** Returns whether the command, or the first one with its idempotency key, has events that aren't appended yet. */
  isWaiting(result: CommandResult): boolean {
    return this.#has(firstResultOf(result));
  }

  /** Resolves when the events of this command are appended, at the deadline, or when the node stops. Returns whether they still wait. */
  async stillWaits(position: CommandPosition, deadline: Millis): Promise<boolean> {
    if (this.#has(position)) await new Promise<void>((resolve) => this.#wait(position, deadline, resolve));
    return this.#has(position);
  }

  /** Called when the state has changed. */
  advanced(): void {
    for (const wait of this.#waits) if (!this.#has(wait.position)) wait.end();
  }

  /** Answers all callers now. Their events are appended by another node. */
  abandon(): void {
    for (const wait of this.#waits) wait.end();
  }

  #hold(results: readonly CallerResult[], settle: Settle, first: number, deadline: Millis): void {
    // Repeats have earlier positions, so the last result isn't always the last to be complete.
    const last = results.map(firstResultOf).reduce((one, other) => (isAfter(one, other) ? one : other));
    const answer = (): void => {
      if (!this.#has(last)) return void settle(results, first, results.length);
      for (const [offset, result] of results.entries()) {
        settle((this.isWaiting(result) && lateEvents(result)) || [result], first + offset, 1);
      }
    };
    this.#wait(last, deadline, () => this.#group.budget.schedule(answer, results.length * ANSWER_MICROS));
  }

  #wait(position: CommandPosition, deadline: Millis, ended: () => void): void {
    const { clock } = this.#group;
    const end = (): void => {
      timer.cancel();
      if (this.#waits.delete(wait)) ended();
    };
    const wait = { position, end };
    const timer = clock.after(Math.max(0, deadline - clock.now()), end);
    this.#waits.add(wait);
  }

  #has(position: CommandPosition): boolean {
    return this.#group.replicated.features.outbox.has(position);
  }
}

function isAfter(one: CommandPosition, other: CommandPosition): boolean {
  return (one.instance - other.instance || one.index - other.index) > 0;
}
