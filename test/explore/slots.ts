// Visits every state that the members of a group can reach by the rule in src/core/next-change.ts, nearest first: nodes join, are
// told to stop, crash, and lose their disks, and each learns what the others have decided now, later or never. An instance is
// decided in one step here, because explorer.ts shows that the votes for it agree.
import type { InstanceId, NodeId } from '../../src/core/ids.js';
import {
  isLearned,
  type Membership,
  mayVote,
  memberOf,
  quorumOf,
  VOTERS_MIN,
  votersOf,
} from '../../src/core/membership.js';
import { changedMembership, type MembershipChange } from '../../src/core/membership-change.js';
import { keepsQuorum, mayStop, nextChange, type See } from '../../src/core/next-change.js';
import type { Exploration } from './explorer.js';

export interface SlotsSetting {
  readonly members: Membership;
  /** Nodes that may join, beyond the members. */
  readonly newcomers: readonly NodeId[];
  /** How often a node may crash, lose its disk, or be told to stop or removed. */
  readonly crashes: number;
  readonly losses: number;
  readonly departures: number;
  /** States in which a node with a disk lacks more instances are left out. */
  readonly instances: number;
}

interface Node {
  readonly id: NodeId;
  /** `stuck`: connected, but its disk fails, so it neither votes nor learns. */
  readonly is: 'up' | 'stuck' | 'down' | 'gone';
  /** How many disks it has lost. */
  readonly losses: number;
  /** The instances below are decided, as far as this node knows. */
  readonly open: InstanceId;
  /** It has voted for the value of the instance `open`. */
  readonly hasVoted: boolean;
  /** It forgets at a restart that the last instance is decided, because its disk only has its vote. */
  readonly forgets: boolean;
  /** It was told to stop, or an operator has taken its vote and will stop it. */
  readonly leaves: 'no' | 'told' | 'removed';
}

interface State {
  /** The members that decide each instance. The last one is not decided. */
  readonly deciding: readonly Membership[];
  readonly nodes: readonly Node[];
  readonly crashes: number;
  readonly departures: number;
}

type Step = readonly [what: string, after: State];

/** What a node with an empty disk knows. */
const EMPTY = -1;

/** A write was acknowledged and is lost, or a majority lives and cannot decide anything. */
class Hole extends Error {}

export function exploreSlots(setting: SlotsSetting): Exploration {
  const ids = [...setting.members.members.map(({ id }) => id), ...setting.newcomers];
  const isMember = (id: NodeId) => memberOf(setting.members, id) !== undefined;
  const node = { is: 'up', losses: 0, hasVoted: false, forgets: false, leaves: 'no' } as const;
  const first: State = {
    // The first instance has created the cluster.
    deciding: [setting.members, setting.members],
    nodes: ids.map((id) => ({ id, ...node, open: isMember(id) ? 1 : EMPTY })),
    crashes: 0,
    departures: 0,
  };
  const seen = new Map<string, readonly [what: string, before: string] | null>([[keyOf(first), null]]);
  const historyOf = (key: string): readonly string[] => {
    const parent = seen.get(key);
    return parent == null ? [] : [...historyOf(parent[1]), parent[0]];
  };
  for (let states = [first]; states.length > 0; ) {
    const next: State[] = [];
    for (const state of states) {
      const key = keyOf(state);
      try {
        for (const [what, after] of stepsFrom(state, setting)) {
          const to = keyOf(after);
          if (seen.has(to)) continue;
          seen.set(to, [what, key]);
          if (canDecide(after)) next.push(after);
          else if (couldStay(after)) throw new Hole(`${what}; a majority lives and cannot decide anything`);
        }
      } catch (error) {
        if (!(error instanceof Hole)) throw error;
        return { states: seen.size, history: [...historyOf(key), error.message] };
      }
    }
    states = next;
  }
  return { states: seen.size, history: null };
}

function* stepsFrom(state: State, setting: SlotsSetting): Generator<Step> {
  const { deciding, nodes } = state;
  const open = deciding.length - 1;
  const current = deciding[open] as Membership;
  for (const node of nodes) {
    if (node.is === 'gone') continue;
    const { id } = node;
    if (node.is !== 'up') {
      yield [`${id} starts again`, changed(state, edited(node, { is: 'up' }))];
      continue;
    }
    yield* departures(state, setting, node);
    if (node.forgets) yield [`${id} restarts`, changed(state, restarted(node))];
    const teacher = nodes.reduce((best, other) => (other.is === 'up' && other.open > best.open ? other : best), node);
    if (teacher !== node) {
      const forgets = node.hasVoted && teacher.open === node.open + 1;
      yield [
        `${id} learns what ${teacher.id} knows`,
        changed(state, edited(node, { open: teacher.open, forgets, hasVoted: false })),
      ];
    } else if (node.open < open) yield* finished(state, node);
    else if (open - baseOf(state) < setting.instances) {
      if (open === 1 || current.version === open - 1) yield* decided(state, node, 'a write', current);
      for (const isNoticed of nodes.some(({ is }) => is === 'stuck') ? [true, false] : [true]) {
        const change = nextChange(current, sightOf(state, isNoticed));
        if (change !== null) yield* changing(state, node, change);
      }
      yield* demotions(state, setting, node);
      for (const newcomer of setting.newcomers) {
        const url = `http://${newcomer}`;
        const joining = { op: 'add', id: newcomer, url, role: 'standby', replaces: null } as const;
        const basis = { gid: current.gid ?? '', expects: current.version };
        const { leaves } = nodes.find((each) => each.id === newcomer) as Node;
        if (leaves === 'no' && memberOf(current, newcomer) === undefined)
          yield* changing(state, node, { ...joining, ...basis });
      }
    }
  }
}

/** What happens to a node that runs. A majority of the voters must stay. */
function* departures(state: State, setting: SlotsSetting, node: Node): Generator<Step> {
  const { id } = node;
  if (state.crashes < setting.crashes) {
    for (const is of ['down', 'stuck'] as const) {
      const after = edited(changed(state, edited(restarted(node), { is })), { crashes: state.crashes + 1 });
      if (hasMajority(after)) yield [is === 'down' ? `${id} crashes` : `the disk of ${id} fails`, after];
    }
  }
  if (state.nodes.reduce((sum, { losses }) => sum + losses, 0) < setting.losses) {
    const emptied = edited(node, { losses: node.losses + 1, open: EMPTY, hasVoted: false, forgets: false });
    const after = changed(state, emptied);
    if (hasMajority(after)) yield [`${id} restarts with an empty disk`, after];
  }
  if (node.leaves === 'no' && state.departures < setting.departures) {
    yield [
      `${id} is told to stop`,
      edited(changed(state, edited(node, { leaves: 'told' })), { departures: state.departures + 1 }),
    ];
  }
  if (node.leaves !== 'no' && (node.leaves === 'told' ? hasLeft : isDemoted)(state, node)) {
    yield [`${id} is gone for good`, changed(state, edited(node, { is: 'gone' }))];
  }
}

/** Whether a node that was told to stop does so. It asks the others for what it has missed first. */
function hasLeft({ deciding, nodes }: State, { id, open }: Node): boolean {
  const storeIn = (other: NodeId) => {
    const node = nodes.find(({ id, is, leaves }) => id === other && is !== 'down' && is !== 'gone' && leaves === 'no');
    return node === undefined ? null : storeOf(node);
  };
  return open === deciding.length - 1 && mayStop(deciding[open] as Membership, id, open - 1, storeIn);
}

/** Whether an operator was told that the node has no vote. */
function isDemoted({ deciding, nodes }: State, { id }: Node): boolean {
  return nodes.some((node) => {
    const membership = deciding[node.open];
    if (node.is !== 'up' || membership === undefined) return false;
    return memberOf(membership, id)?.role === 'observer' && isLearned(membership, node.open - 1);
  });
}

/** An operator makes an observer of a voter, and will stop it. */
function* demotions(state: State, setting: SlotsSetting, by: Node): Generator<Step> {
  const current = state.deciding.at(-1) as Membership;
  const basis = { gid: current.gid ?? '', expects: current.version };
  for (const { id } of state.departures < setting.departures ? votersOf(current) : []) {
    const change = { op: 'update', ...basis, id, url: null, role: 'observer' } as const;
    if (!keepsQuorum(current, change, sightOf(state))) continue;
    for (const [what, after] of changing(state, by, change)) {
      const nodes = after.nodes.map((node): Node => (node.id === id ? edited(node, { leaves: 'removed' }) : node));
      yield [what, edited(after, { nodes, departures: state.departures + 1 })];
    }
  }
}

function* changing(state: State, by: Node, change: MembershipChange): Generator<Step> {
  const before = state.deciding.at(-1) as Membership;
  const after = changedMembership(before, change, state.deciding.length - 1);
  if (!('code' in after)) yield* decided(state, by, describe(change), after);
}

/** Decides the open instance with the votes of each majority that is there. */
function* decided(state: State, by: Node, what: string, next: Membership): Generator<Step> {
  for (const voters of majorities(state, by)) {
    const nodes = state.nodes.map((node): Node => {
      if (node === by) return edited(node, { open: by.open + 1, forgets: true, hasVoted: false });
      return voters.includes(node) ? edited(node, { hasVoted: true, forgets: false }) : node;
    });
    yield [
      `${by.id} decides ${what}, with ${namesOf(voters)}`,
      edited(state, { deciding: [...state.deciding, next], nodes }),
    ];
  }
}

/** No node knows what was decided, so the voters must find it among their votes. */
function* finished(state: State, by: Node): Generator<Step> {
  for (const voters of majorities(state, by)) {
    const what = `${by.id} finishes instance ${by.open}, with ${namesOf(voters)}`;
    if (!voters.some(({ hasVoted }) => hasVoted)) throw new Hole(`${what}; what was decided there is lost`);
    const nodes = state.nodes.map((node): Node => {
      if (node === by) return edited(node, { open: by.open + 1, forgets: true, hasVoted: false });
      return voters.includes(node) ? edited(node, { hasVoted: true, forgets: false }) : node;
    });
    yield [what, edited(state, { nodes })];
  }
}

/** Returns the smallest majorities with `by` among the voters that are at the same instance. */
function majorities({ deciding, nodes }: State, by: Node): readonly (readonly Node[])[] {
  const membership = deciding[by.open];
  if (membership === undefined || !isVoter(membership, by)) return [];
  const others = nodes.filter((node) => node !== by && node.open === by.open && isVoter(membership, node));
  return subsets(others, quorumOf(membership) - 1).map((subset) => [by, ...subset]);
}

function subsets(nodes: readonly Node[], size: number): readonly (readonly Node[])[] {
  if (size === 0) return [[]];
  return nodes.flatMap((node, index) => subsets(nodes.slice(index + 1), size - 1).map((rest) => [node, ...rest]));
}

/** Whether the failures so far are tolerable: a majority lives, of the voters that count by now. */
function hasMajority(state: State): boolean {
  const { deciding } = state;
  const current = deciding.at(-1) as Membership;
  const former = isLearned(current, deciding.length - 2) ? current : (deciding[current.version] ?? current);
  return [current, former].every((membership) => livingVoters(state, membership) >= quorumOf(membership));
}

/** Whether the nodes that live can decide the next instance, after they have told each other what they know. */
function canDecide(state: State): boolean {
  const known = Math.max(0, ...state.nodes.map(({ is, open }) => (is === 'up' ? open : 0)));
  return state.deciding.slice(known).every((membership) => livingVoters(state, membership) >= quorumOf(membership));
}

/** Whether enough members live that were not told to stop. Otherwise, the cluster stops with those that were. */
function couldStay({ deciding, nodes }: State): boolean {
  const { members, voters = VOTERS_MIN } = deciding.at(-1) as Membership;
  const staying = nodes.filter(({ id, is, leaves }) => {
    return is === 'up' && leaves === 'no' && members.some((member) => member.id === id && member.role !== 'observer');
  });
  return staying.length > voters / 2;
}

function livingVoters({ nodes }: State, membership: Membership): number {
  return nodes.filter((node) => isVoter(membership, node)).length;
}

function isVoter(membership: Membership, node: Node): boolean {
  return node.is === 'up' && mayVote(membership, node.id, storeOf(node));
}

/**
 * Half a minute may have passed, or not: then nothing is changed yet, which is another step. `isNoticed`: the master counts a
 * node whose disk fails as one that is away.
 */
function sightOf({ deciding, nodes }: State, isNoticed = true): See {
  return (id) => {
    const node = nodes.find((each) => each.id === id) as Node;
    const store = node.is === 'up' || (node.is === 'stuck' && !isNoticed) ? storeOf(node) : null;
    const listed = memberOf(deciding.at(-1) as Membership, id)?.store ?? store;
    return {
      store,
      // The master's lease adds an instance every few seconds, which a node without a disk does not learn.
      hasCaughtUp:
        node.is === 'up' && node.open >= deciding.length - 2 && node.open > (deciding.at(-1) as Membership).version,
      isStopping: node.leaves === 'told',
      isDrained: node.leaves === 'told',
      isGone: store === null || store !== listed,
      isForgotten: store === null,
    };
  };
}

function storeOf({ id, losses }: Node): string {
  return losses === 0 ? id : `${id}${losses}`;
}

/** A disk that only has the vote for the last instance does not know that it is decided. */
function restarted(node: Node): Node {
  return node.forgets ? edited(node, { open: node.open - 1, hasVoted: true, forgets: false }) : node;
}

/** Returns a copy with these changes. In Node.js 20, `{ ...value, member }` is slow: see scripts/bundle.mjs. */
function edited<Value extends object>(value: Value, changes: Partial<Value>): Value {
  return Object.assign({}, value, changes);
}

function changed(state: State, node: Node): State {
  return edited(state, { nodes: state.nodes.map((each) => (each.id === node.id ? node : each)) });
}

/** Two states are the same if they only differ in what all nodes know. */
function keyOf(state: State): string {
  const { deciding, nodes, crashes, departures } = state;
  const base = baseOf(state);
  const names = nodes.map(({ is, losses, open, hasVoted, forgets, leaves }) => {
    if (is === 'gone') return '-';
    const at = open === EMPTY ? 'e' : open - base;
    return `${is[0]}${losses}${at}${hasVoted ? 'v' : ''}${forgets ? 'f' : ''}${leaves[0]}`;
  });
  const known = deciding
    .slice(base)
    .map((membership) => `${Math.max(membership.version - base, -1)}${textOf(membership)}`);
  return `${names.join()} ${crashes} ${departures} ${known.join('|')}`;
}

/** Returns the first instance whose members still matter. */
function baseOf({ deciding, nodes }: State): InstanceId {
  const opens = nodes.filter(({ is, open }) => is !== 'gone' && open !== EMPTY).map(({ open }) => open);
  return Math.max(0, Math.min(deciding.length - 2, ...opens));
}

const TEXTS = new WeakMap<Membership, string>();

function textOf(membership: Membership): string {
  let text = TEXTS.get(membership);
  if (text === undefined) {
    const members = membership.members.map(
      ({ id, role, store, successor }) => `${id}${role[0]}${store ?? ''}${successor ?? ''}`,
    );
    text = members.join('');
    TEXTS.set(membership, text);
  }
  return text;
}

function namesOf(nodes: readonly Node[]): string {
  return nodes.map(({ id }) => id).join(', ');
}

function describe(change: MembershipChange): string {
  if (change.op === 'promote' && change.replaces !== undefined) return `that ${change.id} replaces ${change.replaces}`;
  if (change.op === 'update') return `that ${change.id} is a ${change.role}`;
  return 'id' in change ? `to ${change.op} ${change.id}` : change.op;
}
