// A node is one server's share of the cluster: the groups that it hosts, and what they have in common. Each group is a separate
// Paxos log, but all of them use one event loop, one store and one link per peer, so their writes share a sync and their messages
// share a frame.
//
//     HTTP routes, embedding app
//                 |  NodeApi
//             PaxosNode ---- Fleet (../fleet) decides which groups run here
//                 |
//       +---------+---------+
//      main     group ... group          LocalGroups
//       +---------+---------+
//             EventLoop                  Calls (../services)
//            /         \                   |
//       LogStore     Transport ------------+
//
// The group `main` runs on every node. Its members are the cluster's members, and its state lists the other groups.
//
// This file only creates the parts and passes events to them:
//
// - local-groups.ts creates, loads and ends the groups. remote-group.ts is a proxy for a group that runs on other nodes.
// - links.ts tells the transport which peers to connect to, and member-addresses.ts chooses their addresses.
// - joining.ts gets this node into a cluster, and leaving.ts hands over its votes and values before it stops.
// - dead-peers.ts lets a new server take over the id of a dead member.
// - store-recovery.ts suspends all groups when the store fails, and reopens it.
//
// A process calls `load` to read `main` from the store, and `join` to connect to the peers. The fleet opens the other groups once
// `main` has caught up. To stop, the process calls `leave` while it still serves requests, then `drain`, then `close`.
//
// The invariants, and what goes wrong without them:
//
// 1. For a member of `main`, the address in another group's membership is ignored. Groups share links, so an outdated address in
//    one group could otherwise redirect the traffic of all.
// 2. A store failure suspends every group, and none continues before all have been reloaded. A failed flush may or may not have
//    reached the disk, so no group knows which of its promises and votes are stored.
// 3. A node is fenced when another process takes over its store, and then stays suspended for good. Two processes with one id
//    could otherwise cast different votes in the same instance.
// 4. A process never uses a command id twice in a group, even if the group moves away and comes back. The other nodes would take
//    the new command for a duplicate.
// 5. A server that knows of its removal doesn't stop cleanly while a group depends on it, because its disk is about to be
//    deleted.
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import { isOutgoing } from '../../core/membership.js';
import { MAIN } from '../../state/system/groups.js';
import { type BackupOptions, type BackupUses, backUp, serveBackups } from '../admin/backup.js';
import { SCRUB_MS, Scrub } from '../admin/scrub.js';
import { Tokens } from '../admin/tokens.js';
import type { NodeApi } from '../api.js';
import { type PaxmeshError, StoreFenced } from '../errors.js';
import { Fleet } from '../fleet/fleet.js';
import type { GroupHosts } from '../fleet/group-hosts.js';
import type { Groups } from '../fleet/groups.js';
import type { Group } from '../group/group.js';
import { NodeLoads } from '../group/lease/node-loads.js';
import { serveQueries } from '../group/reads/remote-queries.js';
import { keepBytesFor } from '../log-store.js';
import { EventLoop } from '../loop/event-loop.js';
import { MemoryBudget } from '../loop/memory-budget.js';
import type { WorkBudget } from '../loop/work-budget.js';
import { isNodeMessage } from '../messages.js';
import type { PeerAddress, PeerCapabilities, PeerHello, TransportListener } from '../ports.js';
import type { RequestContext } from '../request-context.js';
import { Calls } from '../services/calls.js';
import { ClusterStatus } from '../services/cluster-status.js';
import type { NodeStatus, ReadyCheck } from '../views.js';
import { DeadPeers } from './dead-peers.js';
import { Joining } from './joining.js';
import { Leaving } from './leaving.js';
import { Links } from './links.js';
import { LocalGroups, type NodeCallbacks } from './local-groups.js';
import type { NodeParts, NodePorts, NodeSettings } from './node-parts.js';
import { RemoteGroup, serveGroups } from './remote-group.js';
import { StoreRecovery } from './store-recovery.js';

/** Methods and properties without a comment are documented in NodeApi. */
export class PaxosNode implements NodeApi {
  readonly id: NodeId;
  readonly url: string;
  readonly main: Group;
  readonly loop: EventLoop;
  readonly memory: MemoryBudget;
  readonly calls: Calls;
  readonly cluster: ClusterStatus;
  readonly tokens: Tokens;
  readonly #settings: NodeSettings;
  readonly #ports: NodePorts;
  readonly #localGroups: LocalGroups;
  readonly #loads: NodeLoads;
  readonly #fleet: Fleet;
  readonly #links: Links;
  readonly #joining: Joining;
  readonly #leaving: Leaving;
  readonly #deadPeers: DeadPeers;
  readonly #storeRecovery: StoreRecovery;
  readonly #backups: BackupUses;
  readonly #scrub: Scrub;
  readonly #remoteGroups = new Map<GroupId, RemoteGroup>();
  readonly #resumeListeners = new Set<() => void>();
  readonly #startedAt: Millis;
  #isClosed = false;

  constructor(settings: NodeSettings, ports: NodePorts) {
    const { node: id, urlAdvertised: url } = settings;
    this.id = id;
    this.url = url;
    this.#settings = settings;
    this.#ports = ports;
    this.#startedAt = ports.clock.now();

    // The groups need these parts, so they are created first. They use callbacks to reach the parts that are created later.
    this.memory = new MemoryBudget(ports.memory);
    this.loop = this.#createLoop();
    this.calls = new Calls(ports.transport, ports.clock);
    this.#loads = new NodeLoads(ports.eventLoop, ports.clock, (peer) => this.cluster.reportBy(peer));
    this.#localGroups = this.#createLocalGroups();
    this.cluster = this.#createClusterStatus();
    this.#fleet = this.#createFleet();
    this.main = this.#localGroups.createMain();

    const { main, memory, cluster, loop } = this;
    const groups = this.#localGroups.byId;
    const parts: NodeParts = { id, url, settings, ports, groups, main, isClosed: () => this.#isClosed };
    const links = new Links({ ...parts, memory, startedAt: this.#startedAt });
    this.#links = links;
    this.#joining = new Joining({ ...parts, links });
    this.#leaving = new Leaving({ ...parts, placements: this.#fleet.placements, cluster, links });
    this.#deadPeers = new DeadPeers({ ...parts, links, cluster });
    this.#storeRecovery = new StoreRecovery({
      ...parts,
      links,
      loop,
      suspend: (state, detail) => this.#localGroups.suspend(state, detail),
      load: () => this.load(),
      fatal: this.#onFatal,
    });
    this.#scrub = new Scrub({
      ...parts,
      store: ports.store,
      clock: ports.clock,
      trace: ports.trace,
      loop,
      passMs: settings.scrubMs ?? SCRUB_MS,
      hasAllGroups: () => this.#fleet.reconciler.check === null,
      fatal: this.#onFatal,
    });
    this.tokens = new Tokens(main, this.#fleet.removals);
    const { calls, hosts, budget } = this;
    const group = (name: string) => this.group(name);
    const protocol = () => main.replicated.protocol;
    const { version, clock, trace } = ports;
    this.#backups = { node: id, version, clock, trace, protocol, budget, calls, hosts, group };
    serveBackups(this.#backups);
    serveGroups(calls, group);
    serveQueries(calls, (name) => this.#localGroups.byName.get(name)?.machines);
  }

  // ------------------------------------------------------------------------------------ life

  async start(): Promise<void> {
    await this.load();
    this.join();
  }

  /** Reads the groups from the store. */
  async load(): Promise<void> {
    if (!this.#links.hasJoined) {
      const variables = await this.#ports.store.variables(MAIN);
      this.#links.load(variables);
      this.#joining.load(variables);
      this.#scrub.load(variables);
    }
    await this.#localGroups.load();
  }

  /** Connects to the peers and starts to exchange messages with them. */
  join(): void {
    const { transport, opening, store } = this.#ports;
    const { valueBytesMax } = this.#settings;
    const isNew = this.gid === null;
    const capabilities = { valueBytesMax, keepBytes: keepBytesFor(store) };
    transport.listen(this.#createListener(), { id: this.id, store: opening.identity, capabilities });
    this.loop.resume();
    this.#links.begin();
    this.#storeRecovery.logWarnings(opening);
    this.#fleet.start(isNew);
    this.#joining.begin(isNew);
    this.#scrub.start();
  }

  leave(stallTimeoutMs: Millis): Promise<boolean> {
    this.#joining.cancel();
    return this.#leaving.leave(stallTimeoutMs);
  }

  drain(withinMs: Millis, stallTimeoutMs = withinMs): Promise<boolean> {
    return this.#leaving.drain(withinMs, stallTimeoutMs);
  }

  /**
   * Stops this node as if another process had opened its store. A pool calls this when its process must give up the node, for
   * example because it has lost its claim.
   */
  fence(detail: string): void {
    if (this.fenced === null) void this.#storeRecovery.storeFailed(new StoreFenced(detail));
  }

  /** Stops all groups and the event loop. The caller must close the store and the transport. */
  close(): void {
    this.#stopParts();
    for (const group of this.#localGroups.byId.values()) group.close();
    this.loop.stop();
  }

  /** Called after a broken invariant if the process keeps running without this node. Fails all requests to its groups. */
  halt(detail: string): void {
    this.#stopParts();
    this.loop.stop();
    for (const group of this.#localGroups.byId.values()) group.suspend('halted', detail);
  }

  #stopParts(): void {
    this.#isClosed = true;
    this.#joining.cancel();
    this.#fleet.close();
    this.#scrub.close();
    this.calls.tunnels.close();
  }

  // ------------------------------------------------------------------------------------ NodeApi

  get groups(): Groups {
    return this.#fleet.groups;
  }

  get hosts(): GroupHosts {
    return this.#fleet.hosts;
  }

  group(name: string): Group | undefined {
    const group = this.#localGroups.byName.get(name);
    return group !== undefined && this.#fleet.placements.serves(group) ? group : undefined;
  }

  remoteGroup(name: string): RemoteGroup {
    const id = this.hosts.idOf(name);
    const known = this.#remoteGroups.get(id);
    if (known !== undefined) return known;
    // Drop the proxies of removed groups, which would otherwise pile up in an app that keeps adding and removing groups.
    const { groups } = this.main.replicated;
    for (const each of this.#remoteGroups.keys()) if (groups.find(each) === undefined) this.#remoteGroups.delete(each);
    const group = new RemoteGroup(name, this.hosts, this.calls, this.#ports.clock);
    this.#remoteGroups.set(id, group);
    return group;
  }

  get groupNames(): readonly string[] {
    return [...this.#localGroups.byName.keys()];
  }

  get formerGids(): ReadonlySet<string | null> {
    return this.#localGroups.formerGids;
  }

  /** The id of the cluster, which is that of group `main`, or null until it is created. */
  get gid(): string | null {
    return this.main.gid;
  }

  status(): NodeStatus {
    const { version, store, clock } = this.#ports;
    return {
      id: this.id,
      url: this.url,
      version,
      uptimeMs: Math.floor(clock.now() - this.#startedAt),
      store: { kind: store.kind, durable: store.durable, warnings: store.warnings },
      state: this.memory.stateSize,
      scrub: this.#scrub.view,
      groups: this.groupNames,
    };
  }

  ready(): readonly ReadyCheck[] {
    const groupChecks = [...this.#localGroups.byId.values()].flatMap((group) => this.#fleet.placements.checksOf(group));
    return [...this.#links.refusals, ...groupChecks, ...this.#ownChecks()];
  }

  backup(options?: BackupOptions): Promise<AsyncIterable<Uint8Array>> {
    return backUp(this.#backups, options);
  }

  now(): Millis {
    return this.#ports.clock.now();
  }

  get timeoutMs(): Millis {
    return this.#settings.timeoutMs;
  }

  compact(context: RequestContext): ReturnType<NodeApi['compact']> {
    return this.#fleet.compaction.run(context);
  }

  scrub(context: RequestContext): ReturnType<NodeApi['scrub']> {
    return this.#scrub.run(context);
  }

  get budget(): WorkBudget {
    return this.loop.budget;
  }

  get fenced(): PaxmeshError | null {
    return this.#storeRecovery.fenced;
  }

  checkLastCopy(): string | null {
    return this.#leaving.checkLastCopy();
  }

  get isNeeded(): boolean {
    return this.#leaving.isNeeded;
  }

  get isResuming(): boolean {
    return this.loop.isResuming;
  }

  onResumed(listener: () => void): void {
    this.#resumeListeners.add(listener);
  }

  /** See Links.invite. */
  invite(peer: PeerAddress): () => void {
    return this.#links.invite(peer);
  }

  /** See Links.locate. */
  locate(peers: readonly PeerAddress[]): void {
    this.#links.locate(peers);
  }

  /** Returns the checks that belong to no single group. */
  #ownChecks(): readonly ReadyCheck[] {
    return [...this.#fleet.ready(), this.memory.check];
  }

  // ------------------------------------------------------------------------------------ events

  #membersChanged(id: GroupId): void {
    if (id === MAIN) {
      // The masters of the other groups adjust their members to those of `main`.
      for (const group of this.#localGroups.byId.values()) group.reviewTasks();
      this.#joining.membersChanged();
    } else this.#fleet.reconciler.membersChanged(id);
    this.#links.peersChanged();
  }

  #connected(peer: PeerHello, capabilities: PeerCapabilities): void {
    this.loop.connected(peer.id);
    this.#links.connected(peer, capabilities);
    this.calls.tunnels.connected(peer.id);
    for (const group of this.#localGroups.byId.values()) group.connected(peer, capabilities);
  }

  #disconnected(peer: PeerHello): void {
    this.#links.disconnected(peer);
    this.calls.tunnels.disconnected(peer.id);
    for (const group of this.#localGroups.byId.values()) group.disconnected(peer.id);
  }

  #resumed(pauseMs: Millis): void {
    const detail = `this process was paused for ${Math.round(pauseMs / 1000)} s, or its wall clock was set forward, so it closed its connections and takes new ones in a few seconds`;
    this.#ports.trace({ name: 'was-paused', level: 'warn', fields: { detail } });
    for (const group of this.#localGroups.byId.values()) group.resumed();
    for (const listener of this.#resumeListeners) listener();
  }

  /** Called when an invariant is broken. The node must stop. */
  readonly #onFatal = (error: unknown): void => {
    this.#ports.trace({ name: 'invariant-broken', level: 'error', fields: { detail: String(error) } });
    this.#ports.fatal(error);
  };

  // ------------------------------------------------------------------------------------ wiring

  #createLoop(): EventLoop {
    const { store, opening, transport, clock } = this.#ports;
    return new EventLoop({ id: this.id, store: opening.identity }, store, transport, clock, {
      storeFailed: (error) => void this.#storeRecovery.storeFailed(error),
      resumed: (pauseMs) => this.#resumed(pauseMs),
      fatal: this.#onFatal,
    });
  }

  #createLocalGroups(): LocalGroups {
    const callbacksFor = (id: GroupId): NodeCallbacks => ({
      ...this.#fleet.optionsFor(id),
      calls: this.calls,
      loads: this.#loads,
      membersChanged: () => this.#membersChanged(id),
      reload: (reason) => void this.#storeRecovery.storeFailed(new Error(reason)),
      fatal: this.#onFatal,
    });
    return new LocalGroups({
      settings: this.#settings,
      ports: this.#ports,
      loop: this.loop,
      memory: this.memory,
      links: () => this.#links,
      callbacksFor,
    });
  }

  #createClusterStatus(): ClusterStatus {
    const { version, clock, eventLoop } = this.#ports;
    return new ClusterStatus({
      self: this.id,
      version,
      clock,
      eventLoop,
      declinesLeases: () => this.#loads.declinesLeases,
      groups: this.#localGroups.byId,
      calls: this.calls,
      budget: this.budget,
      memory: this.memory,
      protocol: () => this.main.reports.protocolView,
      elsewhere: () => this.hosts.membersElsewhere(),
      scrub: () => this.#scrub.view,
      ready: () => this.#ownChecks(),
      unlinkedMs: (node) => this.#links.unlinkedMs(node),
      outgoing: () => {
        const { current } = this.main.tracker;
        return current.members.flatMap(({ id }) => (isOutgoing(current, id) ? id : []));
      },
    });
  }

  #createFleet(): Fleet {
    const { machines, store, clock, trace } = this.#ports;
    return new Fleet({
      settings: this.#settings,
      onlyInMain: machines.onlyInMain ?? [],
      store,
      clock,
      trace,
      loop: this.loop,
      memory: this.memory,
      calls: this.calls,
      cluster: this.cluster,
      running: this.#localGroups,
      main: () => this.main,
      group: (name) => this.group(name),
      isClosed: () => this.#isClosed,
    });
  }

  #createListener(): TransportListener {
    return {
      received: (from, group, message) => {
        if (!isNodeMessage(message)) this.loop.received(from, group, message);
        else if (message.type === 'join-request') void this.#joining.admit({ id: from.id, url: message.url });
        else this.calls.tunnels.received(from.id, message);
      },
      connected: (peer, capabilities) => this.#connected(peer, capabilities),
      disconnected: (peer) => this.#disconnected(peer),
      replaced: (peer) => void this.#deadPeers.replace(peer),
      duplicated: () => void this.#storeRecovery.duplicated(),
    };
  }
}
