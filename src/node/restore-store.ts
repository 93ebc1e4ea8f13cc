// Restores a backup into the empty store of a node that does not run.
import { randomBytes } from 'node:crypto';
import {
  mustBeEmpty,
  type RestoredGroup,
  type RestoreOptions,
  restoreBackup,
} from '../engine/offline/restore-backup.js';
import { MAIN } from '../state/system/groups.js';
import { checkTarget, createStore, type StoreOptions } from '../store/open-store.js';
import type { Config } from './config/config.js';
import { checkPool, recordCluster } from './pool/new-record.js';

/** `config`: the settings of the node. Throws StoreUnusable, SnapshotDamaged and PaxmeshError. */
export async function restoreStore(
  { node: id, store: address, pool, members, urlAdvertised, allowUnsafeStore: allowUnsafe }: Config,
  backup: AsyncIterable<Uint8Array>,
  { erasure, converted, ...options }: Pick<StoreOptions, 'disk'> & Pick<RestoreOptions, 'erasure' | 'converted'> = {},
): Promise<readonly RestoredGroup[]> {
  const store = await createStore(address, { node: id, allowUnsafe, preallocates: false, ...options });
  try {
    await checkTarget(store, id, mustBeEmpty);
    const records = { stores: pool?.stores ?? new Map([[id, address]]), isWholePool: pool !== null };
    await checkPool(records, pool !== null);
    const { identity, epoch } = await store.open();
    const gid = newGid();
    await recordCluster(records, gid);
    const restored = await restoreBackup(store, backup, {
      self: { id, url: members.find((member) => member.id === id)?.url ?? urlAdvertised },
      storeId: identity,
      others: members.filter((member) => member.id !== id),
      newGid: (group) => (group === MAIN ? gid : newGid()),
      nowMs: Date.now(),
      erasure,
      converted,
    });
    // An interrupted restore may have written the values.
    if (erasure !== undefined && epoch > 1) await store.compact?.();
    return restored;
  } finally {
    await store.close();
  }
}

function newGid(): string {
  return randomBytes(8).toString('hex');
}
