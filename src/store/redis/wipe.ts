// Deletes the keys of one node. Its entry in the registry stays, so that the node knows that it has lost a store (registry.ts).
import type { NodeId } from '../../core/ids.js';
import { StoreUnusable } from '../../engine/errors.js';
import { keyPrefixOf, parseRedisUrl } from './address.js';
import { connectionNameOf, RedisConnection } from './connection.js';
import { MasterFinder } from './master-finder.js';
import { remedyFor } from './remedies.js';

/** KEYS reads the whole database. */
const TIMEOUT_MS = 60_000;
/** States in a pool's claim: see claims.ts. */
const NOT_WORKING: readonly unknown[] = ['starting', 'unready', 'stuck', 'failed'];

/**
 * Returns how many keys match ARGV[1], and deletes them if ARGV[2] isn't empty. It's one script, because a running pool must not
 * find a part of a store.
 */
const WIPE = `#!lua flags=allow-oom
local keys = redis.call('KEYS', ARGV[1])
if ARGV[2] ~= '' then
  for _, key in ipairs(keys) do redis.call('UNLINK', key) end
end
return #keys`;

export interface Wiped {
  readonly keys: number;
  /** The server in messages. */
  readonly label: string;
}

/** Only counts the keys unless `isConfirmed`. Throws StoreUnusable if Redis fails or the node is working. */
export async function wipeStore(url: string, node: NodeId, isConfirmed: boolean): Promise<Wiped> {
  const address = parseRedisUrl(url);
  const { cluster, label } = address;
  const prefix = keyPrefixOf(cluster, node);
  const finder = new MasterFinder(address);
  const connection = new RedisConnection(address, { name: 'paxmesh-command', timeoutMs: TIMEOUT_MS, finder });
  try {
    await connection.connect();
    // A pool keeps running a node that needs readmission, and reports that in its claim.
    const state = await connection.text('HGET', `${prefix}claim`, 'state');
    if (!NOT_WORKING.includes(state) && (await connection.hasClient(connectionNameOf(cluster, node)))) {
      const advice = state === 'ready' ? 'it is ready, so check the node and the address' : 'stop it first';
      throw new StoreUnusable(`node ${node} is using its store in Redis at ${label}: ${advice}`);
    }
    await connection.load(WIPE);
    const keys = await connection.evaluate([`${prefix}store`], [`${prefix}*`, isConfirmed ? 'yes' : '']);
    return { keys: Number(keys), label };
  } catch (cause) {
    if (cause instanceof StoreUnusable) throw cause;
    const { message } = cause as Error;
    throw new StoreUnusable(`${message}: ${remedyFor(message, address, `${prefix}*`)}`, { cause });
  } finally {
    connection.disconnect();
  }
}
