// Messages between the apps on all nodes: at most once, in order from each sender, and never stored. Each arrives when this node
// has applied what the sender had, so that listeners see the change that it is about.
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import { PaxmeshError } from '../errors.js';
import type { LogQueries } from '../group/reads/log-queries.js';
import type { ChannelMessage, Publish, PublishLost } from '../messages.js';
import type { Clock, Transport } from '../ports.js';

const NO_GROUP = '';
const CHANNEL_BYTES_MAX = 256;
const MESSAGE_BYTES_MAX = 1024 * 1024;
/** How long a message waits for the log, and the most that can wait for each peer. */
const LATE_MS_MAX: Millis = 5000;
const LATE_BYTES_MAX = 8 * 1024 * 1024;
/** What a message takes besides its bytes. */
const ENTRY_BYTES = 200;
const RETRY_MS: Millis = 1000;

/** A message as it is sent. */
export type Outgoing = Pick<Publish, 'channel' | 'encoding' | 'bytes'>;

export interface Published extends Outgoing {
  readonly from: NodeId;
}

/** Gets null if messages may be missing at this point. */
export type ChannelListener = (message: Published | null) => void;

/** Returns the node whose guest another one is (guests.ts), or undefined. */
type HostOf = (node: NodeId) => NodeId | undefined;

interface Group {
  readonly log: Pick<LogQueries, 'applied' | 'waitUntil'>;
  readonly machines: { barrier(): Promise<unknown> };
}

interface Uses {
  readonly self: NodeId;
  readonly transport: Transport;
  readonly clock: Clock;
  /** Returns the connected nodes. */
  readonly peers: () => Iterable<NodeId>;
  readonly groups: ReadonlyMap<GroupId, Group>;
  readonly hostOf: HostOf;
}

/** Messages of a peer that had applied more than this node. */
interface Late {
  readonly waiting: Publish[];
  bytes: number;
}

const LOST: PublishLost = { type: 'publish-lost' };

export class Channels {
  readonly #self: NodeId;
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #peers: () => Iterable<NodeId>;
  readonly #groups: ReadonlyMap<GroupId, Group>;
  readonly #hostOf: HostOf;
  readonly #listeners = new Set<ChannelListener>();
  /** Peers that have stopped publishing, as they announced. */
  readonly #ended = new Set<NodeId>();
  readonly #late = new Map<NodeId, Late>();
  #hasPublished = false;
  /** How often messages were lost. */
  #losses = 0;
  #isSending = false;

  constructor({ self, transport, clock, peers, groups, hostOf }: Uses) {
    this.#self = self;
    this.#transport = transport;
    this.#clock = clock;
    this.#peers = peers;
    this.#groups = groups;
    this.#hostOf = hostOf;
  }

  /** Null means that messages of this node are missing. There is no confirmation that a message has arrived. */
  publish(message: Outgoing | null): void {
    this.#hasPublished = true;
    if (message === null) this.#lose(this.#self);
    else {
      const after = Array.from(this.#groups, ([group, { log }]) => ({ group, instance: log.applied }));
      this.#deliver({ type: 'publish', from: this.#host ?? this.#self, after, ...message }, this.#self);
    }
  }

  /** Calls `listener` with the messages of all nodes, this one included. Returns a function that ends that. */
  listen(listener: ChannelListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  received(from: NodeId, message: ChannelMessage): void {
    if (message.type === 'publish-end') this.#ended.add(from);
    else {
      this.#ended.delete(from);
      if (message.type === 'publish-lost') this.#lose(from);
      else if (!this.#late.has(from) && this.#isDue(message)) this.#deliver(message, from);
      else this.#wait(message, from);
    }
  }

  #wait(message: Publish, from: NodeId): void {
    const late = this.#late.get(from) ?? { waiting: [], bytes: 0 };
    late.waiting.push(message);
    late.bytes += ENTRY_BYTES + message.bytes.length;
    if (late.bytes > LATE_BYTES_MAX) this.#lose(from);
    if (this.#late.has(from)) return;
    this.#late.set(from, late);
    void this.#deliverLate(from, late);
  }

  async #deliverLate(from: NodeId, late: Late): Promise<void> {
    for (let [next] = late.waiting; next !== undefined; [next] = late.waiting) {
      for (const each of next.after) {
        if (this.#hasApplied(each)) continue;
        await this.#groups.get(each.group)?.log.waitUntil(() => this.#hasApplied(each), LATE_MS_MAX);
        if (!this.#hasApplied(each)) break;
      }
      // Too much may have come in the meantime.
      if (next !== late.waiting[0]) continue;
      if (this.#isDue(next)) {
        late.waiting.shift();
        late.bytes -= ENTRY_BYTES + next.bytes.length;
        this.#deliver(next, from);
      } else this.#lose(from);
    }
    this.#late.delete(from);
  }

  #isDue({ after }: Publish): boolean {
    return after.every((each) => this.#hasApplied(each));
  }

  #hasApplied({ group, instance }: Publish['after'][number]): boolean {
    return (this.#groups.get(group)?.log.applied ?? instance) >= instance;
  }

  /** The peer has not received what was published before. */
  connected(peer: NodeId): void {
    this.#ended.delete(peer);
    // Those of other nodes may have missed this guest.
    const misses = this.#isGuest(peer) || (this.#hasPublished && this.#hostOf(peer) === undefined);
    if (misses) this.#transport.send(peer, NO_GROUP, LOST);
  }

  /** Its last messages may not have arrived, and neither may the changes that they were about. */
  disconnected(peer: NodeId): void {
    if (!this.#ended.has(peer) && (this.#host === undefined || this.#host === peer)) this.#lose(peer);
  }

  /**
   * Tells the listeners now, and again when this node has caught up, because what they read until then may be old. Messages of
   * the sender that still wait for the log are lost, too. Otherwise, they would arrive after this call, as if none after them
   * were missing.
   */
  #lose(sender: NodeId): void {
    const late = this.#late.get(sender);
    if (late !== undefined) {
      late.waiting.length = 0;
      late.bytes = 0;
    }
    this.#deliver(LOST, sender);
    this.#losses++;
    if (this.#listeners.size > 0) void this.#catchUp(this.#losses);
  }

  /** Returns early if there is another loss, because that starts its own call. */
  async #catchUp(loss: number): Promise<void> {
    for (const { machines, log } of this.#groups.values()) {
      const isBehind = (): Promise<boolean> =>
        machines.barrier().then(
          () => false,
          // A closed group does not change.
          ({ code }) => code !== 'draining',
        );
      while (loss === this.#losses && (await isBehind())) await log.waitUntil(() => true, RETRY_MS);
    }
    if (loss === this.#losses) for (const listener of this.#listeners) listener(null);
  }

  /** Lets the peers know that they miss nothing while this node is away. */
  end(): void {
    for (const peer of this.#peers()) this.#transport.send(peer, NO_GROUP, { type: 'publish-end' });
    this.#transport.flush();
  }

  get #host(): NodeId | undefined {
    return this.#hostOf(this.#self);
  }

  /** A guest gets the messages of all nodes from its host. */
  #isGuest(peer: NodeId): boolean {
    return this.#hostOf(peer) === this.#self;
  }

  /** Gives a message to the listeners and the peers. One of a peer only has to reach the guests of this node. */
  #deliver(message: Publish | PublishLost, sender: NodeId): void {
    for (const peer of this.#peers()) {
      const isRecipient = this.#isGuest(peer) || (sender === this.#self && this.#hostOf(peer) === undefined);
      if (isRecipient && peer !== sender) this.#transport.send(peer, NO_GROUP, message);
    }
    for (const listener of this.#listeners) listener(message.type === 'publish' ? message : null);
    if (this.#isSending) return;
    this.#isSending = true;
    this.#clock.defer(() => {
      this.#isSending = false;
      this.#transport.flush();
    });
  }
}

/** Throws invalid-request and value-too-large. */
export function checkMessage({ channel, bytes }: Outgoing): void {
  if (channel === '' || Buffer.byteLength(channel) > CHANNEL_BYTES_MAX) {
    throw new PaxmeshError('invalid-request', `the name of a channel must have 1 to ${CHANNEL_BYTES_MAX} bytes`);
  }
  if (bytes.length <= MESSAGE_BYTES_MAX) return;
  const detail = `the message for ${channel} has ${bytes.length} bytes, and the limit is ${MESSAGE_BYTES_MAX}; store it, and publish its key`;
  throw new PaxmeshError('value-too-large', detail);
}
