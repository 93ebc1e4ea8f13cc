import type { ClusterNode } from '../engine/views.js';

const AND = new Intl.ListFormat('en-GB');

/** Says which nodes have which version, and until when they can go back. Empty unless an upgrade is under way. */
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
  // Any node can propose the value that switches.
  const inMs = Math.min(...ahead.flatMap(({ switchInMs }) => switchInMs ?? []));
  const older = [...new Set(ahead.flatMap(({ waitsFor }) => waitsFor))].sort();
  const when = Number.isFinite(inMs) ? `is due in ${timeOf(inMs)}` : `waits for ${AND.format(older)}`;
  return [...lines, `nodes can go back until the switch to protocol ${next}, which ${when}`];
}

function timeOf(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}
