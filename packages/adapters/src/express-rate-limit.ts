// Counts the requests of a client on all servers, for express-rate-limit.
import { randomUUID } from 'node:crypto';
import { type ClientRateLimitInfo, MemoryStore, type Options, type Store } from 'express-rate-limit';
import { type NodeOption, partsOf } from './node.js';

export interface RateLimitOptions extends NodeOption {
  /**
   * Counts in the log, so that the limit always holds. Without it, each server counts in memory and tells the others, so at
   * worst each of them lets the whole limit through.
   */
  readonly exact?: boolean;
}

type Change = 'increment' | 'decrement' | 'resetKey';

/** `rateLimit({ store: new RateLimitStore('login', { exact: true }), … })`. Stores with the same name count together. */
export class RateLimitStore implements Store {
  readonly localKeys = false;
  readonly prefix: string;
  readonly #node: ReturnType<typeof partsOf>;
  readonly #memory: MemoryStore | null;
  readonly #id = randomUUID();
  #windowMs = 0;
  #stop: (() => void) | undefined;

  constructor(name: string, { exact = false, node }: RateLimitOptions = {}) {
    if (typeof name !== 'string' || name === '') {
      throw new TypeError("each rate limit has a name: new RateLimitStore('login')");
    }
    this.prefix = `limit/${name}/`;
    this.#node = partsOf({ node });
    this.#memory = exact ? null : new MemoryStore();
  }

  init(options: Options): void {
    this.#windowMs = Math.ceil(options.windowMs);
    this.#memory?.init(options);
    if (this.#memory === null || this.#stop !== undefined) return;
    this.#stop = this.#node.subscribe(`$${this.prefix}`, async (value) => {
      const [from, change, key] = value as [string, Change, string];
      if (from !== this.#id) await this.#memory?.[change](key);
    });
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    if (this.#memory !== null) return this.#memory.get(key);
    const entry = await this.#node.cluster.kv.entry<number>(this.prefix + key, { read: 'local' });
    return entry === null ? undefined : infoOf(entry.value, entry.expiresInMs ?? this.#windowMs);
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    if (this.#memory !== null) {
      this.#tell('increment', key);
      return this.#memory.increment(key);
    }
    const totalHits = await this.#node.cluster.kv.add(this.prefix + key, 1, { ttlMs: this.#windowMs });
    return { totalHits, resetTime: (await this.get(key))?.resetTime };
  }

  async decrement(key: string): Promise<void> {
    if (this.#memory !== null) {
      this.#tell('decrement', key);
      return this.#memory.decrement(key);
    }
    await this.#node.cluster.kv.add(this.prefix + key, -1, { min: 0, ttlMs: this.#windowMs }).catch((error) => {
      // The window has ended.
      if (error.code !== 'precondition-failed') throw error;
    });
  }

  async resetKey(key: string): Promise<void> {
    if (this.#memory === null) await this.#node.cluster.kv.delete(this.prefix + key);
    else {
      this.#tell('resetKey', key);
      await this.#memory.resetKey(key);
    }
  }

  shutdown(): void {
    this.#stop?.();
    this.#memory?.shutdown();
  }

  #tell(change: Change, key: string): void {
    this.#node.publish(`$${this.prefix}`, [this.#id, change, key]);
  }
}

function infoOf(totalHits: number, leftMs: number): ClientRateLimitInfo {
  return { totalHits, resetTime: new Date(Date.now() + leftMs) };
}
