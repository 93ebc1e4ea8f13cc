// The clients of the soak test. Most of them wait for the end of every outage, so they know the outcome of their calls.
// The group "archive" keeps its whole log, but the state stays small, so the servers have no reason to need more memory.
import assert from 'node:assert/strict';
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { type Lock, Paxmesh } from '../../../packages/client/src/index.js';
import type { Random } from '../../../src/core/random.js';
import type { GroupStatus } from '../../../src/engine/views.js';
import { Ledger, runConsumers, SHORT_RETENTION, throwUnlessOutage } from '../../cluster/ledger.js';
import { eventually, pause } from '../../cluster/node-process.js';
import { ValueHistory } from '../value-history.js';
import { streamOf } from './order-machine.js';
import { placeOrder, readOrders, sumOrders, verifyOrders, watchShipments } from './orders.js';

/** A call that takes longer fails the run. */
const TIMEOUT_MS = 180_000;
const KEYS = 100;
/** Long runs write more slowly to the archive, so that all of it fits into a store. */
const ARCHIVE_VALUES_MAX = 60_000;
/** More than an order adds to the log, with its timer, its two events and the batches that handle them. */
const ORDER_BYTES = 12_000;
const RETENTIONS = {
  main: { keepInstances: 5000, keepDays: 0 },
  archive: { keepDays: 3650, keepBytes: Number.MAX_SAFE_INTEGER },
  bank: SHORT_RETENTION,
};

/** What the cluster has acknowledged in `main` and `archive`. */
interface Acknowledged {
  readonly archive: ValueHistory;
  commands: number;
  keyWrites: number;
  lockedWrites: number;
}

export class Clients {
  /** Time of each command of the machine, in ms. The reader empties this list. */
  readonly commitTimes: number[] = [];
  readonly #urls: readonly string[];
  readonly #random: Random;
  readonly #main: Paxmesh;
  readonly #bank: Paxmesh;
  readonly #ledger: Ledger;
  readonly #values = { acknowledged: 0, ofStreams: 0, compared: 0, afterBackups: 0, refused: 0, unknown: 0, read: 0 };
  readonly #acknowledged: Acknowledged;
  readonly #lockedCounts = new Set<number>();
  #followed = 0;
  #orders = 0;
  #watchedShipments = 0;
  #visits = 0;
  #lastLock: Lock | null = null;

  constructor(urls: readonly string[], random: Random) {
    this.#urls = urls;
    this.#random = random;
    this.#main = new Paxmesh({ urls, timeoutMs: TIMEOUT_MS });
    this.#bank = new Paxmesh({ urls, group: 'bank', timeoutMs: TIMEOUT_MS });
    this.#ledger = new Ledger(random, (holds, message) => assert.ok(holds, message));
    const archive = new ValueHistory('archive', Number.POSITIVE_INFINITY, 1000, random, this.#values);
    this.#acknowledged = { archive, commands: 0, keyWrites: 0, lockedWrites: 0 };
  }

  get summary(): string {
    const { commands, keyWrites, lockedWrites } = this.#acknowledged;
    const { acknowledged, ofStreams, refused, unknown } = this.#values;
    const { transfers, deletions } = this.#ledger.counts;
    return (
      `${acknowledged} values (${ofStreams} in streams; ${refused} more refused, ${unknown} unknown), ${commands} commands, ` +
      `${keyWrites} writes of keys, ${lockedWrites} writes under a lock, ${transfers + deletions} transfers, ` +
      `${this.#orders} orders with two events each, ${this.#visits} visits`
    );
  }

  async prepare(): Promise<void> {
    for (const [group, retention] of Object.entries(RETENTIONS)) {
      const request = {
        method: 'PATCH',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(retention),
      };
      const url = `${this.#urls[0]}/v1/groups/${group}/retention`;
      await eventually(`${group} has its retention`, async () => (await fetch(url, request)).ok);
    }
    await this.#ledger.open(this.#bank);
  }

  /** Runs the consumers, a follower of a machine and a live query. Only settles if one of them fails. */
  async read(): Promise<void> {
    await Promise.all([
      runConsumers(this.#bank, this.#random, () => pause(100), { batchTimeoutMs: TIMEOUT_MS }),
      sumOrders(this.#bank),
      this.#follow(),
      this.#watch(),
    ]);
  }

  /** Runs the writers until `signal` fires, which is expected after `durationMs`. The busiest ones pause for `thinkMs` on average. */
  async write(thinkMs: number, durationMs: number, signal: AbortSignal): Promise<void> {
    const repeat = async (meanPauseMs: number, step: () => Promise<void>): Promise<void> => {
      for (; !signal.aborted; await pause(2 * meanPauseMs * this.#random.next())) await step();
    };
    const [ledger, bank, { archive }] = [this.#ledger, this.#bank, this.#acknowledged];
    const archivePauseMs = Math.max(2 * thinkMs, (2 * durationMs) / ARCHIVE_VALUES_MAX);
    await Promise.all([
      ...[1, 2].flatMap(() => [
        repeat(archivePauseMs, () => archive.write(this.#anyUrl)),
        repeat(10 * thinkMs, () => this.#writeUnderLock()),
        repeat(15 * thinkMs, () => ledger.transfer(bank)),
      ]),
      repeat(10 * archivePauseMs, () => ledger.deposit(bank)),
      repeat(thinkMs, () => this.#command()),
      repeat(3 * thinkMs, () => this.#writeKey()),
      repeat(5 * thinkMs, () => this.#placeOrder()),
      repeat(5 * thinkMs, () => this.#lookUpOrders()),
      repeat(5 * thinkMs, () => archive.read(this.#anyUrl)),
      repeat(15 * thinkMs, () => this.#visit()),
      repeat(15 * thinkMs, () => ledger.fill(bank, `${this.#anyUrl}/v1/groups/bank`)),
      repeat(20 * thinkMs, () => ledger.audit(bank)),
      repeat(50 * thinkMs, () => ledger.truncate(bank)),
    ]);
  }

  /** Waits for one more acknowledged write from the writers that tolerate errors. */
  async progress(): Promise<void> {
    const acknowledged = this.#acknowledged;
    const [values, { lockedWrites }] = [acknowledged.archive.length, acknowledged];
    await eventually('a write under the lock succeeds', () => acknowledged.lockedWrites > lockedWrites, TIMEOUT_MS);
    await eventually('the archive accepts a value', () => acknowledged.archive.length > values, TIMEOUT_MS);
  }

  /** Returns a function that checks that another cluster has everything that was acknowledged until now. */
  remember(): (urls: readonly string[]) => Promise<void> {
    const expected = { ...this.#acknowledged, archive: this.#acknowledged.archive.copy() };
    const [ledger, orders] = [this.#ledger.copy(), this.#orders];
    return async (urls) => {
      await this.#compare(urls, expected);
      const copy = new Paxmesh({ urls, group: 'bank', timeoutMs: TIMEOUT_MS });
      const verifying = Promise.all([ledger.verify(copy), verifyOrders(copy, orders)]);
      await Promise.race([verifying, runConsumers(copy, this.#random, () => pause(0)), sumOrders(copy)]);
      await copy.close();
    };
  }

  /** Compares everything. The writers must have ended. `version` is that of the machine on all servers. */
  async verify(version: number): Promise<void> {
    await this.#command(version);
    await this.#compare(this.#urls, this.#acknowledged);
    await this.#ledger.verify(this.#bank);
    await verifyOrders(this.#bank, this.#orders);
    await eventually('the follower has all commands', () => this.#followed === this.#acknowledged.commands);
    await eventually('the live query has all shipments', () => this.#watchedShipments === this.#orders);
  }

  /** Returns the size of the values that the group `bank` has moved into pages. */
  async movedBytes(): Promise<number> {
    const status = (await (await fetch(`${this.#anyUrl}/v1/groups/bank`)).json()) as GroupStatus;
    return status.movedBytes;
  }

  async #compare(urls: readonly string[], { archive, commands, keyWrites, lockedWrites }: Acknowledged): Promise<void> {
    await eventually('all servers return the archive', () => archive.compare(urls), TIMEOUT_MS);
    const paxmesh = new Paxmesh({ urls, timeoutMs: TIMEOUT_MS });
    const hasReached = (what: string, found: number | undefined, expected: number) =>
      assert.ok((found ?? 0) >= expected, `${what} is ${found}, but ${expected} was acknowledged`);
    hasReached('the tally', await paxmesh.machine('tally').read<number>(), commands);
    hasReached('the locked counter', await paxmesh.kv.get<number>('locked'), lockedWrites);
    for (let write = keyWrites; write > Math.max(0, keyWrites - KEYS); write--)
      hasReached(keyOf(write), await paxmesh.kv.get<number>(keyOf(write)), write);
    await paxmesh.close();
  }

  async #command(version = 1): Promise<void> {
    const next = this.#acknowledged.commands + 1;
    const startedAt = performance.now();
    const { result } = await this.#main.machine('tally').propose(next, { version });
    this.commitTimes.push(performance.now() - startedAt);
    assert.equal(result, next, 'the machine applies each command once');
    this.#acknowledged.commands = next;
  }

  async #placeOrder(): Promise<void> {
    await this.#ledger.pace(this.#bank, ORDER_BYTES);
    await placeOrder(this.#bank, this.#orders + 1);
    this.#orders++;
  }

  async #lookUpOrders(): Promise<void> {
    const acknowledged = this.#orders;
    const { placed } = await readOrders(this.#bank, streamOf(this.#random.below(acknowledged + 1)));
    assert.ok(placed >= acknowledged, `a query found ${placed} orders, but ${acknowledged} were acknowledged`);
  }

  async #watch(): Promise<void> {
    for await (const shipped of watchShipments(this.#bank)) {
      assert.ok(shipped >= this.#watchedShipments, 'a live query never goes back');
      this.#watchedShipments = shipped;
    }
  }

  async #follow(): Promise<void> {
    for await (const { values } of this.#main.machine('tally').follow({ from: 'earliest' }))
      for (const { value } of values) assert.equal(value, ++this.#followed, 'a follower gets each command once');
  }

  /** Compares each value of a key before it's overwritten. */
  async #writeKey(): Promise<void> {
    const next = this.#acknowledged.keyWrites + 1;
    const expected = next > KEYS ? next - KEYS : undefined;
    assert.equal(await this.#main.kv.get(keyOf(next)), expected, 'a key has its last acknowledged value');
    await this.#main.kv.put(keyOf(next), next);
    this.#acknowledged.keyWrites = next;
  }

  async #writeUnderLock(): Promise<void> {
    const lock = await this.#main.lock('counter', { ttlMs: 5000, waitMs: TIMEOUT_MS });
    const [last, acknowledged] = [this.#lastLock, this.#acknowledged];
    if (lock.isHeld) {
      assert.ok(last === null || (!last.isHeld && last.fence < lock.fence), 'a lock has one holder at a time');
      this.#lastLock = lock;
    }
    try {
      const before = acknowledged.lockedWrites;
      const count = (await this.#main.kv.get<number>('locked')) ?? 0;
      assert.ok(count >= before, `the locked counter is ${count}, but ${before} was acknowledged`);
      await pause(this.#random.below(300));
      await lock.kv.put('locked', count + 1);
      assert.ok(!this.#lockedCounts.has(count), `two holders of the lock both replaced ${count}`);
      this.#lockedCounts.add(count);
      acknowledged.lockedWrites = Math.max(acknowledged.lockedWrites, count + 1);
    } catch (error) {
      if (!isPaxmeshError(error, 'lock-lost', 'precondition-failed')) throw error;
    }
    await lock.release().catch(throwUnlessOutage);
  }

  /** Acts as a short-lived program, whose connections and names the veteran must forget. */
  async #visit(): Promise<void> {
    const visitor = new Paxmesh({ urls: this.#urls, timeoutMs: TIMEOUT_MS });
    const name = `visit/${++this.#visits}`;
    await visitor.kv.put(name, true, { ttlMs: 10_000 });
    await visitor.lock(name, { ttlMs: 10_000, waitMs: TIMEOUT_MS });
    await visitor.kv.mirror(name);
    await visitor.close();
  }

  get #anyUrl(): string {
    return this.#urls[this.#random.below(this.#urls.length)] as string;
  }
}

function keyOf(write: number): string {
  return `key/${write % KEYS}`;
}
