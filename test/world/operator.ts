// What an operator does with the servers of the world and what happens to them, told in the story.
import { type NodeProcess, pause, READY_MS } from '../cluster/node-process.js';
import { ENV, Servers } from '../cluster/servers.js';
import type { Scene, Workload } from './scene.js';

/** Short, because each simulated minute costs CPU time. */
export const GONE_MS = 2000;
/** What docs/operations/deploy.md recommends. */
export const GRACE_MS = 120_000;
const DISK_BYTES = 32 * 1024 * 1024;
/** A node with this much left is short of space, and below two thirds of it, its store is full. */
const TIGHT_BYTES = 3 * 1024 * 1024;
/** Longer than a server takes to refuse. */
const ANSWER_MS = 15_000;
const AGAIN_MS = 500;

export interface Reply {
  /** 0 if the server doesn't answer, or breaks off. */
  readonly status: number;
  readonly bytes: Buffer;
  readonly text: string;
}

export interface Member {
  readonly id: string;
  readonly role: string;
}

/** Makes a workload whose only faults are its own, because the general ones end by repairing everything. */
export function withOwnFaults(run: (operator: Operator) => Promise<void>): Workload {
  const options = { settings: () => ENV, goneMs: GONE_MS, diskBytes: DISK_BYTES, busyMs: 0 };
  return Object.assign((scene: Scene) => run(new Operator(scene)), options);
}

export class Operator {
  readonly scene: Scene;
  readonly servers: Servers;
  /** Called each time a server was started. */
  onStart: (node: NodeProcess) => void = () => undefined;
  /** The servers whose disk was nearly full at some time. */
  readonly filled = new Set<string>();
  /** Whether any disk has ever been in `filled`. */
  hasFilledDisk = false;
  readonly #fillers = new Map<string, NodeJS.Timeout>();

  constructor(scene: Scene) {
    this.scene = scene;
    this.servers = new Servers(scene.cluster, scene.simulation);
  }

  get running(): readonly string[] {
    return this.scene.cluster.nodes.filter(({ isRunning }) => isRunning).map(({ id }) => id);
  }

  oneIn(count: number): boolean {
    return this.scene.random.below(count) === 0;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.scene.random.below(items.length)] as Item;
  }

  shuffled<Item>(items: Iterable<Item>): Item[] {
    const left = [...items];
    return [...left].flatMap(() => left.splice(this.scene.random.below(left.length), 1));
  }

  /** Waits for a random time. */
  wait(msMax: number): Promise<void> {
    return pause(this.scene.random.below(msMax));
  }

  tell(text: string): void {
    this.scene.story.add('fault', text);
    this.scene.simulation.world.record(`tells ${text}`);
  }

  /** `call`: the server, the method and the path. */
  async attempt(call: string, body?: object, withinMs = ANSWER_MS): Promise<Reply> {
    const read = async (response: Response) => ({
      status: response.status,
      bytes: Buffer.from(await response.arrayBuffer()),
    });
    const { status, bytes } = await this.servers
      .send(call, body, undefined, AbortSignal.timeout(withinMs))
      .then(read)
      .catch(() => ({ status: 0, bytes: Buffer.alloc(0) }));
    return { status, bytes, text: bytes.toString('latin1') };
  }

  /** Repeats a request until it succeeds, or gets one of these statuses because an earlier attempt did. */
  async insist(call: string, body?: object, ...statuses: readonly number[]): Promise<void> {
    let last = '';
    const isDone = await this.within(async () => {
      const { status, text } = await this.attempt(call, body);
      last = `${status} ${text}`;
      return (status >= 200 && status < 300) || statuses.includes(status);
    });
    this.scene.check(isDone, `${call} keeps failing: ${last}`);
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    this.scene.check(await this.within(holds), `this does not become true: ${what}`);
  }

  /** Returns whether `holds` becomes true in this time. */
  async within(holds: () => Promise<boolean>, ms = READY_MS): Promise<boolean> {
    const until = this.scene.now + ms;
    while (!(await holds())) {
      if (this.scene.now > until) return false;
      await pause(AGAIN_MS);
    }
    return true;
  }

  async untilReady(ids: Iterable<string>): Promise<void> {
    for (const id of ids) await this.insist(`${id} GET /../readyz`);
  }

  /** Returns the members as this server knows them, or null if it doesn't say. */
  async members(id: string, group: string): Promise<readonly Member[] | null> {
    const { status, text } = await this.attempt(`${id} GET /groups/${group}/members`);
    return status === 200 ? JSON.parse(text).members : null;
  }

  /** Starts a new server, which becomes a standby unless it has no flags. */
  async add(id: string, flags: readonly string[] = ['--join']): Promise<NodeProcess> {
    this.tell(`the new server ${id} starts`);
    const node = await this.scene.cluster.join(id, ENV, flags);
    this.onStart(node);
    return node;
  }

  start(id: string): void {
    const node = this.scene.cluster.node(id);
    if (node.isRunning) return;
    this.tell(`${id} starts`);
    node.start();
    this.onStart(node);
  }

  async crash(id: string): Promise<void> {
    const node = this.scene.cluster.node(id);
    const loss = this.pick(['killed', 'lost', 'torn'] as const);
    this.tell(`${id} ${loss === 'killed' ? 'is killed' : 'loses power'}`);
    if (loss === 'killed') await node.kill();
    else this.scene.simulation.nodes.cutPower(id, loss);
    await node.untilExit();
  }

  /** Sends SIGTERM, and SIGKILL after this time, as a platform does. Returns whether the server has exited with 0. */
  async stop(id: string, graceMs: number): Promise<boolean> {
    const node = this.scene.cluster.node(id);
    this.tell(`${id} is told to stop`);
    const timer = setTimeout(() => node.signal('SIGKILL'), graceMs);
    const { mayFailToStop } = this.scene.simulation.nodes;
    mayFailToStop.add(id);
    const { status, signal } = await node.stop();
    mayFailToStop.delete(id);
    clearTimeout(timer);
    this.tell(signal === null ? `${id} has exited with ${status}` : `${id} was killed before it had stopped`);
    return status === 0;
  }

  async loseDisk(id: string): Promise<void> {
    await this.crash(id);
    this.tell(`${id} gets an empty disk`);
    clearInterval(this.#fillers.get(id));
    this.scene.simulation.nodes.replaceDisk(this.scene.cluster.node(id));
  }

  /** Another program takes nearly all space until `freeDisks` or `loseDisk`, including what the node frees. */
  fillDisk(id: string): void {
    const leftBytes = this.scene.random.below(TIGHT_BYTES);
    this.tell(`another program only leaves ${leftBytes} bytes on the disk of ${id}`);
    this.filled.add(id);
    this.hasFilledDisk = true;
    const node = this.scene.cluster.node(id);
    const fill = async (): Promise<void> => {
      const disk = this.scene.simulation.nodes.diskOf(node);
      const { free } = await disk.space();
      disk.foreignBytes += Math.max(0, free - leftBytes);
    };
    clearInterval(this.#fillers.get(id));
    this.#fillers.set(id, setInterval(fill, AGAIN_MS));
  }

  diskOf(id: string) {
    return this.scene.simulation.nodes.diskOf(this.scene.cluster.node(id));
  }

  /** Limits what these servers get from all others, including those that start later. */
  slowDown(ids: Iterable<string>, bytesPerSecond: number): void {
    this.tell(`the links to ${[...ids].join(' and ')} only carry ${Math.round(bytesPerSecond)} bytes per second`);
    for (const to of ids) {
      for (const from of 'abcdef') this.scene.simulation.network.slowDown(from, to, bytesPerSecond);
    }
  }

  slowDownDisk(id: string, syncMs: number): void {
    this.tell(`a sync takes ${Math.round(syncMs)} ms on ${id}`);
    this.scene.simulation.nodes.slowSyncsMs.set(id, syncMs);
  }

  cutOff(ids: Iterable<string>): void {
    this.tell(`cuts off ${[...ids].join(' and ')}`);
    this.servers.cutOff([...ids]);
  }

  reconnect(): void {
    this.tell('all cuts end');
    this.servers.reconnect();
  }

  /** Ends all limits of links and disks. */
  relieve(): void {
    this.tell('links are fast, and disks are fast and have space');
    this.scene.simulation.nodes.slowSyncsMs.clear();
    this.scene.simulation.network.speedUp();
    this.freeDisks();
  }

  freeDisks(): void {
    for (const filler of this.#fillers.values()) clearInterval(filler);
    for (const { id } of this.scene.cluster.nodes) this.diskOf(id).foreignBytes = 0;
  }
}

/** Reads a feed until it ends. Calls `onText` with whole lines. */
export async function readFeed(response: Response, onText: (text: string) => void): Promise<void> {
  const reader = response.body?.getReader();
  for (let rest = ''; ; ) {
    // A broken connection ends a feed, too.
    const piece = await reader?.read().catch(() => undefined);
    if (piece?.value === undefined) return;
    const text = rest + Buffer.from(piece.value).toString('latin1');
    rest = text.slice(text.lastIndexOf('\n') + 1);
    onText(text.slice(0, text.length - rest.length));
  }
}
