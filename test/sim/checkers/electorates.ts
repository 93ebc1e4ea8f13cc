// Computes from the chosen values which members decide which instance, and compares that with what the nodes use. A change that
// is chosen at an instance is valid from the next instance on. It must move one vote at most, so that the majorities before and
// after it overlap.
import type { InstanceId, NodeId, StoreId } from '../../../src/core/ids.js';
import { type Member, type Membership, memberOf, votersOf } from '../../../src/core/membership.js';
import type { Value } from '../../../src/core/value.js';
import { demand } from '../violation.js';

/** The membership after `value` is chosen at `instance`; `before` itself when nothing changes. */
export type MembershipRule = (before: Membership, instance: InstanceId, value: Value) => Membership;

export interface Electorate {
  readonly membership: Membership;
  /** One bit for each node. */
  readonly voters: number;
  readonly quorum: number;
}

export class Electorates {
  readonly #indices: ReadonlyMap<NodeId, number>;
  readonly #rule: MembershipRule;
  readonly #anyChange: boolean;
  /** Ascending by version. */
  readonly #all: Electorate[];
  #last: Electorate;

  /** `anyChange`: a change may move several votes. */
  constructor(indices: ReadonlyMap<NodeId, number>, founding: Membership, rule: MembershipRule, anyChange: boolean) {
    this.#anyChange = anyChange;
    this.#indices = indices;
    this.#rule = rule;
    this.#last = this.#electorate(founding);
    this.#all = [this.#last];
  }

  /** The group is created with these members. Before that, nothing may happen in it. */
  begin(founding: Membership): void {
    demand(this.#all.length === 1, 'one-membership', () => `${founding.gid} begins twice`);
    this.#last = this.#electorate(founding);
    this.#all[0] = this.#last;
  }

  get last(): Electorate {
    return this.#last;
  }

  /** Ascending by version. */
  get all(): readonly Electorate[] {
    return this.#all;
  }

  at(instance: InstanceId): Electorate {
    const last = this.#last;
    if (last.membership.version < instance) return last;
    return this.#all.findLast(({ membership }) => membership.version < instance) ?? last;
  }

  onChosen(instance: InstanceId, value: Value): void {
    const before = this.#last.membership;
    const after = this.#rule(before, instance, value);
    if (after === before) return;
    demand(after.version === instance && (before.gid === null || after.gid === before.gid), 'one-membership', () => {
      return `instance ${instance} changes membership ${before.version} of ${before.gid} to ${after.version} of ${after.gid}`;
    });
    const next = this.#electorate(after);
    demand(this.#anyChange || isOneStep(before, after), 'one-membership', () => {
      return `instance ${instance} changes ${names(before)} to ${names(after)}: their majorities need not overlap`;
    });
    this.#last = next;
    this.#all.push(next);
  }

  /** A node uses `used` as the membership of `instance`. */
  mustBeMembership(where: () => string, instance: InstanceId, used: Membership): void {
    const { membership } = this.at(instance);
    // A node that starts without members does nothing until it has learned them.
    if (instance === 0 && used.gid === null && used.members.length === 0) return;
    const same =
      used === membership ||
      (used.version === membership.version && used.gid === membership.gid && names(used) === names(membership));
    demand(same, 'one-membership', () => {
      return `${where()} uses membership ${used.version} of ${used.gid} (${names(used)}) at ${instance}; it is ${membership.version} of ${membership.gid} (${names(membership)})`;
    });
  }

  /** Fails unless the node is a voter at `instance` with the store `identity`. */
  mustBeVoter(where: () => string, instance: InstanceId, node: NodeId, identity: StoreId): void {
    const { membership, voters } = this.at(instance);
    const index = this.#indices.get(node);
    const isVoter = index !== undefined && (voters & (1 << index)) !== 0;
    // Before the bootstrap no stores are listed.
    const listed = membership.gid === null ? identity : memberOf(membership, node)?.store;
    demand(isVoter && listed === identity, 'listed-identity', () => {
      return `${where()} at ${instance} from store ${identity}; membership ${membership.version} lists ${listed}${isVoter ? '' : ', and it is no voter'}`;
    });
  }

  #electorate(membership: Membership): Electorate {
    let voters = 0;
    let count = 0;
    for (const { id } of votersOf(membership)) {
      count++;
      const index = this.#indices.get(id);
      demand(index !== undefined, 'validity', () => `there is no node ${id}`);
      voters |= 1 << index;
    }
    return { membership, voters, quorum: Math.floor(count / 2) + 1 };
  }
}

/** Whether at most one vote was given, taken away or moved to another store. Members without a store had no vote to move. */
function isOneStep(before: Membership, after: Membership): boolean {
  const old = new Map(votersOf(before).map(({ id, store }) => [id, store]));
  let moved = 0;
  for (const { id, store } of votersOf(after)) {
    const held = old.get(id);
    if (held === undefined || (held !== null && held !== store)) moved++;
    old.delete(id);
  }
  return moved + old.size <= 1;
}

const NAMES = new WeakMap<Membership, string>();

/** Cached, because memberships never change and are compared at every instance. */
function names(membership: Membership): string {
  let text = NAMES.get(membership);
  if (text === undefined) {
    const name = ({ id, url, role, store, candidate, replaces, successor, isLeaving }: Member) => {
      const handover = `${replaces ? ` for ${replaces}` : ''}${successor ? ` until ${successor}` : ''}`;
      return `${id} ${url} ${role} ${store}${candidate ? ' candidate' : ''}${isLeaving ? ' leaving' : ''}${handover}`;
    };
    text = `${membership.voters ?? ''} ${membership.members.map(name).join(', ')}`;
    NAMES.set(membership, text);
  }
  return text;
}
