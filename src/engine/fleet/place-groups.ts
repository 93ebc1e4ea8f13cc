// The task in which the master of `main` moves placed groups, with plans from planner.ts. In order of priority, it does three
// things:
//
// 1. It replaces servers that won't come back, starting with the groups that are about to lose their majority. A move copies a
//    group, so only MOVES_MAX of them run at a time.
// 2. After ten minutes in which no server has come or gone, it evens out the load, one move at a time.
// 3. After an hour in which no server has come or gone, and once the load is even, it drops the standby copies that new servers
//    have made.
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import { withoutLeaving } from '../../core/membership.js';
import { GROUPS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import { type Assignment, idsOf, isPlaced, type MachineVersion, type PlacedGroup } from '../../state/system/groups.js';
import type { GroupComponents } from '../group/group-components.js';
import type { Master } from '../group/master.js';
import type { MasterTask } from '../group/tasks/master-tasks.js';
import { FORGOTTEN_AFTER, GONE_MS, MOVES_MAX, STANDS_BY_FOR } from '../limits.js';
import { canVote, Planner, type Presence, type Servers } from './planner.js';

const TICK_MS = 500;
/** A move between servers that already have the group copies nothing, so it only counts as this share of a move. */
const HANDOVER_SHARE = 1 / 16;
/** Pause after a move that only evens out the load. */
const BALANCE_MS = 10_000;

/** Returns what this node knows about the servers now. Must be called with the components of `main`. */
export function serversOf({
  clock,
  reports,
  settings: { goneMs = GONE_MS },
  tracker,
}: Pick<GroupComponents, 'clock' | 'reports' | 'tracker'> & {
  readonly settings: Pick<GroupComponents['settings'], 'goneMs'>;
}): Servers {
  // The groups move away from a server that is being removed, and `main` keeps it until then.
  const main = withoutLeaving(tracker.current);
  const presenceOf = (id: NodeId): Presence => {
    if (tracker.isLive(id)) return tracker.isStopping(id) ? 'stopping' : 'up';
    const awayMs = tracker.awayMs(id, clock.now(), true);
    if (awayMs >= FORGOTTEN_AFTER * goneMs) return 'lost';
    if (!tracker.isStopping(id)) return 'away';
    return awayMs >= goneMs ? 'stopped' : 'away';
  };
  const presences = new Map(main.members.map(({ id }) => [id, presenceOf(id)]));
  // An app can have machines that only other groups get, so no server reports them in `main`. They're ignored here, and the
  // master of such a group checks them before it adds a member.
  const isInMain = (name: string) => main.members.some(({ id }) => (reports.versionOn(id, name) ?? 0) > 0);
  const isInRows = (name: string) => main.members.some(({ id }) => reports.hasRules(id, name));
  const up = main.members.flatMap((member) => (canVote(member) && presences.get(member.id) === 'up' ? member.id : []));
  const canRun = (ids: readonly NodeId[], { name, version }: MachineVersion) =>
    ids.some((id) => reports.hasRules(id, name, version));
  return {
    main,
    presenceOf: (id) => presences.get(id) ?? 'lost',
    isLive: (id) => tracker.isLive(id),
    isGone: (id) => !tracker.isLive(id) && tracker.awayMs(id, clock.now(), true) >= goneMs,
    lackOf: (id, machines) =>
      machines.find(
        ({ name, version }) => (reports.versionOn(id, name) ?? 0) < version && isInMain(name) && !isInRows(name),
      ) ?? null,
    lackOfAll: (voters, machines) => machines.find((each) => !canRun(voters, each) && canRun(up, each)) ?? null,
  };
}

export function placeGroups(
  main: Pick<GroupComponents, 'propose' | 'replicated' | 'settings' | 'tracker'>,
  master: Master,
  serversNow: () => Servers,
): MasterTask {
  const { propose, replicated, settings, tracker } = main;
  const lostMs = FORGOTTEN_AFTER * (settings.goneMs ?? GONE_MS);
  /** The presence of all servers at the last tick, and since when it has been unchanged. */
  let seen = { presences: '', since: 0 };
  /** The unfinished moves that this master has seen, and how much each counts toward MOVES_MAX. */
  const moves = new Map<GroupId, { readonly since: Millis; readonly share: number }>();
  let balanceAt: Millis = 0;
  let ticks = 0;

  const place = (group: PlacedGroup, places: readonly Assignment[], now: Millis): number => {
    const { id, version: expects } = group;
    const plannedAtTick = ticks;
    // If the command hasn't been proposed by the next tick, it's dropped, and that tick plans again.
    propose(GROUPS, jsonDraft({ op: 'place', id, expects, places }), () => master.isSelf && plannedAtTick === ticks);
    const share = idsOf(places).every((node) => idsOf(group.places).includes(node)) ? HANDOVER_SHARE : 1;
    moves.set(id, { since: now, share });
    return share;
  };
  /**
   * Returns how much of MOVES_MAX is in use. A move doesn't count if one of its new voters is down, or if it has run for ten
   * minutes, because stuck moves must not block all others.
   */
  const runningShares = (groups: readonly PlacedGroup[], now: Millis): number => {
    const moving = new Map(groups.filter(({ movesFrom }) => movesFrom.length > 0).map((group) => [group.id, group]));
    for (const id of moves.keys()) if (!moving.has(id)) moves.delete(id);
    let shares = 0;
    for (const [id, { places }] of moving) {
      const move = moves.get(id) ?? { since: now, share: 1 };
      moves.set(id, move);
      if (now - move.since < lostMs && idsOf(places, 'voter').every((node) => tracker.isLive(node)))
        shares += move.share;
    }
    return shares;
  };
  const tick = (now: Millis, isFirst: boolean) => {
    ticks += 1;
    const servers = serversNow();
    const { members } = servers.main;
    const presences = members.map(({ id }) => `${id} ${servers.presenceOf(id)}`).join();
    const groups = replicated.groups.list.added.filter(isPlaced);
    let shares = runningShares(groups, now);
    const isStable = presences === seen.presences;
    if (!isStable || isFirst) seen = { presences, since: now };
    // Only plan when two ticks in a row agree. If several servers stop together or restart in turn, the master doesn't hear of
    // them at the same moment, and would plan with half of the picture.
    if (!isStable) return;
    const planner = new Planner(groups, servers);
    const urgent = groups.filter((group) => planner.isAtRisk(group));
    for (const group of new Set([...urgent, ...groups])) {
      const places = shares < MOVES_MAX ? planner.planRepair(group) : null;
      if (places === null) continue;
      planner.moved(group.places, places);
      shares += place(group, places, now);
    }
    const isChanging = members.some(({ id }) => !['up', 'lost'].includes(servers.presenceOf(id)));
    if (isChanging || shares > 0 || now - seen.since < lostMs || now < balanceAt) return;
    balanceAt = now + BALANCE_MS;
    const rebalance = planner.planRebalance();
    if (rebalance !== null) place(rebalance.group, rebalance.places, now);
    else if (now - seen.since >= STANDS_BY_FOR * lostMs) {
      const withStandbys = groups.filter(({ places }) => idsOf(places, 'standby').length > 0);
      for (const group of withStandbys.slice(0, MOVES_MAX / HANDOVER_SHARE)) {
        const places = group.places.filter(({ role }) => role !== 'standby');
        place(group, places, now);
      }
    }
  };
  return { everyMs: TICK_MS, hasWork: () => replicated.groups.hasPlaced, run: tick };
}
