// Says whether groups can commit writes, and what is wrong with their nodes.
import { type ClusterNode, cluster, reportOf, statusOf } from './cluster.js';
import { bytes } from './format.js';

export type Tone = 'good' | 'fair' | 'bad';

export interface Health {
  readonly tone: Tone;
  readonly title: string;
  readonly text: string;
}

/** From this share on, the memory for the state counts as almost full. */
const FULL_SHARE = 0.8;

const votersOf = (group: string) => statusOf(group)?.members.filter(({ role }) => role === 'voter') ?? [];

/** Says how many nodes can fail, which the group with the fewest voters decides. */
export function toleranceOf(groups: readonly string[]): string {
  const [weakest = 'main'] = groups.toSorted((one, other) => votersOf(one).length - votersOf(other).length);
  const { text } = healthOf(weakest);
  return weakest === (groups[0] ?? 'main') ? text : `The group ${weakest} has the fewest voters. ${text}`;
}

export function healthOf(group: string): Health {
  const voters = votersOf(group);
  if (voters.length === 0) {
    return {
      tone: 'bad',
      title: 'This node has not found its cluster yet',
      text: 'It polls the nodes in PAXMESH_SEEDS until one of them answers. Are they up, and is the setting right?',
    };
  }
  const nodes = cluster.value?.nodes ?? [];
  const able = voters.filter(({ id }) =>
    canVote(
      group,
      nodes.find((node) => node.id === id),
    ),
  );
  const missing = voters.filter((voter) => !able.includes(voter)).map(({ id }) => id);
  const needed = Math.floor(voters.length / 2) + 1;
  const spare = able.length - needed;
  const names = missing.join(' and ');
  if (spare < 0) {
    return {
      tone: 'bad',
      title: 'Writes have stopped',
      text: `They need ${needed} of ${voters.length} nodes. Start ${names}, or check the network between the nodes.`,
    };
  }
  const canFail = `${spare === 1 ? 'One' : spare} more can fail without affecting writes.`;
  if (missing.length > 0) {
    return {
      tone: 'fair',
      title: `${names} cannot vote`,
      text:
        spare === 0
          ? 'The others keep running. If one more fails, writes stop.'
          : `The others keep running. ${canFail}`,
    };
  }
  return {
    tone: 'good',
    title: 'The group is healthy',
    text:
      voters.length === 1
        ? 'Its data is on one node. With three, one can fail.'
        : `${spare === 0 ? 'No node' : spare === 1 ? 'One node' : `${spare} nodes`} can fail without affecting writes.`,
  };
}

function canVote(group: string, node: ClusterNode | undefined): boolean {
  const checks = node?.reachable ? reportOf(node.groups, group)?.checks : undefined;
  return checks?.every(({ ok, code }) => ok || code === 'no-quorum' || code === 'catching-up') === true;
}

/** Returns the oldest stream if streams are filling the store, and the text that follows its name, or null. */
export function holderOf(group: string): { readonly name: string; readonly text: string } | null {
  const { heldBy = null, keptBytes = 0 } = statusOf(group) ?? {};
  if (heldBy === null) return null;
  const text = `holds the oldest of ${bytes(keptBytes)} of events, which are filling the store. Add space, or delete or truncate streams.`;
  return { name: heldBy, text };
}

/** All groups of a node warn about its space. Only the longest of those warnings is returned, because it has the commands. */
export function warningsOf({ groups }: ClusterNode): readonly string[] {
  const all = groups.flatMap(({ store }) => store.warnings);
  const ofSpace = all.filter((warning) => /^the store is (nearly )?full/.test(warning));
  const longest = ofSpace.toSorted((one, other) => other.length - one.length).slice(0, 1);
  return [...all.filter((warning) => !ofSpace.includes(warning)), ...longest];
}

export function isAlmostFull({ state }: ClusterNode): boolean {
  return state !== null && state.bytes > FULL_SHARE * state.bytesMax;
}
