// Decides what needs an operator's attention. `paxmesh status` and the dashboard only display the result, so they never disagree.
// This folder also runs in browsers (scripts/page-libraries.ts), so it must not need Node.js.
import { machineWarnings } from './machines.js';
import { lossWarnings, nodeWarnings, silenceWarning } from './nodes.js';
import { quorumOf, quorumWarning } from './quorum.js';
import { type ClusterReports, groupsIn, newestStatus } from './reports.js';
import { scrubWarnings } from './scrub.js';
import { heldLogWarning } from './space.js';
import { streamWarning } from './streams.js';
import { acrossGroups, type Warning } from './warning.js';
import { counted } from './words.js';

export { consumerWarning, readConsumerWarnings } from './consumers.js';
export { isOnlyStandby, memoryOf, nodeWarnings, silenceWarning } from './nodes.js';
export { quorumWarning, toleranceOf } from './quorum.js';
export { type ClusterReports, groupsIn, newestStatus, onlyGroup, reportBy, reportsOn } from './reports.js';
export { describeScrub, errorsOf } from './scrub.js';
export { streamWarning } from './streams.js';
export { fromMessage, type Warning } from './warning.js';
export { counted, memberAddress, named, timeOf } from './words.js';

const SEVERITIES: readonly Warning['severity'][] = ['error', 'warning', 'notice'];

/** Returns all warnings, the worst first. `ofConsumers` comes from `readConsumerWarnings`. */
export function warningsOf(
  cluster: ClusterReports,
  ofConsumers: readonly Warning[],
  nowMs: number,
): readonly Warning[] {
  // A node that doesn't know its cluster yet has no reports at all.
  const groups = cluster.nodes.length === 0 ? ['main'] : groupsIn(cluster);
  const ofGroups = groups.flatMap((group) => {
    const status = newestStatus(cluster, group);
    const ofState =
      status === null ? [] : [streamWarning(status), heldLogWarning(status), ...machineWarnings(status, nowMs)];
    return [quorumWarning(cluster, group), ...lossWarnings(cluster, group), ...ofState].flatMap((each) => each ?? []);
  });
  const ofScrubs = scrubWarnings(cluster.nodes, nowMs);
  return [...acrossGroups(ofGroups), ...warningsOfNodes(cluster, groups), ...ofScrubs, ...ofConsumers].sort(
    (one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity),
  );
}

/** Leaves out what the warning of a group without a quorum already says. */
function warningsOfNodes(cluster: ClusterReports, groups: readonly string[]): readonly Warning[] {
  const working = new Set(workingGroups(cluster));
  const reported = groups.flatMap((group) => (working.has(group) ? [] : quorumOf(cluster, group).silent));
  const silent = cluster.nodes.filter(({ id, reachable }) => !reachable && !reported.includes(id));
  const nodes = cluster.nodes.map((node) => ({
    ...node,
    groups: node.groups.map((report) => {
      if (working.has(report.group)) return report;
      return { ...report, checks: report.checks.filter(({ code }) => code !== 'no-quorum') };
    }),
  }));
  return [...silent.map(({ id }) => silenceWarning(id, cluster.nodes)), ...nodeWarnings(nodes)];
}

/** Returns the groups with a quorum. In the others, every consumer would seem to be late. */
export function workingGroups(cluster: ClusterReports): readonly string[] {
  return groupsIn(cluster).filter((group) => quorumOf(cluster, group).spare >= 0);
}

export function headlineOf(warnings: readonly Warning[]): string {
  const { length } = warnings.filter(({ severity }) => severity !== 'notice');
  if (length === 0) return 'all is well';
  return length === 1 ? 'one thing needs attention' : `${counted(length, 'thing')} need attention`;
}
