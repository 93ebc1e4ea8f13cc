// What each event does to each node. Nodes and messages are numbered, and each step is computed once, because the same node
// meets the same event in thousands of states of the cluster.
import { NO_BALLOT } from '../../src/core/ballot.js';
import type { Effects } from '../../src/core/effects.js';
import type { InstanceId, NodeId } from '../../src/core/ids.js';
import type { Envelope, Message } from '../../src/core/message.js';
import type { Input } from '../../src/core/replica.js';
import { describeMessage, value } from '../core/samples.js';
import { type Cluster, type ExploredNode, started, stepped, withFailedDisk } from './node.js';

/** The number of a message that arrives, one of the following, or PROPOSE less the number of a value. */
export type Event = number;
export const WAIT = -1;
export const FAIL = -2;
export const RESTART = -3;
export const PROPOSE = -4;

export interface KnownNode {
  readonly node: ExploredNode;
  readonly index: number;
  readonly outcomes: Map<Event, Outcome>;
  /** The same node after other inputs. */
  twin: ExploredNode | null;
}

export interface Outcome {
  readonly to: KnownNode;
  readonly sent: readonly number[];
  readonly chosen: readonly { readonly instance: InstanceId; readonly value: number }[];
  /** A bit for each value that was reported as preempted. */
  readonly preempted: number;
}

export interface Sent extends Envelope {
  readonly from: NodeId;
  /** The index of the receiver among the nodes. */
  readonly nodeIndex: number;
}

/** A rule of the protocol is broken. */
export class Violation extends Error {}

export class Steps {
  readonly #ids: readonly NodeId[];
  readonly #values: readonly string[];
  readonly #cluster: Cluster;
  /** By node index, then by `KnownNode.index`. */
  readonly #nodes: KnownNode[][];
  readonly #bySignature = new Map<string, KnownNode>();
  readonly #messages: Sent[] = [];
  readonly #messageNumbers = new Map<string, number>();

  constructor(ids: readonly NodeId[], values: readonly string[], cluster: Cluster) {
    this.#ids = ids;
    this.#values = values;
    this.#cluster = cluster;
    this.#nodes = ids.map(() => []);
  }

  /** Returns the node with an empty disk. */
  first(nodeIndex: number): KnownNode {
    const id = this.#ids[nodeIndex] as NodeId;
    return this.#known(nodeIndex, started(id, { promised: NO_BALLOT, records: [] }, this.#cluster));
  }

  node(nodeIndex: number, index: number): KnownNode {
    return this.#nodes[nodeIndex]?.[index] as KnownNode;
  }

  message(number: number): Sent {
    return this.#messages[number] as Sent;
  }

  outcome(nodeIndex: number, known: KnownNode, event: Event): Outcome {
    let outcome = known.outcomes.get(event);
    if (outcome === undefined) {
      outcome = this.#computed(nodeIndex, known.node, event);
      known.outcomes.set(event, outcome);
    }
    return outcome;
  }

  /** Whether the message can still change its receiver, now or later. */
  matters(number: number, receiver: KnownNode): boolean {
    const { message, nodeIndex } = this.message(number);
    const { open } = receiver.node.replica;
    const instance = instanceOf(message);
    // A node that has not voted yet may do so later, and then `chosen` closes the instance.
    if (instance > open || (instance === open && message.type === 'chosen')) return true;
    return this.outcome(nodeIndex, receiver, number).to !== receiver;
  }

  /**
   * Whether the message does more now than tell its receiver that it lags. Such hints are left out: a node that believes them
   * waits, and does nothing that it could not do otherwise.
   */
  isMoreThanHint(number: number, receiver: KnownNode): boolean {
    const { message, nodeIndex } = this.message(number);
    if (instanceOf(message) <= receiver.node.replica.open && message.type !== 'chosen') return true;
    return this.outcome(nodeIndex, receiver, number).chosen.length > 0;
  }

  /** Throws unless nodes with the same signature do the same: otherwise states were taken for equal that are not. */
  verify(): void {
    for (const [nodeIndex, nodes] of this.#nodes.entries()) {
      for (const { twin, outcomes } of [...nodes]) {
        for (const [event, { to, sent }] of twin === null ? [] : [...outcomes]) {
          const other = this.#computed(nodeIndex, twin as ExploredNode, event);
          if (other.to === to && String(other.sent) === String(sent)) continue;
          throw new Error(
            `toJSON of the replica lacks something that decides what follows "${this.describe(nodeIndex, event)}"`,
          );
        }
      }
    }
  }

  describe(nodeIndex: number, event: Event): string {
    const id = this.#ids[nodeIndex];
    if (event === WAIT) return `${id} has waited long enough`;
    if (event === FAIL) return `the disk of ${id} fails`;
    if (event === RESTART) return `${id} restarts`;
    if (event <= PROPOSE) return `${id} proposes ${this.#values[PROPOSE - event]}`;
    const { from, to, message } = this.message(event);
    return `${from} -> ${to}  ${describeMessage(message)}`;
  }

  #computed(nodeIndex: number, node: ExploredNode, event: Event): Outcome {
    if (event === FAIL) return this.#silent(nodeIndex, withFailedDisk(node));
    if (event === RESTART) return this.#silent(nodeIndex, started(node.id, node.disk, this.#cluster));
    const { after, out } = stepped(node, this.#input(event), this.#cluster);
    if (out.mismatch !== null) throw new Violation(`the logs of ${node.id} and ${out.mismatch.peer} differ`);
    let preempted = 0;
    for (const { type, id } of out.ended) if (type === 'preempted') preempted |= 1 << this.#values.indexOf(id);
    return {
      to: this.#known(nodeIndex, after),
      sent: this.#sentBy(node.id, out),
      chosen: out.chosen.map((entry) => ({ instance: entry.instance, value: this.#values.indexOf(entry.value.id) })),
      preempted,
    };
  }

  #silent(nodeIndex: number, node: ExploredNode): Outcome {
    return { to: this.#known(nodeIndex, node), sent: [], chosen: [], preempted: 0 };
  }

  #input(event: Event): Input {
    if (event === WAIT) return { type: 'tick' };
    if (event <= PROPOSE) return { type: 'propose', value: value(this.#values[PROPOSE - event] as string) };
    const { from, message } = this.message(event);
    return { type: 'deliver', from, store: from, message };
  }

  #sentBy(from: NodeId, { now, after, chosen }: Effects): readonly number[] {
    const envelopes = [...now, ...after].filter(({ message }) => message.type !== 'ask');
    // A node that lags keeps asking, so what is closed here may reach any other node at any later time.
    for (const entry of chosen) {
      const message: Message = { type: 'teach', open: entry.instance + 1, entries: [entry] };
      envelopes.push(...this.#ids.filter((to) => to !== from).map((to) => ({ to, message })));
    }
    return [...new Set(envelopes.map((envelope) => this.#numberOf(from, envelope)))];
  }

  #numberOf(from: NodeId, { to, message }: Envelope): number {
    const key = JSON.stringify([from, to, message]);
    let number = this.#messageNumbers.get(key);
    if (number === undefined) {
      number = this.#messages.length;
      this.#messageNumbers.set(key, number);
      this.#messages.push({ from, to, message, nodeIndex: this.#ids.indexOf(to) });
    }
    return number;
  }

  #known(nodeIndex: number, node: ExploredNode): KnownNode {
    const nodes = this.#nodes[nodeIndex] as KnownNode[];
    const key = `${node.id} ${node.signature}`;
    let known = this.#bySignature.get(key);
    if (known === undefined) {
      known = { node, index: nodes.length, outcomes: new Map(), twin: null };
      this.#bySignature.set(key, known);
      nodes.push(known);
    } else known.twin = node;
    return known;
  }
}

function instanceOf(message: Message): InstanceId {
  if (message.type === 'teach') return message.open - 1;
  return message.type === 'ask' ? message.open : message.instance;
}
