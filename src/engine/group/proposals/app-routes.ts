// Finds the waiting proposals that can't go where the others go, because they have a command for a machine from `defineMachine`:
// they wait while that machine is rewritten or one of its indexes is built, and during a deploy they go to a voter that has their code.
import type { NodeId } from '../../../core/ids.js';
import { typeOf } from '../../../state/metadata/machine-failures.js';
import type { AppRewrites } from '../app-rewrites.js';
import type { IndexUpdates } from '../index-updates.js';
import type { AppCode } from '../peers/app-code.js';
import type { Call, Proposal } from './proposal.js';

/** What this component uses. */
interface Uses {
  readonly code: AppCode;
  readonly indexes: IndexUpdates;
  readonly rewrites: AppRewrites;
  readonly self: NodeId;
}

/** The node that proposes each of these proposals, or null if it must wait. */
export type Routes = ReadonlyMap<Proposal, NodeId | null>;

/** What a proposal needs, without repetitions. */
interface Need {
  readonly machine: string;
  readonly type: string | null;
  readonly version: number | undefined;
}

export const NO_ROUTES: Routes = new Map();

export class AppRoutes {
  readonly #group: Uses;
  /** Each dispatch would otherwise parse all waiting commands again. A proposal can grow or be split, which changes `count`. */
  readonly #needs = new WeakMap<Proposal, { readonly count: number; readonly needs: readonly Need[] }>();

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Returns the exceptions among the proposals, which would otherwise be proposed by `usual`. */
  of(waiting: Iterable<Proposal>, usual: NodeId): Routes {
    const { code, indexes, rewrites, self } = this.#group;
    const isUniform = code.isUniform;
    if (isUniform && !rewrites.mayHold && !indexes.mayHold) return NO_ROUTES;
    const routes = new Map<Proposal, NodeId | null>();
    /** A later part of a call must not overtake an earlier one. */
    const calls = new Map<Call, NodeId | null>();
    for (const proposal of waiting) {
      if (proposal.isSettled) continue;
      const { source, isLocal } = proposal;
      const needs = this.#needsOf(proposal);
      const ordinary = isLocal ? self : usual;
      let node: NodeId | null = isLocal || isUniform ? ordinary : this.#runnerFor(needs, usual);
      if (needs.some(({ machine, version }) => rewrites.holds(machine, version) || indexes.holds(machine))) node = null;
      if (source.type === 'caller') {
        if (calls.has(source.call) && calls.get(source.call) !== node) node = null;
        calls.set(source.call, node);
      }
      if (node !== ordinary) routes.set(proposal, node);
    }
    return routes;
  }

  /** Without a voter that has everything, the usual one refuses what it lacks. */
  #runnerFor(needs: readonly Need[], usual: NodeId): NodeId {
    const { code, self } = this.#group;
    const lists = needs.map(({ machine, type }) => code.runners(machine, type)).filter(({ length }) => length > 0);
    return [usual, ...(lists[0] ?? []), self].find((id) => lists.every((runners) => runners.includes(id))) ?? usual;
  }

  #needsOf(proposal: Proposal): readonly Need[] {
    const { commands } = proposal;
    const known = this.#needs.get(proposal);
    if (known?.count === commands.length) return known.needs;
    const byKey = new Map<string, Need>();
    for (const command of commands) {
      const { machine, version, isUnchecked } = command;
      const type = isUnchecked ? typeOf(command, Infinity) : null;
      byKey.set(`${machine} ${version} ${type}`, { machine, type, version });
    }
    const needs = [...byKey.values()];
    this.#needs.set(proposal, { count: commands.length, needs });
    return needs;
  }
}
