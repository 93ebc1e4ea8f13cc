import { setTimeout as pause } from 'node:timers/promises';
import { NOWHERE } from '../base/no-address.js';
import type { ClusterNode, GroupStatus, MemberView, NodeStatus, ReadyCheck } from '../engine/views.js';
import {
  type ClusterReports,
  describeScrub,
  isOnlyStandby,
  memoryOf,
  onlyGroup,
  readConsumerWarnings,
  reportBy,
  toleranceOf,
  warningsOf,
  workingGroups,
} from '../health/index.js';
import { print, printError, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, type Client, missingIn, NotServing, parseCall } from './client.js';
import { type Command, CommandFailed, milliseconds } from './command.js';
import { memberLine } from './member-line.js';
import { switchLines, upgradeLines } from './upgrade-lines.js';
import { warningLines } from './warning-lines.js';

const POLL_MS = 500;

export const status: Command = {
  usage: [''],
  description: `Shows a node, its groups with their members and masters, and everything that needs attention, such as
a failing consumer. With --wait it first waits until all nodes of the cluster can serve, and fails if
that takes too long. Before you stop a node, add --others: then it only waits for the other nodes, and
returns immediately if this node cannot serve anyway.`,
  options: {
    wait: { type: 'string', value: 'TIME', help: 'how long to wait for all nodes, such as 5m' },
    others: { type: 'boolean', help: 'with --wait: wait only for nodes that must replace this one' },
    ...CLIENT_OPTIONS,
    group: { ...CLIENT_OPTIONS.group, help: 'only this group' },
  },
  examples: ['paxmesh status --url http://10.0.0.2:7001', 'paxmesh status --wait 5m --others'],

  async run(args) {
    const { client, values } = parseCall(args, this.options);
    if (values['wait'] !== undefined) {
      const problemIn = values['others'] === true ? problemOfOthers : problemOfAny;
      await untilServing(() => problemIn(client), milliseconds('wait', values['wait']));
    }
    await client.leaveCutOff();
    const isOne = values['group'] !== undefined;
    const text = await client.request('GET', isOne ? client.inGroup('') : '/v1/groups');
    if (client.json) return printJson(text);
    const groups = isOne ? [JSON.parse(text) as GroupStatus] : (JSON.parse(text) as { groups: GroupStatus[] }).groups;
    const node = await get<NodeStatus>(client, '/v1/node');
    const all = await clusterOf(client);
    const cluster = isOne ? onlyGroup(all, client.group) : all;
    const place = node.url === NOWHERE ? '' : ` at ${node.url}`;
    print(`node ${node.id}${place}, paxmesh ${node.version}, ${node.store.kind} store`);
    const well = groups.length > 1 ? groups.filter((each) => isHealthy(each, cluster)) : [];
    const names = well.map(({ group }) => group).join(', ');
    if (well.length > 0)
      print(`${well.length} ${well.length === 1 ? 'group has' : 'groups have'} a master and all members: ${names}`);
    for (const status of groups) if (!well.includes(status)) print(...groupLines(status, node.id, cluster));
    print(stateLine(cluster.nodes), ...scrubLines(node), ...upgradeLines(all.nodes), ...switchLines(groups));
    const ofConsumers = await readConsumerWarnings(workingGroups(cluster), (path) => get(client, path));
    print(...warningLines(warningsOf(cluster, ofConsumers, Date.now()), toleranceOf(cluster)));
  },
};

function groupLines(status: GroupStatus, self: string, cluster: ClusterReports): readonly string[] {
  const { group, gid, lastChosen, applied, halted, master, members } = status;
  const missing = missingIn(status);
  // The warnings only cover members.
  const isMember = members.some(({ id }) => id === self);
  return [
    `group ${group}  gid ${gid ?? '-'}  last chosen ${lastChosen}  applied ${applied}`,
    ...(missing > 0 ? [`  OUTDATED: ${self} lacks the last ${missing} instances; ask another node, or wait`] : []),
    ...(halted === null || isMember ? [] : [`  HALTED: ${halted}`]),
    master.node === null ? '  no master' : `  master ${master.node}, lease expires in ${master.expiresInMs} ms`,
    ...members.map((member) => memberLine(member) + (member.live ? noteOn(member, group, cluster) : '')),
  ];
}

/** Shows how much of its memory the state uses, on the node with the least space left. */
function stateLine(nodes: readonly ClusterNode[]): string {
  const sizes = nodes.flatMap(({ state }) => state ?? []);
  const [fullest] = sizes.sort((one, other) => other.bytes / other.bytesMax - one.bytes / one.bytesMax);
  return `state ${fullest === undefined ? 'unknown' : memoryOf(fullest)}`;
}

/** The warnings cover the other nodes. */
function scrubLines({ scrub, store }: NodeStatus): readonly string[] {
  if (scrub === null) return [];
  return [`${describeScrub(scrub, Date.now())}${store.kind === 'redis' ? " (only in Redis's memory)" : ''}`];
}

/** Returns whether the lines of the group's members would show nothing unusual. */
function isHealthy({ group, master, members }: GroupStatus, cluster: ClusterReports): boolean {
  return (
    master.node !== null &&
    members.every(
      (member) =>
        member.live &&
        !member.needsReadmission &&
        member.missingBytes === undefined &&
        noteOn(member, group, cluster) === '',
    )
  );
}

/** Returns the code of a member's problem, for the end of its line. The warnings explain it. */
function noteOn({ id }: MemberView, group: string, cluster: ClusterReports): string {
  // A frozen node keeps its connections, so it counts as up for a while.
  if (cluster.nodes.some((node) => node.id === id && !node.reachable)) return '  no answer';
  const report = reportBy(cluster, id, group);
  const failed = report?.checks.find(({ ok }) => !ok);
  if (failed !== undefined) return `  ${failed.code}`;
  return report === undefined || report.store.available ? '' : '  store full';
}

/** Prints the reason for waiting whenever it changes. */
async function untilServing(problemIn: () => Promise<string | null>, waitMs: number): Promise<void> {
  const until = performance.now() + waitMs;
  for (let shown: string | null = null; ; await pause(POLL_MS)) {
    const reason = await problemIn();
    if (reason === null) return;
    if (performance.now() > until) throw new CommandFailed(`not all nodes can serve: ${reason}`);
    if (reason !== shown) printError(`waiting: ${reason}`);
    shown = reason;
  }
}

/** Returns why not all nodes can serve, or null. */
async function problemOfAny(client: Client): Promise<string | null> {
  try {
    const { nodes } = await clusterOf(client);
    return firstProblem(nodes.filter(({ id, reachable }) => reachable || !isOnlyStandby(id, nodes)));
  } catch (error) {
    if (error instanceof NotServing) return error.message;
    throw error;
  }
}

/** If a check of a node fails with one of these codes, the others already work without its vote. */
const LACKS_VOTE: readonly string[] = ['no-quorum', 'needs-readmission', 'not-a-member', 'store-unavailable'];

/** Returns why this node must not stop yet, or null. */
async function problemOfOthers(client: Client): Promise<string | null> {
  try {
    const { id } = await get<NodeStatus>(client, '/v1/node');
    const { nodes } = await clusterOf(client);
    const own = nodes.filter((node) => node.id === id).flatMap(failedChecks);
    if (own.some(({ code }) => code !== null && LACKS_VOTE.includes(code))) return null;
    // If a group is also halted on this node, waiting does not help, because it needs a new version.
    const halted = own.filter(({ code }) => code === 'halted').map(({ name }) => name);
    return firstProblem(
      nodes.filter((node) => node.id !== id),
      halted,
    );
  } catch (error) {
    if (error instanceof NotServing) return null;
    throw error;
  }
}

async function get<Result>(client: Client, path: string): Promise<Result> {
  return JSON.parse(await client.request('GET', path)) as Result;
}

const clusterOf = (client: Client): Promise<ClusterReports> => get(client, '/v1/cluster');

/** `ignored`: names of checks that may fail. */
function firstProblem(nodes: readonly ClusterNode[], ignored: readonly string[] = []): string | null {
  if (nodes.length === 0 && ignored.length === 0) return 'the cluster has no members yet';
  for (const node of nodes) {
    if (!node.reachable) return `${node.id} is down`;
    for (const { group, checks } of node.groups) {
      const failed = checks.find(({ ok, name }) => !ok && !ignored.includes(name));
      if (failed !== undefined) return `node ${node.id}, group ${group}: ${failed.detail}`;
    }
  }
  return null;
}

function failedChecks({ groups }: ClusterNode): readonly ReadyCheck[] {
  return groups.flatMap(({ checks }) => checks).filter(({ ok }) => !ok);
}
