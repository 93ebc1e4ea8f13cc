// Storage for Keyv, and so for cache-manager and cacheable.
import { EventEmitter } from 'node:events';
import { Cache } from './cache.js';
import { type NodeOption, partsOf, TTL_MS_MAX } from './node.js';

export interface KeyvPaxmeshOptions extends NodeOption {
  /** Caches with the same name have the same entries. Default: `main`. */
  readonly name?: string;
  /** Keeps the entries on the disks of the servers, and not as a cache in memory. */
  readonly stored?: boolean;
  /** Size of the cache on each server. The least recently used entries are removed first. Default: 64 MiB. */
  readonly maxBytes?: number;
}

interface Storage {
  get(key: string): unknown;
  set(key: string, value: unknown, ttlMs: number): unknown;
  delete(key: string): boolean | Promise<boolean>;
  clear(prefix: string): unknown;
  keys(prefix: string): Iterable<string> | AsyncIterable<string>;
  stop(): void;
}

const CACHE_BYTES = 64 * 1024 * 1024;

/** `new Keyv(new KeyvPaxmesh())` */
export class KeyvPaxmesh extends EventEmitter {
  namespace?: string | undefined;
  /** Keyv only iterates over storages with a name that it knows. */
  readonly opts = { dialect: 'redis', url: '' };
  readonly #storage: Storage;

  constructor({ name = 'main', stored = false, maxBytes = CACHE_BYTES, node }: KeyvPaxmeshOptions = {}) {
    super();
    const parts = partsOf({ node });
    this.#storage = stored ? storedIn(parts.cluster.kv, `keyv/${name}/`) : new Cache(name, maxBytes, parts);
  }

  // biome-ignore lint/suspicious/noExplicitAny: as Keyv declares it.
  async get(key: string): Promise<any> {
    return this.#storage.get(key);
  }

  // biome-ignore lint/suspicious/noExplicitAny: as Keyv declares it.
  getMany(keys: string[]): Promise<any[]> {
    return Promise.all(keys.map((key) => this.get(key)));
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  async set(key: string, value: unknown, ttlMs = 0): Promise<boolean> {
    await this.#storage.set(key, value, Math.min(Math.ceil(ttlMs), TTL_MS_MAX));
    return true;
  }

  async setMany(entries: { key: string; value: unknown; ttl?: number }[]): Promise<void> {
    await Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  async delete(key: string): Promise<boolean> {
    return this.#storage.delete(key);
  }

  async deleteMany(keys: string[]): Promise<boolean> {
    return (await Promise.all(keys.map((key) => this.delete(key)))).some(Boolean);
  }

  async clear(): Promise<void> {
    await this.#storage.clear(this.#prefix(this.namespace));
  }

  // biome-ignore lint/suspicious/noExplicitAny: as Keyv declares it.
  async *iterator(namespace?: string): AsyncGenerator<any, void> {
    for await (const key of this.#storage.keys(this.#prefix(namespace))) yield [key, await this.get(key)];
  }

  async disconnect(): Promise<void> {
    this.#storage.stop();
  }

  #prefix(namespace: string | undefined): string {
    return namespace ? `${namespace}:` : '';
  }
}

function storedIn(kv: ReturnType<typeof partsOf>['cluster']['kv'], prefix: string): Storage {
  async function* keys(start: string): AsyncGenerator<string> {
    for await (const { key } of kv.list(prefix + start)) yield key.slice(prefix.length);
  }
  return {
    get: (key) => kv.get(prefix + key),
    set: (key, value, ttlMs) => kv.put(prefix + key, value, ttlMs > 0 ? { ttlMs } : {}),
    delete: (key) => kv.delete(prefix + key),
    async clear(start) {
      const all: string[] = [];
      for await (const key of keys(start)) all.push(key);
      await Promise.all(all.map((key) => kv.delete(prefix + key)));
    },
    keys,
    stop: () => undefined,
  };
}
