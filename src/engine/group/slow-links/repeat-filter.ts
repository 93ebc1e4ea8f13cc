// Keeps a slow link from filling up with copies of one value.
//
// The replica repeats an `accept` until it's answered, and answers each repeated `prepare` with a `promised` that contains its vote. It
// can't know how fast a link is. If a value takes longer than the time between two repeats, the copies queue up faster than they leave,
// every other message waits behind them, and a rival proposer preempts the ballot long before its answer arrives.
//
// So a large message is only repeated after a ping has shown that the previous copy has arrived or was lost. Dropping a repeat is safe,
// because Paxos tolerates lost messages, and the replica tries again. The first copy gets no ping until its first repeat is due, so a
// healthy link carries no pings at all.
import { type Ballot, sameBallot } from '../../../core/ballot.js';
import type { InstanceId, NodeId } from '../../../core/ids.js';
import type { Accept, Promised } from '../../../core/message.js';
import { LARGE_BYTES } from '../../limits.js';
import type { Pings } from './pings.js';

/** The last copy of a large message. */
interface Copy {
  readonly instance: InstanceId;
  readonly ballot: Ballot;
  /** `gone`: it has arrived or was lost. */
  state: 'sent' | 'pinged' | 'gone';
}

export class RepeatFilter {
  readonly #pings: Pings;
  readonly #copies = { accept: new Map<NodeId, Copy>(), promised: new Map<NodeId, Copy>() };

  constructor(pings: Pings) {
    this.#pings = pings;
  }

  /** Calls `send`, unless a copy of this message might still be on its way. */
  pass(to: NodeId, message: Accept | Promised, send: () => void): void {
    const { type, instance, ballot } = message;
    const value = type === 'accept' ? message.value : message.vote?.value;
    if (value === undefined || value.bytes.length < LARGE_BYTES) {
      send();
      return;
    }
    const copy = this.#copies[type].get(to);
    if (copy?.instance !== instance || !sameBallot(copy.ballot, ballot)) {
      this.#copies[type].set(to, { instance, ballot, state: 'sent' });
      send();
      return;
    }
    if (copy.state === 'pinged') return;
    if (copy.state === 'gone') send();
    copy.state = 'pinged';
    void this.#pings.roundTrip(to).then(() => {
      copy.state = 'gone';
    });
  }
}
