import type { ClusterNode, GroupStatus } from '../engine/views.js';
import { timeOf } from '../health/index.js';

const AND = new Intl.ListFormat('en-GB');

/** Says which nodes have which version, and until when they can be rolled back. Empty unless an upgrade is in progress. */
export function upgradeLines(nodes: readonly Pick<ClusterNode, 'id' | 'version' | 'protocol'>[]): readonly string[] {
  const versions = [...new Set(nodes.flatMap(({ version }) => version ?? []))];
  const views = nodes.flatMap(({ protocol }) => protocol ?? []);
  const used = Math.max(...views.map((view) => view.used));
  const ahead = views.filter(({ newest }) => newest > used);
  if (versions.length < 2 && ahead.length === 0) return [];
  const idsWith = (version: string) => nodes.flatMap((node) => (node.version === version ? node.id : []));
  const lines = [`paxmesh ${versions.map((version) => `${version} on ${AND.format(idsWith(version))}`).join('; ')}`];
  if (ahead.length === 0) return lines;
  const next = Math.min(...ahead.map(({ newest }) => newest));
  // Any node can propose the switch, so the earliest time counts.
  const inMs = Math.min(...ahead.flatMap(({ switchInMs }) => switchInMs ?? []));
  const older = [...new Set(ahead.flatMap(({ waitsFor }) => waitsFor))].sort();
  const when = Number.isFinite(inMs) ? `is due in ${timeOf(inMs)}` : `waits for ${AND.format(older)}`;
  return [...lines, `nodes can go back until the switch to protocol ${next}, which ${when}`];
}

/** Says until when each machine can be rolled back. It only names the group that switches first, because there can be many. */
export function switchLines(groups: readonly Pick<GroupStatus, 'group' | 'machineSwitches'>[]): readonly string[] {
  const switches = groups.flatMap(({ group, machineSwitches }) =>
    Object.entries(machineSwitches).map(([machine, next]) => ({ group, machine, ...next })),
  );
  const lines = new Map<string, string>();
  for (const { group, machine, version, switchInMs } of switches.sort((a, b) => a.switchInMs - b.switchInMs)) {
    if (lines.has(machine)) continue;
    const when = switchInMs === 0 ? 'with its next command' : `in ${timeOf(switchInMs)}; you can roll back until then`;
    lines.set(machine, `group ${group}: machine ${machine} switches to version ${version} ${when}`);
  }
  return [...lines.values()];
}
