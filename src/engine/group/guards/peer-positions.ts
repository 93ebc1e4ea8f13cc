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
// The check is best effort, because it needs a peer that has seen what was lost. These invariants ensure that one such peer is
// enough:
//
// 1. Until a peer's report has arrived, this node ignores that peer's messages about votes and reads (`mayUse`). Otherwise it
//    could cast a contradicting vote before it finds out.
// 2. A node only reports its origin once that's on its disk. So a store that lacks an opening which a peer remembers must be a
//    copy. Otherwise it could also be the real store after a crash, and a copy that crashed while it started would go unnoticed.
// 3. A node only reports its origin to a peer after it has checked that peer's report. The peer replaces the opening that it
//    remembers with the new one, so otherwise a copy could erase the evidence, and then lose the link before it's told.
// 4. Nothing is reported or recorded until the stored positions are loaded. Otherwise this node would tell a copy that it
//    remembers nothing, and overwrite what it did remember.
import { type Ballot, compareBallots, maxBallot, NO_BALLOT } from '../../../core/ballot.js';
import type { InstanceId, NodeId, StoreId } from '../../../core/ids.js';
import type { Message } from '../../../core/message.js';
import { sharedMoment } from '../../loop/deadlines.js';
import type { MachineReport, Opening, PeerMessage, Position, PositionReport } from '../../messages.js';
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
export const OPENINGS_KEPT = 50;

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
  /** Whether this process's origin is in the store. It's `unknown` until the store was read. */
  #ownOrigin: 'unknown' | 'unwritten' | 'writing' | 'stored' = 'unknown';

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
    this.#ownOrigin = origins[epoch] === origin ? 'stored' : 'unwritten';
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

  /** Handles a `position` message: checks this node's store against what the peer remembers, and records the peer's opening. */
  received(from: PeerHello, report: PositionReport): void {
    const { epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports } = report;
    // The peer is asked again when the group is loaded.
    if (this.#ownOrigin === 'unknown') return;
    const isFirst = !this.#reported.has(from.id);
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
    // Answer the first report even if it doesn't ask for that, because the peer doesn't have this node's origin yet.
    if (ask || isFirst) this.#report(from.id, false);
    this.#group.memory.heard(from.id, stateBytesMax);
    const before = this.#positionOf(from.id, from.store);
    const former = before?.opening ?? null;
    const opening = origin !== null && epoch > (former?.epoch ?? 0) ? { epoch, origin } : former;
    const { store } = from;
    this.#peers.set(from.id, { promised: NO_BALLOT, through: -1, ...before, store, opening, stateBytesMax });
    if (hasNews || opening !== former || stateBytesMax !== before?.stateBytesMax) this.save(true);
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
    if (this.#ownOrigin === 'unknown') return;
    const { epoch, loop, tracker, memory } = this.#group;
    // A group has no replica from the moment that it finds out that its store is a copy, until it has stored that.
    const hasChecked = this.#reported.has(to) && loop.replica !== null;
    const origin = this.#ownOrigin === 'stored' && hasChecked ? this.#group.origin : null;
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
    if (replica === null || this.#group.tracker.lostVote !== null) return false;
    const through = Math.max(this.#loadedThrough, replica.acceptor.vote === null ? replica.open - 1 : replica.open);
    const isOtherOpening = known.opening !== null && this.#lacks(known.opening);
    return isOtherOpening || known.through > through || compareBallots(known.promised, replica.promised) > 0;
  }

  /** Returns whether this store has never had that opening. If it's older than all that are kept, there's no way to tell. */
  #lacks({ epoch, origin }: Opening): boolean {
    const epochs = Object.keys(this.#origins).map(Number);
    const isTooOld = epochs.length === OPENINGS_KEPT && epoch < Math.min(...epochs);
    return !isTooOld && this.#origins[epoch] !== origin;
  }

  /**
   * Writes PEERS_VARIABLE. Promises and votes can wait for a later flush, because an outdated position only detects less. A new
   * opening needs its own flush, because it's all that reveals an old copy to a peer that missed its last votes.
   */
  save(needsFlush = false): void {
    const { loop, tracker, reports } = this.#group;
    loop.deadlines.clear('positions');
    for (const id of this.#peers.keys()) if (!tracker.isPresent(id)) this.#peers.delete(id);
    const saved: Saved = {
      version: -1,
      peers: Object.fromEntries(this.#peers),
      origins: this.#origins,
      reports: reports.others,
    };
    if (this.#ownOrigin === 'unwritten' && loop.replica !== null) this.#storeOrigin(saved);
    else loop.writeVariable(PEERS_VARIABLE, saved, needsFlush);
  }

  /** Writes the variable, and then reports this process's origin to the peers that are waiting for it. */
  #storeOrigin(saved: Saved): void {
    this.#ownOrigin = 'writing';
    this.#group.loop.writeDurably({ type: 'variable', name: PEERS_VARIABLE, json: JSON.stringify(saved) }).then(
      () => {
        this.#ownOrigin = 'stored';
        for (const peer of this.#reported) this.#report(peer, false);
      },
      // If the flush fails, the store is opened and loaded again, and `loaded` finds out whether it has the origin.
      () => undefined,
    );
  }
}
