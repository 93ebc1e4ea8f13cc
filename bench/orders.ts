// What a few orders a second cost a shop with three servers. Each order counts, is stored for a while, and has a job that one of the
// servers does. The same app runs on Paxmesh, with a single transaction, on Paxmesh with keys and a BullMQ queue, and on a Redis
// that syncs every write, all at the same time. `node dist/bench/orders.js [orders a second]`
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { createPaxmeshBackend } from '@paxmesh/jobs';
import { Queue, setDefaultBackendFactory, Worker } from 'bullmq';
import Fastify, { type FastifyInstance } from 'fastify';
import { Redis } from 'ioredis';
import { paxmesh } from 'paxmesh';
import { print } from '../scripts/program.js';
import { freePort } from '../test/free-port.js';
import { cpuMs, Processes, startRedis } from './process.js';

const MEASURED_S = 30;
/** Node.js has compiled most of the code by then. */
const WARM_UP_S = 30;
const TTL_MS = 60_000;
const IDS = ['a', 'b', 'c'];

interface Shop {
  readonly name: string;
  readonly urls: readonly string[];
  readonly processes: readonly ChildProcess[];
  readonly latencies: number[];
}

interface Store {
  order(number: number): Promise<unknown>;
  /** Starts to do the jobs. */
  work(): void;
}

type Kind = 'Redis' | 'keys and a queue' | 'one transaction';

if (process.send === undefined) await compare(Number(process.argv[2] ?? 10));
else await serve(process.argv.slice(2));

async function compare(rate: number): Promise<void> {
  const processes = new Processes();
  try {
    const { url, server } = await startRedis(processes);
    const shops = [
      await startShop('Redis', processes, () => url, [server]),
      await startShop('keys and a queue', processes, (id) => join(processes.directory, 'keys', id)),
      await startShop('one transaction', processes, (id) => join(processes.directory, 'transaction', id)),
    ];
    let orders = 0;
    const send = async (count: number): Promise<void> => {
      const calls: Promise<void>[] = [];
      const start = performance.now();
      for (let sent = 1; sent <= count; sent++) {
        orders += 1;
        for (const shop of shops) calls.push(order(shop, orders));
        await pause(start + (sent * 1000) / rate - performance.now());
      }
      await Promise.all(calls);
    };
    await send(WARM_UP_S * rate);
    const before = shops.map((shop) => cpuMs(shop.processes));
    const commitsBefore = await Promise.all(shops.map(commitsOf));
    for (const { latencies } of shops) latencies.length = 0;
    await send(MEASURED_S * rate);
    const commitsAfter = await Promise.all(shops.map(commitsOf));
    for (const [index, { name, processes: all, latencies }] of shops.entries()) {
      const ms = (cpuMs(all) - (before[index] ?? 0)) / latencies.length;
      const median = latencies.sort((a, b) => a - b)[latencies.length >> 1];
      const commits = ((commitsAfter[index] ?? 0) - (commitsBefore[index] ?? 0)) / latencies.length;
      const cost = `${ms.toFixed(1)} ms of processor time an order, answered in ${median?.toFixed(1)} ms`;
      print(`${name.padEnd(16)} ${cost}${commits === 0 ? '' : `, ${commits.toFixed(2)} commits`}`);
    }
  } finally {
    await processes.end();
  }
}

/** Returns 0 for Redis. */
async function commitsOf({ urls: [url = ''] }: Shop): Promise<number> {
  return Number(await (await fetch(new URL('/commits', url))).text());
}

async function startShop(
  name: Kind,
  processes: Processes,
  storeOf: (id: string) => string,
  servers: readonly ChildProcess[] = [],
): Promise<Shop> {
  const ports = await Promise.all(IDS.map(freePort));
  const members = IDS.map((id, index) => `${id}=http://127.0.0.1:${ports[index]}`).join();
  const shops = IDS.map((id, index) => {
    const child = fork(fileURLToPath(import.meta.url), [name, storeOf(id), id, members, String(ports[index])]);
    processes.add(child);
    return child;
  });
  await Promise.all(shops.map((child) => once(child, 'message')));
  const urls = ports.map((port) => `http://127.0.0.1:${port}/orders`);
  return { name, urls, processes: [...shops, ...servers], latencies: [] };
}

async function order({ name, urls, latencies }: Shop, number: number): Promise<void> {
  const start = performance.now();
  const { status } = await fetch(`${urls[number % urls.length]}/${number}`, { method: 'POST' });
  if (status !== 200) throw new Error(`${name} answered with ${status}`);
  latencies.push(performance.now() - start);
}

/** One server of a shop. */
async function serve([kind, location = '', node = '', members = '', port = '']: readonly string[]): Promise<void> {
  const app = Fastify();
  if (kind !== 'Redis') await app.register(paxmesh, { node, members, store: `embedded:${location}` });
  const store = kind === 'Redis' ? inRedis(location) : kind === 'one transaction' ? inTransaction(app) : inKeys(app);
  app.post<{ Params: { number: string } }>('/orders/:number', async ({ params }) => {
    const number = Number(params.number);
    await store.order(number);
    return { number };
  });
  app.get('/commits', async () => String(app.paxmesh?.group('main').applied ?? 0));
  await app.listen({ host: '127.0.0.1', port: Number(port) });
  await app.paxmesh?.whenReady();
  store.work();
  process.send?.('ready');
}

function inRedis(url: string): Store {
  const redis = new Redis(url, { maxRetriesPerRequest: null });
  return withQueue(redis, async (number) => {
    await redis.incr('orders');
    await redis.set(`order/${number}`, 'open', 'PX', TTL_MS);
  });
}

function inKeys(app: FastifyInstance): Store {
  setDefaultBackendFactory(createPaxmeshBackend);
  const client = app.paxmesh;
  return withQueue(client, async (number) => {
    await client.kv.add('orders', 1);
    await client.kv.put(`order/${number}`, 'open', { ttlMs: TTL_MS });
  });
}

function withQueue(connection: object, store: Store['order']): Store {
  const mails = new Queue('mails', { connection });
  return {
    order: async (number) => {
      await store(number);
      await mails.add('mail', { number }, { removeOnComplete: 100 });
    },
    work: () => work(connection),
  };
}

function inTransaction({ paxmesh: client }: FastifyInstance): Store {
  setDefaultBackendFactory(createPaxmeshBackend);
  return {
    order: (number) => {
      const transaction = client.transact().add('orders', 1).put(`order/${number}`, 'open', { ttlMs: TTL_MS });
      return transaction.addJob('mails', { number }).commit();
    },
    work: () => work(client),
  };
}

function work(connection: object): void {
  void new Worker('mails', async () => undefined, { connection });
}
