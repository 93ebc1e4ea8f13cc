// Sends past entries to peers that lag, one message for each request. The peer asks for the next entries when it has
// the last ones on disk. When the log no longer goes back far enough, the peer is offered a checkpoint instead.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { TEACH_BYTES_MAX, TEACH_ENTRIES_MAX } from '../../../core/limits.js';
import type { GroupComponents } from '../group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'logCache' | 'loop' | 'replicated' | 'trace'>;

interface CheckpointSource {
  /** Offers a checkpoint to a peer that can't get the entries below `before`. */
  offer(to: NodeId, before: InstanceId): void;
}

interface KeptLog {
  readonly firstKept: InstanceId;
  read(from: InstanceId, entriesMax: number, bytesMax: number): Promise<readonly Entry[]>;
}

export class CatchUpSender {
  readonly #group: Uses;
  readonly #checkpoints: CheckpointSource;
  readonly #values: KeptLog;
  /** Peers that are being served, with the instance that they have requested in the meantime. */
  readonly #busy = new Map<NodeId, InstanceId | null>();
  /**
   * Entries below this belong to the cluster that this one was recovered from. A peer that replayed them would adopt
   * that cluster's id, so it gets a checkpoint instead.
   */
  firstInstance: InstanceId = 0;

  constructor(group: Uses, checkpoints: CheckpointSource, values: KeptLog) {
    this.#group = group;
    this.#checkpoints = checkpoints;
    this.#values = values;
  }

  serve(to: NodeId, from: InstanceId): void {
    if (this.#busy.has(to)) {
      this.#busy.set(to, from);
      return;
    }
    this.#busy.set(to, null);
    void this.#send(to, from);
  }

  async #send(to: NodeId, from: InstanceId): Promise<void> {
    try {
      let next: InstanceId | null = from;
      while (next !== null) {
        // A checkpoint would replace the log of the peer, which may have values that this node is still copying.
        const read = await this.#values.read(next, TEACH_ENTRIES_MAX, TEACH_BYTES_MAX);
        const firstUseful = Math.max(this.firstInstance, this.#group.replicated.metadata.lostBefore);
        if (next < Math.max(this.#values.firstKept, firstUseful)) {
          this.#checkpoints.offer(to, firstUseful);
          return;
        }
        const entries = read.map(({ instance, ballot, value, checksum }) => ({ instance, ballot, value, checksum }));
        this.#group.loop.send(to, { type: 'teach', open: this.#group.logCache.lastChosen + 1, entries });
        const end: InstanceId = next + entries.length;
        next = this.#busy.get(to) ?? null;
        this.#busy.set(to, null);
        // The entries that were asked for during the read may just have been sent.
        if (next !== null && next < end) next = null;
      }
    } catch (error) {
      // The log may have a gap below the checkpoint, which makes up for it.
      this.#group.trace({ name: 'teach-failed', level: 'warn', facts: { reason: String(error) } });
      this.#checkpoints.offer(to, this.firstInstance);
    } finally {
      this.#busy.delete(to);
    }
  }
}
