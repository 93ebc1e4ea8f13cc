// Checks that a node keeps the log behind a checkpoint while another node fetches that checkpoint.
import type { GroupId, InstanceId, NodeId } from '../../../src/core/ids.js';
import type { SimDisk } from '../node/disk.js';
import { demand } from '../violation.js';

/** A sender waits 30 s for the next request, by its own clock. */
const KEPT_MS = 20_000;
/** The same time for a slow clock, with the way of the request. After it, a transfer may be forgotten. */
const KEPT_MS_MAX = 35_000;

interface Request {
  readonly sender: NodeId;
  readonly group: GroupId;
  readonly instance: InstanceId;
  at: number;
}

interface Transfer {
  readonly instance: InstanceId;
  /** When the last block was sent. */
  readonly at: number;
  /** The files of the checkpoint at that time. The sender can delete them before it trims. */
  readonly files: readonly string[];
}

export class TransferChecker {
  readonly #diskOf: (node: NodeId) => SimDisk;
  readonly #transfers = new Map<string, Transfer>();
  readonly #requests = new Map<string, Request>();

  constructor(diskOf: (node: NodeId) => SimDisk) {
    this.#diskOf = diskOf;
  }

  /** `receiver` asks for a block. The request may arrive late, and at the next process of the sender. */
  onRequest(receiver: NodeId, sender: NodeId, group: GroupId, instance: InstanceId, now: number): void {
    const key = `${sender} ${group} ${receiver} ${instance}`;
    const request = this.#requests.get(key);
    if (request === undefined) this.#requests.set(key, { sender, group, instance, at: now });
    else request.at = now;
    // The sender ends the transfer when it is asked for another checkpoint.
    const transfer = `${sender} ${group} ${receiver}`;
    if (this.#transfers.get(transfer)?.instance !== instance) this.#transfers.delete(transfer);
  }

  onBlock(sender: NodeId, receiver: NodeId, group: GroupId, instance: InstanceId, now: number): void {
    const files = this.#diskOf(sender).blockFiles(group, instance);
    this.#transfers.set(`${sender} ${group} ${receiver}`, { instance, at: now, files });
  }

  /** A new process does not know the transfers of the last one, and neither does a group that returns to its node. */
  onCreated(sender: NodeId, group: GroupId): void {
    for (const key of this.#transfers.keys()) if (key.startsWith(`${sender} ${group} `)) this.#transfers.delete(key);
  }

  /**
   * A transfer holds the log "unless space is short or the checkpoint is damaged" (invariant 3 in docs/internals/log.md). A node
   * without space forgets all its transfers, but damage only ends those of the checkpoint that it has hit.
   */
  onTrim(sender: NodeId, group: GroupId, before: InstanceId, now: number): void {
    const disk = this.#diskOf(sender);
    for (const [key, { instance, at, files }] of this.#transfers) {
      if (!key.startsWith(`${sender} ${group} `) || now - at > KEPT_MS) continue;
      if (at < disk.fullUntil || files.some((path) => disk.wasDamaged(path))) continue;
      demand(before <= instance + 1, 'transfer-keeps-log', () => {
        return `${sender} ${group} trims below ${before} during a transfer of the checkpoint of ${instance} (${key})`;
      });
    }
  }

  /** The lowest instance that a sender may have to keep for transfers, or null. */
  neededBy(sender: NodeId, group: GroupId, now: number): InstanceId | null {
    let needed: InstanceId | null = null;
    for (const request of this.#requests.values()) {
      if (request.sender !== sender || request.group !== group || now - request.at > KEPT_MS_MAX) continue;
      needed = Math.min(needed ?? Number.POSITIVE_INFINITY, request.instance + 1);
    }
    return needed;
  }
}
