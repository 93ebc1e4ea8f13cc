import { sumOfCharacters } from './text-bytes.js';

const SHARDS = 256;
/** A Map that is shorter has one shard. */
const WHOLE_MAX = 10_000;

/**
 * A Map in many shards. One with a million names would stop the process for a tenth of a second whenever it grows. Names are
 * added to a shard when it's read, because adding a million is twice as fast if they don't jump between the shards.
 */
export class NameMap<Value> {
  #shards: readonly Map<string, Value>[] = [new Map()];
  /** For each shard, the names that it lacks, each followed by its value. */
  #added: readonly unknown[][] = [[]];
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
    if (this.#shards.length > 1) this.#added[this.#shardIndexOf(name)]?.push(name, value);
    else {
      this.#shards[0]?.set(name, value);
      if (this.#size > WHOLE_MAX) this.#divide();
    }
  }

  delete(name: string): void {
    if (this.#shard(this.#shardIndexOf(name)).delete(name)) this.#size -= 1;
  }

  /** The map can change during the iteration. Then some changes are seen and some are not. */
  *names(): Generator<string, void> {
    for (const index of this.#shards.keys()) yield* this.#shard(index).keys();
  }

  #divide(): void {
    const [whole = []] = this.#shards;
    this.#shards = Array.from({ length: SHARDS }, () => new Map());
    this.#added = Array.from({ length: SHARDS }, () => []);
    for (const [name, value] of whole) this.#added[this.#shardIndexOf(name)]?.push(name, value);
  }

  #shardIndexOf(name: string): number {
    const { length } = this.#shards;
    return length === 1 ? 0 : hashOf(name) % length;
  }

  #shard(index: number): Map<string, Value> {
    const shard = this.#shards[index] as Map<string, Value>;
    const added = this.#added[index] as unknown[];
    if (added.length === 0) return shard;
    for (let at = 0; at < added.length; at += 2) shard.set(added[at] as string, added[at + 1] as Value);
    added.length = 0;
    return shard;
  }
}

function hashOf(name: string): number {
  const hash = sumOfCharacters(name, 0);
  // The lowest bits depend on the lowest bits of the characters alone.
  return (hash ^ (hash >>> 15)) >>> 0;
}
