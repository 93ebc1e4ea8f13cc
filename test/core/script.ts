// Runs several replicas step by step. Disks are instant, and a message waits until the test delivers it or loses it.
import type { Effects, Entry } from '../../src/core/effects.js';
import type { Millis, NodeId } from '../../src/core/ids.js';
import type { Envelope, Message } from '../../src/core/message.js';
import type { ReplicaHost, ReplicaStart } from '../../src/core/replica.js';
import { ReplicaHarness } from './replica-harness.js';
import { votersNamed } from './samples.js';

const STEP_MS = 10;

interface Sent extends Envelope {
  readonly from: NodeId;
}

interface Node {
  readonly harness: ReplicaHarness;
  readonly log: Entry[];
  /** The id of the value in the newest record of each instance. */
  readonly disk: string[];
}

export class Script {
  readonly #nodes = new Map<NodeId, Node>();
  readonly #start: Partial<ReplicaStart>;
  readonly #host: Partial<ReplicaHost>;
  #waiting: Sent[] = [];
  #now: Millis = 0;

  /** Each letter is the name of a node, as in all methods. By default, all nodes are voters. */
  constructor(nodes: string, start: Partial<ReplicaStart> = {}, host: Partial<ReplicaHost> = {}) {
    this.#start = { membership: votersNamed(...nodes), ...start };
    this.#host = host;
    for (const id of nodes) this.startEmpty(id);
  }

  /** Starts a node with an empty store, in place of the one that had its name. */
  startEmpty(self: NodeId, start: Partial<ReplicaStart> = {}): void {
    const harness = new ReplicaHarness({ ...this.#start, self, ...start }, this.#host);
    harness.now = this.#now;
    this.#nodes.set(self, { harness, log: [], disk: [] });
  }

  /** Returns the ids of the values that the node knows to be chosen. */
  log(id: NodeId): readonly string[] {
    return this.#node(id).log.map(({ value }) => value.id);
  }

  disk(id: NodeId): readonly string[] {
    return this.#node(id).disk;
  }

  propose(id: NodeId, value: string): void {
    this.#execute(id, this.#node(id).harness.propose(value));
  }

  /** Tells both nodes that they have a new connection. */
  connect(one: NodeId, other: NodeId): void {
    this.#execute(one, this.#node(one).harness.step({ type: 'connected', peer: other }));
    this.#execute(other, this.#node(other).harness.step({ type: 'connected', peer: one }));
  }

  /** Delivers the newest message of this type that waits for each receiver. Throws if there is none. */
  deliver(from: NodeId, type: Message['type'], receivers: string): void {
    for (const to of receivers) {
      const sent = this.#waiting.findLast((each) => each.from === from && each.to === to && each.message.type === type);
      if (sent === undefined) throw new Error(`${from} has sent no ${type} to ${to}`);
      this.#arrive(sent);
    }
  }

  /** Delivers a proposer's `prepare` to these voters, and their promises to the proposer. */
  collectPromises(proposer: NodeId, voters: string): void {
    this.deliver(proposer, 'prepare', voters);
    for (const voter of voters) this.deliver(voter, 'promised', proposer);
  }

  /** Delivers a proposer's `accept` to these voters, and their votes to the proposer. */
  collectVotes(proposer: NodeId, voters: string): void {
    this.deliver(proposer, 'accept', voters);
    for (const voter of voters) this.deliver(voter, 'accepted', proposer);
  }

  /** Lets a node that lags ask a peer, and delivers the answer. */
  learn(id: NodeId, peer: NodeId): void {
    this.connect(id, peer);
    this.deliver(id, 'ask', peer);
    this.deliver(peer, 'teach', id);
  }

  loseMessages(): void {
    this.#waiting = [];
  }

  /** Lets time pass for these nodes, and delivers all messages between them. */
  run(ms: Millis, nodes: string): void {
    const next = () => this.#waiting.find(({ from, to }) => nodes.includes(from) && nodes.includes(to));
    const end = this.#now + ms;
    for (;;) {
      for (let sent = next(); sent !== undefined; sent = next()) this.#arrive(sent);
      if (this.#now >= end) return;
      this.#now += STEP_MS;
      for (const { harness } of this.#nodes.values()) harness.now = this.#now;
      for (const id of nodes) this.#execute(id, this.#node(id).harness.step({ type: 'tick' }));
    }
  }

  #arrive(sent: Sent): void {
    this.#waiting = this.#waiting.filter((each) => each !== sent);
    this.#execute(sent.to, this.#node(sent.to).harness.deliver(sent.from, sent.message));
  }

  #execute(from: NodeId, { writes, chosen, serve, now, after }: Effects): void {
    const { harness, log, disk } = this.#node(from);
    for (const write of writes) if (write.type === 'record') disk[write.instance] = write.value.id;
    log.push(...chosen);
    for (const { to, from: first } of serve) {
      this.#waiting.push({ from, to, message: { type: 'teach', open: log.length, entries: log.slice(first) } });
    }
    for (const { to, message } of [...now, ...after]) {
      if (to === from) this.#execute(from, harness.deliver(from, message));
      else this.#waiting.push({ from, to, message });
    }
  }

  #node(id: NodeId): Node {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }
}
