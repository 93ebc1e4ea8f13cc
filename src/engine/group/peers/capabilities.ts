// Knows the largest value that each member of a group accepts, and how much log suits its store. A member reports both when it connects.
import type { NodeId } from '../../../core/ids.js';
import { quorumOf, votersOf } from '../../../core/membership.js';
import type { PeerCapabilities } from '../../ports.js';
import type { PeerTracker } from './peer-tracker.js';

export class MemberCapabilities {
  readonly #tracker: PeerTracker;
  readonly #known = new Map<NodeId, PeerCapabilities>();
  /** Caches `valueBytesMax` for the membership with this version. */
  #common = { version: Number.NaN, valueBytesMax: 0 };

  constructor(tracker: PeerTracker, own: PeerCapabilities) {
    this.#tracker = tracker;
    this.#known.set(tracker.self, own);
  }

  connected(id: NodeId, capabilities: PeerCapabilities): void {
    for (const known of this.#known.keys()) if (!this.#tracker.isPresent(known)) this.#known.delete(known);
    this.#known.set(id, capabilities);
    this.#common.version = Number.NaN;
  }

  /**
   * Returns the largest value that this node and a majority of the voters accept. Voters that have never connected do
   * not count.
   */
  get valueBytesMax(): number {
    const { version } = this.#tracker.current;
    if (this.#common.version !== version) this.#common = { version, valueBytesMax: this.#majorityLimit() };
    return this.#common.valueBytesMax;
  }

  /** Returns the smallest default for `keepBytes` that this node or a member that has connected suggests. */
  keepBytes(own: number): number {
    return Math.min(own, ...this.#tracker.current.members.map(({ id }) => this.#known.get(id)?.keepBytes ?? own));
  }

  #majorityLimit(): number {
    const own = this.#known.get(this.#tracker.self)?.valueBytesMax ?? 0;
    const limits = votersOf(this.#tracker.current)
      .flatMap(({ id }) => this.#known.get(id)?.valueBytesMax ?? [])
      .sort((a, b) => b - a);
    return Math.min(own, limits[quorumOf(this.#tracker.current) - 1] ?? own);
  }
}
