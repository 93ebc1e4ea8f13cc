// Detects a node that runs on an old copy of its store, or whose disk has lost acknowledged writes. Such a store is consistent
// and has the right identity, so no local check can detect the problem, but the node might have forgotten promises and votes.
//
// Each node therefore remembers a position for each peer's store: the highest promise and instance that it has seen from that
// peer, and the store's latest opening, which is the start of a process on it. When two nodes connect, each tells the other what
// it remembers about it. A node whose store has less than that stops voting until it's readmitted.
//
// Votes alone wouldn't be enough to follow a peer's position, because they're only sent to the proposer, and the proposer sends its
// own to no one. So each node also says in its progress reports how much it has stored (`storedThrough`).
//
// The opening helps when the peer was away for the last votes. It has an epoch, which counts how often the store was opened. But
// a copy that is started often enough reaches the same epoch, so each epoch is paired with the origin, the id of the process:
//
//     the store:   epoch 3, origin p --+--> epoch 4, origin q      a peer remembers (4, q)
//                                      |
//     a copy:                          +--> epoch 4, origin r      its own epoch 4 has another origin, so it's a copy
//
// The check is best effort, because the copy must meet a peer that has seen what was lost before it votes with others. The
// invariants, and what goes wrong without them:
//
// 1. Until a peer's report has arrived, this node ignores that peer's messages about votes and reads (`mayUse`). Otherwise it
//    could cast a contradicting vote before it finds out.
// 2. A node only reports its origin once that's on its disk. If it reported earlier, the real store could lack that opening after
//    a crash, so a missing opening would prove nothing. A copy that crashed while it started would then go unnoticed.
// 3. A node only reports its origin to a peer after it has checked that peer's report, because the peer then replaces the opening
//    that it remembers. If it reported earlier, a copy could erase the evidence and lose the link before it finds out.
// 4. No report is sent or used, and no position is dropped, until the log has been replayed. Before that, this node doesn't know
//    the current members and their stores, so it would tell a copy that it remembers nothing.
// 5. The position of a store is kept for as long as the membership lists it, even if its node connects with another store. An
//    operator who has lost a disk might try an empty store first, and then a snapshot.
// 6. Once a report has revealed a copy, the group has no replica until its store has recorded that, even if the store fails in
//    between (loop/flusher.ts). Otherwise it could vote again, or report its origin and erase the evidence.
// 7. A position only includes what's on the peer's disk, and is only compared with the store that it names. Otherwise an ordinary
//    crash, or a late message, would cost a healthy node its vote.
import { type Ballot, compareBallots, maxBallot, NO_BALLOT } from '../../../core/ballot.js';
import type { InstanceId, NodeId, StoreId } from '../../../core/ids.js';
import { memberOf } from '../../../core/membership.js';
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
/** Positions change with each vote, and are saved this often. A missing origin is requested at the same interval. */
const SAVE_MS = 1000;
/** Number of openings of its own store that a node remembers. */
export const OPENINGS_KEPT = 50;

interface KnownPeer extends Position {
  /** The peer's limit for the size of the state. It's stored, because it also applies while the peer is down. */
  readonly stateBytesMax: number;
}

interface Saved {
  readonly version: -1;
  readonly peers: Readonly<Record<NodeId, KnownPeer>>;
  readonly displaced: Readonly<Record<NodeId, KnownPeer>>;
  readonly origins: Readonly<Record<number, string>>;
  readonly reports: readonly MachineReport[];
}

export class PeerPositions {
  readonly #group: Uses;
  readonly #events: Events;
  /** The position of the store with which each peer has last connected. */
  readonly #peers = new Map<NodeId, KnownPeer>();
  /** The position of the store that the membership lists, for each peer that has connected with another one since. */
  readonly #displaced = new Map<NodeId, KnownPeer>();
  /** Peers that have reported a new epoch, but not its origin yet. */
  readonly #awaited = new Set<NodeId>();
  /** Peers that have reported what they know about this node since they connected. */
  readonly #reported = new Set<NodeId>();
  /** The last instance in the store when it was opened. */
  #loadedThrough: InstanceId = -1;
  /** The last closed instance that a flush has stored since then, or -1. */
  #flushedThrough: InstanceId = -1;
  /** The origins of the processes that have opened this store, by epoch. */
  #origins: Readonly<Record<number, string>> = {};
  /** Whether this process's origin is in the store. */
  #ownOrigin: 'unwritten' | 'writing' | 'stored' = 'unwritten';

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
    this.#flushedThrough = -1;
    const saved: Partial<Saved> = json === undefined ? {} : JSON.parse(json);
    const { peers = {}, displaced = {}, origins = {}, reports = [] } = saved;
    const { epoch, origin } = this.#group;
    this.#ownOrigin = origins[epoch] === origin ? 'stored' : 'unwritten';
    this.#origins = Object.fromEntries(Object.entries({ ...origins, [epoch]: origin }).slice(-OPENINGS_KEPT));
    for (const [id, peer] of Object.entries(peers)) {
      if (this.#peers.has(id)) continue;
      this.#peers.set(id, peer);
      if (displaced[id] !== undefined) this.#displaced.set(id, displaced[id]);
      this.#group.memory.heard(id, peer.stateBytesMax);
    }
    this.#group.reports.learned(reports);
  }

  /** Whether the log has been replayed since this process began to run the group. */
  get #hasReplayed(): boolean {
    return this.#group.tracker.replica !== null;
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
    const { epoch, known, hasLostVotes, ask, stateBytesMax, machines, reports } = report;
    // The peer is asked again after the replay.
    if (!this.#hasReplayed) return;
    // The report was meant for a former store of this node.
    if (known !== null && known.store !== this.#group.tracker.storeId) return;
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
    // Answer the first report even if it doesn't ask for that, because earlier ones from this node had no origin (invariant 3).
    if (ask || isFirst) this.#report(from.id, false);
    this.#group.memory.heard(from.id, stateBytesMax);
    if (this.#record(from, report) || hasNews) this.#save(true);
  }

  /** Records the peer's store and its opening. Returns whether either is new. */
  #record({ id, store }: PeerHello, { epoch, origin, stateBytesMax }: PositionReport): boolean {
    const before = this.#positionOf(id, store);
    const last = this.#peers.get(id);
    const isOtherStore = last?.store !== store;
    if (isOtherStore && last !== undefined && this.#isListed(id, last)) this.#displaced.set(id, last);
    const former = before?.opening ?? null;
    const isNewEpoch = epoch > (former?.epoch ?? 0);
    const opening = isNewEpoch && origin !== null ? { epoch, origin } : former;
    this.#peers.set(id, { promised: NO_BALLOT, through: -1, ...before, store, opening, stateBytesMax });
    if (isNewEpoch && origin === null) {
      this.#awaited.add(id);
      this.#scheduleTick();
    } else this.#awaited.delete(id);
    return isOtherStore || opening !== former;
  }

  #isListed(id: NodeId, { store }: KnownPeer): boolean {
    return memberOf(this.#group.tracker.newest, id)?.store === store;
  }

  /** Asks again for the origins that haven't arrived, because a report can get lost, and saves the positions. */
  tick(): void {
    const { loop, tracker } = this.#group;
    loop.deadlines.clear('positions');
    for (const peer of this.#awaited) if (!tracker.isLive(peer)) this.#awaited.delete(peer);
    for (const peer of this.#awaited) {
      // A node that has left the group stays connected, but never answers. It's still awaited, because it could also be a new
      // member that this node's log hasn't reached yet.
      if (memberOf(tracker.newest, peer) === undefined) continue;
      this.#report(peer, true);
      this.#scheduleTick();
    }
    this.#save(false);
  }

  /** Resumes the requests for origins, because an awaited peer might be a member now. */
  membersChanged(): void {
    if (this.#awaited.size > 0) this.#scheduleTick();
  }

  /** Called when all entries up to `through` are on disk. */
  durable(through: InstanceId): void {
    this.#flushedThrough = through;
  }

  /** Called when another process has taken the store. It may delete the group, so this one no longer knows what's on disk. */
  fenced(): void {
    this.#flushedThrough = -1;
  }

  /** See Progress. A proposer can close an instance with the votes of others, before its own is on disk. */
  get storedThrough(): InstanceId {
    const { replica, isWriting } = this.#group.loop;
    return replica === null || isWriting ? this.#flushedThrough : replica.open - 1;
  }

  /** Advances a peer's position to the instance in its progress report. */
  peerHasStored(from: PeerHello, through: InstanceId): void {
    this.#advance(from, NO_BALLOT, through);
  }

  /**
   * Advances the sender's position by as much as the message proves to be on its disk. An `accept` leaves before its sender has
   * stored the vote, so it only proves the promise.
   */
  heard(from: PeerHello, message: Message): void {
    if (message.type === 'accepted') this.#advance(from, message.ballot, message.instance);
    else if (message.type === 'promised' || message.type === 'accept') this.#advance(from, message.ballot, -1);
    else if (message.type === 'ask') this.#advance(from, NO_BALLOT, message.open - 1);
  }

  #advance({ id, store }: PeerHello, promised: Ballot, through: InstanceId): void {
    const peer = this.#peers.get(id);
    // An `ask` can arrive before the sender's report. If the sender has another store now, this is the former store's position.
    if (peer === undefined || peer.store !== store) return;
    if (through <= peer.through && compareBallots(promised, peer.promised) <= 0) return;
    peer.promised = maxBallot(peer.promised, promised);
    peer.through = Math.max(peer.through, through);
    this.#scheduleTick();
  }

  #scheduleTick(): void {
    const { clock, loop } = this.#group;
    loop.deadlines.setBy('positions', sharedMoment(clock.now() + SAVE_MS, SAVE_MS));
  }

  #report(to: NodeId, ask: boolean): void {
    if (!this.#hasReplayed) return;
    const { epoch, loop, tracker, memory } = this.#group;
    // A group has no replica from the moment that it finds out that its store is a copy, until it has stored that.
    const hasChecked = this.#reported.has(to) && loop.replica !== null;
    const origin = this.#ownOrigin === 'stored' && hasChecked ? this.#group.origin : null;
    const known = this.#positionOf(to, tracker.storeOf(to));
    const hasLostVotes = tracker.lostVote !== null;
    const { stateBytesMax } = memory;
    const { reported: machines, others: reports } = this.#group.reports;
    loop.send(to, { type: 'position', epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports });
  }

  /**
   * Returns the position of the peer's store `store`, or null. A wiped peer has a new store, to which the old position doesn't apply.
   */
  #positionOf(id: NodeId, store: StoreId | null): KnownPeer | null {
    return [this.#peers.get(id), this.#displaced.get(id)].find((peer) => peer?.store === store) ?? null;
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
  #save(needsFlush: boolean): void {
    const { loop, tracker, reports } = this.#group;
    // A group without a replica must not write. Loading it ends with a `tick`.
    if (loop.replica === null) return;
    for (const id of this.#peers.keys()) if (!tracker.isPresent(id)) this.#peers.delete(id);
    for (const [id, peer] of this.#displaced) {
      if (!this.#isListed(id, peer) || this.#peers.get(id)?.store === peer.store) this.#displaced.delete(id);
    }
    const saved: Saved = {
      version: -1,
      peers: Object.fromEntries(this.#peers),
      displaced: Object.fromEntries(this.#displaced),
      origins: this.#origins,
      reports: reports.others,
    };
    if (this.#ownOrigin === 'unwritten') this.#storeOrigin(saved);
    else if (needsFlush) loop.remember(PEERS_VARIABLE, saved);
    else loop.writeVariable(PEERS_VARIABLE, saved, false);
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
