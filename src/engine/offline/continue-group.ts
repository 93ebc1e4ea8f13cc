// Recovers one group while the rest of the cluster keeps running (`paxmesh recover --group`).
//
// A new gid isn't enough here, because the group's former members are still in the cluster and keep their links. So the group is
// copied to a new id, under which their messages can't reach it. When the node starts, it reports the new id to `main`
// (fleet/group-reconciler.ts), and every server deletes the group with the old id.
import { nameOf } from '../../state/system/groups.js';
import { REPLACES } from '../log-store.js';
import { copyGroup, type Gathered } from './gather-groups.js';
import { variable } from './new-cluster.js';

/**
 * The store must be open. The copy is marked as incomplete until the last commit, so an interruption leaves the old group as it
 * was.
 */
export async function continueGroup(gathered: Gathered): Promise<void> {
  const { store } = gathered.source;
  const { group: former, after, writes } = gathered.recovery;
  const group = `${nameOf(former)}.${after.gid}`;
  await store.load(group);
  await store.commit([{ group, writes: [variable(REPLACES, { version: -1, id: null })] }]);
  await copyGroup(gathered, store, group);
  await store.commit([{ group, writes: [...writes, variable(REPLACES, { version: after.version, id: former })] }]);
}
