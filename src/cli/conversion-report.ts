// What `paxmesh convert` and `paxmesh restore` print when they have finished.
import type { NodeId } from '../core/ids.js';
import { type Membership, withoutLeaving } from '../core/membership.js';
import { describeRange } from '../engine/ranges.js';
import { counted } from '../health/words.js';
import type { ConvertedMachine } from '../migrations/protocol-1/conversion.js';
import type { PlannedGroup } from '../migrations/stores.js';
import { nameOf } from '../state/system/groups.js';
import type { StoreSettings } from './store-settings.js';

const AND = new Intl.ListFormat('en-GB');

export const WAITS_FOR_VOTERS = 'the cluster serves requests once a majority of its voters has joined';

/** `after` has the group's members in the new cluster. */
export function viewOf(
  { recovery: { group, before }, older, dropped, converted, namedVoters }: PlannedGroup,
  after: Membership,
): object {
  const missingInstances = older.missing.map(({ first, end }) => ({ first, last: end - 1 }));
  return {
    group: nameOf(group),
    gidBefore: before.gid,
    gid: after.gid,
    instanceId: after.version,
    missingInstances,
    dropped,
    machines: converted.machines,
    namedVoters,
  };
}

export function linesOf({
  recovery: { group, after, source },
  older,
  dropped,
  converted,
}: PlannedGroup): readonly string[] {
  return [
    `group ${nameOf(group)}  gid ${after.gid}  converted through instance ${after.version - 1}, from the store of ${source}`,
    ...converted.machines.map(machineLine),
    ...older.missing.map((range) => `HOLE     no member had ${describeRange(range)}`),
    ...dropped.map((what) => `dropped  ${what}`),
  ];
}

export function machineLine({ name, version, rows, timers, migratedBecause }: ConvertedMachine): string {
  const migrated = migratedBecause === null ? '' : `; migrated to version ${version}, because ${migratedBecause}`;
  return `machine  ${name}: ${counted(rows, 'row')} and ${counted(timers, 'timer')}${migrated}`;
}

/** `membership` is that of the new cluster. It only has voters, so the operator must add other members again. */
export function nextSteps(
  { node, stores }: StoreSettings,
  groups: readonly PlannedGroup[],
  membership: Membership,
): readonly string[] {
  if (stores.size > 1) return ['start the processes of the pool with the new list of stores, in any order'];
  const members = membership.members.map(({ id }) => id);
  const isMissing = (id: NodeId): boolean => !members.includes(id);
  const others = members.filter((id) => id !== node);
  const then = others.length === 0 ? '' : `, then ${AND.format(others)} with empty stores`;
  const steps = [`start ${node} with the new store${then}`, ...(others.length === 0 ? [] : [WAITS_FOR_VOTERS])];
  for (const { id, url, role } of withoutLeaving((groups[0] as PlannedGroup).recovery.before).members) {
    if (role !== 'voter' && isMissing(id)) steps.push(`add the ${role} ${id} at ${url} again, with an empty store`);
  }
  for (const { recovery, namedVoters } of groups.filter((group) => group.namedVoters.some(isMissing))) {
    const name = nameOf(recovery.group);
    steps.push(`move ${name} back to its servers: paxmesh groups set ${name} --members ${namedVoters.join(',')}`);
  }
  return [...steps, 'keep the old stores until you have checked your data'];
}
