// Compares how often the event loops of the nodes are late, so that leases leave a busy node (tasks/place-master.ts). Every
// write waits for the master's event loop several times, but needs no follower in particular. So one busy app slows all servers if
// its node is master, and only itself otherwise.
//
// A node asks its peers through the status service, and only when it has a reason to move a lease. Answers arrive later, so a
// decision uses the last ones, and the caller must see the same decision for SETTLE_MS before it acts.
//
// A handover interrupts writes briefly, so leases must come to rest. The invariants, and what goes wrong without them:
//
// 1. A successor is late at most a quarter as often as the master. The shares are estimates, so with a smaller margin, equally
//    busy nodes would pass the lease around.
// 2. Spreading the masters evenly skips a node that is much busier than this one. A busy node ends up with no leases, so it would
//    otherwise be the first to get one.
// 3. A node that has given leases away declines new ones for a while, and for longer each time. The load can follow the lease,
//    because the master runs the commands. Each former master then looks calm, and the lease would circle forever.
import type { Millis, NodeId } from '../../../core/ids.js';
import type { Clock, EventLoopMeter } from '../../ports.js';
import type { NodeReport } from '../../views.js';

/** A node is busy if it's late this often. An app gets there when long tasks take about half of its time. */
export const BUSY_SHARE = 0.4;
/** Below this share, a node is as good as any other. */
export const CALM_SHARE = 0.2;
/** Long enough to replace an outdated answer, or to notice that a peer no longer answers. */
export const SETTLE_MS: Millis = 3000;
const ASK_MS: Millis = 1000;
const DECLINE_MS_MIN: Millis = 60_000;
const DECLINE_MS_MAX: Millis = 3_600_000;

type Load = Pick<NodeReport, 'eventLoop' | 'declinesLeases'>;

interface Peer {
  /** Null until it has answered. */
  load: Load | null;
  askedAt: Millis;
}

export class NodeLoads {
  readonly #meter: EventLoopMeter | null;
  readonly #clock: Clock;
  readonly #ask: (peer: NodeId) => Promise<Load | null>;
  readonly #peers = new Map<NodeId, Peer>();
  #declinesUntil: Millis = Number.NEGATIVE_INFINITY;
  #declineMs = DECLINE_MS_MIN;

  /** Without a `meter`, loads play no part. `ask` returns null if the peer doesn't answer. */
  constructor(meter: EventLoopMeter | null, clock: Clock, ask: (peer: NodeId) => Promise<Load | null>) {
    this.#meter = meter;
    this.#clock = clock;
    this.#ask = ask;
  }

  get isBusy(): boolean {
    return this.#ownShare >= BUSY_SHARE;
  }

  get declinesLeases(): boolean {
    return this.#clock.now() < this.#declinesUntil;
  }

  /** Returns those of the group's other voters that are clearly better off than this node. */
  calmerAmong(voters: readonly NodeId[]): readonly NodeId[] {
    const loads = voters.map((id) => this.#loadOf(id));
    if (loads.includes(null)) return [];
    return voters.filter((_, index) => {
      const { eventLoop, declinesLeases } = loads[index] as Load;
      return !declinesLeases && (eventLoop?.lateShare ?? 1) <= this.#ownShare / 4;
    });
  }

  /** Returns whether the peer should get no lease from this node, although it has fewer. */
  isWorseOff(peer: NodeId): boolean {
    if (this.#meter === null) return false;
    const { eventLoop, declinesLeases = false } = this.#loadOf(peer) ?? {};
    return declinesLeases || (eventLoop?.lateShare ?? 0) >= Math.max(CALM_SHARE, 2 * this.#ownShare);
  }

  /** Called when this node hands a lease over because it's busy. */
  handedOver(): void {
    const now = this.#clock.now();
    if (now - this.#declinesUntil > DECLINE_MS_MAX) this.#declineMs = DECLINE_MS_MIN;
    else if (!this.declinesLeases) this.#declineMs = Math.min(2 * this.#declineMs, DECLINE_MS_MAX);
    this.#declinesUntil = now + this.#declineMs;
  }

  get #ownShare(): number {
    return this.#meter?.view.lateShare ?? 0;
  }

  /** Returns the peer's last answer, and asks for a new one if that's due. */
  #loadOf(id: NodeId): Load | null {
    const now = this.#clock.now();
    const peer = this.#peers.get(id) ?? { load: null, askedAt: Number.NEGATIVE_INFINITY };
    if (now - peer.askedAt < ASK_MS) return peer.load;
    for (const [each, { askedAt }] of this.#peers) if (now - askedAt > DECLINE_MS_MAX) this.#peers.delete(each);
    this.#peers.set(id, peer);
    peer.askedAt = now;
    void this.#ask(id).then((answer) => {
      // A peer that can't answer in time would be a bad master.
      const { eventLoop, declinesLeases } = answer ?? { eventLoop: null, declinesLeases: true };
      peer.load = { eventLoop, declinesLeases };
    });
    return peer.load;
  }
}
