// Which cluster a pool is. Each Redis has a record of the cluster's id and size. A process serves the cluster that it has found in a
// majority of them, and never another one. It only helps to found a cluster if it can read every Redis, and has never seen a record.
import { performance } from 'node:perf_hooks';
import { StoreUnusable } from '../../engine/errors.js';
import type { ReadyCheck } from '../../engine/views.js';
import { POOL_NODES } from '../config/parsers.js';
import type { PoolNode } from './pool-node.js';

/** Time between two searches for stores in unexpected locations. */
const SEARCH_MS = 250;
export const MOVE_DATA = 'take a backup with the former settings, and restore it into empty Redis servers';

/** The settings contradict what is in Redis. Unlike an outage of Redis, retrying doesn't help. */
export class WrongSettings extends StoreUnusable {}

export function recordOf(gid: string, size: number): string {
  return `${gid} ${size}`;
}

export function sizeIn(record: string): number {
  return Number(record.split(' ')[1]);
}

export class PoolRecord {
  /** The record that this process has adopted, or null. It never changes after that. */
  text: string | null = null;
  gid: string | null = null;
  readonly #nodes: readonly PoolNode[];
  #hasSeenRecord = false;
  /** Set when every Redis was searched, and none has a store in an unexpected location. */
  #hasSearched = false;
  #searchAt = 0;

  constructor(nodes: readonly PoolNode[]) {
    this.#nodes = nodes;
  }

  /** Whether a majority can be read now, and has the adopted record. */
  get isConfirmed(): boolean {
    return this.text !== null && this.#majorityRecord === this.text;
  }

  /** Whether a majority has the record of another cluster now, as after a restore. */
  get isReplaced(): boolean {
    return this.text !== null && (this.#majorityRecord ?? this.text) !== this.text;
  }

  /**
   * Whether this process may help to found a new cluster: every Redis is readable and was searched, and none has shown a record.
   */
  get mayFound(): boolean {
    return this.#hasSearched && !this.#hasSeenRecord && this.#nodes.every(({ keys }) => keys?.record === null);
  }

  /** The failed readiness check if the records conflict, or were replaced or deleted. Otherwise null. */
  get failed(): ReadyCheck | null {
    const failed = (detail: string): ReadyCheck => ({ name: 'pool/cluster', ok: false, code: 'halted', detail });
    const isOpen =
      this.text === null && this.#majorityRecord === null && this.#nodes.every(({ keys }) => keys !== null);
    const found = this.#records;
    if (this.isReplaced || (isOpen && this.#hasSeenRecord && found.length === 0))
      return failed(
        'Redis no longer has the cluster that this process has seen; if you intended that, restart the process',
      );
    if (!isOpen || found.length < 2) return null;
    const labels = this.#nodes.flatMap(({ keys, label }) => (keys?.record ? [label] : [])).join(' and ');
    return failed(
      `${labels} belong to different clusters; correct PAXMESH_STORE, or delete the keys of the obsolete ones with paxmesh wipe`,
    );
  }

  /**
   * Adopts the record of a majority, or tries to establish one. Must be called regularly until a record is adopted. `ownGid` is
   * the cluster id of this process's node, which is proposed if this process has never seen a record. Throws WrongSettings.
   */
  async settle(ownGid: string | null = null): Promise<void> {
    if (this.text !== null || this.#adopt()) return;
    const found = this.#records;
    const own = ownGid === null || this.#hasSeenRecord ? undefined : recordOf(ownGid, this.#nodes.length);
    const candidate = found.length === 1 ? found[0] : own;
    if ((this.#hasSearched && candidate === undefined) || performance.now() < this.#searchAt) return;
    this.#hasSearched = await this.#search();
    this.#searchAt = performance.now() + SEARCH_MS;
    if (!this.#hasSearched || candidate === undefined) return;
    // All processes write in the same order, so the first Redis decides between two candidates.
    for (const node of this.#nodes) {
      await node.read(candidate);
      if (node.keys?.record !== candidate) break;
    }
    this.#adopt();
  }

  get #records(): readonly string[] {
    return this.#nodes.flatMap(({ keys }) => keys?.record ?? []);
  }

  get #majorityRecord(): string | null {
    const records = this.#records;
    return records.find((one) => 2 * records.filter((other) => other === one).length > this.#nodes.length) ?? null;
  }

  /**
   * Adopts the majority's record, and returns whether there is one. With a majority, only its members are checked against the
   * settings, so that one Redis that disagrees can't keep processes from starting. Throws WrongSettings.
   */
  #adopt(): boolean {
    const record = this.#majorityRecord;
    this.#hasSeenRecord ||= this.#records.length > 0;
    this.#checkSize(record === null ? this.#records : [record]);
    const deciding = this.#nodes.filter(({ keys }) => record === null || keys?.record === record);
    const refusals = deciding.flatMap(({ otherIdentity }) => otherIdentity ?? []);
    const agreeing = deciding.filter(({ keys, otherIdentity }) => keys?.identity.secret && otherIdentity === null);
    if (refusals.length > agreeing.length) throw new WrongSettings(refusals[0] as string);
    this.text = record;
    this.gid = record?.split(' ')[0] ?? null;
    return record !== null;
  }

  #checkSize(records: readonly string[]): void {
    const { length } = this.#nodes;
    const sizes = records.map(sizeIn);
    if (sizes.length === 0 || sizes.includes(length)) return;
    throw new WrongSettings(
      `PAXMESH_STORE has ${length} ${length === 1 ? 'address' : 'addresses'}, but this pool has ${sizes[0]}; to change its size, ${MOVE_DATA}`,
    );
  }

  /** Returns whether every Redis was searched. Throws WrongSettings. */
  async #search(): Promise<boolean> {
    const searches = this.#nodes.map(async (node) => {
      if (node.keys === null) return false;
      try {
        await this.#searchIn(node);
        return true;
      } catch (error) {
        // If Redis has failed, the check of its node reports that. Otherwise, it has refused a command.
        await node.read();
        if (error instanceof WrongSettings || node.keys !== null) throw new WrongSettings((error as Error).message);
        return false;
      }
    });
    return (await Promise.all(searches)).every(Boolean);
  }

  /**
   * Throws WrongSettings if this Redis has a store that the settings don't expect there, as when the addresses were reordered.
   * The pool would otherwise found an empty cluster next to the real data.
   */
  async #searchIn({ redis }: PoolNode): Promise<void> {
    for (const id of new Set([...POOL_NODES, ...(await redis.registeredNodes())])) {
      const record = await redis.readRecord(id);
      if (record === null && !(await redis.hasCluster(id))) continue;
      const node = this.#nodes.find((each) => each.id === id);
      if (node === undefined) {
        if (this.#hasSeenRecord) continue;
        if (record !== null) this.#checkSize([record]);
        throw new WrongSettings(
          `Redis at ${redis.label} has the store of node ${id}, which is not a node of this pool; to keep its data, ${MOVE_DATA}, ` +
            'or to begin an empty cluster beside it, add ?name= to each address in PAXMESH_STORE',
        );
      }
      // The store is in the right place if the node's own Redis has it too. Read that again instead of using `keys`, because both
      // addresses might lead to the same Redis, where the store might have been created since the last poll.
      if (node.keys === null || (await node.redis.readRecord(id)) !== null || (await node.redis.hasCluster(id)))
        continue;
      throw new WrongSettings(
        `PAXMESH_STORE has ${node.redis.label} for node ${id}, but its store is in ${redis.label}; list the addresses in their former order`,
      );
    }
  }
}
