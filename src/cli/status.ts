import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterNode, GroupStatus, MemberView, NodeStatus, ReadyCheck } from '../engine/views.js';
import { print, printError, printJson } from '../node/terminal.js';
import { sizeOf } from '../state/retention-advice.js';
import { CLIENT_OPTIONS, type Client, missingIn, NotServing, parseCall } from './client.js';
import { type Command, CommandFailed, milliseconds } from './command.js';
import { machineLines } from './machine-lines.js';
import { memberLine } from './member-line.js';
import { switchLines, upgradeLines } from './upgrade-lines.js';

const POLL_MS = 500;

export const status: Command = {
  usage: [''],
  description: `Shows a node and its groups with their members and masters. Healthy groups share one line. With
--wait it first waits until all nodes of the cluster can serve, and fails if that takes too long.
Before you stop a node, add --others: then it only waits for the other nodes, and returns
immediately if this node cannot serve anyway.`,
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
    const node = JSON.parse(await client.request('GET', '/v1/node')) as NodeStatus;
    const nodes = await nodesOf(client);
    print(`node ${node.id} at ${node.url}, paxmesh ${node.version}, ${node.store.kind} store`);
    const well = groups.length > 1 ? groups.filter((each) => isHealthy(each, nodes)) : [];
    if (well.length > 0)
      print(
        `${well.length} ${well.length === 1 ? 'group is' : 'groups are'} healthy: ${well.map(({ group }) => group).join(', ')}`,
      );
    const fullest = withFullestAdvice(groups);
    const warningsOf = (each: GroupStatus) =>
      each.store.warnings.filter((warning) => each === fullest || !LOW_SPACE.test(warning));
    const brief = (line: string) => (fullest === undefined ? line : line.replace(LOW_SPACE, '$1'));
    // Skip the warnings about the node's store settings, which don't indicate a new problem.
    for (const warning of new Set(well.flatMap(warningsOf)))
      if (!node.store.warnings.includes(warning)) print(`  ${warning}`);
    for (const status of groups) {
      const { group, gid, lastChosen, applied, halted, master, members } = status;
      if (well.some((other) => other.group === group)) continue;
      print(`group ${group}  gid ${gid ?? '-'}  last chosen ${lastChosen}  applied ${applied}`);
      const missing = missingIn(status);
      if (missing > 0) print(`  OUTDATED: ${node.id} lacks the last ${missing} instances; ask another node, or wait`);
      if (halted !== null) print(`  HALTED: ${halted}`);
      for (const warning of warningsOf(status)) print(`  ${warning}`);
      print(
        master.node === null ? '  no master' : `  master ${master.node}, lease expires in ${master.expiresInMs} ms`,
      );
      for (const member of members) print(memberLine(member) + brief(problemOf(member, group, nodes)));
    }
    for (const line of [...fullStores(nodes, node.id).map(brief), ...losses(nodes, groups), ...heldLogs(groups)])
      print(line);
    print(stateLine(nodes));
    for (const line of [...machineLines(groups), ...upgradeLines(nodes), ...switchLines(groups)]) print(line);
  },
};

const MEGABYTE = 1024 * 1024;
const WARNING_SHARE = 0.8;

/** Shows how much of its memory the state uses, on the node with the least space left. */
function stateLine(nodes: readonly ClusterNode[]): string {
  const sizes = nodes.flatMap(({ id, state }) =>
    state === null ? [] : [{ id, ...state, share: state.bytes / state.bytesMax }],
  );
  const [first, ...others] = sizes;
  if (first === undefined) return 'state unknown';
  const { id, bytes, bytesMax, share } = others.reduce((full, each) => (each.share > full.share ? each : full), first);
  const line = `state ${Math.ceil(bytes / MEGABYTE)} of ${Math.floor(bytesMax / MEGABYTE)} MB`;
  if (share < WARNING_SHARE) return line;
  return `${line} on ${id}: delete some data, or give all nodes more memory`;
}

/** Returns a line for each other node whose store is filling up. One that is full has a note in the list of members. */
function fullStores(nodes: readonly ClusterNode[], self: string): readonly string[] {
  return nodes.flatMap(({ id, groups: [main] }) => {
    const check = main?.checks.find(({ name }) => name.endsWith('/store'));
    return id !== self && main?.store.available && check?.ok && check.code !== null
      ? `node ${id}: ${check.detail}`
      : [];
  });
}

/** Returns the lost values that only other nodes report. A node only notices a loss when it tries to read those values. */
function losses(nodes: readonly ClusterNode[], shown: readonly GroupStatus[]): readonly string[] {
  const unaware = new Set(shown.flatMap(({ group, store }) => (store.warnings.some(isLoss) ? [] : group)));
  const reports = nodes.flatMap(({ groups }) => groups).filter(({ group }) => unaware.has(group));
  const lines = reports.flatMap(({ group, store }) =>
    store.warnings.filter(isLoss).map((loss) => `group ${group}: ${loss}`),
  );
  return [...new Set(lines)];
}

/** Matches a warning about space, and captures it without its advice. */
const LOW_SPACE = /(the store is (?:nearly )?full[^;]*).*/s;

/**
 * Returns the group with the longest warning about space. All groups of a store have one, but only the group whose streams fill
 * the store names a stream and the commands to run.
 */
function withFullestAdvice(groups: readonly GroupStatus[]): GroupStatus | undefined {
  const lengthIn = ({ store }: GroupStatus) => store.warnings.find((warning) => LOW_SPACE.test(warning))?.length ?? 0;
  return groups.filter((each) => lengthIn(each) > 0).sort((one, other) => lengthIn(other) - lengthIn(one))[0];
}

function heldLogs(groups: readonly GroupStatus[]): readonly string[] {
  const lines = groups.flatMap(({ group, heldBy, keptBytes }) =>
    heldBy
      ? `group ${group}: streams are filling the store with ${sizeOf(keptBytes)} of log, and the oldest is ${heldBy}`
      : [],
  );
  if (lines.length === 0) return [];
  return [
    ...lines,
    '  if you need their events, add space',
    '  otherwise, delete some: paxmesh streams delete NAME --group GROUP [--before REVISION]',
  ];
}

const isLoss = (warning: string): boolean => warning.startsWith('values-lost');

/** Returns whether nothing needs an operator's attention. */
function isHealthy({ group, halted, master, members, store }: GroupStatus, nodes: readonly ClusterNode[]): boolean {
  return (
    halted === null &&
    store.available &&
    !store.warnings.some(isLoss) &&
    master.node !== null &&
    members.every(
      (member) =>
        member.live &&
        !member.needsReadmission &&
        member.missingBytes === undefined &&
        problemOf(member, group, nodes) === '',
    )
  );
}

/** Returns the first failed check of this member, or that its store is full, for the end of its line. */
function problemOf({ id }: MemberView, group: string, nodes: readonly ClusterNode[]): string {
  const report = nodes.find((node) => node.id === id)?.groups.find((each) => each.group === group);
  const failed = report?.checks.find(({ ok }) => !ok);
  if (failed !== undefined) return `  ${failed.code}: ${failed.detail}`;
  return report === undefined || report.store.available ? '' : `  ${report.store.warnings.at(-1)}`;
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

/** Returns why not all nodes can serve, or null. A standby that is down is not needed, and might be gone for good. */
async function problemOfAny(client: Client): Promise<string | null> {
  try {
    const nodes = await nodesOf(client);
    return firstProblem(nodes.filter(({ id, reachable }) => reachable || !isOnlyStandby(id, nodes)));
  } catch (error) {
    if (error instanceof NotServing) return error.message;
    throw error;
  }
}

function isOnlyStandby(id: string, nodes: readonly ClusterNode[]): boolean {
  const members = nodes.flatMap(({ groups }) => groups).flatMap((group) => group.members);
  return members.every((member) => member.id !== id || member.role === 'standby');
}

/** If a check of a node fails with one of these codes, the others already work without its vote. */
const LACKS_VOTE: readonly string[] = ['no-quorum', 'needs-readmission', 'not-a-member', 'store-unavailable'];

/** Returns why this node must not stop yet, or null. */
async function problemOfOthers(client: Client): Promise<string | null> {
  try {
    const { id } = JSON.parse(await client.request('GET', '/v1/node')) as NodeStatus;
    const nodes = await nodesOf(client);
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

async function nodesOf(client: Client): Promise<readonly ClusterNode[]> {
  return (JSON.parse(await client.request('GET', '/v1/cluster')) as { nodes: readonly ClusterNode[] }).nodes;
}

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
