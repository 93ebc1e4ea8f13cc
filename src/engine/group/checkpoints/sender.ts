// Sends blocks of this node's checkpoint to peers that lag too far behind for the log. A checkpoint that is being transferred is kept even
// when a newer one was taken, because a large one would never arrive otherwise. The peer sets the pace by asking for blocks. The log after
// the checkpoint is kept until the peer has installed it.
import { crc32 } from 'node:zlib';
import { messageOf } from '../../../base/message-of.js';
import type { Millis, NodeId } from '../../../core/ids.js';
import { TRANSFER_MS_MAX, TRANSFER_SILENCE_MS_MAX } from '../../limits.js';
import type { BlockRequest } from '../../messages.js';
import type { GroupComponents } from '../group-components.js';
import { blocksOf, type Checkpoint, isSame } from '../log/checkpoint.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'capacity' | 'clock' | 'id' | 'loop' | 'store' | 'trace'>;

/** Blocks that are read at the same time for one peer. */
const READS_MAX = 16;

interface Transfer {
  readonly checkpoint: Checkpoint;
  /** Ends then, unless the peer asks again. */
  until: Millis;
  readonly untilAtMost: Millis;
  reading: number;
}

interface Source {
  /** The checkpoints that peers may get, the preferred one first. */
  readonly sendable: readonly Checkpoint[];
  /** Called when a block of the checkpoint is missing or damaged. */
  damaged(checkpoint: Checkpoint): void;
}

export class CheckpointSender {
  readonly #group: Uses;
  readonly #source: Source;
  readonly #transfers = new Map<NodeId, Transfer>();

  constructor(group: Uses, source: Source) {
    this.#group = group;
    this.#source = source;
  }

  offer(to: NodeId, sendable = this.#source.sendable[0]): void {
    if (sendable === undefined) return;
    const { instance, checksum, crc, bytes } = sendable;
    this.#group.loop.send(to, { type: 'checkpoint-offer', instance, checksum, crc, bytes });
  }

  asked(from: NodeId, ask: BlockRequest): void {
    const now = this.#group.clock.now();
    let transfer = this.#transfers.get(from);
    if (transfer === undefined || !isSame(transfer.checkpoint, ask)) {
      const sendable = this.#source.sendable.find((each) => isSame(each, ask));
      if (sendable === undefined) {
        this.offer(from);
        return;
      }
      transfer = { checkpoint: sendable, until: 0, untilAtMost: now + TRANSFER_MS_MAX, reading: 0 };
      this.#transfers.set(from, transfer);
    }
    transfer.until = Math.min(now + TRANSFER_SILENCE_MS_MAX, transfer.untilAtMost);
    const isBlock = ask.index !== null && ask.index < blocksOf(ask.bytes);
    if (isBlock && transfer.reading < READS_MAX) void this.#send(from, transfer, ask.index);
  }

  /** The checkpoints that are being transferred. Their blocks must stay, and the log after them. */
  get sending(): readonly Checkpoint[] {
    this.#endOverdue();
    return Array.from(this.#transfers.values(), ({ checkpoint }) => checkpoint);
  }

  async #send(to: NodeId, transfer: Transfer, index: number): Promise<void> {
    const { store, id: group } = this.#group;
    const { name, instance, crc } = transfer.checkpoint;
    transfer.reading++;
    try {
      const bytes = await store.readBlock(group, name, index);
      if (bytes === null) {
        this.#abandon(transfer.checkpoint);
        throw new Error(`block ${index} of checkpoint ${name} is missing or damaged`);
      }
      this.#group.loop.send(to, { type: 'block', instance, crc, index, blockCrc: crc32(bytes), bytes });
    } catch (error) {
      const reason = messageOf(error);
      this.#group.trace({ name: 'checkpoint-send-failed', level: 'warn', fields: { reason } });
    } finally {
      transfer.reading--;
    }
  }

  /** The peers keep asking, and get the checkpoint that replaces this one. */
  #abandon(checkpoint: Checkpoint): void {
    for (const [peer, transfer] of this.#transfers)
      if (transfer.checkpoint.name === checkpoint.name) this.#transfers.delete(peer);
    this.#source.damaged(checkpoint);
  }

  /** Without space the log after a checkpoint is trimmed rather than stop the node. The peer then gets a newer one. */
  #endOverdue(): void {
    const { clock, capacity } = this.#group;
    if (capacity.isShort) this.#transfers.clear();
    const now = clock.now();
    for (const [peer, { until }] of this.#transfers) if (now >= until) this.#transfers.delete(peer);
  }
}
