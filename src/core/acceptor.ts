// The acceptor keeps the group's promise and the vote at the open instance. The promise covers all later instances and never
// goes down. Answers go into `after`, because they may leave only when the write behind them is on disk.
import { type Ballot, compareBallots, sameBallot } from './ballot.js';
import type { Effects } from './effects.js';
import type { InstanceId } from './ids.js';
import { invariant } from './invariant.js';
import type { Accepted, Promised, Rejected, Vote } from './message.js';
import type { Value } from './value.js';

export interface OwnVote extends Vote {
  /** The checksum after the instance, provided that this value is the chosen one. */
  readonly checksum: number;
}

export class Acceptor {
  #promised: Ballot;
  #vote: OwnVote | null;

  constructor(promised: Ballot, vote: OwnVote | null) {
    invariant(
      vote === null || compareBallots(vote.ballot, promised) <= 0,
      'vote-after-promise',
      () => 'the stored vote is above the stored promise',
    );
    this.#promised = promised;
    this.#vote = vote;
  }

  get promised(): Ballot {
    return this.#promised;
  }

  get vote(): OwnVote | null {
    return this.#vote;
  }

  /** Phase 1b. */
  prepare(instance: InstanceId, ballot: Ballot, out: Effects): Promised | Rejected {
    if (compareBallots(ballot, this.#promised) < 0) {
      return { type: 'rejected', instance, ballot, promised: this.#promised };
    }
    this.#promise(ballot, out);
    const vote = this.#vote;
    return { type: 'promised', instance, ballot, vote: vote && { ballot: vote.ballot, value: vote.value } };
  }

  /** Phase 2b. `checksum` is the one after the instance, provided that `value` is chosen. */
  accept(instance: InstanceId, ballot: Ballot, value: Value, checksum: number, out: Effects): Accepted | Rejected {
    if (compareBallots(ballot, this.#promised) < 0) {
      return { type: 'rejected', instance, ballot, promised: this.#promised };
    }
    const vote = this.#vote;
    if (vote !== null && sameBallot(vote.ballot, ballot)) {
      // Only a node whose store was copied or set back uses a ballot twice. Its second value must not get a vote.
      if (vote.value.id !== value.id) return { type: 'rejected', instance, ballot, promised: this.#promised };
      return { type: 'accepted', instance, ballot };
    }
    this.#promise(ballot, out);
    this.#vote = { ballot, value, checksum };
    out.writes.push({ type: 'record', instance, ballot, chosen: false, checksum, value });
    return { type: 'accepted', instance, ballot };
  }

  /** The open instance was closed. Its vote is over, the promise remains. `stored` is the vote that the store has at the next one. */
  nextInstance(stored: OwnVote | null): void {
    this.#vote = stored;
  }

  toJSON(): object {
    return { promised: this.#promised, vote: this.#vote };
  }

  #promise(ballot: Ballot, out: Effects): void {
    if (compareBallots(ballot, this.#promised) > 0) {
      this.#promised = ballot;
      out.writes.push({ type: 'promise', ballot });
    }
  }
}
