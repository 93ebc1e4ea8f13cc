// Asks other nodes for their status over the peer links, and answers their requests, so that any node can report on the whole
// cluster. Reports come from memory, so this works without a quorum, and while a store is down.
import type { GroupId, InstanceId, Millis, NodeId } from '../../core/ids.js';
import { MAIN } from '../../state/system/groups.js';
import type { Members } from '../group/members.js';
import type { RoundLog } from '../group/round-log.js';
import type { MemoryBudget } from '../loop/memory-budget.js';
import type { WorkBudget } from '../loop/work-budget.js';
import type { Clock, EventLoopMeter } from '../ports.js';
import type {
  ClusterNode,
  GroupStatus,
  MemberView,
  NodeReport,
  ProtocolView,
  ReadyCheck,
  RoundView,
  ScrubView,
} from '../views.js';
import type { Calls } from './calls.js';

const SERVICE = 'status';
/** A node that doesn't answer within this time counts as unreachable. */
const ANSWER_MS = 1000;
/** Estimated CPU time to report the status of one group, which is charged to the work budget. */
const REPORT_MICROS = 50;

type Address = Pick<MemberView, 'id' | 'url'>;

/**
 * With a null `roundsAfter`, asks for a NodeReport on the group. Otherwise asks for the records of group/round-log.ts after
 * that number.
 */
type ReportRequest = readonly [group: GroupId, roundsAfter: number | null];
type Report = NodeReport | readonly RoundView[] | null;

interface MemberReport extends Address {
  readonly report: NodeReport | null;
}

interface Group {
  readonly id: GroupId;
  readonly members: Pick<Members, 'list'>;
  readonly rounds: Pick<RoundLog, 'read'>;
  status(): GroupStatus;
  ready(): readonly ReadyCheck[];
}

export interface ClusterOptions {
  readonly self: NodeId;
  readonly version: string;
  readonly protocol: () => ProtocolView;
  readonly groups: ReadonlyMap<GroupId, Group>;
  /** Returns the groups that only other nodes host, with the members that they should have. */
  readonly elsewhere: () => Iterable<readonly [GroupId, readonly Address[]]>;
  readonly calls: Calls;
  readonly clock: Clock;
  readonly budget: WorkBudget;
  readonly eventLoop: EventLoopMeter | null;
  /** See NodeReport. */
  readonly declinesLeases: () => boolean;
  readonly memory: Pick<MemoryBudget, 'stateSize'>;
  readonly scrub: () => ScrubView | null;
  /** Returns the checks that belong to no single group. They are reported with the group `main`. */
  readonly ready: () => readonly ReadyCheck[];
  /** See NodeReport. */
  readonly unlinkedMs: (node: NodeId) => Millis;
  /** See NodeReport. */
  readonly outgoing: () => readonly NodeId[];
}

export class ClusterStatus {
  readonly #options: ClusterOptions;
  /**
   * The requests of this turn, by node. They're sent as one call, because a tunnel per group would be too expensive with many
   * groups.
   */
  readonly #pendingCalls = new Map<
    NodeId,
    { readonly requests: ReportRequest[]; readonly reports: Promise<readonly Report[]> }
  >();
  readonly #startedAt: Millis;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#startedAt = options.clock.now();
    options.calls.serve<readonly ReportRequest[]>(SERVICE, (requests) => this.#answer(requests));
  }

  /** Returns every node in a membership. Nodes that do not answer within a second count as unreachable. */
  async nodes(): Promise<readonly ClusterNode[]> {
    const nodes = new Map<NodeId, ClusterNode>();
    const { groups: here, elsewhere, budget } = this.#options;
    const all = new Map([
      ...Array.from(here, ([id, { members }]) => [id, members.list().members] as const),
      ...elsewhere(),
    ]);
    const reports: Promise<readonly MemberReport[]>[] = [];
    for (const [id, members] of all) {
      if (budget.isOver) await budget.next();
      budget.spend(REPORT_MICROS * members.length);
      reports.push(this.reportsOf(id, members));
    }
    for (const { id, url, report } of (await Promise.all(reports)).flat()) {
      const known = nodes.get(id);
      const groups = [...(known?.groups ?? []), ...(report === null ? [] : [report.group])];
      const { version = null, uptimeMs = null, eventLoopDelayMs = null, state = null } = report ?? known ?? {};
      const { protocol = null, eventLoop = null } = report ?? known ?? {};
      const scrub = report?.scrub ?? known?.scrub ?? null;
      const reachable = report !== null || known?.reachable === true;
      nodes.set(id, {
        id,
        url,
        reachable,
        version,
        protocol,
        uptimeMs,
        eventLoopDelayMs,
        eventLoop,
        state,
        scrub,
        groups,
      });
    }
    return [...nodes.values()];
  }

  /**
   * Returns the reports of a group's members. `report` is null for a node that doesn't answer, or doesn't have the group.
   *
   * During a move or after a restore, the actual members differ from the `expected` ones. So this asks those first, and then any
   * other members that they name. If none of them is a member, it asks the rest of the cluster.
   */
  async reportsOf(group: GroupId, expected: readonly Address[]): Promise<readonly MemberReport[]> {
    const ask = (members: Iterable<Address>) =>
      Promise.all(Array.from(members, (member) => this.#reportOf(member, group)));
    const first = await ask(expected);
    const isNew = ({ id }: Address) => expected.every((member) => member.id !== id);
    const named = first.flatMap(({ id, report }) => {
      const { members = [] } = report?.group ?? {};
      return members.some((member) => member.id === id) ? members : [];
    });
    if (named.length > 0)
      return [...first, ...(await ask(new Map(named.filter(isNew).map((each) => [each.id, each])).values()))];
    const others = await ask(this.#options.groups.get(MAIN)?.members.list().members.filter(isNew) ?? []);
    return [...first, ...others.filter(({ report }) => report !== null)];
  }

  /** Returns the members of `main` that report having had no link to `node` for at least `forMs`. */
  async membersDisconnectedFrom(node: NodeId, forMs: Millis): Promise<readonly NodeId[]> {
    const group = this.#options.groups.get(MAIN);
    if (group === undefined) return [];
    const reports = await Promise.all(group.members.list().members.map((member) => this.#reportOf(member, MAIN)));
    return reports.filter(({ report }) => (report?.unlinkedMs[node] ?? 0) >= forMs).map(({ id }) => id);
  }

  /**
   * Returns a node's report on a group, or null if it doesn't answer or doesn't have the group. This node needn't host the group.
   */
  async groupAt(node: NodeId, group: GroupId): Promise<NodeReport['group'] | null> {
    return (await this.#ask<NodeReport>(node, group, null))?.group ?? null;
  }

  /** Returns a node's report on `main`, or null if it doesn't answer. */
  reportBy(node: NodeId): Promise<NodeReport | null> {
    return this.#ask<NodeReport>(node, MAIN, null);
  }

  /**
   * Asks a peer whether this node was removed or is being replaced. If so, returns the last instance of `main` that the peer has
   * applied. Returns -1 if not, or if the peer doesn't answer.
   */
  async outgoingAt(peer: NodeId): Promise<InstanceId> {
    const report = await this.reportBy(peer);
    return report?.outgoing.includes(this.#options.self) ? report.group.applied : -1;
  }

  /** Returns the Paxos rounds that the group's members have recorded since the cursors in `after`, and advances those cursors. */
  async rounds(name: GroupId, after: Map<NodeId, number>): Promise<readonly RoundView[]> {
    const group = this.#options.groups.get(name);
    const members = group?.members.list().members ?? [];
    const answers = members.map(async ({ id }) => {
      const rounds = await this.#ask<RoundView[]>(id, name, after.get(id) ?? 0);
      const last = rounds?.at(-1);
      // The cursor of a node that doesn't answer is reset, because a restarted node numbers its rounds from the beginning.
      if (last !== undefined) after.set(id, last.number);
      else if (rounds === null) after.delete(id);
      return rounds ?? [];
    });
    return (await Promise.all(answers)).flat();
  }

  async #reportOf({ id, url }: Address, group: GroupId): Promise<MemberReport> {
    return { id, url, report: await this.#ask<NodeReport>(id, group, null) };
  }

  /** Returns null if the node does not answer with a report. */
  async #ask<Wanted extends Report>(to: NodeId, ...request: ReportRequest): Promise<Wanted | null> {
    if (to === this.#options.self) return this.#report(request) as Wanted;
    let call = this.#pendingCalls.get(to);
    if (call === undefined) {
      const requests: ReportRequest[] = [];
      call = { requests, reports: this.#call(to, requests) };
      this.#pendingCalls.set(to, call);
    }
    const index = call.requests.push(request) - 1;
    const report = (await call.reports)[index];
    const hasExpectedShape = request[1] === null ? 'group' in Object(report) : Array.isArray(report);
    return hasExpectedShape ? (report as Wanted) : null;
  }

  async #call(to: NodeId, requests: readonly ReportRequest[]): Promise<readonly Report[]> {
    const { calls, clock } = this.#options;
    await new Promise<void>((resolve) => clock.defer(resolve));
    this.#pendingCalls.delete(to);
    try {
      return (await calls.call<readonly Report[] | null>(to, SERVICE, requests, false, ANSWER_MS)) ?? [];
    } catch {
      // The node counts as unreachable, whatever the reason.
      return [];
    }
  }

  async #answer(requests: readonly ReportRequest[]): Promise<readonly Report[]> {
    const { budget } = this.#options;
    const reports: Report[] = [];
    for (const request of requests) {
      if (budget.isOver) await budget.next();
      budget.spend(REPORT_MICROS);
      reports.push(this.#report(request));
    }
    return reports;
  }

  #report([id, roundsAfter]: ReportRequest): Report {
    const group = this.#options.groups.get(id);
    if (group === undefined) return null;
    if (roundsAfter !== null) return group.rounds.read(roundsAfter);
    const { version, protocol, clock, eventLoop, declinesLeases, memory, outgoing, ready, unlinkedMs } = this.#options;
    return {
      version,
      protocol: protocol(),
      uptimeMs: Math.floor(clock.now() - this.#startedAt),
      eventLoopDelayMs: eventLoop?.longestMs ?? null,
      eventLoop: eventLoop?.view ?? null,
      declinesLeases: declinesLeases(),
      state: memory.stateSize,
      ...(group.id === MAIN && { scrub: this.#options.scrub() }),
      unlinkedMs: Object.fromEntries(group.members.list().members.map(({ id }) => [id, unlinkedMs(id)])),
      outgoing: outgoing(),
      group: { ...group.status(), checks: [...group.ready(), ...(group.id === MAIN ? ready() : [])] },
    };
  }
}
