// The messages between the replicas of one group. Only `prepare` and `accept` may raise a promise; only `chosen`, `teach` or
// a quorum of `accepted` may close an instance. effects.ts says what must be on disk before a message leaves.
import type { Ballot } from './ballot.js';
import type { InstanceId, NodeId } from './ids.js';
import type { Value } from './value.js';

/** Phase 1a. Asks a voter to promise `ballot` and to report its vote at `instance`. */
export interface Prepare {
  readonly type: 'prepare';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
}

/** Phase 1b. The voter will ignore every ballot below this one, in this instance and all later ones. */
export interface Promised {
  readonly type: 'promised';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
  /** The voter's vote at `instance`, or null if it has not voted there. */
  readonly vote: Vote | null;
}

export interface Vote {
  readonly ballot: Ballot;
  readonly value: Value;
}

/** Phase 2a. Asks a voter to vote for `value`. */
export interface Accept {
  readonly type: 'accept';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
  readonly value: Value;
  /** The sender's checksum after `instance - 1`. */
  readonly checksum: number;
}

/** Phase 2b. The voter has voted for the value of this ballot. */
export interface Accepted {
  readonly type: 'accepted';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
}

/** Refuses a `prepare` or `accept`, because the voter has promised a higher ballot. */
export interface Rejected {
  readonly type: 'rejected';
  readonly instance: InstanceId;
  /** The refused ballot. */
  readonly ballot: Ballot;
  readonly promised: Ballot;
}

/** The value of this ballot is chosen. Sent by the proposer that counted the votes, to voters that have the value already. */
export interface Chosen {
  readonly type: 'chosen';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
  /** The sender's checksum after `instance - 1`. */
  readonly checksum: number;
}

/** Reports that the sender has closed every instance below `open`, and asks for the values chosen after that. */
export interface Ask {
  readonly type: 'ask';
  readonly open: InstanceId;
}

/** Chosen values, sent to a node that lags. */
export interface Teach {
  readonly type: 'teach';
  /** The sender's own open instance. */
  readonly open: InstanceId;
  /** Contiguous. Empty if the message only announces a large one. */
  readonly entries: readonly TaughtEntry[];
}

export interface TaughtEntry {
  readonly instance: InstanceId;
  /** The ballot of the sender's record, for information: learning a value never changes a promise. */
  readonly ballot: Ballot;
  readonly value: Value;
  /** The sender's checksum after this instance. The receiver must come to the same. */
  readonly checksum: number;
}

export type Message = Prepare | Promised | Accept | Accepted | Rejected | Chosen | Ask | Teach;

/** A message with its destination. The host adds the group. */
export interface Envelope {
  readonly to: NodeId;
  readonly message: Message;
}
