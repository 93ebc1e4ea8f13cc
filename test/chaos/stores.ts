// The stores of the nodes in a chaos test, and the faults that strike them. Each store has a file system of its own where this
// machine allows it. In the case of Redis, a server keeps its append-only file there, and its node is a client of that server.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { RedisServer } from '../redis-server.js';
import { Volume } from './volume.js';

export const STORE_KINDS = ['embedded', 'redis'] as const;
export type StoreKind = (typeof STORE_KINDS)[number];

/** Memory that a full Redis has left. The large values of the clients use it up immediately. */
const SPARE_BYTES = 1024 * 1024;

interface Store {
  readonly url: string;
  /** null: this machine cannot mount one. */
  readonly volume: Volume | null;
  readonly server: RedisServer | null;
}

export class Stores {
  readonly #stores = new Map<string, Store>();

  static async open(kind: StoreKind, directory: string, ids: readonly string[], hasVolumes: boolean): Promise<Stores> {
    const stores = new Stores();
    for (const id of ids) {
      const volume = hasVolumes ? new Volume(directory, id) : null;
      const storeDirectory = volume?.directory ?? join(directory, id);
      mkdirSync(storeDirectory, { recursive: true });
      const server = kind === 'redis' ? await RedisServer.start({}, storeDirectory) : null;
      stores.#stores.set(id, { url: server?.url ?? `embedded:${join(storeDirectory, 'store')}`, volume, server });
    }
    return stores;
  }

  urlOf(id: string): string {
    return this.#of(id).url;
  }

  fillDisk(id: string): void {
    this.#of(id).volume?.fill();
  }

  /** The node must have ended. */
  loseDisk(id: string): void {
    // An earlier fault may have cut its power.
    this.#of(id).volume?.restorePower();
    rmSync(this.urlOf(id).replace('embedded:', ''), { recursive: true, force: true });
  }

  /** The node must have ended, or be paused. */
  async cutPower(id: string): Promise<void> {
    const { volume, server } = this.#of(id);
    server?.signal('SIGSTOP');
    volume?.cutPower();
    await server?.kill();
  }

  async killRedis(id: string): Promise<void> {
    await this.#of(id).server?.kill();
  }

  pauseRedis(id: string): void {
    this.#of(id).server?.signal('SIGSTOP');
  }

  /** Closes the connections of the node while its commands are in flight. */
  async disconnectRedis(id: string): Promise<void> {
    await this.#ask(id, (redis) => redis.call('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes'));
  }

  async fillRedis(id: string): Promise<void> {
    await this.#ask(id, async (redis) => {
      const used = Number(/used_memory:(\d+)/.exec(await redis.info('memory'))?.[1]);
      await redis.config('SET', 'maxmemory', used + SPARE_BYTES);
    });
  }

  /** Nodes whose power was cut must have ended. */
  async heal(): Promise<void> {
    for (const { volume, server } of this.#stores.values()) {
      // Redis exits when it cannot write to its disk.
      if (volume?.hasPower === false) await server?.kill();
      volume?.restorePower();
      volume?.makeRoom();
      server?.signal('SIGCONT');
      if (server?.isRunning === false) await server.restart();
    }
    for (const [id, { server }] of this.#stores) {
      if (server !== null) await this.#ask(id, (redis) => redis.config('SET', 'maxmemory', 0));
    }
  }

  async close(): Promise<void> {
    for (const { volume, server } of this.#stores.values()) {
      await server?.kill();
      volume?.close();
    }
  }

  /** Does nothing when another fault keeps the server from answering. */
  async #ask(id: string, ask: (redis: Redis) => Promise<unknown>): Promise<void> {
    const { server } = this.#of(id);
    if (server?.isRunning !== true || server.isPaused) return;
    const redis = new Redis(server.port, { maxRetriesPerRequest: 0 });
    try {
      await ask(redis);
    } finally {
      redis.disconnect();
    }
  }

  #of(id: string): Store {
    const store = this.#stores.get(id);
    if (store === undefined) throw new RangeError(`no store ${id}`);
    return store;
  }
}
