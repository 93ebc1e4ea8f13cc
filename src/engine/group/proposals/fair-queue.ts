// The order in which the waiting proposals of callers and peers go into values.
//
// In a plain FIFO queue, a single write would wait behind a bulk import's thousands of commands. So this is start-time fair
// queueing. Each proposal gets a `position` in virtual time, which is measured in bytes: it starts where its caller's previous
// proposal ends, or at the current virtual time if that's later. The lowest position goes first. A caller with a long backlog has
// positions far in the future, while a newcomer starts near the front, and each caller's own proposals stay in order.
import type { Millis } from '../../../core/ids.js';
import { VALUE_BYTES_MAX, VALUE_COMMANDS_MAX } from '../../limits.js';
import type { Clock } from '../../ports.js';
import type { Proposal } from './proposal.js';

/**
 * While several callers write, a value is limited to this many commands, because a newcomer has to wait until the running value
 * is applied. If choosing a value takes long anyway, the limit is SHARED_COMMANDS_PER_MS for each millisecond of that. A single
 * caller gets full values, which cost a fifth less per command.
 */
const SHARED_COMMANDS = 250;
const SHARED_COMMANDS_PER_MS = 10;
/** The limit applies for this long after two different callers have added proposals one after the other. */
const SHARED_MS = 1000;

export class FairQueue {
  readonly #clock: Pick<Clock, 'now'>;
  /** Sorted by position. Some may be settled already. */
  #waiting: Proposal[] = [];
  /** The position of the proposals that are being served. New callers start here. */
  #virtualTime = 0;
  /** The newest unsettled proposal of each caller. */
  readonly #newest = new Map<string, Proposal>();
  #lastCaller: string | null = null;
  /** Until this time, several callers share each value. */
  #sharedUntil: Millis = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  get length(): number {
    return this.#waiting.length;
  }

  get calls(): number {
    let calls = 0;
    for (const proposal of this.#waiting) if (!proposal.isSettled) calls += proposal.calls;
    return calls;
  }

  [Symbol.iterator](): Iterator<Proposal> {
    return this.#waiting.values();
  }

  find(matches: (proposal: Proposal) => boolean): Proposal | undefined {
    return this.#waiting.find(matches);
  }

  /**
   * Inserts the proposal by its position. Renewals of locks go to the front, because a lock would expire if they waited too long.
   */
  add(proposal: Proposal): void {
    if (proposal.isRenewal) {
      const firstOther = this.#waiting.findIndex(({ isRenewal }) => !isRenewal);
      this.#waiting.splice(firstOther < 0 ? this.#waiting.length : firstOther, 0, proposal);
      return;
    }
    const caller = proposal.source.name;
    if (caller !== this.#lastCaller) {
      if (this.#lastCaller !== null) this.#sharedUntil = this.#clock.now() + SHARED_MS;
      this.#lastCaller = caller;
    }
    const newest = this.#newest.get(caller);
    proposal.position = Math.max(this.#virtualTime, newest === undefined ? 0 : newest.position + newest.size);
    this.#newest.set(caller, proposal);
    const waiting = this.#waiting;
    let index = waiting.length;
    while (index > 0 && (waiting[index - 1] as Proposal).position > proposal.position) index--;
    if (index === waiting.length) waiting.push(proposal);
    else waiting.splice(index, 0, proposal);
  }

  /** Takes matching proposals, in order, until a value is full. `valueMs`: how long it takes to choose a value. */
  take(matches: (proposal: Proposal) => boolean, valueMs: Millis): Proposal[] {
    const taken: Proposal[] = [];
    const queue = this.#waiting;
    const isShared = this.#clock.now() < this.#sharedUntil;
    const sharedMax = Math.max(SHARED_COMMANDS, valueMs * SHARED_COMMANDS_PER_MS);
    const commandsMax = isShared ? Math.min(sharedMax, VALUE_COMMANDS_MAX) : VALUE_COMMANDS_MAX;
    const passed: Proposal[] = [];
    let bytes = 0;
    let commands = 0;
    let next = 0;
    for (; next < queue.length; next++) {
      const proposal = queue[next] as Proposal;
      if (proposal.isSettled) continue;
      if (!matches(proposal)) {
        passed.push(proposal);
        continue;
      }
      const isFull = bytes + proposal.bytes > VALUE_BYTES_MAX || commands + proposal.commands.length > commandsMax;
      if (commands > 0 && isFull) break;
      bytes += proposal.bytes;
      commands += proposal.commands.length;
      this.#virtualTime = Math.max(this.#virtualTime, proposal.position);
      taken.push(proposal);
    }
    this.#waiting = next === queue.length ? passed : passed.concat(queue.slice(next));
    return taken;
  }

  /**
   * Returns proposals to the front. The virtual time goes back with them, so that new callers don't have to wait for all of them.
   */
  putBack(back: readonly Proposal[]): void {
    const first = back.find(({ isRenewal }) => !isRenewal);
    if (first !== undefined) this.#virtualTime = Math.min(this.#virtualTime, first.position);
    this.#waiting = back.concat(this.#waiting);
  }

  /**
   * Sorts each caller's proposals by sequence number again, within the slots that the caller has in the line. Must be called
   * after a forward was put back: if two forwards fail one after the other, the later one ends up in front of the earlier one.
   */
  restoreOrder(): void {
    const isMovable = ({ source, isSettled, isRenewal }: Proposal) =>
      source.type === 'caller' && !isSettled && !isRenewal;
    const newestFirst = new Map<string, Proposal[]>();
    for (const proposal of this.#waiting.filter(isMovable).sort((one, other) => other.sequence - one.sequence)) {
      const ofCaller = newestFirst.get(proposal.source.name) ?? [];
      ofCaller.push(proposal);
      newestFirst.set(proposal.source.name, ofCaller);
    }
    this.#waiting = this.#waiting.map((each) => (isMovable(each) && newestFirst.get(each.source.name)?.pop()) || each);
  }

  /** Must be called when a proposal has its answer, wherever it is. */
  settled(proposal: Proposal): void {
    const caller = proposal.source.name;
    if (this.#newest.get(caller) === proposal) this.#newest.delete(caller);
  }

  forgetSettled(): void {
    this.#waiting = this.#waiting.filter(({ isSettled }) => !isSettled);
  }
}
