// Recovery of one group while the cluster keeps running. The group gets a new id, because its former members still have their links,
// and must not reach it with their old logs. When the node starts, it tells `main`, and every server drops the group with the old id.
import { nameOf } from '../../state/system/groups.js';
import { REPLACES } from '../log-store.js';
import { copyGroup, type Gathered } from './gather-groups.js';
import { variable } from './new-cluster.js';

/** The store must be open. Nothing takes effect before the last write. */
export async function continueGroup(gathered: Gathered): Promise<void> {
  const { store } = gathered.source;
  const { group: former, after, writes } = gathered.recovery;
  const group = `${nameOf(former)}.${after.gid}`;
  await store.load(group);
  await store.commit([{ group, writes: [variable(REPLACES, { version: -1, id: null })] }]);
  await copyGroup(gathered, store, group);
  await store.commit([{ group, writes: [...writes, variable(REPLACES, { version: after.version, id: former })] }]);
}
