// The writers and the consumer of `npm run test:kubernetes`. They run in a pod of the image under test, with the client that the image
// has, and reach the nodes through their Service like any app. The test calls `METHODS` over HTTP from within that pod.
import { createServer, request } from 'node:http';
import { json, text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { Paxmesh, PaxmeshError } from '@paxmesh/client';
import { Redis } from 'ioredis';
import { copyDifferences, differences, type StoredValue, type Write } from './comparison.js';

/** What the writers have seen since the last call of `takeFigures`. */
export interface Figures {
  acknowledged: number;
  slowestMs: number;
  /** The number of failed writes for each kind of writer and error. */
  readonly failures: Record<string, number>;
}

const STREAMS = ['orders/0', 'orders/1', 'orders/2', 'orders/3'];
/** The writer that uses plain HTTP. It has no retries, so it shows every request that a deploy drops. */
const PLAIN = 'plain HTTP';
/** The pauses between two writes. The plain writer's is shorter, so that it also hits brief gaps. */
const THINK_MS = { plain: 100, client: 400 };
const PLAIN_TIMEOUT_MS = 15_000;
/** The longest wait for a writer or the consumer. After an outage, the consumer can pause for a minute. */
const WAIT_MS = 120_000;
const GROUP = '/v1/groups/main';
const { PAXMESH_URL = '', PAXMESH_TOKEN, PAXMESH_STORE = '', CONTROL_PORT } = process.env;
const headers = { authorization: `Bearer ${PAXMESH_TOKEN}` };

const paxmesh = new Paxmesh();
const writesOf = new Map([PLAIN, ...STREAMS].map((name) => [name, [] as Write[]]));
let figures: Figures = { acknowledged: 0, slowestMs: 0, failures: {} };
/** For each writer, its first value that a restore or a recovery is allowed to lose. */
let firstUnsaved = new Map<string, number>();

const METHODS = {
  /** The pod's startup probe. */
  async ping(): Promise<void> {},

  async start(): Promise<void> {
    void keepWriting(PLAIN, postOnce);
    for (const name of STREAMS) {
      const stream = paxmesh.stream<number>(name);
      void keepWriting(name, async (value) => positionOf(await stream.append(value)));
    }
    void paxmesh.consume<number>('copier', { streamPrefix: 'orders/', partitions: 4 }, (events, transaction) => {
      for (const event of events) if (!event.deleted) transaction.append(`copies/${event.stream}`, event.value);
    });
  },

  async takeFigures(): Promise<Figures> {
    const taken = figures;
    figures = { acknowledged: 0, slowestMs: 0, failures: {} };
    return taken;
  },

  /** Waits until each writer has got an acknowledgment for a new write. */
  async untilAllWrite(): Promise<void> {
    const deadline = performance.now() + WAIT_MS;
    for (const [name, writes, from] of Array.from(writesOf, ([name, each]) => [name, each, each.length] as const)) {
      while (!writes.slice(from).some(({ outcome }) => outcome === 'acknowledged')) {
        if (performance.now() > deadline) throw new Error(`the writer ${name} can no longer write`);
        await pause(THINK_MS.plain);
      }
    }
  },

  /** Marks the point up to which a restore or a recovery must keep everything. */
  async markSaved(): Promise<void> {
    // A writer's last write may still be running.
    firstUnsaved = new Map([...writesOf].map(([name, writes]) => [name, writes.length - 1]));
  },

  /** Stops expecting the values that were acknowledged since `markSaved`. Must be called while no node runs. */
  async forgetUnsaved(): Promise<void> {
    for (const [name, writes] of writesOf) {
      for (let value = firstUnsaved.get(name) ?? writes.length; value < writes.length; value++)
        if (writes[value]?.outcome === 'acknowledged') writes[value] = { outcome: 'unknown' };
    }
  },

  /** Reads all values through each of these nodes, and returns what's wrong with them. The writers keep running. */
  async compare(urls: readonly string[]): Promise<{ readonly compared: number; readonly problems: string[] }> {
    const expected = new Map([...writesOf].map(([name, writes]) => [name, [...writes]]));
    const problems: string[] = [];
    for (const url of urls) {
      // With a custom `fetch`, the client never switches to another member.
      const node = new Paxmesh({ urls: url, fetch });
      const note = (name: string, found: readonly string[]) =>
        problems.push(...found.map((problem) => `${name}, read through ${url}: ${problem}`));
      for (const name of STREAMS) {
        const originals = await readStream(node, name);
        note(name, differences(expected.get(name) ?? [], originals));
        await node.consumer('copier').reached(undefined, { timeoutMs: WAIT_MS });
        note(name, copyDifferences(originals, await readStream(node, `copies/${name}`)));
      }
      // After those linearizable reads, the node has applied everything that's expected.
      note(PLAIN, differences(expected.get(PLAIN) ?? [], await readLog(url)));
      await node.close();
    }
    const compared = [...expected.values()].flat().filter(({ outcome }) => outcome === 'acknowledged').length;
    return { compared, problems };
  },

  /** Deletes the keys that match this pattern from the pool's Redis servers. Each server loses all of them at the same moment. */
  deleteKeys(match: string): Promise<void> {
    return onEachRedis(async (redis) => {
      const keys: string[] = [];
      for await (const found of redis.scanStream({ match, count: 1000 })) keys.push(...found);
      if (keys.length > 0) await redis.unlink(keys);
    });
  },

  /** Deletes the function libraries that match this pattern. Nodes use them to notice that their keys were deleted. */
  deleteFunctions(pattern: string): Promise<void> {
    return onEachRedis(async (redis) => {
      const libraries = (await redis.call('FUNCTION', 'LIST', 'LIBRARYNAME', pattern)) as [string, string][];
      for (const [, name] of libraries) await redis.call('FUNCTION', 'DELETE', name);
    });
  },
};

export type Methods = typeof METHODS;

createServer(async (call, response) => {
  try {
    const [name, ...args] = (await json(call)) as [keyof Methods, ...unknown[]];
    const result = await Reflect.apply(METHODS[name], undefined, args);
    response.end(JSON.stringify(result ?? null));
  } catch (error) {
    response.writeHead(500).end(error instanceof Error ? error.stack : String(error));
  }
}).listen(Number(CONTROL_PORT), '127.0.0.1');
// The first process of a container ignores signals that it doesn't handle.
process.on('SIGTERM', () => process.exit());

async function keepWriting(name: string, write: (value: number) => Promise<string>): Promise<never> {
  const writes = writesOf.get(name) ?? [];
  for (;;) {
    const value = writes.push({ outcome: 'unknown' }) - 1;
    const startedAt = performance.now();
    try {
      writes[value] = { outcome: 'acknowledged', position: await write(value) };
      figures.acknowledged++;
      figures.slowestMs = Math.max(figures.slowestMs, performance.now() - startedAt);
    } catch (error) {
      const { code, outcome } = error as Partial<PaxmeshError>;
      if (code === undefined) throw error;
      if (outcome === 'none') writes[value] = { outcome };
      const failure = `${code} (${error instanceof PaxmeshError ? 'client' : PLAIN})`;
      figures.failures[failure] = (figures.failures[failure] ?? 0) + 1;
    }
    await pause(name === PLAIN ? THINK_MS.plain : THINK_MS.client);
  }
}

/** Proposes a value over a new connection, so that the Service chooses a pod each time. Rejects with a `code`. */
function postOnce(value: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(PLAIN_TIMEOUT_MS);
    const options = {
      method: 'POST',
      agent: false,
      headers: { ...headers, 'content-type': 'application/json' },
      signal,
    };
    request(`${PAXMESH_URL}${GROUP}/proposals`, options, (response) => {
      text(response).then((body) => {
        const answer = JSON.parse(body);
        if (response.statusCode === 201) resolve(positionOf(answer));
        else reject(answer);
      }, reject);
    })
      .on('error', reject)
      .end(String(value));
  });
}

function positionOf({ instanceId, revision }: { readonly instanceId: number; readonly revision?: number }): string {
  return revision === undefined ? `instance ${instanceId}` : `revision ${revision} in instance ${instanceId}`;
}

async function readStream(node: Paxmesh, name: string): Promise<StoredValue[]> {
  const { values } = await node.stream<number>(name).read();
  return values.map((item) => ({ value: item.value, position: positionOf(item) }));
}

interface Page {
  readonly items: readonly { readonly instanceId: number; readonly values: readonly { readonly value: number }[] }[];
  readonly next: number;
  readonly lastChosen: number;
}

async function readLog(url: string): Promise<StoredValue[]> {
  const stored: StoredValue[] = [];
  for (let from = ''; ; ) {
    const response = await fetch(`${url}${GROUP}/instances?machines=log&limit=1000${from}`, { headers });
    if (!response.ok) throw new Error(`${response.url} answered ${response.status}: ${await response.text()}`);
    const { items, next, lastChosen } = (await response.json()) as Page;
    for (const item of items) for (const { value } of item.values) stored.push({ value, position: positionOf(item) });
    if (next > lastChosen) return stored;
    from = `&from=${next}`;
  }
}

async function onEachRedis(work: (redis: Redis) => Promise<void>): Promise<void> {
  for (const address of new Set(PAXMESH_STORE.split(','))) {
    // The other parameters are only for Paxmesh.
    const url = new URL(address);
    const db = url.searchParams.get('db');
    url.search = db === null ? '' : `db=${db}`;
    const redis = new Redis(url.href);
    await work(redis).finally(() => redis.disconnect());
  }
}
