// Gets one value at a time chosen at the open instance. A proposer that has won phase one skips it at later instances, until
// it is rejected, the membership changes, or its own acceptor promises another ballot.
// A ballot carries one value per instance: to propose another value, a proposer takes a higher round.
import type { Acceptor } from './acceptor.js';
import { type Ballot, compareBallots, maxBallot, NO_BALLOT, sameBallot } from './ballot.js';
import type { Effects } from './effects.js';
import type { InstanceId, Millis, NodeId, StoreId } from './ids.js';
import { invariant } from './invariant.js';
import { BACKOFF_MS_LIMIT, BACKOFF_MS_MAX, BACKOFF_MS_MIN, RESEND_MS, RESEND_MS_MAX } from './limits.js';
import { type Membership, mayVote, votersOf } from './membership.js';
import type { Accepted, Message, Promised, Rejected, Vote } from './message.js';
import type { Random } from './random.js';
import { Tally } from './tally.js';
import type { Value } from './value.js';

/** Large values are resent later, because a copy that is sent while the first is on its way delays both. */
const RESEND_BYTES_PER_MS = 4000;
/** The pause after a rejection can grow until a rival has time to move a value at this speed. */
const SLOWEST_BYTES_PER_MS = 10;

/** The part of the replica that the proposer uses. */
export interface ProposerContext {
  readonly self: NodeId;
  readonly store: StoreId;
  readonly open: InstanceId;
  /** The checksum after `open - 1`. */
  readonly checksum: number;
  readonly membership: Membership;
  readonly acceptor: Acceptor;
  readonly random: Random;
  /** Returns the checksum after the open instance, provided that `value` is chosen there. */
  checksumWith(value: Value): number;
}

interface Attempt {
  readonly ballot: Ballot;
  readonly tally: Tally;
  resendAt: Millis;
  resendMs: Millis;
  /** When to try a higher ballot, or null while no voter has rejected this one. */
  retryAt: Millis | null;
}

/** Paxos phase 1: asks for promises. */
interface Preparing extends Attempt {
  readonly type: 'preparing';
  /** The vote with the highest ballot that the promises have reported so far. */
  highestVote: Vote | null;
}

/** Paxos phase 2: asks for votes. */
interface Accepting extends Attempt {
  readonly type: 'accepting';
  readonly value: Value;
}

type Phase = { readonly type: 'idle' } | Preparing | Accepting;

const IDLE: Phase = { type: 'idle' };

export class Proposer {
  readonly #context: ProposerContext;
  #phase: Phase = IDLE;
  /** The host's value. It is proposed at the open instance and nowhere else. */
  #own: Value | null = null;
  /** The ballot that a quorum has promised. Usable while this node's acceptor has promised it, too. */
  #prepared: Ballot | null = null;
  /** The highest promise that has rejected a ballot of this node. */
  #highestRejection: Ballot = NO_BALLOT;
  /** Ballots in a row that were rejected at the open instance. */
  #rejections = 0;

  constructor(context: ProposerContext) {
    this.#context = context;
  }

  get own(): Value | null {
    return this.#own;
  }

  get skipsPrepare(): boolean {
    return this.#prepared !== null && sameBallot(this.#prepared, this.#context.acceptor.promised);
  }

  get wakeAt(): Millis | null {
    const phase = this.#phase;
    return phase.type === 'idle' ? null : (phase.retryAt ?? phase.resendAt);
  }

  propose(value: Value, now: Millis, out: Effects): void {
    invariant(this.#own === null, 'one-value-at-a-time', () => `${value.id} proposed while ${this.#own?.id} is open`);
    this.#own = value;
    if (this.#phase.type === 'idle') this.#begin(value, now, out);
  }

  /** Closes the open instance with the value that phase one finds there. Does nothing if a ballot is in progress. */
  finishInstance(now: Millis, out: Effects): void {
    if (this.#phase.type === 'idle') this.#prepare(now, out);
  }

  promised(from: NodeId, store: StoreId | null, message: Promised, now: Millis, out: Effects): void {
    const phase = this.#phase;
    if (phase.type !== 'preparing') return;
    if (!sameBallot(phase.ballot, message.ballot)) return;
    if (!phase.tally.yes(from, store)) return;
    phase.highestVote = higherVote(phase.highestVote, message.vote);
    if (!phase.tally.won) return;
    this.#prepared = phase.ballot;
    this.#phase = IDLE;
    // A reported vote may belong to a chosen value, so it goes before the host's.
    const value = phase.highestVote?.value ?? this.#own;
    if (value !== null) this.#begin(value, now, out);
  }

  /** Returns the value with its ballot once a quorum has voted for it, and null before. */
  accepted(from: NodeId, store: StoreId | null, message: Accepted): Vote | null {
    const phase = this.#phase;
    if (phase.type !== 'accepting') return null;
    if (!sameBallot(phase.ballot, message.ballot)) return null;
    phase.tally.yes(from, store);
    return phase.tally.won ? { ballot: phase.ballot, value: phase.value } : null;
  }

  /**
   * One rejection starts the pause before the next ballot. A quorum may still say yes during the pause. Waiting for more
   * rejections could take forever, because the voters that have not answered may be down.
   */
  rejected(from: NodeId, store: StoreId | null, message: Rejected, now: Millis): void {
    this.#highestRejection = maxBallot(this.#highestRejection, message.promised);
    const phase = this.#phase;
    if (phase.type === 'idle' || !sameBallot(phase.ballot, message.ballot)) return;
    this.#prepared = null;
    if (phase.tally.no(from, store)) phase.retryAt ??= now + this.#pauseMs();
  }

  tick(now: Millis, out: Effects): void {
    const phase = this.#phase;
    if (phase.type === 'idle') return;
    if (phase.retryAt !== null) {
      if (now >= phase.retryAt) this.#prepare(now, out);
      return;
    }
    if (now < phase.resendAt) return;
    phase.resendMs = Math.min(phase.resendMs * 2, Math.max(phase.resendMs, RESEND_MS_MAX));
    phase.resendAt = now + phase.resendMs;
    for (const voter of votersOf(this.#context.membership)) this.resendTo(voter.id, out);
  }

  /** Repeats the current message to a peer that has not answered it. Called when the peer is back or has caught up. */
  resendTo(peer: NodeId, out: Effects): void {
    const phase = this.#phase;
    if (phase.type === 'idle' || phase.tally.hasAnswered(peer) || !this.#isOtherVoter(peer)) return;
    if (phase.type === 'preparing') out.after.push({ to: peer, message: this.#prepareMessage(phase.ballot) });
    else out.now.push({ to: peer, message: this.#acceptMessage(phase.ballot, phase.value) });
  }

  /** `instance` was closed with `chosen`. */
  nextInstance(chosen: Value, instance: InstanceId, membershipChanged: boolean, out: Effects): void {
    this.#end(this.#own?.id === chosen.id ? 'chosen' : 'preempted', instance, out);
    this.#phase = IDLE;
    this.#rejections = 0;
    // The promises came from a quorum of the old members.
    if (membershipChanged) this.#prepared = null;
  }

  /**
   * Called when a checkpoint has replaced everything through `instance`. It does not show where each value was chosen.
   * So the host's value counts as preempted, although it may have been chosen, and the host must make sure that its
   * commands are executed once.
   */
  checkpointInstalled(instance: InstanceId, out: Effects): void {
    this.#end('preempted', instance, out);
    this.#phase = IDLE;
    // The membership may have changed on the way.
    this.#prepared = null;
  }

  toJSON(): object {
    return {
      phase: this.#phase,
      own: this.#own,
      prepared: this.#prepared,
      highestRejection: this.#highestRejection,
      rejections: this.#rejections,
    };
  }

  #end(type: 'chosen' | 'preempted', instance: InstanceId, out: Effects): void {
    if (this.#own === null) return;
    out.ended.push({ type, id: this.#own.id, instance });
    this.#own = null;
  }

  /**
   * Must outgrow the time that a rival needs for both phases, or they preempt each other forever. On a slow link that time depends on
   * the size of the value, which travels in a `promised` and again in an `accept`. A long pause costs little, because it ends when the
   * rival closes the instance.
   */
  #pauseMs(): Millis {
    const { acceptor, random } = this.#context;
    const bytes = Math.max(this.#own?.bytes.length ?? 0, acceptor.vote?.value.bytes.length ?? 0);
    const first = BACKOFF_MS_MAX + Math.floor(bytes / RESEND_BYTES_PER_MS);
    const limit = BACKOFF_MS_LIMIT + Math.floor(bytes / SLOWEST_BYTES_PER_MS);
    return random.between(BACKOFF_MS_MIN, Math.min(first * 2 ** this.#rejections++, limit));
  }

  #begin(value: Value, now: Millis, out: Effects): void {
    const prepared = this.#prepared;
    if (prepared === null || !sameBallot(prepared, this.#context.acceptor.promised)) this.#prepare(now, out);
    else this.#accept(prepared, value, now, out);
  }

  #prepare(now: Millis, out: Effects): void {
    const { self, store, open, acceptor, membership } = this.#context;
    this.#prepared = null;
    const round = Math.max(acceptor.promised.round, this.#highestRejection.round) + 1;
    const ballot: Ballot = { round, node: self };
    const mine = acceptor.prepare(open, ballot, out);
    invariant(
      mine.type === 'promised',
      'ballot-owner',
      () => "this node's acceptor refused a ballot above its promise",
    );
    invariant(mayVote(membership, self, store), 'listed-identity', () => `${self} prepares but must not vote`);
    this.#phase = {
      type: 'preparing',
      ballot,
      tally: new Tally(membership),
      highestVote: null,
      resendAt: now + RESEND_MS,
      resendMs: RESEND_MS,
      retryAt: null,
    };
    // `after`, because a restart before the promise is on disk would use the same ballot again.
    this.#sendToOtherVoters(out.after, this.#prepareMessage(ballot));
    out.after.push({ to: self, message: mine });
  }

  #accept(ballot: Ballot, value: Value, now: Millis, out: Effects): void {
    const { self, open, acceptor, membership } = this.#context;
    const mine = acceptor.accept(open, ballot, value, this.#context.checksumWith(value), out);
    invariant(
      mine.type === 'accepted',
      'vote-after-promise',
      () => "this node's acceptor refused the ballot it promised",
    );
    const resendMs = RESEND_MS + Math.floor(value.bytes.length / RESEND_BYTES_PER_MS);
    this.#phase = {
      type: 'accepting',
      ballot,
      value,
      tally: new Tally(membership),
      resendAt: now + resendMs,
      resendMs,
      retryAt: null,
    };
    // `now`, because the ballot is on disk since its prepare. This disk and the peers' disks work in parallel.
    this.#sendToOtherVoters(out.now, this.#acceptMessage(ballot, value));
    out.after.push({ to: self, message: mine });
  }

  #prepareMessage(ballot: Ballot): Message {
    return { type: 'prepare', instance: this.#context.open, ballot };
  }

  #acceptMessage(ballot: Ballot, value: Value): Message {
    return { type: 'accept', instance: this.#context.open, ballot, value, checksum: this.#context.checksum };
  }

  #sendToOtherVoters(box: Effects['now'], message: Message): void {
    for (const voter of votersOf(this.#context.membership)) {
      if (voter.id !== this.#context.self) box.push({ to: voter.id, message });
    }
  }

  #isOtherVoter(node: NodeId): boolean {
    return node !== this.#context.self && votersOf(this.#context.membership).some((voter) => voter.id === node);
  }
}

function higherVote(a: Vote | null, b: Vote | null): Vote | null {
  if (a === null || b === null) return a ?? b;
  return compareBallots(a.ballot, b.ballot) >= 0 ? a : b;
}
