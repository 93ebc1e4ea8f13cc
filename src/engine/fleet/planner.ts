// Decides which servers host a group. It only computes, so the master of `main` uses it to move groups, and a server that is told
// to stop uses it to find out whether it must wait for that. docs/decisions/0070-groups-move-rarely.md has the reasons.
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
 * `stopping`: told to stop, and probably restarts. `stopped`: told to stop, and has not returned in half a minute. `lost`: away for ten
 * minutes, or removed from the cluster.
 */
export type Presence = 'up' | 'away' | 'stopping' | 'stopped' | 'lost';

/** The servers, as one node sees them. */
export interface Servers {
  readonly main: Membership;
  presenceOf(id: NodeId): Presence;
  isLive(id: NodeId): boolean;
  /** Whether the server has been away for half a minute. */
  isGone(id: NodeId): boolean;
  /** Returns a machine that the server's app lacks in this version, or null. */
  lackOf(id: NodeId, machines: readonly MachineVersion[]): MachineVersion | null;
}

/** Servers that share no group yet only get one together if they host less than this share of the groups of those that do. */
const RELIEF = 0.8;

export class Planner {
  readonly #servers: Servers;
  readonly #groups: readonly PlacedGroup[];
  /** In how many groups each server votes. */
  readonly #loads = new Map<NodeId, number>();
  /** The sets of servers that vote in a group together. */
  readonly #copysets = new Map<string, readonly NodeId[]>();

  constructor(groups: readonly AddedGroup[], servers: Servers) {
    this.#servers = servers;
    this.#groups = groups.filter(isPlaced);
    for (const { places } of this.#groups) this.#count(places, 1);
  }

  /** Takes a change into account that the list does not have yet. */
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

  /** Returns `kept` with the least busy of `candidates`, up to `count` servers. Prefers servers that already share a group. */
  fill(kept: readonly NodeId[], count: number, candidates: readonly NodeId[]): readonly NodeId[] {
    const others = candidates.filter((id) => !kept.includes(id));
    const idle = others.sort((a, b) => this.#loadOf([a]) - this.#loadOf([b]));
    const fresh = idle.slice(0, Math.max(0, count - kept.length));
    const [known] = [...this.#copysets.values()]
      .filter((set) => set.length === kept.length + fresh.length && kept.every((id) => set.includes(id)))
      .map((set) => set.filter((id) => !kept.includes(id)))
      .filter((added) => added.every((id) => idle.includes(id)))
      .sort((a, b) => this.#loadOf(a) - this.#loadOf(b));
    const isKnown = known !== undefined && this.#loadOf(fresh) >= RELIEF * this.#loadOf(known);
    return [...kept, ...(isKnown ? known : fresh)];
  }

  /** Whether enough of its servers are connected for the group to change its members. */
  #canMove({ places, movesFrom }: PlacedGroup): boolean {
    const voters = idsOf(places, 'voter');
    return 2 * [...new Set([...voters, ...movesFrom])].filter(this.#servers.isLive).length > voters.length;
  }

  /** Whether a new server can expect a copy of the group. It may not be connected to all servers yet. */
  canCopy({ places }: PlacedGroup): boolean {
    const voters = idsOf(places, 'voter');
    return 2 * voters.filter(this.#servers.isGone).length < voters.length;
  }

  /** Whether the group loses its majority when the servers that were told to stop have done so. */
  isAtRisk({ places }: PlacedGroup): boolean {
    const presences = idsOf(places, 'voter').map(this.#servers.presenceOf);
    // Fewer than three voters never survive a restart, and their owner has accepted that.
    if (presences.length < 3 && idsOf(places, 'standby').length === 0) return false;
    const up = presences.filter((presence) => presence === 'up');
    return presences.includes('stopping') && 2 * up.length <= presences.length;
  }

  /** Returns a placement that replaces the servers that won't come back, or null if nothing can or has to change. */
  repaired(group: PlacedGroup): readonly Assignment[] | null {
    const { main, presenceOf, isLive } = this.#servers;
    const { places, voters: count, machines } = group;
    const voters = idsOf(places, 'voter');
    if (voters.length === count && places.every(({ id }) => presenceOf(id) === 'up')) return null;
    if (!this.#canMove(group)) return null;
    const candidates = this.candidates(machines);
    const standbys = idsOf(places, 'standby').filter((id) => candidates.includes(id));
    const isAtRisk = this.isAtRisk(group);
    const staying = (...leaving: readonly Presence[]) =>
      voters.filter((id) => (isAtRisk ? presenceOf(id) === 'up' : !leaving.includes(presenceOf(id))));
    // A standby has the data already, so it also replaces a server that might still return.
    const copied = this.fill(staying('stopped', 'lost'), count, standbys);
    const next = new Set(this.fill([...new Set([...copied, ...staying('lost')])].slice(0, count), count, candidates));
    // A member stays assigned if no other server is free.
    const members = voters.filter((id) => memberOf(main, id) !== undefined);
    for (const id of [...members.filter(isLive), ...members]) if (next.size < count) next.add(id);
    if (next.size === 0) return null;
    // An observer was asked for, so it stays for as long as it's a member.
    const stays = ({ id, role }: Assignment) =>
      role === 'standby' ? presenceOf(id) !== 'lost' : memberOf(main, id) !== undefined;
    const rest = places.filter((each) => each.role !== 'voter' && !next.has(each.id) && stays(each));
    const isSame = next.size + rest.length === places.length && voters.length === next.size;
    return isSame && voters.every((id) => next.has(id)) ? null : [...asVoters([...next]), ...rest];
  }

  /** Returns a move from busy servers to idle ones, or null if the load is about even. Servers that were named keep their groups. */
  fairer(): { readonly group: PlacedGroup; readonly places: readonly Assignment[] } | null {
    const loadOf = ({ places, voters }: PlacedGroup) => this.#loadOf(idsOf(places, 'voter')) / voters;
    const movable = this.#groups.filter(({ isNamed }) => !isNamed);
    for (const group of movable.sort((a, b) => loadOf(b) - loadOf(a))) {
      const voters = idsOf(group.places, 'voter');
      const next = this.fill([], voters.length, this.candidates(group.machines));
      const from = voters.filter((id) => !next.includes(id));
      const to = next.filter((id) => !voters.includes(id));
      if (to.length === from.length && this.#loadOf(to) + to.length < RELIEF * this.#loadOf(from))
        return { group, places: withVoters(group.places, next) };
    }
    return null;
  }

  /**
   * Returns the groups that a new server should copy, because their servers might be about to stop: at most twice as many as the
   * busiest server has, and those of the oldest servers first.
   */
  copiesFor(id: NodeId): readonly PlacedGroup[] {
    const { main, lackOf } = this.#servers;
    const ageOf = ({ places }: PlacedGroup) => main.members.findIndex((old) => idsOf(places, 'voter').includes(old.id));
    const own = this.#groups.filter(({ places }) => idsOf(places).includes(id));
    const wanted = this.#groups.filter((group) => {
      const hasRoom = idsOf(group.places, 'standby').length < group.voters;
      return hasRoom && !idsOf(group.places).includes(id) && this.canCopy(group) && lackOf(id, group.machines) === null;
    });
    const most = 2 * Math.max(0, ...this.#loads.values());
    return wanted.sort((a, b) => ageOf(a) - ageOf(b)).slice(0, Math.max(0, most - own.length));
  }
}

/** An operator has decided that observers and learners never vote. */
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
