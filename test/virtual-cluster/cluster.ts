// Complete nodes in one process, on disks in memory, a virtual network and virtual time. The same calls give the same run.
// Leases are long, so that an idle cluster sends nothing.
import { Readable } from 'node:stream';
import type { AnyMachine } from '../../packages/client/src/define-machine.js';
import type { NodeId } from '../../src/core/ids.js';
import { Random } from '../../src/core/random.js';
import type { Value } from '../../src/core/value.js';
import type { GroupApi } from '../../src/engine/api.js';
import type { GroupWrites, StoreWrite } from '../../src/engine/log-store.js';
import { keepBytesFor, type Space, UNLIMITED } from '../../src/engine/log-store.js';
import { UNLIMITED as UNLIMITED_MEMORY } from '../../src/engine/loop/memory-budget.js';
import type { PeerMessage } from '../../src/engine/messages.js';
import { type RestoredGroup, type RestoreOptions, restoreBackup } from '../../src/engine/offline/restore-backup.js';
import type { PaxosNode } from '../../src/engine/paxos-node/node.js';
import type {
  EventLoopMeter,
  PeerCapabilities,
  PeerHello,
  TraceEvent,
  Transport,
  TransportListener,
} from '../../src/engine/ports.js';
import { randomId } from '../../src/engine/random-id.js';
import type { MachineHooks } from '../../src/features/machines/index.js';
import {
  CLOCK,
  EVENT_LOOP_DELAY,
  FATAL,
  MACHINES,
  MEMORY,
  NODE,
  nodeContainer,
  STORE,
  TRACE,
  TRANSPORT,
} from '../../src/node/container.js';
import type { Protocols } from '../../src/state/format/protocol.js';
import type { StateMachine } from '../../src/state/state-machine.js';
import { SegmentStore, type StoreOptions } from '../../src/store/segments/segment-store.js';
import { simulatedMachines } from '../sim/machines.js';
import { CommitDisk, type DiskGroup, SimDisk } from '../sim/node/disk.js';
import { simulatedOptions } from '../simulated-ports/store.js';
import { VirtualTime } from '../simulated-ports/virtual-time.js';
import { VirtualClock } from './clock.js';

type WriteFilter = (write: StoreWrite) => boolean;

const GROUP = 'main';
/** Small, so that tests with a trimmed log are quick. */
export const KEEP_INSTANCES = 60;
const DELAY_MS = 0.5;
const RESTORED_AFTER_MS = 3_600_000;
export const LEASE_MS = 60_000;
const TIMEOUT_MS = 10_000;
const SLICE_MS = 10;
export const VALUE_BYTES_MAX = 64 * 1024;

interface GroupMessage {
  readonly group: string;
  readonly message: PeerMessage;
}

export interface SentMessage extends GroupMessage {
  readonly from: NodeId;
  readonly to: NodeId;
}

export interface ClusterOptions {
  readonly nodes?: readonly NodeId[];
  readonly groups?: readonly string[];
  readonly machines?: (node: NodeId, group: string) => readonly StateMachine[];
  /** The machines from `defineMachine` that a node has in all groups, from its next start on. */
  readonly definitions?: (node: NodeId) => readonly AnyMachine[];
  /** Default: the app's code has no time limit. */
  readonly machineHooks?: MachineHooks;
  readonly seed?: number;
  /** How long `until` and `result` wait. Default: 10 s. */
  readonly timeoutMs?: number;
  /** The wall clock at the start. Default: 1970. */
  readonly wallMs?: number;
  readonly leaseMs?: number;
  readonly versionPauseMs?: number;
  /** When a standby takes the place of a voter. */
  readonly goneMs?: number;
  /** How long a pass of the scrub takes. */
  readonly scrubMs?: number;
  readonly valueBytesMax?: number;
  /** What each node knows at its next start. */
  readonly protocols?: (node: NodeId) => Protocols;
  /** Default: a node neither measures nor reports its load, like an earlier release. */
  readonly eventLoop?: (node: NodeId) => EventLoopMeter | null;
  /** See GroupSettings. Nodes read it at each start. */
  readonly allowChangedReplay?: readonly string[];
  /** See GroupLimits. Default: false, so that tests can trim the log without a restart. */
  readonly awaitsRestore?: boolean;
  readonly isLost?: (sent: SentMessage) => boolean;
  /** Default: all. */
  readonly started?: readonly NodeId[];
  /** Nodes that must have caught up before the test begins. Default: all that are started. */
  readonly awaited?: readonly NodeId[];
  /** Restored into the store of the first node. */
  readonly backup?: Uint8Array;
  readonly erasure?: RestoreOptions['erasure'];
  /** Default: an hour. */
  readonly backupAgeMs?: number | undefined;
  /** How large the state may get on each node. */
  readonly stateBytesMax?: Readonly<Record<NodeId, number>>;
  /** The disks from the first start on. Default: unlimited. */
  readonly spaces?: Readonly<Record<NodeId, Space>>;
  /** Like `spaces`, for disks whose free space follows the size of their segments. */
  readonly diskBytes?: Readonly<Record<NodeId, number>>;
  /** See DiskTraits. Default: as in Redis. */
  readonly blockBytes?: number;
  readonly segmentBytes?: number;
  /** Speed of a node's clock. */
  readonly speed?: (random: Random) => number;
  /** How long a message and a save take. Messages between two nodes keep their order. */
  readonly delayMs?: (bytes: number, random: Random) => number;
  readonly saveMs?: (bytes: number, random: Random) => number;
  /** The bandwidth of each link. Unlike their delays, the times of messages add up. */
  readonly bytesPerMs?: number;
}

class SmallStore extends SegmentStore {
  readonly #room: () => Space;
  readonly #isSuccessor: () => boolean;

  constructor(disk: CommitDisk, options: StoreOptions, room: () => Space, isSuccessor: () => boolean) {
    super(disk, options);
    this.#room = room;
    this.#isSuccessor = isSuccessor;
  }

  override get lostStore(): string | null {
    return this.#isSuccessor() ? 'the server was emptied' : null;
  }

  override get space(): Space {
    return this.#room();
  }

  /** As a disk. */
  override get canMove(): boolean {
    return false;
  }
}

interface RunningNode {
  readonly node: PaxosNode;
  readonly transport: ClusterTransport;
  readonly process: { isAlive: boolean };
  readonly clock: VirtualClock;
}

export class VirtualCluster {
  readonly time = new VirtualTime();
  /** All messages in order, also those that were lost. */
  readonly sent: SentMessage[] = [];
  /** What the nodes have logged. */
  readonly events: (TraceEvent & { readonly node: NodeId })[] = [];
  /** Called for each message before it is delivered. */
  onSent: (sent: SentMessage) => void = () => {};
  isLost: (sent: SentMessage) => boolean;
  /** Whether nodes of different clusters lose their link, as in the mesh. By default, finding such a peer is an error. */
  allowsOtherClusters = false;
  readonly #ids: readonly NodeId[];
  readonly #options: ClusterOptions;
  readonly #random: Random;
  readonly #disks = new Map<NodeId, SimDisk>();
  readonly #spaces = new Map<NodeId, Space>();
  /** How large the state may get on a node from its next start on. */
  readonly stateBytesMax = new Map<NodeId, number>();
  readonly #running = new Map<NodeId, RunningNode>();
  readonly #failing = new Map<NodeId, { when: 'before' | 'after'; matches: WriteFilter | undefined }>();
  readonly #hanging = new Map<NodeId, Promise<void>>();
  readonly #muted = new Set<NodeId>();
  readonly #emptied = new Set<NodeId>();
  readonly #joining = new Set<NodeId>();
  readonly #errors: unknown[] = [];
  /** When the last message from one node to another arrives. */
  readonly #arrivals = new Map<string, number>();

  private constructor(options: ClusterOptions) {
    this.#options = options;
    for (const [id, bytes] of Object.entries(options.stateBytesMax ?? {})) this.stateBytesMax.set(id, bytes);
    for (const [id, space] of Object.entries(options.spaces ?? {})) this.setSpace(id, space);
    for (const [id, total] of Object.entries(options.diskBytes ?? {})) {
      const used = () => this.logBytes(id);
      this.setSpace(id, {
        total,
        get free() {
          return total - used();
        },
      });
    }
    this.#random = new Random(options.seed ?? 1);
    this.isLost = options.isLost ?? (() => false);
    this.#ids = options.nodes ?? ['a', 'b', 'c'];
    for (const id of this.#ids) this.#disks.set(id, new SimDisk(id));
  }

  /** Returns a cluster with a master, in which all nodes have caught up. */
  static async start(options: ClusterOptions = {}): Promise<VirtualCluster> {
    const cluster = new VirtualCluster(options);
    if (options.wallMs !== undefined) await cluster.run(options.wallMs);
    if (options.backup !== undefined) await cluster.restore(options.backup);
    for (const id of options.started ?? cluster.#ids) await cluster.startNode(id);
    await cluster.until('all nodes have caught up and know the master', () => cluster.#isSettled());
    return cluster;
  }

  get master(): NodeId {
    const node = this.group(this.#ids[0] ?? '').master.view().node;
    if (node === null) throw new Error('there is no master');
    return node;
  }

  get ids(): readonly NodeId[] {
    return this.#ids;
  }

  /** All but the master, in order of their names. */
  get others(): readonly NodeId[] {
    return this.#ids.filter((id) => id !== this.master);
  }

  group(id: NodeId, name = GROUP): GroupApi {
    const group = this.node(id).group(name);
    if (group === undefined) throw new Error(`${id} has no group ${name}`);
    return group;
  }

  disk(id: NodeId, group = GROUP): DiskGroup {
    return this.#disk(id).view(group);
  }

  /** Returns the disk with the files of all groups of this node. */
  medium(id: NodeId): SimDisk {
    return this.#disk(id);
  }

  /** Returns the size of this node's segments. */
  logBytes(id: NodeId): number {
    let bytes = 0;
    this.#disk(id).files.forEach(({ size }, path) => {
      if (path.endsWith('.segment')) bytes += size;
    });
    return bytes;
  }

  /** Returns whether any file of this node has this text. */
  hasOnDisk(id: NodeId, text: string): boolean {
    return [...this.#disk(id).files.values()].some((file) => file.read(0, file.size).includes(text));
  }

  /** Makes the wall clock of a running node wrong by this much. */
  setWallOffset(id: NodeId, ms: number): void {
    const running = this.#running.get(id);
    if (running === undefined) throw new Error(`${id} is not running`);
    running.clock.wallOffsetMs = ms;
  }

  /** Sets how much of the disk of this node is free. */
  setSpace(id: NodeId, space: Space): void {
    this.#spaces.set(id, space);
  }

  /** Opens the store of a stopped node, as an offline command does. Close it before the node starts. */
  storeOf(id: NodeId): SegmentStore {
    if (this.#running.has(id)) throw new Error(`${id} is not a stopped node`);
    return new SegmentStore(new CommitDisk(this.#disk(id)));
  }

  /** Restores a backup into the store of a node that doesn't run, by default the first. It names all nodes as voters. */
  async restore(backup: Uint8Array, id = this.#ids[0] ?? ''): Promise<readonly RestoredGroup[]> {
    const self = { id, url: `http://${id}` };
    const others = this.#ids.filter((each) => each !== id).map((each) => ({ id: each, url: `http://${each}` }));
    const store = this.storeOf(id);
    try {
      const { identity: storeId } = await store.open();
      const newGid = () => randomId(this.#clock);
      const nowMs = this.#clock.wallMs() + (this.#options.backupAgeMs ?? RESTORED_AFTER_MS);
      const { erasure } = this.#options;
      return await restoreBackup(store, Readable.from([backup]), { self, storeId, others, newGid, nowMs, erasure });
    } finally {
      await store.close();
    }
  }

  get #clock(): VirtualClock {
    return new VirtualClock(this.time, this.#random);
  }

  /** Flips a bit in each checkpoint of this node. */
  damageCheckpoints(id: NodeId): void {
    const disk = this.#disk(id);
    for (const path of disk.blockFiles(GROUP)) disk.flip(path, 10);
  }

  /** Flips a bit in a record of this node. */
  damageRecord(id: NodeId, instance: number, group = GROUP): Promise<void> {
    return this.#disk(id).damage(
      (entry) => entry.kind === 'record' && entry.group === group && entry.instance === instance,
    );
  }

  /** Flips a bit in a variable of this node. */
  damageVariable(id: NodeId, name: string): Promise<void> {
    return this.#disk(id).damage((entry) => entry.kind === 'variable' && entry.name === name);
  }

  /** Copies the disk of this node. The function that it returns puts the copy back. */
  copyDisk(id: NodeId): () => void {
    const disk = this.#disk(id);
    const copy = disk.copy();
    return () => disk.restore(copy);
  }

  /** Deletes the newest segment of the log of this node. */
  loseEnd(id: NodeId): void {
    this.#disk(id).loseEnd();
  }

  /** Flips a bit in the newest promise of this node. */
  damagePromise(id: NodeId): Promise<void> {
    return this.#disk(id).damage((entry) => entry.kind === 'promise');
  }

  /** Starts a node with an empty disk that is not configured as a member. `joins`: it asks the others to add it. */
  async join(id: NodeId, joins = false, founders: readonly NodeId[] = []): Promise<void> {
    if (this.#disks.has(id)) this.#disk(id).wipe(`new-store-of-${id}`);
    else this.#disks.set(id, new SimDisk(id));
    if (joins) this.#joining.add(id);
    await this.startNode(id, founders);
  }

  /** Deletes the store of a stopped node, and the disk remembers that it had one. */
  empty(id: NodeId): void {
    this.#disk(id).wipe(`new-store-of-${id}`);
    this.#emptied.add(id);
  }

  /** Kills a node and starts it with an empty store, unless it should stay stopped. */
  async wipe(id: NodeId, then: 'started' | 'stopped' = 'started'): Promise<void> {
    this.kill(id);
    this.#disk(id).wipe(`new-store-of-${id}`);
    if (then === 'started') await this.startNode(id);
  }

  node(id: NodeId): PaxosNode {
    const node = this.#running.get(id)?.node;
    if (node === undefined) throw new Error(`${id} does not run`);
    return node;
  }

  /** `founders` are the members in the node's configuration. */
  async startNode(id: NodeId, founders = this.#ids.includes(id) ? this.#ids : []): Promise<void> {
    const disk = this.#disk(id);
    const { leaseMs = LEASE_MS, valueBytesMax = VALUE_BYTES_MAX, speed, saveMs } = this.#options;
    const clock = new VirtualClock(this.time, this.#random, speed?.(this.#random));
    const process = { isAlive: true };
    const commits = new CommitDisk(disk, async (write, batch) => {
      await this.#hanging.get(id);
      await this.#maybeFail(id, 'before', batch);
      if (saveMs !== undefined) {
        const ms = saveMs(bytesIn(batch.flatMap(({ writes }) => writes)), this.#random);
        await new Promise<void>((resolve) => this.time.after(ms, resolve));
      }
      if (!process.isAlive) await new Promise(() => {});
      await write();
      await this.#maybeFail(id, 'after', batch);
    });
    const room = () => this.#spaces.get(id) ?? UNLIMITED;
    Object.assign(commits.traits, { blockBytes: this.#options.blockBytes ?? commits.traits.blockBytes });
    const isSuccessor = () => this.#emptied.has(id) && !this.disk(id).holds(0);
    const store = new SmallStore(
      commits,
      simulatedOptions(clock, disk.identity, this.#options.segmentBytes),
      room,
      isSuccessor,
    );
    // Time only has to pass during an opening if it finds a bad sector.
    const opening = await (disk.hasDecayed ? this.result(store.open()) : store.open());
    const transport = new ClusterTransport(
      this,
      { id, store: opening.identity },
      { valueBytesMax, keepBytes: keepBytesFor(store) },
    );
    const members = founders.map((each) => ({ id: each, url: `http://${each}` }));
    const machines = simulatedMachines(
      (group) => this.#options.machines?.(id, group) ?? [],
      this.#options.definitions?.(id) ?? [],
      this.#options.machineHooks,
    );
    const node = nodeContainer({
      node: id,
      urlAdvertised: `http://${id}`,
      groups: this.#options.groups ?? [GROUP],
      members,
      leaseMs,
      versionPauseMs: this.#options.versionPauseMs,
      timeoutMs: 1000,
      joins: this.#joining.has(id),
      seeds: this.#joining.has(id) ? ['http://balancer'] : [],
      ...(this.#options.goneMs === undefined ? {} : { goneMs: this.#options.goneMs }),
      valueBytesMax,
      scrubMs: this.#options.scrubMs,
      protocols: this.#options.protocols?.(id),
      allowChangedReplay: this.#options.allowChangedReplay,
      limits: { keepInstancesMin: KEEP_INSTANCES, awaitsRestore: this.#options.awaitsRestore ?? false },
    })
      .with(STORE, { store, opening })
      .with(TRANSPORT, transport)
      .with(CLOCK, clock)
      .with(MEMORY, {
        ...UNLIMITED_MEMORY,
        stateBytesMax: this.stateBytesMax.get(id) ?? UNLIMITED_MEMORY.stateBytesMax,
      })
      .with(EVENT_LOOP_DELAY, this.#options.eventLoop?.(id) ?? null)
      .with(MACHINES, machines)
      .with(TRACE, (event) => void this.events.push({ ...event, node: id }))
      .with(FATAL, (error) => this.#errors.push(error))
      .get(NODE);
    this.#running.set(id, { node, transport, process, clock });
    await this.result(node.start());
    for (const [other, running] of this.#running) if (other !== id) this.#link(transport, running.transport);
  }

  /** Like `kill -9`: nothing more is saved or sent. */
  kill(id: NodeId): void {
    const running = this.#running.get(id);
    if (running === undefined) return;
    this.#running.delete(id);
    running.process.isAlive = false;
    running.node.close();
    for (const { transport } of this.#running.values()) transport.down(running.transport.self);
  }

  /** Advances the clock of this node as if its process had been paused. */
  freeze(id: NodeId, ms: number): void {
    this.#running.get(id)?.clock.freeze(ms);
  }

  /**
   * The next flush of this node fails, before or after the data has reached the disk. With `matches`, it's the next flush that has
   * such a write.
   */
  failNextCommit(id: NodeId, when: 'before' | 'after', matches?: WriteFilter): void {
    this.#failing.set(id, { when, matches });
  }

  /** Lets all operations of this node's store fail until the returned function is called. */
  failStore(id: NodeId): () => void {
    const disk = this.#disk(id);
    disk.unusable = 'the store is down';
    return () => {
      disk.unusable = null;
    };
  }

  /** Like `failStore`, but commits a value, and waits until the node has noticed. */
  async stopStore(id: NodeId): Promise<() => void> {
    const resume = this.failStore(id);
    const other = this.#ids.find((each) => each !== id) ?? id;
    const written = this.group(other).proposals.submit({ machine: 'log', encoding: 'utf8', bytes: Buffer.of(65) });
    await this.until('the node has noticed', () => !this.group(id).status().store.available);
    await this.result(written);
    return resume;
  }

  /** Writes of this node do not finish until the returned function is called. */
  hangDisk(id: NodeId): () => void {
    let release = (): void => undefined;
    this.#hanging.set(id, new Promise((resolve) => (release = resolve)));
    return () => {
      this.#hanging.delete(id);
      release();
    };
  }

  /** The connections of this node stay up, and all messages are lost. */
  mute(id: NodeId): void {
    this.#muted.add(id);
  }

  /** Closes the connections of this node and opens new ones. */
  reconnect(id: NodeId): void {
    this.#muted.delete(id);
    const reconnected = this.#running.get(id)?.transport;
    if (reconnected === undefined) return;
    for (const { transport } of this.#running.values()) {
      if (transport === reconnected) continue;
      transport.down(reconnected.self);
      reconnected.down(transport.self);
      this.#link(transport, reconnected);
    }
  }

  /** Delivers a last message, and replaces its link before the receiver's next turn, as can happen after a pause. */
  reconnectAfter(message: PeerMessage, from: NodeId, to: NodeId): void {
    const [sender, receiver] = [from, to].map((id) => this.#running.get(id)?.transport);
    if (sender === undefined || receiver === undefined) throw new Error(`${from} or ${to} does not run`);
    receiver.deliver(sender.self, [{ group: GROUP, message }], receiver.linkTo(from) ?? {});
    receiver.down(sender.self);
    sender.down(receiver.self);
    const link = {};
    receiver.up(sender, link);
    sender.up(receiver, link);
  }

  async run(ms: number): Promise<void> {
    await this.time.run(this.time.now + ms, () => true);
    this.#check();
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    const end = this.time.now + (this.#options.timeoutMs ?? TIMEOUT_MS);
    while (!holds() && this.time.now < end) {
      await this.time.run(this.time.now + SLICE_MS, () => !holds());
      // Reading a stream takes more generations of promises than an event gives them.
      await new Promise((resolve) => setImmediate(resolve));
    }
    this.#check();
    if (!holds()) throw new Error(`timed out: ${what}`);
  }

  /** Runs until all calls are settled. */
  async answers<T>(calls: readonly Promise<T>[]): Promise<PromiseSettledResult<T>[]> {
    let answers: PromiseSettledResult<T>[] | null = null;
    void Promise.allSettled(calls).then((all) => {
      answers = all;
    });
    await this.until('all calls are answered', () => answers !== null);
    return answers ?? [];
  }

  /** Runs until all calls have succeeded. */
  async results<T>(calls: readonly Promise<T>[]): Promise<T[]> {
    return (await this.answers(calls)).map((answer) => {
      if (answer.status === 'rejected') throw answer.reason;
      return answer.value;
    });
  }

  async result<T>(call: Promise<T>): Promise<T> {
    const [result] = await this.results([call]);
    return result as T;
  }

  transmit(from: PeerHello, to: NodeId, messages: readonly GroupMessage[], link: object): void {
    const transmitted = messages.filter((message) => {
      const sent = { from: from.id, to, ...message };
      this.sent.push(sent);
      this.onSent(sent);
      return !this.isLost(sent);
    });
    if (this.#muted.has(from.id) || this.#muted.has(to)) return;
    const { bytesPerMs = Number.POSITIVE_INFINITY, delayMs } = this.#options;
    const bytes = bytesIn(transmitted.map(({ message }) => message));
    const takes = delayMs?.(bytes, this.#random) ?? DELAY_MS;
    const pair = `${from.id} ${to}`;
    const at = Math.max(this.time.now + takes, this.#arrivals.get(pair) ?? 0) + bytes / bytesPerMs;
    this.#arrivals.set(pair, at);
    this.time.at(at, () => {
      if (this.#areSeparate(from.id, to)) this.disconnect(from.id, to);
      else this.#running.get(to)?.transport.deliver(from, transmitted, link);
    });
  }

  #areSeparate(...ids: readonly NodeId[]): boolean {
    return this.allowsOtherClusters && new Set(ids.flatMap((id) => this.#running.get(id)?.node.gid ?? [])).size > 1;
  }

  disconnect(from: NodeId, peer: NodeId): void {
    if (!this.allowsOtherClusters) throw new Error(`${peer} is taken for a member of another cluster`);
    const [one, other] = [from, peer].map((id) => this.#running.get(id)?.transport);
    if (one === undefined || other === undefined) return;
    one.down(other.self);
    other.down(one.self);
  }

  #link(one: ClusterTransport, other: ClusterTransport): void {
    const link = {};
    this.time.after(DELAY_MS, () => {
      if (this.#running.get(one.self.id)?.transport !== one || this.#running.get(other.self.id)?.transport !== other)
        return;
      if (this.#areSeparate(one.self.id, other.self.id)) return;
      one.up(other, link);
      other.up(one, link);
    });
  }

  #disk(id: NodeId): SimDisk {
    const disk = this.#disks.get(id);
    if (disk === undefined) throw new Error(`there is no ${id}`);
    return disk;
  }

  async #maybeFail(id: NodeId, when: 'before' | 'after', batch: readonly GroupWrites[]): Promise<void> {
    const failing = this.#failing.get(id);
    if (failing?.when !== when) return;
    if (failing.matches !== undefined && !batch.flatMap(({ writes }) => writes).some(failing.matches)) return;
    this.#failing.delete(id);
    throw new Error('simulated write error');
  }

  #isSettled(): boolean {
    const groups = (this.#options.awaited ?? this.#options.started ?? this.#ids).map((id) => this.group(id));
    const last = Math.max(...groups.map(({ log }) => log.lastChosen));
    return groups.every((group) => group.master.view().node !== null && group.log.applied === last);
  }

  #check(): void {
    if (this.#errors.length > 0) throw this.#errors[0];
  }
}

/** The size of the values inside. */
function bytesIn(things: readonly object[]): number {
  let bytes = 0;
  for (const thing of things) {
    if ('value' in thing) bytes += (thing.value as Value).bytes.length;
    if ('vote' in thing && thing.vote !== null) bytes += bytesIn([thing.vote as object]);
    if ('batch' in thing) bytes += (thing.batch as Uint8Array).length;
    if ('entries' in thing) bytes += bytesIn(thing.entries as readonly object[]);
  }
  return bytes;
}

class ClusterTransport implements Transport {
  readonly self: PeerHello;
  readonly capabilities: PeerCapabilities;
  readonly #cluster: VirtualCluster;
  readonly #links = new Map<NodeId, object>();
  readonly #outbox = new Map<NodeId, GroupMessage[]>();
  #listener: TransportListener | null = null;

  constructor(cluster: VirtualCluster, self: PeerHello, capabilities: PeerCapabilities) {
    this.#cluster = cluster;
    this.capabilities = capabilities;
    this.self = self;
  }

  listen(listener: TransportListener): void {
    this.#listener = listener;
  }

  /** All running nodes are always connected. */
  setPeers(): void {}

  send(to: NodeId, group: string, message: PeerMessage): void {
    const box = this.#outbox.get(to) ?? [];
    box.push({ group, message });
    this.#outbox.set(to, box);
  }

  flush(): void {
    for (const [to, messages] of this.#outbox) {
      const link = this.#links.get(to);
      if (link !== undefined) this.#cluster.transmit(this.self, to, messages, link);
    }
    this.#outbox.clear();
  }

  disconnect(peer: NodeId): void {
    this.#cluster.disconnect(this.self.id, peer);
  }

  isConnected(peer: NodeId): boolean {
    return this.#links.has(peer);
  }

  refusalOf(): null {
    return null;
  }

  async close(): Promise<void> {
    this.#links.clear();
  }

  linkTo(peer: NodeId): object | undefined {
    return this.#links.get(peer);
  }

  up({ self, capabilities }: ClusterTransport, link: object): void {
    this.#links.set(self.id, link);
    this.#listener?.connected(self, capabilities);
  }

  down(peer: PeerHello): void {
    if (this.#links.delete(peer.id)) this.#listener?.disconnected(peer);
  }

  deliver(from: PeerHello, messages: readonly GroupMessage[], link: object): void {
    if (this.#links.get(from.id) !== link) return;
    for (const { group, message } of messages) this.#listener?.received(from, group, message);
  }
}
