// Polls the state of the cluster for all pages, and follows the rounds of the trace.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import { jsonIn } from '@paxmesh/client/exchange.js';
import { computed, effect, signal } from '@preact/signals';
import type { ClusterNode, GroupReport, GroupStatus, MasterView, MemberView, RoundView } from '#engine/views.js';
import { type ClusterReports, groupsIn, newestStatus, reportsOn } from '#health';
import { Polled, whileVisible } from './polled.js';
import { events, firstGroup, group, inGroup, request } from './server.js';

export type { ClusterNode, GroupReport, MemberView, RoundView };

export interface Cluster extends ClusterReports {
  /** Null before the first answer. */
  readonly role: 'read' | 'write' | 'admin' | null;
  /** The node that has answered. */
  readonly servedBy: string | null;
}

const POLL_MS = 500;
/** A node sends rounds, or an empty list of them, several times per second. */
const SILENCE_MS = 5000;
const UNKNOWN: Cluster = { role: null, servedBy: null, nodes: [], unreachableGroups: [] };

export const polledCluster = new Polled<Cluster>();
export const cluster = computed(() => polledCluster.value.value ?? UNKNOWN);
/** Whether `cluster` is true now. While it isn't, the page must not call anything healthy. */
export const contact = computed(() => {
  if (polledCluster.isCurrent.value) return 'current';
  return polledCluster.error.value === null ? 'waiting' : 'lost';
});
export const needsToken = computed(() => {
  const { value: error } = polledCluster.error;
  return isPaxmeshError(error) && error.status === 401;
});

export const mayWrite = computed(() => cluster.value.role === 'write' || cluster.value.role === 'admin');
export const isAdmin = computed(() => cluster.value.role === 'admin');

/** The report of the node that has applied most. */
export const status = computed(() => statusOf(group.value));
export const members = computed<readonly MemberView[]>(() => status.value?.members ?? []);
/** The nodes that host the selected group. */
export const groupHosts = computed(() =>
  cluster.value.nodes.filter((node) => members.value.some(({ id }) => id === node.id)),
);
export const master = computed(() => masterOf(group.value));

export const statusOf = (name: string): GroupStatus | null => newestStatus(cluster.value, name);

/** Returns the master as it reports itself, or else as the other nodes report it. */
export function masterOf(name: string): MasterView | null {
  return reportsOn(cluster.value, name).find((report) => report.master.self)?.master ?? statusOf(name)?.master ?? null;
}

/** All groups that the token may see. It only changes together with them, so that nothing is read anew at each poll. */
export const groups = signal<readonly string[]>([]);
effect(() => {
  const found = groupsIn(cluster.value);
  if (found.join('\n') === groups.peek().join('\n')) return;
  groups.value = found;
  const [first] = found;
  if (first !== undefined && !found.includes(firstGroup.peek())) firstGroup.value = first;
});

export function reportOf(reports: readonly GroupReport[], name = group.value): GroupReport | undefined {
  return reports.find((report) => report.group === name);
}

export function followCluster(): void {
  const stop = polledCluster.start(POLL_MS, async () => {
    const answer = await request('/v1/cluster');
    return { ...jsonIn<Cluster>(answer), servedBy: answer.headers.get('paxmesh-node') };
  });
  // The page asks for another token, and is loaded again with it.
  needsToken.subscribe((isRefused) => isRefused && stop());
}

/** Calls `take` with new rounds of the selected group. Only tokens with the role admin receive them. */
export function followRounds(take: (rounds: readonly RoundView[]) => void): () => void {
  return whileVisible(async (signal) => {
    if (!isAdmin.value) return;
    for await (const rounds of events<readonly RoundView[]>(inGroup('/trace'), signal, SILENCE_MS)) {
      if (rounds.length > 0) take(rounds);
    }
  });
}
