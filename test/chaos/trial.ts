// Runs the servers of an app, with a node in each, through rounds of faults. After each round all servers are up again, and the whole
// history is compared with the logs, the feeds, the keys and the state machine.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Paxmesh } from '../../packages/client/src/index.js';
import { accepted } from '../cluster/admin-requests.js';
import { ProcessCluster } from '../cluster/cluster.js';
import { type FeedFollower, SocketFollower, StreamFollower } from '../cluster/followers.js';
import { Load } from '../cluster/load.js';
import { isolate } from '../cluster/network.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { verify } from '../cluster/verify.js';
import { WallClock } from './clocks.js';
import { checkOrder, checkStates, readHistory, type State } from './history.js';
import { Machines } from './machines.js';
import type { Fault, FaultKind } from './plan.js';
import type { Link } from './router.js';
import { NumberLoad, REGISTER, SUM } from './shared-number.js';
import { type StoreKind, Stores } from './stores.js';

export const IDS: readonly string[] = ['a', 'b', 'c'];

const APP = join(import.meta.dirname, 'app-server.js');
/** How far the servers' wall clocks are from the true time, even without a fault. */
const CLOCK_OFFSETS: Readonly<Record<string, string>> = { a: '+0', b: '+1h', c: '-1h' };
const PROGRESS = 30;
/** Almost none, so that every fault meets calls in flight. */
const THINK_MS = 2;
/** Values that use up, in two or three seconds, the 32 MB that a node has reserved before its disk is full. */
const LARGE = { padding: 1_000_000, clients: 4, thinkMs: 200, timeoutMs: 1000 };

/** What these faults do to the links of their servers, in both directions. */
const BAD_LINKS: Partial<Record<FaultKind, Partial<Link>>> = {
  'slow link': { delayMs: 100, jitterMs: 200 },
  'lossy link': { loss: 0.2 },
  // Heartbeats get through but values don't, as when a router has the wrong MTU.
  'link for small packets': { bytesMax: 300 },
};

export interface TrialFigures {
  readonly acknowledged: number;
  readonly refused: number;
  /** Refused calls whose reason was a full disk or an unusable store. */
  readonly storeUnavailable: number;
  readonly unknown: number;
}

export interface TrialOptions {
  readonly store: StoreKind;
  /** Whether each store can have a file system of its own. */
  readonly hasVolumes: boolean;
  /** Whether each server has a network namespace. */
  readonly hasNamespaces?: boolean;
  /** Time that each client waits between its calls. */
  readonly thinkMs?: number | undefined;
  /** Whether Porcupine can check the calls of the app. */
  readonly hasGo?: boolean;
  /** Makes the app read old values, which Porcupine must notice. */
  readonly isStale?: boolean;
}

export class Trial {
  /** Contains the stores. */
  readonly directory: string;
  readonly cluster: ProcessCluster;
  readonly #stores: Stores;
  readonly #clocks: ReadonlyMap<string, WallClock>;
  readonly #loads: Load[] = [];
  readonly #numbers: readonly NumberLoad[];
  readonly #followers: readonly FeedFollower[];
  readonly #killed = new Set<NodeProcess>();
  readonly #options: TrialOptions;
  /** A full disk may take the instances before the first value, which only founded the group, but none from this one on. */
  #firstValue = 0;
  /** Number of calls that the app has recorded. */
  operations = 0;

  private constructor(
    directory: string,
    stores: Stores,
    clocks: ReadonlyMap<string, WallClock>,
    cluster: ProcessCluster,
    options: TrialOptions,
  ) {
    this.directory = directory;
    this.#options = options;
    this.#stores = stores;
    this.#clocks = clocks;
    this.cluster = cluster;
    this.#numbers = [SUM, REGISTER].map((number) => new NumberLoad(number, cluster.urls, options.thinkMs));
    this.#followers = cluster.nodes.map(({ url }, index) => {
      const options = { url, everything: true };
      return index === 0 ? new StreamFollower(options) : new SocketFollower(options);
    });
  }

  static async start(options: TrialOptions): Promise<Trial> {
    const { store, hasVolumes, hasNamespaces, thinkMs, isStale } = options;
    const directory = mkdtempSync(join(tmpdir(), 'paxmesh-chaos-'));
    const stores = await Stores.open(store, directory, IDS, hasVolumes);
    const records = join(directory, 'records');
    mkdirSync(records);
    const env = {
      PAXMESH_LEASE_MS: '1000',
      RECORDS: records,
      ...(thinkMs !== undefined && { THINK_MS: String(thinkMs) }),
      ...(isStale && { STALE: 'yes' }),
    };
    const clocks = new Map(
      Object.entries(CLOCK_OFFSETS).map(([id, offset]) => [id, new WallClock(join(directory, `${id}.clock`), offset)]),
    );
    const envOf = (id: string) => ({ PAXMESH_STORE: stores.urlOf(id), ...clocks.get(id)?.settings });
    const network = hasNamespaces ? await Machines.start(IDS) : null;
    const cluster = await ProcessCluster.make({ chaos: true, network, env, envOf, program: [APP] });
    const trial = new Trial(directory, stores, clocks, cluster, options);
    try {
      cluster.startAll();
      await cluster.untilReady();
      // The retention covers the whole history. kept-values.ts has a short one.
      await accepted(200, cluster.node('a'), 'PATCH', '/retention', { keepBytes: Number.MAX_SAFE_INTEGER });
      trial.#firstValue = (await new Paxmesh({ urls: cluster.urls }).propose('the first value')).instanceId;
      return trial;
    } catch (error) {
      await trial.close(false);
      throw error;
    }
  }

  get figures(): TrialFigures {
    const outcomes = this.#loads.flatMap(({ calls }) => calls.map((call) => call.outcome));
    const count = (type: 'acknowledged' | 'none' | 'unknown') =>
      outcomes.filter((outcome) => outcome.type === type).length;
    const changes = this.#numbers.reduce((sum, { changes }) => sum + changes.length, 0);
    const unknown = this.#numbers.reduce((sum, { unknown }) => sum + unknown, 0);
    return {
      acknowledged: count('acknowledged') + changes,
      refused: count('none'),
      storeUnavailable: outcomes.filter((outcome) => 'code' in outcome && outcome.code === '503 store-unavailable')
        .length,
      unknown: count('unknown') + unknown,
    };
  }

  /** Causes the faults, ends them and verifies the history. Returns the longest time without an acknowledgment, in milliseconds. */
  async round(faults: readonly Fault[]): Promise<number> {
    const { urls } = this.cluster;
    const clients = { urls, clients: 3, timeoutMs: 1000, thinkMs: this.#options.thinkMs ?? THINK_MS };
    const keyed = this.#load(new Load({ ...clients, retries: true }));
    const unkeyed = this.#load(new Load(clients));
    const large: Load[] = [];
    for (const number of this.#numbers) number.start();
    await this.#tellApps('work');
    await keyed.progress(PROGRESS);
    const startedAt = performance.now();
    for (const fault of faults) {
      await this.#cause(fault);
      if (fault.kind.startsWith('full')) large.push(this.#load(new Load({ urls, ...LARGE })));
      await pause(fault.holdMs);
    }
    await this.#heal();
    await Promise.all(large.map((load) => load.stop()));
    await this.cluster.untilReady();
    await this.#tellApps('work');
    await keyed.progress(PROGRESS);
    const gapMs = this.#longestGap(startedAt, performance.now());
    await keyed.finish();
    await Promise.all([unkeyed, ...this.#numbers].map((load) => load.stop()));
    await verify(this.cluster, this.#loads, this.#followers, this.#firstValue);
    for (const number of this.#numbers) await number.verify();
    await this.#tellApps('rest');
    await this.#verifyApps();
    return gapMs;
  }

  async #tellApps(what: 'work' | 'rest'): Promise<void> {
    await Promise.all(this.cluster.urls.map((url) => fetch(`${url}/${what}`, { method: 'POST' })));
  }

  async #verifyApps(): Promise<void> {
    const history = readHistory(join(this.directory, 'records'));
    const readStates = () =>
      Promise.all(this.cluster.urls.map(async (url) => (await (await fetch(`${url}/state`)).json()) as State));
    await eventually('all orders are paid', async () => {
      return (await readStates()).every(({ orders, done }) => Object.keys(orders).every((order) => order in done));
    });
    checkStates(history, await readStates());
    if (this.#options.hasGo) await checkOrder(history, join(this.directory, 'history.html'));
    this.operations = history.operations.length;
  }

  /** Ends all processes. With `keep`, the stores and the outcomes of all calls stay. */
  async close(keep: boolean): Promise<void> {
    if (keep) {
      const loads = this.#loads.map(({ calls }) => calls);
      writeFileSync(join(this.directory, 'history.json'), JSON.stringify({ loads, numbers: this.#numbers }));
    }
    const clients = [...this.#loads, ...this.#numbers, ...this.#followers].map((each) => each.close());
    await this.cluster.close();
    await Promise.all(clients);
    await this.#stores.close();
    if (!keep) rmSync(this.directory, { recursive: true });
  }

  #load(load: Load): Load {
    this.#loads.push(load);
    return load;
  }

  async #cause({ kind, nodes: ids }: Fault): Promise<void> {
    const nodes = ids.map((id) => this.cluster.node(id));
    const stores = this.#stores;
    const { network } = this.cluster;
    assert.ok(network !== null);
    const others = IDS.filter((id) => !ids.includes(id));
    const badLink = BAD_LINKS[kind];
    if (badLink !== undefined) this.#degrade(ids, badLink);
    else if (kind === 'kill') this.#kill(nodes);
    else if (kind === 'lost disk') {
      this.#kill(nodes);
      for (const node of nodes) await node.untilExit();
      for (const id of ids) stores.loseDisk(id);
    } else if (kind === 'pause') for (const node of nodes) node.signal('SIGSTOP');
    else if (kind.endsWith('partition')) for (const id of ids) isolate(network, id, others);
    else if (kind === 'cut link') for (const id of ids) isolate(network, id, [nextOf(id)]);
    else if (kind === 'one-way cut') for (const id of ids) for (const other of others) network.stop(id, other);
    else if (kind === 'clock set forward') for (const id of ids) this.#clocks.get(id)?.set('+365d');
    else if (kind === 'clock set back') for (const id of ids) this.#clocks.get(id)?.set('-365d');
    else if (kind === 'full disk') for (const id of ids) stores.fillDisk(id);
    else if (kind === 'Redis kill') for (const id of ids) await stores.killRedis(id);
    else if (kind === 'Redis pause') for (const id of ids) stores.pauseRedis(id);
    else if (kind === 'Redis disconnect') for (const id of ids) await stores.disconnectRedis(id);
    else if (kind === 'full Redis') for (const id of ids) await stores.fillRedis(id);
    else {
      // The nodes are paused first, because they must not send anything after the cut.
      for (const node of nodes) node.signal('SIGSTOP');
      // A machine without power doesn't close its connections.
      if (network instanceof Machines) this.#degrade(ids, { loss: 1 });
      for (const id of ids) await stores.cutPower(id);
      this.#kill(nodes);
    }
  }

  #degrade(ids: readonly string[], fault: Partial<Link>): void {
    const { network } = this.cluster;
    assert.ok(network instanceof Machines);
    for (const from of IDS) {
      for (const to of IDS) if (ids.includes(from) || ids.includes(to)) network.degrade(from, to, fault);
    }
  }

  #kill(nodes: readonly NodeProcess[]): void {
    for (const node of nodes) {
      this.#killed.add(node);
      node.signal('SIGKILL');
    }
  }

  async #heal(): Promise<void> {
    this.cluster.network?.heal();
    for (const [id, offset] of Object.entries(CLOCK_OFFSETS)) this.#clocks.get(id)?.set(offset);
    for (const node of this.cluster.nodes) {
      if (this.#killed.has(node)) await node.untilExit();
      else assert.ok(node.isRunning, `${node.id} exited unexpectedly: ${node.stderr}`);
      node.thaw();
    }
    this.#killed.clear();
    await this.#stores.heal();
    this.cluster.startAll();
  }

  #longestGap(from: number, until: number): number {
    const times = this.#numbers.flatMap(({ changes }) => changes.map(({ answeredAt }) => answeredAt));
    const inside = times.filter((time) => time > from && time < until).sort((a, b) => a - b);
    return [...inside, until].reduce((gap, time, index) => Math.max(gap, time - (inside[index - 1] ?? from)), 0);
  }
}

function nextOf(id: string): string {
  return IDS[(IDS.indexOf(id) + 1) % IDS.length] ?? id;
}
