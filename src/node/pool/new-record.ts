// `restore` and `recover` give a cluster a new id. They record it in each Redis of the pool before the store gets it, so an
// interrupted command never leaves two clusters that could both run.
import type { NodeId } from '../../core/ids.js';
import { StoreUnusable } from '../../engine/errors.js';
import type { RedisClaims } from '../../store/redis/claims.js';
import { wipeAdvice } from '../../store/redis/remedies.js';
import { recordOf, sizeIn } from './pool-record.js';

export interface NewRecordOptions {
  /** The Redis of each node that the command knows. */
  readonly stores: ReadonlyMap<NodeId, string>;
  /** False if `stores` might be a standalone node, or only a part of a pool. A record is then only written where one exists. */
  readonly isWholePool: boolean;
}

/**
 * Throws StoreUnusable if a Redis doesn't answer, or a process of the pool is connected to it. With `mustBeEmpty`, it also throws
 * if a node already has data. Must be called before anything is written, so that a refused command changes no Redis.
 */
export async function checkPool(options: NewRecordOptions, mustBeEmpty: boolean): Promise<void> {
  await inEachRedis(options, async (redis, node) => {
    if (await redis.hasProcess())
      throw new StoreUnusable(
        `Redis at ${redis.label} is in use by a running process of the pool: stop all of them first`,
      );
    if (mustBeEmpty && (await redis.hasCluster(node))) {
      throw new StoreUnusable(
        `node ${node} in Redis at ${redis.label} already has data; restore into empty Redis servers, or if that data is obsolete, ${wipeAdvice(node)}`,
      );
    }
    // Detect a Redis that refuses writes, such as a replica. It rejects any script that could write, though this call doesn't.
    if (options.isWholePool) await redis.readAndUpdate(node, { record: null, changes: new Map(), served: '' });
  });
}

/** Writes the record of the cluster `gid` to one Redis after the other, replacing the former one. Throws StoreUnusable. */
export async function recordCluster(options: NewRecordOptions, gid: string): Promise<void> {
  await inEachRedis(options, async (redis, node) => {
    if (options.isWholePool) return redis.writeRecord(node, recordOf(gid, options.stores.size));
    const former = await redis.readRecord(node);
    if (former !== null) await redis.writeRecord(node, recordOf(gid, sizeIn(former)));
  });
}

async function inEachRedis(
  { stores }: NewRecordOptions,
  work: (redis: RedisClaims, node: NodeId) => Promise<void>,
): Promise<void> {
  for (const [node, store] of stores) {
    if (!store.startsWith('redis')) continue;
    // Commands on files don't need the library.
    const { RedisClaims } = await import('../../store/redis/claims.js');
    const redis = new RedisClaims(store, 'command');
    await work(redis, node).finally(() => redis.close());
  }
}
