// Computes which servers should host each placed group. It has no side effects, so the master of `main` uses it to move groups,
// and a stopping server uses it to predict whether the master will move one, and whether it must therefore wait.
//
// Three ideas shape the plans:
//
// - Groups move rarely. A move copies the whole group, and a server that's down usually comes back, so it keeps its groups for
//   ten minutes. The cost is that those groups lack a voter for that long after a crash.
// - Groups prefer copysets: sets of servers that already vote in a group together. With many groups on random servers, losing any
//   two disks would cost some group its majority. With few copysets, most pairs of servers share no group.
// - New servers copy groups in advance, as standbys, and aren't ready before that. In a deploy, the platform might kill the old
//   servers two minutes after the new ones are ready, which is too late to start copying. The cost is extra copies for an hour.
//
// A server's load is the number of placed groups in which it votes. Size, traffic and zones are ignored.
import type { NodeId } from '../../core/ids.js';
import { type Member, type Membership, memberOf } from '../../core/membership.js';
import { requestedRole } from '../../core/membership-change.js';
import {
  type AddedGroup,
  type Assignment,
  idsOf,
  isPlaced,
  type MachineVersion,
  type PlacedGroup,
} from '../../state/system/groups.js';

/**
 * - `up`: connected.
 * - `stopping`: still connected, but told to stop. It will probably restart.
 * - `away`: disconnected, and expected back.
 * - `stopped`: told to stop, and disconnected for half a minute.
 * - `lost`: disconnected for ten minutes, or removed from the cluster.
 */
export type Presence = 'up' | 'away' | 'stopping' | 'stopped' | 'lost';

/** The servers, as one node sees them. */
export interface Servers {
  readonly main: Membership;
  presenceOf(id: NodeId): Presence;
  isLive(id: NodeId): boolean;
  /** Whether the server has been away for half a minute. */
  isGone(id: NodeId): boolean;
  /** Returns one of `machines` that every host must run, and that the server lacks or only has in an older version, or null. */
  lackOf(id: NodeId, machines: readonly MachineVersion[]): MachineVersion | null;
  /**
   * Returns a machine in rows that none of these voters can run, although another server that is up can, or null. One voter with its
   * code is enough, and a machine that the app has dropped needs none, so no deploy has to wait for this.
   */
  lackOfAll(voters: readonly NodeId[], machines: readonly MachineVersion[]): MachineVersion | null;
}

/**
 * A new copyset, or a move for balance, is only worthwhile if the load of its servers is below this share of the alternative's.
 */
const LOAD_RATIO = 0.8;

export class Planner {
  readonly #servers: Servers;
  readonly #groups: readonly PlacedGroup[];
  /** The number of groups in which each server votes. */
  readonly #loads = new Map<NodeId, number>();
  /** The sets of servers that vote in a group together. */
  readonly #copysets = new Map<string, readonly NodeId[]>();

  constructor(groups: readonly AddedGroup[], servers: Servers) {
    this.#servers = servers;
    this.#groups = groups.filter(isPlaced);
    for (const { places } of this.#groups) this.#count(places, 1);
  }

  /** Updates the loads and copysets for a planned change that isn't in the list of groups yet. */
  moved(before: readonly Assignment[], after: readonly Assignment[]): void {
    this.#count(before, -1);
    this.#count(after, 1);
  }

  #count(assigned: readonly Assignment[], groups: number): void {
    const voters = idsOf(assigned, 'voter');
    for (const id of voters) this.#loads.set(id, this.#loadOf([id]) + groups);
    if (groups > 0) this.#copysets.set(voters.toSorted().join(), voters);
  }

  #loadOf(ids: readonly NodeId[]): number {
    return ids.reduce((sum, id) => sum + (this.#loads.get(id) ?? 0), 0);
  }

  /** Returns the servers that can get a vote in a group that uses these machines. */
  candidates(machines: readonly MachineVersion[], presences: readonly Presence[] = ['up']): readonly NodeId[] {
    const { main, presenceOf, lackOf } = this.#servers;
    const fits = (member: Member) => presences.includes(presenceOf(member.id)) && lackOf(member.id, machines) === null;
    return main.members.filter((member) => canVote(member) && fits(member)).map(({ id }) => id);
  }

  /**
   * Extends `kept` to at most `count` servers with the least loaded `candidates`. Completes an existing copyset instead, unless
   * its servers are much busier.
   */
  fill(kept: readonly NodeId[], count: number, candidates: readonly NodeId[]): readonly NodeId[] {
    const others = candidates.filter((id) => !kept.includes(id));
    const byLoad = others.sort((a, b) => this.#loadOf([a]) - this.#loadOf([b]));
    const leastLoaded = byLoad.slice(0, Math.max(0, count - kept.length));
    const [fromCopyset] = [...this.#copysets.values()]
      .filter((set) => set.length === kept.length + leastLoaded.length && kept.every((id) => set.includes(id)))
      .map((set) => set.filter((id) => !kept.includes(id)))
      .filter((added) => added.every((id) => byLoad.includes(id)))
      .sort((a, b) => this.#loadOf(a) - this.#loadOf(b));
    const usesCopyset =
      fromCopyset !== undefined && this.#loadOf(leastLoaded) >= LOAD_RATIO * this.#loadOf(fromCopyset);
    return [...kept, ...(usesCopyset ? fromCopyset : leastLoaded)];
  }

  /**
   * Returns the voters, with one of them replaced if that gives the group the code of all its machines in rows. Those in `kept` aren't
   * replaced.
   */
  withCode(
    voters: readonly NodeId[],
    machines: readonly MachineVersion[],
    kept: readonly NodeId[] = [],
  ): readonly NodeId[] {
    const { lackOfAll } = this.#servers;
    if (lackOfAll(voters, machines) === null) return voters;
    for (const replaced of voters.filter((id) => !kept.includes(id)).reverse()) {
      const others = voters.filter((id) => id !== replaced);
      const able = this.candidates(machines).filter((id) => lackOfAll([...others, id], machines) === null);
      if (able.length > 0) return this.fill(others, voters.length, able);
    }
    return voters;
  }

  /** Whether enough of its servers are connected for the group to change its members. */
  #canMove({ places, movesFrom }: PlacedGroup): boolean {
    const voters = idsOf(places, 'voter');
    return 2 * [...new Set([...voters, ...movesFrom])].filter(this.#servers.isLive).length > voters.length;
  }

  /**
   * Whether a majority of the group's voters is probably running, so that a new server can expect to get a copy. This uses
   * `isGone` instead of `isLive`, because a new server may not have connected to all others yet.
   */
  canCopy({ places }: PlacedGroup): boolean {
    const voters = idsOf(places, 'voter');
    return 2 * voters.filter(this.#servers.isGone).length < voters.length;
  }

  /** Whether the group will have no majority once its stopping voters have exited. */
  isAtRisk({ places }: PlacedGroup): boolean {
    const presences = idsOf(places, 'voter').map(this.#servers.presenceOf);
    // A group with fewer than three voters is unavailable during every restart, which its owner has accepted. So it's only worth
    // moving if a standby can take over.
    if (presences.length < 3 && idsOf(places, 'standby').length === 0) return false;
    const up = presences.filter((presence) => presence === 'up');
    return presences.includes('stopping') && 2 * up.length <= presences.length;
  }

  /** Returns a placement that replaces the servers that won't come back, or null if nothing can or has to change. */
  planRepair(group: PlacedGroup): readonly Assignment[] | null {
    const { main, presenceOf, isLive } = this.#servers;
    const { places, voters: count, machines } = group;
    const voters = idsOf(places, 'voter');
    if (voters.length === count && places.every(({ id }) => presenceOf(id) === 'up')) return null;
    if (!this.#canMove(group)) return null;
    const candidates = this.candidates(machines);
    const standbys = idsOf(places, 'standby').filter((id) => candidates.includes(id));
    const isAtRisk = this.isAtRisk(group);
    // A group at risk can't wait for anyone to return, so it tries to replace every voter that isn't up.
    const staying = (...leaving: readonly Presence[]) =>
      voters.filter((id) => (isAtRisk ? presenceOf(id) === 'up' : !leaving.includes(presenceOf(id))));
    // Standbys come first. They already have the data, so they also replace `stopped` voters, which might still return.
    const withStandbys = this.fill(staying('stopped', 'lost'), count, standbys);
    // Any other server would need a full copy, so it only gets the slots that are left after the voters that aren't `lost`.
    const filled = this.fill([...new Set([...withStandbys, ...staying('lost')])].slice(0, count), count, candidates);
    const next = new Set(this.withCode(filled, machines, voters));
    // If there are too few candidates, former voters keep their slots if they're still in the cluster, connected ones first.
    const members = voters.filter((id) => memberOf(main, id) !== undefined);
    for (const id of [...members.filter(isLive), ...members]) if (next.size < count) next.add(id);
    if (next.size === 0) return null;
    // A `lost` standby is dropped. An observer was assigned by an operator, so it stays until it leaves the cluster.
    const stays = ({ id, role }: Assignment) =>
      role === 'standby' ? presenceOf(id) !== 'lost' : memberOf(main, id) !== undefined;
    const rest = places.filter((each) => each.role !== 'voter' && !next.has(each.id) && stays(each));
    const isSame = next.size + rest.length === places.length && voters.length === next.size;
    return isSame && voters.every((id) => next.has(id)) ? null : [...asVoters([...next]), ...rest];
  }

  /**
   * Returns one move to a server with code that a group lacks, or else from busy servers to idle ones, or null if the load is about
   * even. Never moves a group whose servers an operator has named.
   */
  planRebalance(): { readonly group: PlacedGroup; readonly places: readonly Assignment[] } | null {
    const loadOf = ({ places, voters }: PlacedGroup) => this.#loadOf(idsOf(places, 'voter')) / voters;
    const movable = this.#groups.filter(({ isNamed }) => !isNamed);
    for (const group of movable) {
      const voters = idsOf(group.places, 'voter');
      const next = this.withCode(voters, group.machines);
      if (next !== voters) return { group, places: withVoters(group.places, next) };
    }
    for (const group of movable.sort((a, b) => loadOf(b) - loadOf(a))) {
      const voters = idsOf(group.places, 'voter');
      const next = this.withCode(this.fill([], voters.length, this.candidates(group.machines)), group.machines);
      const from = voters.filter((id) => !next.includes(id));
      const to = next.filter((id) => !voters.includes(id));
      if (to.length === from.length && this.#loadOf(to) + to.length < LOAD_RATIO * this.#loadOf(from))
        return { group, places: withVoters(group.places, next) };
    }
    return null;
  }

  /**
   * Returns the groups that a new server should copy in case it's about to replace older servers. The groups of the oldest
   * servers come first, and the new server ends up with at most twice as many as the busiest one has.
   */
  copiesFor(id: NodeId): readonly PlacedGroup[] {
    const { main, lackOf } = this.#servers;
    const ageOf = ({ places }: PlacedGroup) => main.members.findIndex((old) => idsOf(places, 'voter').includes(old.id));
    const own = this.#groups.filter(({ places }) => idsOf(places).includes(id));
    const wanted = this.#groups.filter((group) => {
      const hasRoom = idsOf(group.places, 'standby').length < group.voters;
      return hasRoom && !idsOf(group.places).includes(id) && this.canCopy(group) && lackOf(id, group.machines) === null;
    });
    const groupsMax = 2 * Math.max(0, ...this.#loads.values());
    return wanted.sort((a, b) => ageOf(a) - ageOf(b)).slice(0, Math.max(0, groupsMax - own.length));
  }
}

/**
 * Whether the planner can give this member of `main` a vote in a group. An operator who has made it an observer or a learner
 * doesn't want it to vote.
 */
export function canVote(member: Member): boolean {
  return member.role === 'standby' || requestedRole(member) === 'voter';
}

function asVoters(ids: readonly NodeId[]): readonly Assignment[] {
  return ids.map((id) => ({ id, role: 'voter' }));
}

/** Returns the assignments with their voters replaced by `voters`. */
export function withVoters(assigned: readonly Assignment[], voters: readonly NodeId[]): readonly Assignment[] {
  return [...asVoters(voters), ...assigned.filter(({ id, role }) => role !== 'voter' && !voters.includes(id))];
}
