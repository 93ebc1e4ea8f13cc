// Visits every state that a small cluster can reach, nearest first, so the first violation comes with a shortest history.
// A message may arrive late, repeatedly or never. When a disk has failed, its node keeps running until it restarts with what was
// saved: a crash and a failed write look the same to the other nodes.
import { crc32 } from 'node:zlib';
import type { NodeId } from '../../src/core/ids.js';
import { InvariantBroken } from '../../src/core/invariant.js';
import type { Membership } from '../../src/core/membership.js';
import { changedMembership, type MembershipChange } from '../../src/core/membership-change.js';
import type { Cluster } from './node.js';
import { type Event, FAIL, type Outcome, PROPOSE, RESTART, Steps, Violation, WAIT } from './steps.js';

export interface Setting {
  readonly members: Membership;
  /** Who may propose which value, once, at any time. */
  readonly values: Readonly<Record<string, NodeId>>;
  /** What a value does to the members when it is chosen. */
  readonly changes?: Readonly<Record<string, MembershipChange>>;
  /** How often a disk may fail. */
  readonly failures: number;
  /** States with more closed instances or a higher round are left out. */
  readonly instances: number;
  readonly rounds: number;
}

export interface Exploration {
  readonly states: number;
  /** The steps to the first violation and what it is, or null. */
  readonly history: readonly string[] | null;
}

/**
 * One character for each node; one for the values proposed, the values preempted, and the failures; one for the value of each
 * instance; and one for each message that can still change something.
 */
type State = string;

export function explore(setting: Setting): Exploration {
  return new Explorer(setting).run();
}

class Explorer {
  readonly #setting: Setting;
  readonly #ids: readonly NodeId[];
  readonly #values: readonly string[];
  readonly #steps: Steps;
  /** Each state with the one that it was reached from. */
  readonly #parents = new Map<State, State | null>();
  // Where the parts of a state begin.
  readonly #proposed: number;
  readonly #preempted: number;
  readonly #failures: number;
  readonly #log: number;
  readonly #messages: number;

  constructor(setting: Setting) {
    this.#setting = setting;
    this.#ids = setting.members.members.map(({ id }) => id);
    this.#values = Object.keys(setting.values);
    this.#steps = new Steps(this.#ids, this.#values, clusterOf(setting));
    this.#proposed = this.#ids.length;
    this.#preempted = this.#proposed + 1;
    this.#failures = this.#proposed + 2;
    this.#log = this.#proposed + 3;
    this.#messages = this.#log + setting.instances + 1;
  }

  run(): Exploration {
    const first = Array(this.#messages).fill(0);
    for (const nodeIndex of this.#ids.keys()) first[nodeIndex] = this.#steps.first(nodeIndex).index;
    const start = String.fromCharCode(...first);
    this.#parents.set(start, null);
    for (let states = [start]; states.length > 0; ) {
      const next: State[] = [];
      for (const state of states) {
        const history = this.#follow(state, next);
        if (history !== null) return { states: this.#parents.size, history };
      }
      states = next;
    }
    this.#steps.verify();
    return { states: this.#parents.size, history: null };
  }

  /** Adds the states to `next` that follow and are new. Returns the history of a violation, or null. */
  #follow(state: State, next: State[]): readonly string[] | null {
    for (const [nodeIndex, event] of this.#events(state)) {
      try {
        const after = this.#after(state, nodeIndex, event);
        if (after === null || this.#parents.has(after)) continue;
        this.#parents.set(after, state);
        next.push(after);
      } catch (error) {
        if (!(error instanceof Violation || error instanceof InvariantBroken)) throw error;
        return [...this.#historyOf(state), this.#steps.describe(nodeIndex, event), error.message];
      }
    }
    return null;
  }

  /** Returns everything that can happen next, each with the index of the node that it happens to. */
  #events(state: State): readonly (readonly [nodeIndex: number, event: Event])[] {
    const { values, failures } = this.#setting;
    const events: [number, Event][] = [];
    for (let at = this.#messages; at < state.length; at++) {
      const message = state.charCodeAt(at);
      const { nodeIndex } = this.#steps.message(message);
      if (this.#steps.isMoreThanHint(message, this.#nodeAt(state, nodeIndex))) events.push([nodeIndex, message]);
    }
    for (const [nodeIndex, id] of this.#ids.entries()) {
      const { node } = this.#nodeAt(state, nodeIndex);
      for (const [index, name] of this.#values.entries()) {
        const isProposed = (state.charCodeAt(this.#proposed) & (1 << index)) !== 0;
        if (values[name] === id && !isProposed && node.replica.canPropose) events.push([nodeIndex, PROPOSE - index]);
      }
      events.push([nodeIndex, WAIT]);
      if (node.hasFailedDisk) events.push([nodeIndex, RESTART]);
      else if (state.charCodeAt(this.#failures) < failures) events.push([nodeIndex, FAIL]);
    }
    return events;
  }

  /** Returns the state after the event, or null if it is beyond the limits. Throws when a rule is broken. */
  #after(state: State, nodeIndex: number, event: Event): State | null {
    const outcome = this.#steps.outcome(nodeIndex, this.#nodeAt(state, nodeIndex), event);
    const codes: number[] = [];
    for (let at = 0; at < this.#messages; at++) codes.push(state.charCodeAt(at));
    codes[nodeIndex] = outcome.to.index;
    if (event <= PROPOSE) codes[this.#proposed] = (codes[this.#proposed] as number) | (1 << (PROPOSE - event));
    if (event === FAIL) codes[this.#failures] = (codes[this.#failures] as number) + 1;
    codes[this.#preempted] = (codes[this.#preempted] as number) | outcome.preempted;
    this.#checkChosen(codes, outcome);
    const { promised, open } = outcome.to.node.replica;
    if (promised.round > this.#setting.rounds || open > this.#setting.instances) return null;
    this.#addMessages(codes, state, nodeIndex, event, outcome);
    return String.fromCharCode(...codes);
  }

  /** Agreement: an instance has one value, and a value that was reported as preempted is never chosen. */
  #checkChosen(codes: number[], { chosen }: Outcome): void {
    for (const { instance, value } of chosen) {
      const known = codes[this.#log + instance] as number;
      if (known > 0 && known !== value + 1) {
        throw new Violation(
          `instance ${instance} is closed with ${this.#values[known - 1]} and with ${this.#values[value]}`,
        );
      }
      codes[this.#log + instance] = value + 1;
    }
    const preempted = codes[this.#preempted] as number;
    for (let at = this.#log; preempted > 0 && at < this.#messages; at++) {
      const value = (codes[at] as number) - 1;
      if (value >= 0 && (preempted & (1 << value)) !== 0) {
        throw new Violation(`${this.#values[value]} was reported as preempted and is chosen`);
      }
    }
  }

  /** Adds the messages that are still on their way, in ascending order. */
  #addMessages(codes: number[], state: State, nodeIndex: number, event: Event, { to, sent }: Outcome): void {
    const messages: number[] = [];
    for (let at = this.#messages; at < state.length; at++) {
      const message = state.charCodeAt(at);
      const { nodeIndex: receiver, from } = this.#steps.message(message);
      // What a node sends to itself is lost when it restarts.
      if (event === RESTART && receiver === nodeIndex && from === to.node.id) continue;
      if (receiver !== nodeIndex || this.#steps.matters(message, to)) messages.push(message);
    }
    for (const message of sent) {
      const { nodeIndex: receiver } = this.#steps.message(message);
      const node = receiver === nodeIndex ? to : this.#nodeAt(state, receiver);
      if (!messages.includes(message) && this.#steps.matters(message, node)) messages.push(message);
    }
    codes.push(...messages.sort((a, b) => a - b));
  }

  #nodeAt(state: State, nodeIndex: number): Outcome['to'] {
    return this.#steps.node(nodeIndex, state.charCodeAt(nodeIndex));
  }

  #historyOf(state: State): readonly string[] {
    const before = this.#parents.get(state) ?? null;
    if (before === null) return [];
    const [nodeIndex, event] = this.#events(before).find((each) => this.#after(before, ...each) === state) ?? [0, WAIT];
    return [...this.#historyOf(before), this.#steps.describe(nodeIndex, event)];
  }
}

function clusterOf({ members, changes = {} }: Setting): Cluster {
  return {
    founders: members,
    host: {
      checksum: (previous, instance, { id }) => crc32(id, crc32(String(instance), previous)),
      membershipAfter(before, instance, { id }) {
        const change = changes[id];
        const after = change === undefined ? before : changedMembership(before, change, instance);
        return 'code' in after ? before : after;
      },
    },
  };
}
