// The effects that a step asks its host for. The host may send `now` immediately, because it reveals nothing unsaved. It must send
// `after` only when `writes`, and all earlier writes of this replica, are on disk.
import type { Ballot } from './ballot.js';
import type { InstanceId, NodeId } from './ids.js';
import type { Envelope } from './message.js';
import type { Value, ValueId } from './value.js';

export interface Effects {
  /** In order. A flush is all or nothing. */
  writes: Write[];
  /** Messages that leave when the writes are on disk. Those to this node itself come back as inputs. */
  after: Envelope[];
  /** Messages that may leave before anything is on disk. */
  now: Envelope[];
  /** Instances that were closed, in order. */
  chosen: Entry[];
  ended: AttemptEnd[];
  serve: Serve[];
  mismatch: ChecksumMismatch | null;
}

export function noEffects(): Effects {
  return { writes: [], after: [], now: [], chosen: [], ended: [], serve: [], mismatch: null };
}

export type Write = PromiseWrite | RecordWrite;

/** The group's promise. It never goes down. */
export interface PromiseWrite {
  readonly type: 'promise';
  readonly ballot: Ballot;
}

/** A record of the log. It replaces an earlier record of the same instance. */
export interface RecordWrite {
  readonly type: 'record';
  readonly instance: InstanceId;
  readonly ballot: Ballot;
  /** True: learned from a peer as chosen. False: this node's vote at the open instance. */
  readonly chosen: boolean;
  /** The checksum after this instance, provided that this value is the chosen one. */
  readonly checksum: number;
  readonly value: Value;
}

/** A closed instance. */
export interface Entry {
  readonly instance: InstanceId;
  readonly value: Value;
  readonly ballot: Ballot;
  /** The checksum after this instance. */
  readonly checksum: number;
}

/** The outcome of a proposed value. Every `propose` is answered by exactly one of these, unless the replica is discarded first. */
export type AttemptEnd =
  | { readonly type: 'chosen'; readonly id: ValueId; readonly instance: InstanceId }
  /** Another value was chosen at `instance`. This one will never be chosen, because it was proposed nowhere else. */
  | { readonly type: 'preempted'; readonly id: ValueId; readonly instance: InstanceId }
  /** It was not proposed. */
  | { readonly type: 'refused'; readonly id: ValueId; readonly reason: 'not-a-member' | 'catching-up' };

/** A peer lacks the entries from `from` on. The host reads them from the log and sends them as `teach`. */
export interface Serve {
  readonly to: NodeId;
  readonly from: InstanceId;
}

/** The log of a peer differs from this one. Reported once per peer and instance, and when the replica halts. */
export interface ChecksumMismatch {
  readonly instance: InstanceId;
  readonly peer: NodeId;
  readonly mine: number;
  readonly theirs: number;
  /** Too many voters differ for a quorum. The replica halts. */
  readonly halts: boolean;
}
