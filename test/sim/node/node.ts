// A node and its processes: production code on a simulated clock, network and disk. A crash loses everything but the disk.

import type { Entry } from '../../../src/core/effects.js';
import type { GroupId, NodeId, StoreId } from '../../../src/core/ids.js';
import type { Random } from '../../../src/core/random.js';
import type { Value } from '../../../src/core/value.js';
import type { GroupApi } from '../../../src/engine/api.js';
import type { Group } from '../../../src/engine/group/group.js';
import type { LoopGroup } from '../../../src/engine/loop/event-loop.js';
import { PAUSE_MS_MAX } from '../../../src/engine/loop/event-loop.js';
import type { PaxosNode } from '../../../src/engine/paxos-node/node.js';
import type { PeerAddress } from '../../../src/engine/ports.js';
import { LIMIT_MS } from '../../../src/features/machines/time-limit.js';
import { CLOCK, FATAL, MACHINES, NODE, nodeContainer, STORE, TRACE, TRANSPORT } from '../../../src/node/container.js';
import type { MachinesOf } from '../../../src/state/all-machines.js';
import type { Command } from '../../../src/state/format/command.js';
import { type ApplyContext, Halt } from '../../../src/state/state-machine.js';
import { MAIN, nameOf } from '../../../src/state/system/groups.js';
import { type ProcessState, SimClock } from '../../simulated-ports/clock.js';
import type { SimNetwork } from '../../simulated-ports/network.js';
import type { SimTransport } from '../../simulated-ports/transport.js';
import type { VirtualTime } from '../../simulated-ports/virtual-time.js';
import { componentsOf } from '../components.js';
import { simulatedMachines } from '../machines.js';
import type { Plan } from '../plan.js';
import { Violation } from '../violation.js';
import type { DiskCopy, SimDisk } from './disk.js';
import { APPS, eventMachines } from './event-machines.js';
import {
  type LedgerCommand,
  type LedgerDatabase,
  type LedgerHooks,
  LedgerMachine,
  StoredLedger,
} from './ledger-machine.js';
import { SimStore } from './store.js';

/** Message of the errors that the ledger machine throws on purpose. */
export const THROWN = 'simulated: the machine throws';

/** Timers can only wait for dates if the nodes roughly agree on them. */
const DATE_MS = Date.UTC(2026, 0);
const DATE_ERROR_MS = 500;
/** Short, so that a run gets to switch to a new version. */
const VERSION_PAUSE_MS = 200;
/** How often a flaky command throws, and how often the first attempt of any is interrupted. */
const FLAKY_SHARE = 0.5;
const INTERRUPTED_SHARE = 0.05;
const DISCOVERY_MS = 250;
const DISCOVERY_MS_MAX = 5000;

/** Sees what one process does with its groups. */
export interface ProcessObserver {
  /** The process creates the group, which it may have had before. */
  onCreated(group: GroupId): void;
  onStarted(group: GroupId, loopGroup: LoopGroup, api: GroupApi): void;
  onTrace(group: GroupId, name: string, fields: Readonly<Record<string, unknown>>): void;
  /** The group proposes a value. */
  onProposed(group: GroupId, value: Value): void;
  /** Entries are chosen, and the group is about to apply them. */
  onChosen(group: GroupId, entries: readonly Entry[]): void;
  onApplied(group: GroupId, loopGroup: LoopGroup, api: GroupApi): void;
  onLedgerCommand(group: GroupId, command: LedgerCommand, context: ApplyContext): void;
  /** The ledger machine has installed a state that is the result of this number of commands. */
  onLedgerRestored(group: GroupId, commands: number): void;
  /** The ledger machine has its state from its own database, which can be ahead of the log. */
  onLedgerOpened(group: GroupId, commands: number): void;
}

export interface NodeHooks {
  readonly log: (who: NodeId, what: string) => void;
  readonly failed: (error: unknown) => void;
  readonly submitted: (group: GroupId, command: Command) => void;
  /** The process has created a group. */
  readonly created: (group: Group) => void;
  readonly observe: (process: SimProcess, store: StoreId) => ProcessObserver;
  /** Runs a check inside the node's code. Reports its violations, but does not throw them. */
  readonly check: (work: () => void) => void;
}

/** One process of a node. */
export interface SimProcess extends ProcessState {
  alive: boolean;
  pausedUntil: number;
  readonly number: number;
  readonly app: number;
  readonly clock: SimClock;
  readonly store: SimStore;
  transport: SimTransport | null;
  node: PaxosNode | null;
  readonly group: (id: GroupId) => Group | undefined;
  /** The node has read its log and serves clients. */
  started: boolean;
  /** It was told to stop. */
  isStopping: boolean;
  /** Puts what it is writing at this moment on the disk, or null. */
  flushing: (() => void) | null;
  /** When it first flushed after a newer process had opened the store. */
  flushedWhenReplacedAt: number | null;
  /** Whether it has noticed that a newer process has opened the store. */
  readonly isFenced: () => boolean;
  readonly onDeath: Set<() => void>;
}

export class SimNode {
  readonly id: NodeId;
  readonly disk: SimDisk;
  /** The newest process, which may still be starting. */
  process: SimProcess | null = null;
  /** Processes whose store a newer one has opened. They have to notice. */
  readonly replaced = new Set<SimProcess>();
  #processes = 0;
  #clockSpeed = 1;
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #plan: Plan;
  readonly #network: SimNetwork;
  readonly #founders: readonly PeerAddress[];
  readonly #groups: readonly GroupId[];
  readonly #hooks: NodeHooks;
  /** The databases of ledger machines, by group. */
  readonly #databases = new Map<GroupId, LedgerDatabase>();
  /** The app with which its next process starts. */
  app: number = APPS.first;
  /** Never starts again. */
  isRetired = false;
  /** How often the disk was lost, and how often a part of it was damaged. */
  wipes = 0;
  damages = 0;
  /** The disk as it was before the newest process started. Kept only where disks are damaged. */
  copyAtStart: DiskCopy | null = null;
  /** The next command of a ledger machine leaves a wrong state. */
  makesMistake = false;
  /** A machine has made a mistake. */
  hadWrongState = false;
  /** There are no more faults in its store and its machines. */
  isRepaired = false;

  constructor(
    id: NodeId,
    disk: SimDisk,
    time: VirtualTime,
    random: Random,
    plan: Plan,
    network: SimNetwork,
    founders: readonly PeerAddress[],
    groups: readonly GroupId[],
    hooks: NodeHooks,
  ) {
    this.id = id;
    this.disk = disk;
    this.#time = time;
    this.#random = random;
    this.#plan = plan;
    this.#network = network;
    this.#founders = founders;
    this.#groups = groups;
    this.#hooks = hooks;
  }

  /** The newest process, if it serves clients. */
  get running(): SimProcess | null {
    return this.process?.started ? this.process : null;
  }

  /** All processes that serve clients, or believe that they do. */
  get processes(): readonly SimProcess[] {
    const { running, replaced } = this;
    if (replaced.size === 0) return running === null ? [] : [running];
    return running === null ? [...replaced] : [running, ...replaced];
  }

  get isFounder(): boolean {
    return this.#founders.some(({ id }) => id === this.id);
  }

  group(id: GroupId): GroupApi | null {
    return this.running?.group(id) ?? null;
  }

  /** `bootMs`: time between opening the store and joining the network. */
  start(bootMs = 0): void {
    if (this.process !== null || this.isRetired) return;
    if (this.#plan.damageEveryMs > 0) this.copyAtStart = this.disk.copy();
    const process = this.#createProcess();
    this.process = process;
    this.#hooks.log(this.id, `starts process ${process.number} with app ${process.app}`);
    this.#run(process, bootMs).catch((error: unknown) => {
      if (!process.alive) return;
      this.#hooks.log(this.id, `does not start: ${error}`);
      this.kill(process);
      // Its first process has crashed before its store had anything.
      if (String(error).includes('delete the database')) this.#databases.clear();
      const isSimulated = this.disk.unusable !== null || /simulated: |delete the database/.test(String(error));
      if (!isSimulated) this.#hooks.failed(error);
      else this.#time.after(200, () => this.start());
    });
  }

  crash(): void {
    if (this.process !== null) this.kill(this.process);
  }

  /** Crashes, and what it is writing reaches the disk or not. */
  losePower(): void {
    const flushing = this.process?.flushing ?? null;
    const isWritten = this.#random.below(2) === 0 && this.disk.unusable === null;
    if (isWritten) flushing?.();
    this.crash();
  }

  kill(process: SimProcess): void {
    if (!process.alive) return;
    const wasReplaced = this.replaced.delete(process);
    this.#hooks.log(this.id, wasReplaced ? `process ${process.number} ends` : 'crashes');
    if (this.process === process) this.process = null;
    process.alive = false;
    process.transport?.kill();
    if (process.transport !== null) this.#network.disconnect(process.transport);
    for (const callback of process.onDeath) callback();
  }

  /** Starts a second process on the same store. Returns the first one, which continues as if it were alone. */
  startAnother(bootMs: number): SimProcess | null {
    const first = this.running;
    if (first === null || this.replaced.size > 0 || this.isRetired) return null;
    this.replaced.add(first);
    this.process = null;
    this.start(bootMs);
    return first;
  }

  /** Crashes, and loses its disk. The next process has the node's name and an empty store. */
  wipe(): void {
    for (const process of this.replaced) this.kill(process);
    this.crash();
    this.#hooks.log(this.id, 'loses its disk');
    this.disk.wipe(`store-of-${this.id}-${++this.wipes}`);
    this.#databases.clear();
  }

  pause(ms: number): void {
    if (this.process === null) return;
    this.process.pausedUntil = Math.max(this.process.pausedUntil, this.#time.now + ms);
    this.#hooks.log(this.id, `is paused for ${ms.toFixed(0)} ms`);
  }

  /** The monotonic clock stops while a computer is suspended, so only the wall clock shows it. */
  suspend(): void {
    if (this.process === null) return;
    const { clock } = this.process;
    clock.setDate(clock.wallMs() + 2 * PAUSE_MS_MAX);
    this.#hooks.log(this.id, 'was suspended');
  }

  set clockSpeed(speed: number) {
    this.#clockSpeed = speed;
    if (this.process !== null) this.process.clock.speed = speed;
  }

  #createProcess(): SimProcess {
    const state = { alive: true, pausedUntil: 0 };
    const clock = new SimClock(this.#time, this.#random, state, this.#clockSpeed);
    if (this.#plan.eventClients > 0)
      clock.setDate(DATE_MS + this.#time.now + this.#random.between(-DATE_ERROR_MS, DATE_ERROR_MS));
    const store = new SimStore(
      this.disk,
      {
        clock,
        isRepaired: () => this.isRepaired,
        crash: () => {
          this.kill(process);
          this.#time.after(this.#random.between(5, 600), () => this.start());
        },
        onFlush: (finish, isAwaited) => {
          process.flushing = finish;
          if (isAwaited && this.replaced.has(process)) process.flushedWhenReplacedAt ??= this.#time.now;
        },
        onFlushed: () => {
          process.flushing = null;
        },
      },
      this.#plan,
      this.#random,
    );
    const process: SimProcess = Object.assign(state, {
      number: ++this.#processes,
      app: this.app,
      clock,
      store,
      transport: null,
      node: null,
      group: (id: GroupId) => process.node?.group(nameOf(id)),
      started: false,
      isStopping: false,
      flushing: null,
      flushedWhenReplacedAt: null,
      isFenced: () => process.node?.ready().some(({ code }) => code === 'fenced') ?? false,
      onDeath: new Set<() => void>(),
    });
    return process;
  }

  async #run(process: SimProcess, bootMs: number): Promise<void> {
    const { check } = this.#hooks;
    const opening = await process.store.open();
    if (bootMs > 0) await new Promise<void>((resolve) => process.clock.schedule(bootMs, resolve));
    const observer = this.#hooks.observe(process, opening.identity);
    const transport = this.#network.connect({ id: this.id, store: opening.identity }, process.clock);
    process.transport = transport;
    const { keysMax, keyMs, pageBytes, moveGainBytesMin } = this.#plan;
    const node = nodeContainer({
      node: this.id,
      urlAdvertised: `http://${this.id}`,
      groups: this.#groups.map(nameOf),
      members: this.isFounder ? this.#founders : [],
      joins: this.#plan.joins && !this.isFounder,
      goneMs: this.#plan.goneMs,
      scrubMs: this.#plan.scrubMs,
      leaseMs: this.#plan.leaseMs,
      timeoutMs: 1000,
      valueBytesMax: 64 * 1024,
      ...(this.#plan.deploys && { versionPauseMs: VERSION_PAUSE_MS }),
      limits: { keepInstancesMin: 1, keysMax, keyMs, pageBytes, moveGainBytesMin, awaitsRestore: false },
    })
      .with(STORE, { store: process.store, opening })
      .with(TRANSPORT, transport)
      .with(CLOCK, process.clock)
      .with(TRACE, ({ name, group, fields }) => {
        this.#hooks.log(this.id, `${group ?? ''} ${name} ${JSON.stringify(fields)}`);
        if (process.alive && group !== undefined) check(() => observer.onTrace(this.#idOf(group), name, fields));
      })
      .with(MACHINES, this.#machines(process, observer))
      .with(FATAL, (error) => {
        if (process.alive) this.#hooks.failed(error);
      })
      .get(NODE);
    process.node = node;
    this.#observeGroup(node.main, observer);
    const { add } = node.loop;
    node.loop.add = (group) => {
      this.#observeGroup(group as Group, observer);
      add.call(node.loop, group);
    };
    await node.start();
    if (!process.alive) return;
    process.started = true;
    if (!this.isFounder) this.#discover(process, node);
  }

  #idOf(name: string): GroupId {
    return this.#groups.find((id) => nameOf(id) === name) ?? MAIN;
  }

  #observeGroup(group: Group, observer: ProcessObserver): void {
    const { check } = this.#hooks;
    const { id, load, chosen, nextValue } = group;
    this.#hooks.created(group);
    const { queue } = componentsOf(group);
    const { submit, join } = queue;
    queue.submit = (source, commands, deadline) => {
      if (source.type === 'caller') for (const command of commands) this.#hooks.submitted(id, command);
      return submit.call(queue, source, commands, deadline);
    };
    queue.join = (proposal, command, deadline) => {
      const hasJoined = join.call(queue, proposal, command, deadline);
      if (hasJoined) this.#hooks.submitted(id, command);
      return hasJoined;
    };
    group.load = async () => {
      group.load = load;
      await group.load();
      check(() => observer.onStarted(id, group, group));
    };
    group.nextValue = (now) => {
      const value = nextValue.call(group, now);
      if (value !== null) check(() => observer.onProposed(id, value));
      return value;
    };
    group.chosen = (entries, now) => {
      check(() => observer.onChosen(id, entries));
      chosen.call(group, entries, now);
      check(() => observer.onApplied(id, group, group));
    };
  }

  #ledger(process: SimProcess, observer: ProcessObserver, group: GroupId): LedgerMachine {
    observer.onCreated(group);
    const hooks = this.#ledgerHooks(process, observer, group);
    if (!this.#plan.ownDatabase) return new LedgerMachine(hooks);
    const stored = this.#databases.get(group);
    if (stored !== undefined) observer.onLedgerOpened(group, stored.state.commands);
    let writtenAt = 0;
    const write = (database: LedgerDatabase) => {
      writtenAt = Math.max(writtenAt, this.#time.now + (this.#random.below(2) === 0 ? 0 : this.#random.between(0, 40)));
      const finish = () => process.alive && this.#databases.set(group, database);
      if (writtenAt === this.#time.now) finish();
      else this.#time.at(writtenAt, finish);
    };
    return new StoredLedger(hooks, () => this.#databases.get(group) ?? null, write);
  }

  #machines(process: SimProcess, observer: ProcessObserver): MachinesOf {
    const { eventClients } = this.#plan;
    const luck = () => this.#random.below(1000);
    const definitions = eventMachines(process.app, { luck, fails: () => this.#strikes(FLAKY_SHARE) });
    let wasInterrupted = false;
    // Only a real time limit can stop a function in the middle, so this one strikes before it begins or right after its end.
    const interrupter = (run: () => void, ms: number): boolean => {
      wasInterrupted = !wasInterrupted && ms < LIMIT_MS && this.#strikes(INTERRUPTED_SHARE);
      if (!wasInterrupted || this.#random.below(2) === 0) run();
      return !wasInterrupted;
    };
    const lowLevel = (group: string) => [this.#ledger(process, observer, this.#idOf(group))];
    return simulatedMachines(lowLevel, eventClients === 0 ? [] : definitions, { interrupter });
  }

  #strikes(probability: number): boolean {
    return probability > 0 && !this.isRepaired && this.#random.next() < probability;
  }

  #ledgerHooks(process: SimProcess, observer: ProcessObserver, group: GroupId): LedgerHooks {
    const { check, failed } = this.#hooks;
    const { ballast, machineSlow, machineThrows } = this.#plan;
    return {
      ballast,
      beforeApply: () => {
        if (this.#strikes(machineSlow)) process.pausedUntil = this.#time.now + this.#random.between(1, 80);
        if (this.#strikes(machineThrows)) throw new Halt(THROWN);
      },
      makesMistake: () => {
        const { makesMistake } = this;
        this.makesMistake = false;
        this.hadWrongState ||= makesMistake;
        return makesMistake;
      },
      onApply: (command, context) => check(() => observer.onLedgerCommand(group, command, context)),
      onRestored: (commands) => check(() => observer.onLedgerRestored(group, commands)),
      onDamaged: () => {
        failed(new Violation('same-state', `${this.id} ${group} restores a snapshot that was never taken`));
      },
    };
  }

  /** Does what src/node/discovery.ts does: stays connected to the founders until the cluster lists this node. */
  #discover(process: SimProcess, node: PaxosNode): void {
    const isListed = () => node.gid !== null && node.main.tracker.isMember;
    if (isListed()) return;
    const invitations = this.#founders.map((founder) => node.invite(founder));
    const look = (waitMs: number) => {
      process.clock.schedule(waitMs, () => {
        if (isListed()) for (const dismiss of invitations) dismiss();
        else look(Math.min(2 * waitMs, DISCOVERY_MS_MAX));
      });
    };
    look(DISCOVERY_MS);
  }
}
