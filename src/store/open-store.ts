// Creates a store from the setting PAXMESH_STORE (`embedded:DIR`, `redis://…` or `memory:`). The caller opens it.
//
// There is only one implementation of the engine's LogStore, and the setting merely selects the Disk below it. So crashes, damage
// and lack of space are handled in one place, which the simulator runs too:
//
//     LogStore     SegmentStore (segments/segment-store.ts): records, variables and checkpoints of all groups
//                      |
//     Disk         FileDisk, RedisDisk (redis/redis-disk.ts) or MemoryDisk: named files of bytes, without knowledge of logs
//
// A disk and its library are loaded on first use, so that a start doesn't wait for the others.
//
// The invariants that every store keeps, and what goes wrong without them:
//
// 1. A finished commit survives a crash, unless the operator has allowed an unsafe store. Otherwise a node could forget a vote
//    that it has reported, and two values could be chosen at one instance.
// 2. Only one process at a time can write to a store. A directory is locked against a second one, and in Redis the newest owner
//    fences the previous one. Otherwise two processes could vote differently as the same node.
// 3. A node doesn't take over the Redis keys of another cluster (cluster-identity.ts), which would mix two logs.
import { resolve } from 'node:path';
import type { NodeId } from '../core/ids.js';
import { NoStore, StoreUnusable } from '../engine/errors.js';
import type { LogStore } from '../engine/log-store.js';
import type { ClusterIdentity } from './cluster-identity.js';
import type { Disk } from './segments/disk.js';
import type { StoreOptions as SegmentOptions } from './segments/segment-store.js';

export type { StoreCheck } from './segments/segment-store.js';

export interface StoreOptions extends Pick<SegmentOptions, 'check'> {
  readonly node: NodeId;
  /** Accept a store that may lose acknowledged writes; it says so in `durable` and `warnings`. */
  readonly allowUnsafe?: boolean;
  /** If set, the store of another cluster is refused. Undefined for an operator's commands, which skip that check. */
  readonly cluster?: ClusterIdentity;
  /** A server that takes longer for a write counts as failed. */
  readonly timeoutMs?: number;
  /** False for a restore, which would otherwise write every byte twice, first as a zero. */
  readonly preallocates?: boolean;
  /** Called when an opening begins to wait for its server, which can take minutes. */
  readonly onWait?: ((reason: string) => void) | undefined;
  /** Replaces the disk that the setting names. */
  readonly disk?: Disk | undefined;
}

const REDIS_SCHEMES: readonly string[] = ['redis:', 'rediss:', 'redis+unix:'];

export async function createStore(url: string, options: StoreOptions): Promise<LogStore> {
  const disk = options.disk ?? (await diskAt(url, options));
  const { SegmentStore } = await import('./segments/segment-store.js');
  return new SegmentStore(disk, { preallocates: options.preallocates, check: options.check });
}

/**
 * Throws unless a command may fill this store, which isn't open yet. Opening it would change it, and in Redis stop the node that
 * uses it. `mustBeEmpty` is called if the store exists.
 */
export async function checkTarget(
  store: LogStore,
  node: NodeId,
  mustBeEmpty: (store: LogStore) => Promise<void>,
): Promise<void> {
  const found = await store.inspect().catch((error: unknown) => {
    if (error instanceof NoStore) return null;
    throw error;
  });
  if (found?.inUse) throw new StoreUnusable(`the store of ${node} is in use by a running node: stop it first`);
  if (found !== null) await mustBeEmpty(store);
}

/** Returns whether a node has used this very store, and not one that it was copied from. Changes nothing. */
export async function isOriginal(url: string, node: NodeId): Promise<boolean> {
  const disk = await diskAt(url, { node, allowUnsafe: true });
  try {
    await disk.inspect();
    return (await disk.isOriginal?.()) === true;
  } finally {
    await disk.unlock();
  }
}

/** Returns the absolute path of an embedded store, or null for another kind. */
export function directoryOf(url: string): string | null {
  return url.startsWith('embedded:') ? resolve(url.slice('embedded:'.length)) : null;
}

async function diskAt(url: string, options: StoreOptions): Promise<Disk> {
  const scheme = url.slice(0, url.indexOf(':') + 1);
  if (scheme === 'embedded:') {
    const directory = url.slice(scheme.length);
    if (directory === '') throw new StoreUnusable('PAXMESH_STORE=embedded: has no directory; use embedded:DIR');
    const { FileDisk } = await import('./segments/file-disk.js');
    return new FileDisk(directory);
  }
  if (scheme === 'memory:') {
    const { MemoryDisk } = await import('./segments/memory-disk.js');
    return new MemoryDisk();
  }
  if (REDIS_SCHEMES.includes(scheme)) {
    const { RedisDisk } = await import('./redis/redis-disk.js');
    const { node, allowUnsafe = false, cluster, timeoutMs, onWait } = options;
    return new RedisDisk(url, { node, allowUnsafe, cluster, timeoutMs, onWait });
  }
  // A misspelled URL may contain a password, so only the scheme is shown.
  throw new StoreUnusable(`PAXMESH_STORE has an unknown scheme "${scheme}": use embedded:DIR or redis://HOST:PORT`);
}
