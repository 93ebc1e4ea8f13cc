// Gets the majority's state when this node's differs. Asks the nodes that have it for a checkpoint of the last instance
// that is applied here, or of a later one. The former state is kept for a report.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { BLOCK_BYTES } from '../../log-store.js';
import type { BlockRequest } from '../../messages.js';
import type { GroupComponents } from '../group-components.js';
import { DIFFERENCE_VARIABLE, describeDifference } from '../guards/difference.js';
import type { GroupHealth } from '../guards/group-health.js';
import { type Checkpoint, writeBlocks } from '../log/checkpoint.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'capacity' | 'clock' | 'id' | 'loop' | 'replicated' | 'store' | 'trace' | 'transport'
>;

/** Name of the former state among the checkpoints. */
export const FORMER_STATE = 'differs';
/** Only this much of it is kept. */
const FORMER_BYTES_MAX = 64 * BLOCK_BYTES;
const ASK_AGAIN_MS = 2000;
/** Pause before the next repair. Doubles each time, because the machines may differ again after each one. */
const REST_MS = 60_000;
const REST_MS_MAX = 3_600_000;

/** Asks for any checkpoint that includes an instance. */
export const ANY = { checksum: 0, crc: 0, bytes: 0, index: null } as const;

/** Returns whether a peer asks for any checkpoint that includes an instance. */
export function isForAny({ bytes }: BlockRequest): boolean {
  return bytes === 0;
}

interface Transfers {
  /** Name of the checkpoint that this node is receiving, or null. */
  readonly receiving: string | null;
}

export class StateRepair {
  readonly #group: Uses;
  readonly #health: GroupHealth;
  readonly #transfers: Transfers;
  #restsUntil: Millis = 0;
  #asked = 0;
  #restMs = REST_MS;
  #repairedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(group: Uses, health: GroupHealth, transfers: Transfers) {
    this.#group = group;
    this.#health = health;
    this.#transfers = transfers;
  }

  /** Called when the state differs, and from then on until it is repaired. */
  ask(now: Millis): void {
    const { difference } = this.#health;
    const { loop, transport, replicated } = this.#group;
    if (difference === null) return;
    const isResting = now < this.#restsUntil;
    loop.deadlines.set('repair', isResting ? this.#restsUntil : now + ASK_AGAIN_MS);
    if (isResting) return;
    const { replica } = loop;
    if (replica === null || this.#transfers.receiving !== null) return;
    const peers = difference.peers.filter((id) => transport.isConnected(id));
    const peer = peers[this.#asked++ % peers.length];
    if (peer !== undefined) {
      this.#group.loop.send(peer, { type: 'block-request', instance: replicated.applied, ...ANY });
    }
  }

  /** Returns the first instance whose checkpoint this peer can offer. */
  firstUseful(peer: NodeId): InstanceId {
    const isRight = this.#health.difference?.peers.includes(peer) === true;
    return isRight ? this.#group.replicated.applied : Number.POSITIVE_INFINITY;
  }

  /** Writes the state to the store, in place of an earlier one. */
  async keepFormerState(): Promise<void> {
    const { id: group, store, replicated, capacity } = this.#group;
    try {
      await store.dropCheckpoint(group, FORMER_STATE);
      if (!replicated.isWhole || !capacity.hasRoomFor(FORMER_BYTES_MAX)) return;
      await writeBlocks(store, group, FORMER_STATE, beginningOf(replicated.snapshots.capture(), FORMER_BYTES_MAX));
    } catch (error) {
      // The repair matters more than the report.
      const reason = `the state that differs could not be kept: ${String(error)}`;
      this.#group.trace({ name: 'checkpoint-failed', level: 'warn', fields: { reason } });
    }
  }

  /** Called when the store names the majority's state as its checkpoint. */
  async replaced({ instance }: Checkpoint): Promise<void> {
    const { difference } = this.#health;
    if (difference === null) return;
    const json = JSON.stringify({ ...difference, replacedAt: instance });
    await this.#group.loop.writeDurably({ type: 'variable', name: DIFFERENCE_VARIABLE, json });
    this.#health.replaced();
    const now = this.#group.clock.now();
    const isRepeated = now < this.#repairedAt + 2 * this.#restMs;
    this.#restMs = isRepeated ? Math.min(2 * this.#restMs, REST_MS_MAX) : REST_MS;
    this.#repairedAt = now;
    this.#restsUntil = now + this.#restMs;
    const detail = `${describeDifference(difference)}, and was replaced; fix the state machine, or test the memory`;
    this.#group.trace({ name: 'state-replaced', level: 'error', fields: { instance, detail } });
  }
}

async function* beginningOf(stream: AsyncIterable<Uint8Array>, bytesMax: number): AsyncGenerator<Uint8Array> {
  let left = bytesMax;
  for await (const chunk of stream) {
    yield chunk.subarray(0, left);
    left -= chunk.length;
    if (left <= 0) return;
  }
}
