// Plays random histories on three caches. Messages, the log and reads of the database take random time.
import assert from 'node:assert/strict';
import { performance } from 'node:perf_hooks';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Random } from '../../../src/core/random.js';
import { Cache } from '../src/cache.js';
import type { partsOf } from '../src/node.js';

type Parts = ReturnType<typeof partsOf>;
type Kind = 'clear' | 'delete' | 'set';

interface Sent {
  /** Null: messages are missing. */
  readonly message: unknown;
  /** What the sender had applied. */
  readonly after: number;
  readonly due: number;
}

interface Listening {
  readonly hear: (message: unknown) => void;
  readonly onLost: () => void;
}

const HISTORIES = 40;
const SERVERS = [0, 1, 2] as const;
/** The clocks of the servers differ. */
const SKEWS = [0, 300, -300];
let clock = 1_000_000;
let skew = 0;

class World {
  readonly #random: Random;
  readonly #loss: number;
  readonly #applied = SERVERS.map(() => 0);
  readonly #queues = new Map<string, Sent[]>();
  readonly #listening: Listening[] = [];
  #reads: { readonly server: number; readonly due: number; value: number }[] = [];
  readonly #caches: readonly Cache[];
  /** The value in the database. */
  #truth = 0;

  constructor(seed: number, loss: number) {
    this.#random = new Random(seed);
    this.#loss = loss;
    this.#caches = SERVERS.map((server) => new Cache('x', 1e6, this.#parts(server)));
  }

  #parts(server: number): Parts {
    const publish: Parts['publish'] = (_channel, value) => {
      const message = structuredClone(value);
      const after = this.#applied[server] ?? 0;
      for (const to of SERVERS) {
        const name = `${server}${to}`;
        const isLost = this.#random.next() < this.#loss;
        const sent = { message: isLost ? null : message, after, due: clock + this.#random.next() * 20 };
        if (to !== server) this.#queues.set(name, isLost ? [sent] : [...(this.#queues.get(name) ?? []), sent]);
      }
    };
    const subscribe: Parts['subscribe'] = (_channel, listener, { onLost = () => undefined } = {}) => {
      this.#listening[server] = { hear: (message) => listener(message, ''), onLost };
      return () => undefined;
    };
    return { publish, subscribe } as Parts;
  }

  #at<Result>(server: number, work: (cache: Cache) => Result): Result {
    skew = SKEWS[server] ?? 0;
    return work(this.#caches[server] as Cache);
  }

  #deliver(): void {
    for (const [name, queue] of this.#queues) {
      const to = Number(name[1]);
      for (let [next] = queue; next && next.due <= clock && next.after <= Number(this.#applied[to]); [next] = queue) {
        queue.shift();
        const { message } = next;
        const { hear, onLost } = this.#listening[to] as Listening;
        this.#at(to, () => (message === null ? onLost() : hear(message)));
      }
    }
    const due = this.#reads.filter((read) => read.due <= clock);
    this.#reads = this.#reads.filter((read) => read.due > clock);
    for (const { server, value } of due) this.#at(server, (cache) => cache.set('k', value, 0));
  }

  play(kinds: readonly Kind[], lagMs: number): void {
    const random = this.#random;
    const laggingUntil = SERVERS.map(() => 0);
    for (let step = 0; step < 150; step++) {
      clock += random.next() * 10;
      for (const server of SERVERS)
        if (Number(laggingUntil[server]) < clock && random.next() < 0.7) this.#applied[server] = this.#truth;
      this.#deliver();
      const server = random.below(3);
      if (random.next() < 0.12) this.#change(server, kinds);
      else if (random.next() < 0.03) laggingUntil[server] = clock + random.next() * lagMs;
      else if (this.#at(server, (cache) => cache.get('k')) === undefined)
        this.#reads.push({ server, due: clock + random.next() * 30, value: Number(this.#applied[server]) });
    }
    for (let step = 0; step < 100; step++) {
      clock += 100;
      this.#applied.fill(this.#truth);
      this.#deliver();
    }
  }

  #change(server: number, kinds: readonly Kind[]): void {
    this.#truth++;
    this.#applied[server] = this.#truth;
    // Two servers that set new values at the same time can still get in each other's way, as with Redis.
    const possible = kinds.filter((kind) => kind !== 'set' || server === 0);
    const kind = possible[this.#random.below(possible.length)];
    // So can two requests of the same server.
    if (kind === 'set') for (const read of this.#reads) if (read.server === server) read.value = this.#truth;
    this.#at(server, (cache) => {
      if (kind === 'set') cache.set('k', this.#truth, 0);
      else if (kind === 'clear') cache.clear('');
      else cache.delete('k');
    });
  }

  get hasOld(): boolean {
    return SERVERS.some(
      (server) => ![undefined, this.#truth].includes(this.#at(server, (cache) => cache.get('k')) as number),
    );
  }
}

test('no server keeps an old value, whatever is on its way at the same time', async (t) => {
  t.mock.method(Date, 'now', () => clock + skew);
  t.mock.method(performance, 'now', () => clock);
  for (const [name, kinds, lagMs, loss] of [
    ['deletes', ['delete'], 0, 0],
    ['a server is seconds behind', ['delete'], 4000, 0],
    ['all kinds of changes', ['clear', 'delete', 'set'], 1000, 0],
    ['lost messages', ['clear', 'delete'], 1000, 0.05],
  ] as const) {
    const worlds = Array.from({ length: HISTORIES }, (_, seed) => new World(seed, loss));
    for (const world of worlds) world.play(kinds, lagMs);
    // Values that may be old have ended.
    clock += 60_000;
    await pause(10);
    const seeds = worlds.flatMap((world, seed) => (world.hasOld ? [seed] : []));
    assert.deepEqual(seeds, [], name);
  }
});

test('a value that was read before another request deleted its key lives for a second', async (t) => {
  t.mock.method(performance, 'now', () => clock);
  const cache = new Cache('x', 1e6, { publish: () => undefined, subscribe: () => () => undefined } as unknown as Parts);
  assert.equal(cache.get('price'), undefined);
  cache.delete('price');
  cache.set('price', 'old', 0);
  assert.equal(cache.get('price'), 'old');
  clock += 1100;
  // The cache reads the clock once in a while.
  await pause(10);
  assert.equal(cache.get('price'), undefined);
});
