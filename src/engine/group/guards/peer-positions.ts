// Remembers about the stores of peers how often each was opened, and which promise and votes it had when it last
// answered. If a peer returns with less, it runs on an old copy of its disk, or has lost writes. It may then have
// forgotten votes, so it must not vote until it is readmitted. When two nodes connect, each tells the other what it
// remembers, before sending anything that the other could vote for.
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
  /** How large the state may get there. It must not get larger while the peer is down. */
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
  /** By epoch, the origins of the processes that have opened this store. An old copy has others for the epochs that came after it. */
  #origins: Readonly<Record<number, string>> = {};
  /** The store does not contain the current origin yet. */
  #isNewOpening = false;

  constructor(group: Uses, events: Events) {
    this.#group = group;
    this.#events = events;
  }

  /** Called after the store was read. `json`: the variable, if it exists. */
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
   * Returns whether a message may be used. Until its sender has reported what it remembers about this node, the message
   * could lead to a vote that contradicts a forgotten one, or to a read that misses it. The report can get lost, so this node requests it again.
   */
  mayUse(from: NodeId, { type }: Pick<PeerMessage, 'type'>): boolean {
    // Chosen values are safe to learn, and to teach.
    if (from === this.#group.self || type === 'ask' || type === 'teach') return true;
    if (this.#reported.has(from)) return true;
    this.#report(from, true);
    return false;
  }

  received(from: PeerHello, report: PositionReport): void {
    const { epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports } = report;
    this.#reported.add(from.id);
    this.#group.tracker.reportedLostVotes(from.id, hasLostVotes);
    this.#group.reports.heard(from, epoch, machines);
    const hasNews = this.#group.reports.learned(reports);
    if (known !== null && this.#hasLess(known)) {
      this.#events.lostVotes(
        `${from.id} remembers votes that are missing from the store of this node, so the store is an old copy or has lost writes`,
      );
      return;
    }
    if (ask) this.#report(from.id, false);
    this.#group.memory.heard(from.id, stateBytesMax);
    const before = this.#known(from.id, from.store);
    if (before !== null && before.epoch >= epoch) {
      if (hasNews) this.save(true);
      return;
    }
    const { store } = from;
    this.#peers.set(from.id, { promised: NO_BALLOT, through: -1, ...before, store, epoch, origin, stateBytesMax });
    this.save(true);
  }

  /** Reads from an answer what its sender had on its disk. */
  heard(from: NodeId, message: Message): void {
    if (message.type === 'accepted') this.#raise(from, message.ballot, message.instance);
    else if (message.type === 'promised') this.#raise(from, message.ballot, -1);
    else if (message.type === 'ask') this.#raise(from, NO_BALLOT, message.open - 1);
  }

  #raise(from: NodeId, promised: Ballot, through: InstanceId): void {
    const peer = this.#peers.get(from);
    if (peer === undefined || (through <= peer.through && compareBallots(promised, peer.promised) <= 0)) return;
    peer.promised = maxBallot(peer.promised, promised);
    peer.through = Math.max(peer.through, through);
    const { clock, loop } = this.#group;
    loop.deadlines.setBy('positions', sharedMoment(clock.now() + SAVE_MS, SAVE_MS));
  }

  #report(to: NodeId, ask: boolean): void {
    const { epoch, origin, loop, tracker, memory } = this.#group;
    const known = this.#known(to, tracker.storeOf(to));
    const hasLostVotes = tracker.lostVote !== null;
    const { reportedMax: stateBytesMax } = memory;
    const { reported: machines, others: reports } = this.#group.reports;
    loop.send(to, { type: 'position', epoch, origin, known, hasLostVotes, ask, stateBytesMax, machines, reports });
  }

  /** A wiped peer has a new store, so information about the old one no longer applies. */
  #known(id: NodeId, store: StoreId | null): KnownPeer | null {
    const peer = this.#peers.get(id);
    return peer?.store === store ? peer : null;
  }

  /** Whether a peer knows more about this node than its own store. */
  #hasLess(known: Position): boolean {
    const { replica } = this.#group.loop;
    const { epoch, tracker } = this.#group;
    if (replica === null || tracker.lostVote !== null) return false;
    const through = Math.max(this.#loadedThrough, replica.acceptor.vote === null ? replica.open - 1 : replica.open);
    const isOtherLife = known.epoch > epoch || (this.#origins[known.epoch] ?? known.origin) !== known.origin;
    return isOtherLife || known.through > through || compareBallots(known.promised, replica.promised) > 0;
  }

  /** Positions of votes may be slightly outdated on disk, but names of processes must not. */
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
