// Finds the server to use behind an address: the server itself, or in a Redis Cluster the master of its only shard. It remembers the
// cluster's servers, because the one in the address might be the one that fails.
//
// A connection stays with one server, and a failover breaks it. The cluster client of ioredis would instead choose a server for each
// command, so a write and the commands that check it could reach different ones.
import { StoreUnusable } from '../../engine/errors.js';
import type { Endpoint, RedisAddress } from './address.js';
import { parseInfo } from './info.js';

/** The number of servers to remember, including those that have left the cluster. */
const KNOWN_MAX = 16;

/** See RedisConnection. */
export interface Commands {
  text(command: string, ...args: string[]): Promise<unknown>;
  optional(command: string, ...args: string[]): Promise<unknown>;
}

type SlotServer = [host: string | null, port: number, id: string];
/** An entry in the answer to CLUSTER SLOTS. */
type SlotRange = [first: number, last: number, master: SlotServer, ...replicas: SlotServer[]];

export interface Found {
  readonly endpoint: Endpoint;
  readonly isCluster: boolean;
}

export class MasterFinder {
  readonly #address: RedisAddress;
  /** The servers of the cluster by their ids, beginning with the master that was named last. */
  #known: ReadonlyMap<string, Endpoint> = new Map();

  constructor(address: RedisAddress) {
    this.#address = address;
  }

  /**
   * Calls `connect` for one server after the other, and resolves when the last one is the master. Otherwise it rejects with the first
   * error. Throws StoreUnusable for Sentinel, and for several shards.
   */
  async find(connect: (endpoint: Endpoint) => Promise<Commands>): Promise<Found> {
    const tried = new Set<string>();
    const isNew = (endpoint: Endpoint): boolean => !tried.has(JSON.stringify(endpoint));
    const errors: unknown[] = [];
    let endpoint: Endpoint | undefined = this.#address.server;
    for (; endpoint !== undefined; endpoint = [...this.#known.values()].find(isNew)) {
      tried.add(JSON.stringify(endpoint));
      try {
        const found = await this.#examine(await connect(endpoint), endpoint);
        if (found !== null) return found;
      } catch (error) {
        if (error instanceof StoreUnusable) throw error;
        errors.push(error);
      }
    }
    throw errors[0] ?? new Error(`Redis at ${this.#address.label}: CLUSTERDOWN no server is a working master`);
  }

  /** Learns of servers that have joined the cluster since `find`. */
  async refresh(server: Commands, endpoint: Endpoint): Promise<void> {
    this.#remember(((await server.optional('CLUSTER', 'SLOTS')) ?? []) as SlotRange[], endpoint);
  }

  /** Returns null if this isn't the server to use. */
  async #examine(server: Commands, endpoint: Endpoint): Promise<Found | null> {
    const { label } = this.#address;
    const isGiven = endpoint === this.#address.server;
    const info = parseInfo(await server.optional('INFO'));
    if (isGiven && (info.get('redis_mode') ?? info.get('server_mode')) === 'sentinel') {
      throw new StoreUnusable(
        `${label} is a Redis Sentinel, which is not supported: point PAXMESH_STORE at an address that follows the master, or at a Redis Cluster with one shard`,
      );
    }
    if (info.get('cluster_enabled') !== '1') return isGiven ? { endpoint, isCluster: false } : null;
    const isMaster = info.get('role') === 'master';
    // A user without the right can still use a master that the address names.
    const slots = await (isGiven && isMaster ? server.optional('CLUSTER', 'SLOTS') : server.text('CLUSTER', 'SLOTS'));
    const ranges = (slots ?? []) as SlotRange[];
    // Another cluster might have inherited a remembered address.
    if (!isGiven && !serversIn(ranges).some(([, , id]) => this.#known.has(id))) return null;
    if (new Set(ranges.map(([, , [, , id]]) => id)).size > 1) {
      throw new StoreUnusable(`Redis at ${label} is a cluster with several shards: use one with a single shard`);
    }
    this.#remember(ranges, endpoint);
    // A master that is cut off from the others keeps its role, although it might have been replaced.
    const isDown = isMaster && parseInfo(await server.optional('CLUSTER', 'INFO')).get('cluster_state') === 'fail';
    return isMaster && !isDown ? { endpoint, isCluster: true } : null;
  }

  #remember(ranges: readonly SlotRange[], asked: Endpoint): void {
    const known = new Map<string, Endpoint>();
    // A server without a known host has that of the server that was asked.
    const sameHost = 'host' in asked ? asked.host : 'localhost';
    for (const [host, port, id] of serversIn(ranges))
      known.set(id, { host: host && host !== '?' ? host : sameHost, port });
    for (const [id, endpoint] of this.#known) if (!known.has(id) && known.size < KNOWN_MAX) known.set(id, endpoint);
    this.#known = known;
  }
}

function serversIn(ranges: readonly SlotRange[]): SlotServer[] {
  return ranges.flatMap(([, , ...servers]) => servers);
}
