// Polls the state of the cluster for all pages, and follows the rounds of the trace.
import { PaxmeshError } from '@paxmesh/client';
import { computed, effect, signal } from '@preact/signals';
import type { ClusterNode, GroupReport, GroupStatus, MasterView, MemberView, RoundView } from '#engine/views.js';
import { events, firstGroup, get, group, inGroup } from './server.js';

export type Role = 'read' | 'write' | 'admin';
export type { ClusterNode, GroupReport, MemberView, RoundView };

export interface Cluster {
  readonly role: Role;
  readonly nodes: readonly ClusterNode[];
  readonly unreachableGroups: readonly GroupStatus[];
}

const POLL_MS = 500;
/** A node sends rounds, or an empty list of them, several times per second. */
const SILENCE_MS = 5000;

export const cluster = signal<Cluster | null>(null);
/** The error of the last poll, or null when it succeeded. */
export const trouble = signal<PaxmeshError | null>(null);
/** False while the page is in the background. Polling pauses then. */
export const isVisible = signal(!document.hidden);
document.addEventListener('visibilitychange', () => {
  isVisible.value = !document.hidden;
});

export const mayWrite = computed(() => cluster.value !== null && cluster.value.role !== 'read');
export const isAdmin = computed(() => cluster.value?.role === 'admin');

/** The report of the node that has applied most. */
export const status = computed(() => statusOf(group.value));
export const members = computed<readonly MemberView[]>(() => status.value?.members ?? []);
/** The nodes that host the selected group. */
export const groupHosts = computed(() => {
  return cluster.value?.nodes.filter((node) => members.value.some(({ id }) => id === node.id)) ?? [];
});
export const master = computed(() => masterOf(group.value));

export function statusOf(name: string): GroupStatus | null {
  const reports = cluster.value?.nodes.flatMap(({ groups }) => reportOf(groups, name) ?? []) ?? [];
  return reports.reduce<GroupStatus | null>(
    (best, one) => (best === null || one.applied > best.applied ? one : best),
    cluster.value?.unreachableGroups.find((each) => each.group === name) ?? null,
  );
}

/** Returns the master as it reports itself, or else as the other nodes report it. */
export function masterOf(name: string): MasterView | null {
  const views = cluster.value?.nodes.flatMap(({ groups }) => reportOf(groups, name)?.master ?? []) ?? [];
  return views.find(({ self }) => self) ?? statusOf(name)?.master ?? null;
}

/** All groups that the token may see. It only changes together with them, so that nothing is read anew at each poll. */
export const groups = signal<readonly string[]>([]);
effect(() => {
  const { nodes = [], unreachableGroups = [] } = cluster.value ?? {};
  const names = [...nodes.flatMap((node) => node.groups), ...unreachableGroups].map((each) => each.group);
  // The order must not change when a group moves, or a node is down.
  const found = new Set(
    names.sort((one, other) => Number(other === 'main') - Number(one === 'main') || one.localeCompare(other)),
  );
  if ([...found].join('\n') !== groups.peek().join('\n')) groups.value = [...found];
});

/** Returns the groups whose contents can be read, so that one without nodes doesn't hide the others. */
export function reachable(names: readonly string[]): readonly string[] {
  return names.filter((name) => cluster.peek()?.unreachableGroups.every((each) => each.group !== name));
}

export function reportOf(reports: readonly GroupReport[], name = group.value): GroupReport | undefined {
  return reports.find((report) => report.group === name);
}

/**
 * Runs `work` while the page is visible. When a signal that it has read changes, it is aborted and runs again. It also runs again
 * after an error. Without that, one error would end the updates of the page.
 */
export function whileVisible(work: (signal: AbortSignal) => Promise<void>): () => void {
  const failures = signal(0);
  return effect(() => {
    void failures.value;
    if (!isVisible.value) return;
    const ending = new AbortController();
    work(ending.signal).catch(async (error: unknown) => {
      if (ending.signal.aborted) return;
      if (!(error instanceof PaxmeshError)) reportError(error);
      await pause(POLL_MS);
      if (!ending.signal.aborted) failures.value += 1;
    });
    return () => ending.abort();
  });
}

/** Calls `read` repeatedly while the page is visible, and immediately when a signal that it reads before its first await changes. */
export function poll(everyMs: number, read: () => Promise<void>): () => void {
  return whileVisible(async (signal) => {
    while (!signal.aborted) {
      await read();
      await pause(everyMs);
    }
  });
}

export const pause = (ms: number): Promise<void> => new Promise((done) => setTimeout(done, ms));

export function followCluster(): () => void {
  return poll(POLL_MS, async () => {
    // The page asks for another token, and is loaded again with it.
    if (trouble.peek()?.status === 401) return;
    try {
      cluster.value = await get<Cluster>('/v1/cluster');
      trouble.value = null;
    } catch (error) {
      if (!(error instanceof PaxmeshError)) throw error;
      trouble.value = error;
    }
    const [first] = groups.peek();
    if (first !== undefined && !groups.peek().includes(firstGroup.peek())) firstGroup.value = first;
  });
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
