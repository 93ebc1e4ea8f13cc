import { sumOfCharacters } from './text-bytes.js';

const SHARDS = 256;
/** Up to this size, there is only one shard. */
const UNSHARDED_MAX = 10_000;

/**
 * A Map that is split into shards, because a single Map with a million names blocks the process for about 100 ms whenever it
 * grows. New names are buffered until their shard is next read, because bulk loading is twice as fast if it fills one shard at a
 * time.
 */
export class NameMap<Value> {
  #shards: readonly Map<string, Value>[] = [new Map()];
  /** The buffered additions of each shard, as alternating names and values. */
  #pending: readonly unknown[][] = [[]];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(name: string): Value | undefined {
    return this.#shard(this.#shardIndexOf(name)).get(name);
  }

  /** The map must not have the name. */
  add(name: string, value: Value): void {
    this.#size += 1;
    if (this.#shards.length > 1) this.#pending[this.#shardIndexOf(name)]?.push(name, value);
    else {
      this.#shards[0]?.set(name, value);
      if (this.#size > UNSHARDED_MAX) this.#split();
    }
  }

  delete(name: string): void {
    if (this.#shard(this.#shardIndexOf(name)).delete(name)) this.#size -= 1;
  }

  /**
   * Yields the names, while the map can change between two steps. A name is sure to appear if it's in the map at every step, and
   * others may or may not. Each shard's names are copied first, because a proposer can delete a name and undo that between two
   * steps, which moves it to a buffer or a new shard that a live iterator would never visit.
   */
  *names(): Generator<string, void> {
    for (const index of this.#shards.keys()) yield* [...this.#shard(index).keys()];
  }

  #split(): void {
    const [whole = []] = this.#shards;
    this.#shards = Array.from({ length: SHARDS }, () => new Map());
    this.#pending = Array.from({ length: SHARDS }, () => []);
    for (const [name, value] of whole) this.#pending[this.#shardIndexOf(name)]?.push(name, value);
  }

  #shardIndexOf(name: string): number {
    const { length } = this.#shards;
    return length === 1 ? 0 : hashOf(name) % length;
  }

  #shard(index: number): Map<string, Value> {
    const shard = this.#shards[index] as Map<string, Value>;
    const added = this.#pending[index] as unknown[];
    if (added.length === 0) return shard;
    for (let at = 0; at < added.length; at += 2) shard.set(added[at] as string, added[at + 1] as Value);
    added.length = 0;
    return shard;
  }
}

function hashOf(name: string): number {
  const hash = sumOfCharacters(name, 0);
  // Mix in the high bits, because the low bits of the sum only depend on the low bits of the characters.
  return (hash ^ (hash >>> 15)) >>> 0;
}
