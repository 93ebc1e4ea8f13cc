// Reads the answer of `GET /v1/cluster`, in which each node reports on its own groups.
import type { ClusterNode, GroupReport, GroupStatus } from '../engine/views.js';

export interface ClusterReports {
  readonly nodes: readonly ClusterNode[];
  /** Groups of which no node answers. */
  readonly unreachableGroups: readonly GroupStatus[];
}

/** Returns all groups, in an order that doesn't change when a group moves or a node is down. */
export function groupsIn({ nodes, unreachableGroups }: ClusterReports): readonly string[] {
  const names = new Set([...nodes.flatMap(({ groups }) => groups), ...unreachableGroups].map(({ group }) => group));
  return [...names].sort((one, other) => Number(other === 'main') - Number(one === 'main') || one.localeCompare(other));
}

export function reportsOn({ nodes }: ClusterReports, group: string): readonly GroupReport[] {
  return nodes.flatMap(({ groups }) => groups.find((report) => report.group === group) ?? []);
}

export function reportBy({ nodes }: ClusterReports, id: string, group: string): GroupReport | undefined {
  return nodes.find((node) => node.id === id)?.groups.find((report) => report.group === group);
}

/** Returns the report of the node that has applied most. */
export function newestStatus(cluster: ClusterReports, group: string): GroupStatus | null {
  return reportsOn(cluster, group).reduce<GroupStatus | null>(
    (best, one) => (best === null || one.applied > best.applied ? one : best),
    cluster.unreachableGroups.find((each) => each.group === group) ?? null,
  );
}

/** Returns the reports on one group, and only its nodes. */
export function onlyGroup(cluster: ClusterReports, group: string): ClusterReports {
  const isWanted = (status: GroupStatus) => status.group === group;
  const members = newestStatus(cluster, group)?.members ?? [];
  const nodes = cluster.nodes.map((node) => ({ ...node, groups: node.groups.filter(isWanted) }));
  return {
    nodes: nodes.filter(({ id, groups }) => groups.length > 0 || members.some((member) => member.id === id)),
    unreachableGroups: cluster.unreachableGroups.filter(isWanted),
  };
}
