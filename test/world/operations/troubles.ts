// What goes wrong during one operation. Each trouble ends without help, because the operator just waits for the cluster.
import { MAIN } from '../../../src/state/system/groups.js';
import { pause } from '../../cluster/node-process.js';
import type { Operator } from '../operator.js';
import type { Link } from '../sockets.js';
import { GROUP, type Site } from './site.js';
import type { Values } from './values.js';

/** Long enough for both ends of a link to give it up. */
export const BREAK_MS = 1000;
const DOWN_MS_MAX = 15_000;
const BEHIND_MS_MAX = 6000;
/** A store checks its free space every second. */
const NOTICE_MS = 1600;
const MISSED_BYTES = 700_000;
const INCIDENTS_MAX = 3;
const TICK_MS = 100;
const CLIENT_MS_MAX = 3000;

export class Troubles {
  readonly #site: Site;
  readonly #operator: Operator;
  readonly #values: Values;
  readonly #running: Promise<void>[] = [];
  #isOver = false;
  #onBreak = (): void => undefined;
  /** The server that `leaveBehind` has chosen. */
  behind: string | null = null;

  constructor(site: Site, values: Values) {
    this.#site = site;
    this.#operator = site.operator;
    this.#values = values;
  }

  /**
   * In most calls, this server misses the next values, because it's full or down until some time after `begin`. It may then get a
   * checkpoint instead, so that it has the state and its older values, but not those in between.
   */
  async leaveBehind(id = this.#site.any): Promise<void> {
    const operator = this.#operator;
    const how = operator.pick(['stays', 'is full', 'is full', 'is down', 'is down', 'is down']);
    if (how === 'stays') return;
    this.behind = id;
    if (how === 'is down') await operator.crash(id);
    else {
      operator.fillDisk(id);
      await pause(NOTICE_MS);
    }
    for (const group of operator.pick([[GROUP], [GROUP], [GROUP], [GROUP, MAIN], [MAIN]])) {
      await this.#values.tryToWrite(group, operator.scene.random.between(0.3, 1) * MISSED_BYTES);
      if (how !== 'is down') continue;
      for (const other of operator.running)
        await operator.attempt(`${other} POST /groups/${group}/checkpoints`, {}, BREAK_MS);
    }
    if (how === 'is down' || operator.oneIn(4)) return;
    // A full server gets a checkpoint when it connects.
    await (operator.oneIn(2) ? this.#breakLinks([id]) : this.#restart(id, BREAK_MS));
    await operator.wait(4000);
  }

  /** Makes the links so slow that a copy takes seconds, and interrupts some of the copies. */
  begin({ mayCrash = true } = {}): void {
    const operator = this.#operator;
    const copyMs = operator.scene.random.between(2000, 8000);
    operator.tell(`a copy of all values takes ${Math.round(copyMs)} ms`);
    this.#site.slowDown((1000 * this.#values.bytes) / copyMs);
    this.#inBackground(async () => {
      if (this.behind === null) return;
      await operator.wait(operator.pick([0, 0, BEHIND_MS_MAX]));
      operator.tell('all disks have space');
      operator.freeDisks();
      // A server can also refuse to start on a full disk.
      await pause(TICK_MS);
      this.#startIfKept(this.behind);
    });
    this.#interruptInstalls();
    this.#inBackground(async () => {
      for (let left = 1 + operator.scene.random.below(INCIDENTS_MAX); left > 0; left--) {
        const link = await this.#duringCopy(operator.scene.random.next() ** 3 * copyMs);
        if (link === null) return;
        const id = operator.oneIn(2) ? link.from : operator.pick([link.from, link.to]);
        if (mayCrash && operator.oneIn(2)) await this.#restart(id, DOWN_MS_MAX);
        else await this.#breakLinks(operator.oneIn(3) ? operator.running : [id]);
      }
    });
  }

  /** A server that has just installed a checkpoint has the most to copy, so its links often break right then. */
  #interruptInstalls(): void {
    const operator = this.#operator;
    const { nodes, world } = operator.scene.simulation;
    let left = INCIDENTS_MAX;
    const interrupt = async (id: string): Promise<void> => {
      if (this.#isOver || operator.oneIn(4) || left-- <= 0) return;
      await operator.wait(TICK_MS);
      await this.#breakLinks([id]);
    };
    nodes.onLog = (id, event) => {
      if (event === 'installed') world.after(0, () => this.#inBackground(() => interrupt(id)), world.test);
    };
  }

  /** Resolves when links break, or when none have for a while. */
  untilBreak(): Promise<void> {
    return new Promise((resolve) => {
      this.#onBreak = resolve;
      setTimeout(resolve, BEHIND_MS_MAX);
    });
  }

  /** Starts a client that reads, and sometimes one that writes. Groups without writes take other paths. */
  startClients(): void {
    const operator = this.#operator;
    const repeat = (turn: () => Promise<void>): void =>
      this.#inBackground(async () => {
        for (await operator.wait(CLIENT_MS_MAX); !this.#isOver; await operator.wait(CLIENT_MS_MAX)) await turn();
      });
    repeat(() => this.#values.readAny());
    if (operator.oneIn(3)) repeat(() => this.#values.tryToWrite(operator.pick([MAIN, GROUP]), 0));
  }

  async end(): Promise<void> {
    this.#isOver = true;
    this.#operator.scene.simulation.nodes.onLog = () => undefined;
    this.#site.slowDown(Number.POSITIVE_INFINITY);
    await Promise.all(this.#running);
  }

  #inBackground(work: () => Promise<void>): void {
    this.#running.push(work().catch((error: unknown) => this.#operator.scene.fail(error)));
  }

  /** Waits until servers have copied for this time. Returns a busy link, or null if the operation is over. */
  async #duringCopy(ms: number): Promise<Link | null> {
    const { scene } = this.#operator;
    for (let leftMs = ms; !this.#isOver; await pause(TICK_MS)) {
      const { running } = this.#operator;
      const links = scene.simulation.network.busyLinks.filter(
        ({ from, to }) => running.includes(from) && running.includes(to),
      );
      if (links.length === 0) continue;
      leftMs -= TICK_MS;
      if (leftMs < 0) return this.#operator.pick(links);
    }
    return null;
  }

  async #breakLinks(ids: readonly string[]): Promise<void> {
    const { servers } = this.#operator;
    this.#operator.tell(`the links of ${ids.join(' and ')} break for a second`);
    for (const id of ids) servers.cutOff([id]);
    this.#onBreak();
    await pause(BREAK_MS);
    servers.reconnect();
  }

  async #restart(id: string, downMsMax: number): Promise<void> {
    const operator = this.#operator;
    await operator.crash(id);
    await operator.wait(downMsMax);
    this.#startIfKept(id);
  }

  /** The operator may have discarded the server in the meantime. */
  #startIfKept(id: string): void {
    if (this.#operator.scene.cluster.nodes.some((node) => node.id === id)) this.#operator.start(id);
  }
}
