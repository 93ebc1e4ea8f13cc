// Connects this node with the placements in `main`. It has four jobs:
//
// - It checks and proposes the placements that operators ask for (`forNewGroup`, `set`).
// - It tells each local group which members it should have, and reports to `main` when the group has them (`placement`).
// - On a new server, it requests standby copies of groups, and keeps the server unready until it has them (`copyAsStandby`).
// - It says whether the groups still need a server that is being removed (`needsOf`) or is stopping (`mayStop`).
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import {
  isLearned,
  isOutgoing,
  type Member,
  type Membership,
  memberOf,
  votersOf,
  withoutLeaving,
} from '../../core/membership.js';
import { requestedRole } from '../../core/membership-change.js';
import { GROUPS, SETTINGS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import {
  type AddedGroup,
  type Assignment,
  type GroupsCommand,
  idsOf,
  isAssigned,
  isHostOf,
  isPlaced,
  MAIN,
  type MachineVersion,
  type PlacedGroup,
} from '../../state/system/groups.js';
import { NO_CHANGE } from '../../state/system/settings.js';
import { PaxmeshError } from '../errors.js';
import type { Group } from '../group/group.js';
import type { Need, Placement } from '../group/group-options.js';
import { MOVES_MAX } from '../limits.js';
import type { MemoryBudget } from '../loop/memory-budget.js';
import type { Clock } from '../ports.js';
import type { RequestContext, RequestOptions } from '../request-context.js';
import { sleep } from '../sleep.js';
import type { Committed, ReadyCheck } from '../views.js';
import { serversOf } from './place-groups.js';
import { canVote, Planner, type Servers, withVoters } from './planner.js';

const POLL_MS = 100;
/** A new server stops copying groups when its state reaches this share of the limit. */
const COPIES_SHARE = 1 / 2;

/** The servers that vote in a group: their number, or their names. */
export type Voters = number | readonly NodeId[];

/** What this component needs of its node. */
interface Uses {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly memory: Pick<MemoryBudget, 'stateSize'>;
  readonly goneMs: Millis | undefined;
  main(): Group;
  /** The groups on this node, by id. */
  readonly groups: ReadonlyMap<GroupId, Group>;
}

export class Placements {
  readonly #node: Uses;
  /** The groups that `copyAsStandby` is still waiting for, or null if it isn't running. */
  #copying: readonly PlacedGroup[] | null = null;
  /** The placements of the groups that this node is adding, so that concurrent requests get different servers. */
  readonly #adding = new Set<readonly Assignment[]>();
  #isClosed = false;

  constructor(node: Uses) {
    this.#node = node;
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Chooses the servers for a new group, and calls `add` with them. Throws like `#choose`. */
  async forNewGroup<T>(voters: Voters, add: (ids: readonly NodeId[]) => Promise<T>): Promise<T> {
    const assigned = withVoters([], this.#choose(voters, []));
    this.#adding.add(assigned);
    return add(idsOf(assigned)).finally(() => this.#adding.delete(assigned));
  }

  /**
   * Returns the voters for a group that uses these machines, preferring those in `old`. Throws invalid-request if there are too
   * few servers, member-not-found, unknown-machine, or would-lose-quorum if no majority of them is reachable.
   */
  #choose(voters: Voters, machines: readonly MachineVersion[], old: readonly Assignment[] = []): readonly NodeId[] {
    const { isLive } = this.#servers;
    const ids = typeof voters === 'number' ? this.#chooseByCount(voters, machines, old) : [...new Set(voters)];
    if (ids.length === 0) throw new PaxmeshError('invalid-request', 'a group needs at least one member');
    for (const id of ids) this.#requireMachines(id, machines);
    this.#requireCode(ids, machines);
    const down = ids.filter((id) => !isLive(id));
    if (2 * down.length < ids.length) return ids;
    const detail = `the group would have no majority, because this node cannot reach ${down.join(', ')}; start them, or choose others`;
    throw new PaxmeshError('would-lose-quorum', detail);
  }

  #chooseByCount(count: number, machines: readonly MachineVersion[], old: readonly Assignment[]): readonly NodeId[] {
    const planner = this.#planner();
    for (const adding of this.#adding) planner.moved([], adding);
    const up = planner.candidates(machines);
    const all = planner.candidates(machines, ['up', 'away', 'stopping']);
    // A new group hasn't used any machine yet, but will probably use those of this node's app. So servers that have them come
    // first, then any that are up, and then those that are expected back.
    const { reports } = this.#main;
    const hasOwnMachines = (id: NodeId) => reports.own.every(({ name }) => (reports.versionOn(id, name) ?? 0) > 0);
    let ids: readonly NodeId[] = idsOf(old, 'voter')
      .filter((id) => all.includes(id))
      .slice(0, count);
    for (const tier of [up.filter(hasOwnMachines), up, all]) ids = planner.fill(ids, count, tier);
    if (ids.length === count) return planner.withCode(ids, machines);
    const detail = `only ${ids.length} of the servers can host the group, not ${count}; add servers, or ask for fewer members`;
    throw new PaxmeshError('invalid-request', detail);
  }

  #requireMachines(id: NodeId, machines: readonly MachineVersion[]): void {
    this.#addressOf(id);
    const lack = this.#servers.lackOf(id, machines);
    if (lack === null) return;
    const detail = `the group uses version ${lack.version} of the machine ${lack.name}, which ${id} does not have; deploy it there first`;
    throw new PaxmeshError('unknown-machine', detail);
  }

  /** Throws unknown-machine if none of the voters could run a machine in rows. */
  #requireCode(voters: readonly NodeId[], machines: readonly MachineVersion[]): void {
    const lack = this.#servers.lackOfAll(voters, machines);
    if (lack === null) return;
    const detail = `the group uses version ${lack.version} of the machine ${lack.name}, which none of ${voters.join(', ')} has; deploy it there first`;
    throw new PaxmeshError('unknown-machine', detail);
  }

  /**
   * Throws unknown-machine if any member of the cluster lacks one of the machines. Skips servers that haven't reported theirs.
   */
  #requireMachinesOnAll(machines: readonly MachineVersion[]): void {
    const { tracker, reports } = this.#main;
    for (const { id } of tracker.current.members) {
      const reported = machines.filter(({ name }) => reports.versionOn(id, name) !== null);
      this.#requireMachines(id, reported);
    }
  }

  #addressOf(id: NodeId): string {
    const member = memberOf(this.#main.tracker.current, id);
    if (member !== undefined) return member.url;
    throw new PaxmeshError('member-not-found', `${id} is not a member of the cluster; add it to ${MAIN} first`);
  }

  /**
   * Resolves when `main` has committed the new voters, which is before the group moves. Null puts it on all members of `main`.
   */
  set(id: GroupId, voters: Voters | null, context: RequestContext): Promise<Committed> {
    return this.#change(id, context, (group) => {
      if (voters === null) {
        this.#requireMachinesOnAll(this.#machinesOf(group));
        return { places: null };
      }
      const ids = this.#choose(voters, this.#machinesOf(group), group.places ?? []);
      return { places: withVoters(group.places ?? [], ids), voters: ids.length, isNamed: typeof voters !== 'number' };
    });
  }

  /**
   * Proposes a change as a compare-and-set on the placement. If another change is committed first, recomputes it and retries
   * until the deadline.
   */
  async #change(
    id: GroupId,
    context: RequestContext,
    changeOf: (group: AddedGroup) => PlacementChange,
  ): Promise<Committed> {
    const { clock } = this.#node;
    for (;;) {
      const group = this.#find(id);
      if (group === undefined) throw new PaxmeshError('group-not-found', 'the group was removed');
      const change = { id, expects: group.version, machines: this.#machinesOf(group), ...changeOf(group) };
      try {
        return await this.#propose({ op: 'place', ...change }, context);
      } catch (error) {
        const hasRaced = error instanceof PaxmeshError && error.code === 'precondition-failed';
        if (!hasRaced || clock.now() >= context.deadline) throw error;
      }
    }
  }

  /**
   * Returns the machines that a group has used. If the group runs here, that includes those that it hasn't reported to `main`
   * yet. Without such machines, the result is the very array from `main`.
   */
  #machinesOf({ id, machines }: AddedGroup): readonly MachineVersion[] {
    const used = this.#node.groups.get(id)?.replicated.usedVersions ?? [];
    const isListed = (name: string, version: number) => machines.some((m) => m.name === name && m.version >= version);
    const newer = [...used].filter((each) => !isListed(...each)).map(([name, version]) => ({ name, version }));
    return newer.length === 0 ? machines : [...machines, ...newer];
  }

  /** Returns the interface through which a group reads its intended members from `main`, and reports back. */
  placement(id: GroupId): Placement {
    // The result is cached, because the group's master compares memberships by identity to skip work.
    let last: { readonly of: readonly unknown[]; readonly wanted: Membership } | null = null;
    const wanted = (): Membership => {
      const [group, main] = [this.#find(id), this.#main.tracker.current];
      if (group === undefined || !isPlaced(group)) return main;
      const current = this.#node.groups.get(id)?.tracker.current ?? main;
      if (last?.of[0] !== group || last.of[1] !== main || last.of[2] !== current)
        last = { of: [group, main, current], wanted: wantedMembers(group, main, current) };
      return last.wanted;
    };
    let isReporting = false;
    const reportEnded = () => {
      isReporting = false;
    };
    return {
      members: wanted,
      isPlaced: () => this.#find(id)?.places != null,
      version: () => this.#find(id)?.version ?? Infinity,
      isInCluster: (node) => memberOf(this.#main.tracker.current, node) !== undefined,
      isOutgoing: (node) => isOutgoing(this.#main.tracker.current, node),
      addressOf: (node) => this.#addressOf(node),
      change: (before, after, context) =>
        this.#change(id, context, (group) => this.#placementAfter(group, assignmentsOf(before), assignmentsOf(after))),
      once: (context, commit) => this.#main.proposals.once(context, commit),
      commitKey: (context) => this.#main.proposals.submitSystem(SETTINGS, NO_CHANGE, context),
      hasUnreportedChange: () => this.#pendingReportOf(id) !== null,
      report: () => {
        const news = isReporting ? null : this.#pendingReportOf(id);
        if (news === null) return;
        isReporting = true;
        // If the proposal fails, the report is still pending at the master's next tick.
        this.#propose(news).then(reportEnded, reportEnded);
      },
    };
  }

  /**
   * Translates a request that changes a group's members from `before` to `after` into a new placement. Only the difference is
   * applied, because the placement may have earlier changes that the group hasn't carried out yet, and `after` would undo them.
   */
  #placementAfter(group: AddedGroup, before: readonly Assignment[], after: readonly Assignment[]): PlacementChange {
    const added = after.filter((each) => !idsOf(before, each.role).includes(each.id));
    for (const { id } of added) this.#requireMachines(id, this.#machinesOf(group));
    const changed = [...idsOf(added), ...idsOf(before).filter((id) => !idsOf(after).includes(id))];
    // If the group was on all servers until now, its placement starts from its members, without the standbys that came from
    // `main`.
    const present = group.places ?? before.filter(({ role }) => role !== 'standby');
    const places = [...present.filter(({ id }) => !changed.includes(id)), ...added];
    const { length: voters } = idsOf(places, 'voter');
    const hasSameVoters = isPlaced(group) && idsOf(places, 'voter').join() === idsOf(group.places, 'voter').join();
    // A group that lacks the code already may take any step, because that can be one towards a server that has it.
    const machines = this.#machinesOf(group);
    if (this.#servers.lackOfAll(idsOf(present, 'voter'), machines) === null)
      this.#requireCode(idsOf(places, 'voter'), machines);
    return hasSameVoters ? { places } : { places, voters, isNamed: true };
  }

  /**
   * Returns the command that tells `main` that a placed group has used a new machine or has finished its move, or null if `main`
   * is up to date.
   */
  #pendingReportOf(id: GroupId): GroupsCommand | null {
    const [group, own] = [this.#find(id), this.#node.groups.get(id)];
    if (group === undefined || own === undefined || !isPlaced(group)) return null;
    const machines = this.#machinesOf(group);
    if (machines !== group.machines) return { op: 'use', id, machines };
    if (group.movesFrom.length === 0 || !hasVoters(own, group)) return null;
    const { members } = own.tracker.current;
    const hasAssignedRole = ({ id, role }: Member) => idsOf(group.places, role).includes(id);
    const hasArrived = members.length === group.places.length && members.every(hasAssignedRole);
    return hasArrived ? { op: 'arrive', id, expects: group.version } : null;
  }

  /**
   * Whether this node answers requests for a local group. It doesn't for a placed group that is still arriving or has moved away,
   * so those requests are forwarded to a host.
   */
  serves(group: Group): boolean {
    const placed = this.#placedOf(group);
    return placed === null || (!group.isOutside && isHostOf(this.#node.self, placed));
  }

  /**
   * Returns a group's readiness checks for this node. A placed group doesn't count if it's moving away, or if it's still arriving
   * and this node won't vote in it.
   */
  checksOf(group: Group): readonly ReadyCheck[] {
    const { self } = this.#node;
    const placed = this.#placedOf(group);
    if (placed === null) return group.ready();
    if (!isAssigned(self, placed)) return [];
    if (!group.isOutside) return group.ready();
    if (!idsOf(placed.places, 'voter').includes(self)) return [];
    return [{ name: `${group.name}/level`, ok: false, code: 'catching-up', detail: 'this node is copying the group' }];
  }

  /** Returns null for a group that is on all servers. */
  #placedOf({ id }: Group): PlacedGroup | null {
    const added = id === MAIN ? undefined : this.#find(id);
    return added !== undefined && isPlaced(added) ? added : null;
  }

  /** Returns what the groups other than `main` still need of a member. */
  needsOf(member: NodeId): readonly Need[] {
    return this.#main.replicated.groups.list.added.flatMap((added): readonly Need[] => {
      if (isPlaced(added)) return isHostOf(member, added) ? ['move'] : [];
      const group = this.#node.groups.get(added.id);
      // Without an up-to-date copy of the group, this node must assume that the member has values that no other has.
      if (group === undefined || group.isOutside || !group.health.isCaughtUp) return ['values'];
      const { copyTracker, log, tracker } = group;
      const own = memberOf(tracker.current, member);
      if (own !== undefined && !copyTracker.hasEnoughCopiesWithout(member)) return ['values'];
      const isKnown = tracker.current.version <= 0 || isLearned(tracker.current, log.lastChosen);
      return isKnown && (own === undefined || requestedRole(own) !== 'voter') ? [] : ['vote'];
    });
  }

  /** Whether this server is assigned to a group that isn't on all servers. */
  get hasAny(): boolean {
    return this.#placed.some(({ places }) => idsOf(places).includes(this.#node.self));
  }

  /**
   * Whether the placed groups let this server stop. It must wait while a group needs it to finish a move, or while the planner
   * has a move for a group that this server's stop or removal would harm. It never waits for something that can't happen, such as
   * a move without a quorum.
   */
  get mayStop(): boolean {
    const { self, groups } = this.#node;
    let planner: Planner | null = null;
    return this.#placed.every((group) => {
      const own = groups.get(group.id);
      if (own === undefined || !own.tracker.hasQuorum()) return true;
      const { tracker } = own;
      const voters = idsOf(group.places, 'voter');
      const role = memberOf(tracker.current, self)?.role;
      const hasOtherRole = role !== 'voter' && idsOf(group.places).includes(self);
      if (!voters.includes(self) && (role === undefined || hasOtherRole)) return true;
      // The group is moving, and can finish because all its new voters are connected.
      if (!hasVoters(own, group) && voters.every((id) => tracker.isLive(id))) return false;
      if (!this.#main.tracker.hasQuorum()) return true;
      planner ??= this.#planner();
      const stays = memberOf(withoutLeaving(this.#main.tracker.current), self) !== undefined;
      return (stays && !planner.isAtRisk(group)) || planner.planRepair(group) === null;
    });
  }

  /**
   * Makes a new server a standby of existing placed groups, in case it's about to replace their servers (Planner.copiesFor), and
   * resolves when it has the copies. Called once, when the list of groups is current. `isNew` says whether the store was empty at
   * startup.
   */
  async copyAsStandby(isNew: boolean): Promise<void> {
    const { self, clock, groups, memory } = this.#node;
    const member = memberOf(this.#main.tracker.current, self);
    const own = () => this.#placed.filter(({ places }) => idsOf(places, 'standby').includes(self));
    // A server that is already assigned as a standby continues, because it may have restarted before it had all its copies.
    if (member === undefined || !canVote(member) || !(own().length > 0 || (isNew && !this.hasAny))) return;
    const older = new Set(this.#placed.map(({ id }) => id));
    while (!this.#isClosed) {
      const planner = this.#planner();
      const hasCopy = ({ id }: PlacedGroup) => {
        const group = groups.get(id);
        return group?.isOutside === false && memberOf(group.tracker.current, self)?.role === 'standby';
      };
      const running = own().filter((group) => !hasCopy(group) && planner.canCopy(group));
      const { bytes, bytesMax } = memory.stateSize;
      const next = bytes < COPIES_SHARE * bytesMax ? planner.copiesFor(self).filter(({ id }) => older.has(id)) : [];
      this.#copying = [...running, ...next];
      if (this.#copying.length === 0) break;
      const ids = next.slice(0, Math.max(0, 2 * MOVES_MAX - running.length)).map(({ id }) => id);
      // If the proposal fails, the next iteration repeats it, and /readyz reports what's wrong with `main`.
      if (ids.length > 0) await this.#propose({ op: 'stand-by', ids, node: self }).catch(() => undefined);
      await sleep(clock, POLL_MS);
    }
    this.#copying = null;
  }

  /** Returns a check that fails while this server copies groups. */
  ready(): readonly ReadyCheck[] {
    const [first, ...others] = this.#copying ?? [];
    if (first === undefined) return [];
    const detail = `this new server is copying the group ${first.name}${others.length > 0 ? ` and ${others.length} more` : ''}`;
    return [{ name: `${MAIN}/copies`, ok: false, code: 'catching-up', detail }];
  }

  #planner(): Planner {
    return new Planner(this.#placed, this.#servers);
  }

  get #main(): Group {
    return this.#node.main();
  }

  get #servers(): Servers {
    const { clock, goneMs } = this.#node;
    const { reports, tracker } = this.#main;
    return serversOf({ clock, reports, settings: { goneMs }, tracker });
  }

  get #placed(): readonly PlacedGroup[] {
    return this.#main.replicated.groups.list.added.filter(isPlaced);
  }

  #find(id: GroupId): AddedGroup | undefined {
    return this.#main.replicated.groups.find(id);
  }

  #propose(command: GroupsCommand, options?: RequestOptions): Promise<Committed> {
    return this.#main.proposals.submitSystem(GROUPS, jsonDraft(command), options);
  }
}

type PlacementChange = Pick<GroupsCommand & { op: 'place' }, 'places' | 'voters' | 'isNamed'>;

/** Whether the group has the voters that `main` wants, and a majority of them knows it. */
function hasVoters({ log, tracker }: Group, { places }: PlacedGroup): boolean {
  const { current } = tracker;
  const [wanted, voters] = [idsOf(places, 'voter'), votersOf(current)];
  const isKnown = current.version < 0 || isLearned(current, log.lastChosen);
  return isKnown && voters.length === wanted.length && voters.every(({ id }) => wanted.includes(id));
}

/**
 * Returns the membership that a placement asks for. A server that was removed from `main` keeps the address that the group has
 * for it, and stays a member until another one replaces it. If an assigned voter has no known address, the members stay as they
 * are.
 */
function wantedMembers({ places }: PlacedGroup, main: Membership, current: Membership): Membership {
  const members = places.flatMap(({ id, role }): Member[] => {
    const url = (memberOf(main, id) ?? memberOf(current, id))?.url;
    return url === undefined ? [] : [{ id, url, role, store: null }];
  });
  const lacksVoter = votersOf({ members }).length < idsOf(places, 'voter').length;
  return lacksVoter ? current : { ...current, members };
}

/** Returns the assignments that these members will have once all pending replacements, removals and promotions are complete. */
function assignmentsOf(members: readonly Member[]): readonly Assignment[] {
  return members
    .filter(({ successor, isLeaving }) => successor === undefined && isLeaving === undefined)
    .filter(({ id }) => !members.some(({ replaces }) => replaces === id))
    .map((member) => ({ id: member.id, role: requestedRole(member) }));
}
