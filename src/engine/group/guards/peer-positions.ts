// Detects a node that runs on an old copy of its store, or whose disk has lost acknowledged writes. Such a store is consistent
// and has the right identity, so no local check can detect the problem, but the node might have forgotten promises and votes.
//
// Each node therefore remembers a position for each peer's store: the highest promise and instance that it has seen from that
// peer, and the store's epoch, which counts how often it was opened. When two nodes connect, each tells the other what it
// remembers about it. A node whose store has less than that stops voting until it's readmitted.
//
// The epoch helps when the peer was away for the last votes. But a copy that is started often enough reaches the same epoch, so
// each epoch is paired with the origin, the id of the process that opened the store:
//
//     the store:   epoch 3, origin p --+--> epoch 4, origin q      a peer remembers (4, q)
//                                      |
//     a copy:                          +--> epoch 4, origin r      its own epoch 4 has another origin, so it's a copy
//
// Until a peer's report has arrived, this node ignores that peer's messages about votes and reads (`mayUse`). Otherwise it could
// cast a contradicting vote before it finds out. The check is best effort, because it needs a peer that has seen what was lost.
import { type Ballot, compareBallots, maxBallot, NO_BALLOT } from '../../../core/ballot.js';
import type { InstanceId, NodeId, StoreId } from '../../../core/ids.js';
import type { Message } from '../../../core/message.js';
import { sharedMoment } from '../../loop/deadlines.js';
import type { MachineReport, PeerMessage, Position, PositionReport } from '../../messages.js';
import type { PeerHello } from '../../ports.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'clock' | 'epoch' | 'loop' | 'memory' | 'origin' | 'reports' | 'self' | 'tracker'>;
type Events = Pick<GroupComponents, 'lostVotes'>;

/** Variable in the store with the positions of all peers. */
export const PEERS_VARIABLE = 'peers';
/** Positions change with each vote, and are saved this often. */
const SAVE_MS = 1000;
/** Number of openings of its own store that a node remembers. */
const OPENINGS_KEPT = 50;

interface KnownPeer extends Position {
  readonly store: StoreId;
  /** The peer's limit for the size of the state. It's stored, because it also applies while the peer is down. */
  readonly stateBytesMax: number;
}

interface Saved {
  readonly version: -1;
  readonly peers: Readonly<Record<NodeId, KnownPeer>>;
  readonly origins: Readonly<Record<number, string>>;
  readonly reports: readonly MachineReport[];
}

export class PeerPositions {
  readonly #group: Uses;
  readonly #events: Events;
  #peers = new Map<NodeId, KnownPeer>();
  /** Peers that have reported what they know about this node since they connected. */
  readonly #reported = new Set<NodeId>();
  /** The last instance in the store when it was opened. */
  #loadedThrough: InstanceId = -1;
  /** The origins of the processes that have opened this store, by epoch. */
  #origins: Readonly<Record<number, string>> = {};
  /** Whether this process's origin still has to be written to the store. */
  #isNewOpening = false;

  constructor(group: Uses, events: Events) {
    this.#group = group;
    this.#events = events;
  }

  /**
   * Called after the store was read, with PEERS_VARIABLE if it exists, and the last instance that the store has voted for or
   * learned.
   */
  loaded(json: string | undefined, through: InstanceId): void {
    this.#loadedThrough = through;
    const { peers = {}, origins = {}, reports = [] } = json === undefined ? {} : (JSON.parse(json) as Partial<Saved>);
    const { epoch, origin } = this.#group;
    if (origins[epoch] === undefined) this.#isNewOpening = true;
    this.#origins = Object.fromEntries(Object.entries({ ...origins, [epoch]: origin }).slice(-OPENINGS_KEPT));
    for (const [id, peer] of Object.entries(peers)) {
      if (this.#peers.has(id)) continue;
      this.#peers.set(id, peer);
      this.#group.memory.heard(id, peer.stateBytesMax);
    }
    this.#group.reports.learned(reports);
  }

  /** Called for a new link, and for each existing one when the store was opened again. */
  connected(peer: NodeId): void {
    this.#reported.delete(peer);
    this.#report(peer, true);
  }

  /**
   * Returns whether a message may be used. Until its sender has reported what it remembers about this node, the message could
   * lead to a vote that contradicts a forgotten one, or to a read that misses such a vote. The report can get lost, so each
   * refused message requests it again.
   */
  mayUse(from: NodeId, { type }: Pick<PeerMessage, 'type'>): boolean {
    // Chosen values are safe to learn, and to teach.
    if (from === this.#group.self || type === 'ask' || type === 'teach') return true;
    if (this.#reported.has(from)) return true;
    this.#report(from, true);
    return false;
  }

  /** Handles a `position` message: checks this node's store against what the peer remembers, and records the peer's epoch. */
  received(from: PeerHello, report: PositionReport): void {
    const { epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports } = report;
    this.#reported.add(from.id);
    this.#group.tracker.reportedLostVotes(from.id, hasLostVotes);
    this.#group.reports.heard(from, epoch, machines);
    const hasNews = this.#group.reports.learned(reports);
    if (known !== null && this.#isStoreOlderThan(known)) {
      this.#events.lostVotes(
        `${from.id} remembers votes that are missing from the store of this node, so the store is an old copy or has lost writes`,
      );
      return;
    }
    if (ask) this.#report(from.id, false);
    this.#group.memory.heard(from.id, stateBytesMax);
    const before = this.#positionOf(from.id, from.store);
    if (before !== null && before.epoch >= epoch) {
      if (hasNews) this.save(true);
      return;
    }
    const { store } = from;
    this.#peers.set(from.id, { promised: NO_BALLOT, through: -1, ...before, store, epoch, origin, stateBytesMax });
    this.save(true);
  }

  /** Advances the sender's position. A node only sends these messages when what they say is on its disk. */
  heard(from: NodeId, message: Message): void {
    if (message.type === 'accepted') this.#advance(from, message.ballot, message.instance);
    else if (message.type === 'promised') this.#advance(from, message.ballot, -1);
    else if (message.type === 'ask') this.#advance(from, NO_BALLOT, message.open - 1);
  }

  #advance(from: NodeId, promised: Ballot, through: InstanceId): void {
    const peer = this.#peers.get(from);
    if (peer === undefined || (through <= peer.through && compareBallots(promised, peer.promised) <= 0)) return;
    peer.promised = maxBallot(peer.promised, promised);
    peer.through = Math.max(peer.through, through);
    const { clock, loop } = this.#group;
    loop.deadlines.setBy('positions', sharedMoment(clock.now() + SAVE_MS, SAVE_MS));
  }

  #report(to: NodeId, ask: boolean): void {
    const { epoch, origin, loop, tracker, memory } = this.#group;
    const known = this.#positionOf(to, tracker.storeOf(to));
    const hasLostVotes = tracker.lostVote !== null;
    const { reportedMax: stateBytesMax } = memory;
    const { reported: machines, others: reports } = this.#group.reports;
    loop.send(to, { type: 'position', epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports });
  }

  /**
   * Returns the position of this store of a peer, or null. A wiped peer has a new store, to which the old position doesn't apply.
   */
  #positionOf(id: NodeId, store: StoreId | null): KnownPeer | null {
    const peer = this.#peers.get(id);
    return peer?.store === store ? peer : null;
  }

  /** Returns whether a peer remembers an opening, a promise or a vote of this node that its store doesn't have. */
  #isStoreOlderThan(known: Position): boolean {
    const { replica } = this.#group.loop;
    const { epoch, tracker } = this.#group;
    if (replica === null || tracker.lostVote !== null) return false;
    const through = Math.max(this.#loadedThrough, replica.acceptor.vote === null ? replica.open - 1 : replica.open);
    const isOtherOpening = known.epoch > epoch || (this.#origins[known.epoch] ?? known.origin) !== known.origin;
    return isOtherOpening || known.through > through || compareBallots(known.promised, replica.promised) > 0;
  }

  /**
   * Writes PEERS_VARIABLE. Promises and votes can wait for a later flush, because an outdated position only detects less. A new
   * epoch and origin need their own flush, because they're all that reveals an old copy to a peer that missed its last votes.
   */
  save(needsFlush = this.#isNewOpening): void {
    const { loop, tracker, reports } = this.#group;
    loop.deadlines.clear('positions');
    for (const id of this.#peers.keys()) if (!tracker.isPresent(id)) this.#peers.delete(id);
    const saved: Saved = {
      version: -1,
      peers: Object.fromEntries(this.#peers),
      origins: this.#origins,
      reports: reports.others,
    };
    this.#group.loop.writeVariable(PEERS_VARIABLE, saved, needsFlush);
    if (needsFlush) this.#isNewOpening = false;
  }
}
