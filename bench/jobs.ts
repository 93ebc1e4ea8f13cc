// BullMQ on a Redis that syncs every write, on Postgres, and on one and three nodes of Paxmesh, in turn: jobs added and finished in a second,
// and the processor time of each in the app and in the servers. Each round has new servers and a new app. Postgres needs `npm install
// --no-save pg && npm run build`. `node dist/bench/jobs.js [rounds] [system]`
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { createPaxmeshBackend } from '@paxmesh/jobs';
import { createPostgresBackend, Queue, setDefaultBackendFactory, Worker } from 'bullmq';
import { print } from '../scripts/program.js';
import { count, median, table } from './figures.js';
import { client, ifInstalled } from './installed.js';
import { cpuMs, Processes, startPaxmesh, startPostgres, startRedis } from './process.js';

const PHASE_MS = 3000;
const BULK = 1000;
const CALLERS = 64;
const CONCURRENCY = 100;

/** In a second, and the microseconds that one takes. */
interface Rate {
  readonly jobs: number;
  readonly app: number;
  readonly servers: number;
}

const PHASES = ['bulk', 'single', 'finished'] as const;

type Rates = Readonly<Record<(typeof PHASES)[number], Rate>>;

const SYSTEMS: Readonly<Record<string, (processes: Processes) => Promise<string[]>>> = {
  Redis: async (processes) => {
    const { url, server } = await startRedis(processes);
    return [url, String(server.pid)];
  },
  Postgres: async (processes) => {
    await client('pg');
    const { url, server } = await startPostgres(processes, { hasReplica: false });
    return [url, String(server.pid)];
  },
  'Paxmesh, one node': (processes) => startNodes(processes, 1),
  'Paxmesh, three nodes': (processes) => startNodes(processes, 3),
};

const [first = '3', url] = process.argv.slice(2);
if (Number(first) > 0) await compare(Number(first), url);
else if (url !== undefined) {
  process.send?.(await measure(url, process.argv.slice(4).map(Number)));
  process.exit(0);
}

async function startNodes(processes: Processes, nodes: number): Promise<string[]> {
  const { urls, children } = await startPaxmesh(processes, 'embedded', { nodes });
  return [urls.map(({ origin }) => origin).join(), ...children.map(({ pid }) => String(pid))];
}

async function compare(rounds: number, only?: string): Promise<void> {
  const all = new Map<string, Rates[]>();
  for (let round = 1; round <= rounds; round++) {
    for (const [name, start] of Object.entries(SYSTEMS)) {
      const isMissing = round > 1 && !all.has(name);
      if (isMissing || (only !== undefined && !name.includes(only))) continue;
      const processes = new Processes();
      try {
        const servers = await ifInstalled(name, () => start(processes));
        if (servers === null) continue;
        const child = fork(fileURLToPath(import.meta.url), [name, ...servers]);
        processes.add(child);
        const failed = once(child, 'exit').then(() => Promise.reject(new Error(`the program for ${name} has failed`)));
        const [rates] = (await Promise.race([once(child, 'message'), failed])) as [Rates];
        all.set(name, [...(all.get(name) ?? []), rates]);
      } finally {
        await processes.end();
      }
    }
  }
  const head = [
    'jobs a second',
    `added in bulks of ${count(BULK)}`,
    `added by ${CALLERS} callers`,
    'finished by one worker',
  ];
  print(table([head, ...Array.from(all, ([name, rates]) => [name, ...PHASES.map((phase) => cellOf(rates, phase))])]));
}

async function measure(url: string, servers: readonly number[]): Promise<Rates> {
  const connection = connectTo(url);
  const job = { name: 'mail', data: { to: 'someone@example.com', number: 1 }, opts: { removeOnComplete: true } };
  const jobs = Array.from({ length: BULK }, () => job);

  /** Counts what is done from now on. */
  const rateOf = async (done: () => number): Promise<Rate> => {
    const pids = servers.map((pid) => ({ pid }));
    const before = { jobsDone: done(), at: performance.now(), app: process.cpuUsage(), servers: cpuMs(pids) };
    await pause(PHASE_MS);
    const jobsDone = done() - before.jobsDone;
    const { user, system } = process.cpuUsage(before.app);
    return {
      jobs: Math.round((jobsDone * 1000) / (performance.now() - before.at)),
      app: Math.round((user + system) / jobsDone),
      servers: Math.round(((cpuMs(pids) - before.servers) * 1000) / jobsDone),
    };
  };
  const rateWhile = async (callers: number, step: number, work: () => Promise<unknown>): Promise<Rate> => {
    let [jobsDone, isOver] = [0, false];
    const call = async (): Promise<void> => {
      for (; !isOver; jobsDone += step) await work();
    };
    const calls = Array.from({ length: callers }, call);
    await pause(PHASE_MS / 3);
    const rate = await rateOf(() => jobsDone);
    isOver = true;
    await Promise.all(calls);
    return rate;
  };

  const queue = new Queue('bench', { connection });
  const bulk = await rateWhile(1, BULK, () => queue.addBulk(jobs));
  const singles = new Queue('singles', { connection });
  const single = await rateWhile(CALLERS, 1, () => singles.add(job.name, job.data, job.opts));
  let jobsDone = 0;
  const worker = new Worker('bench', async () => undefined, { connection, concurrency: CONCURRENCY });
  worker.on('completed', () => {
    jobsDone += 1;
  });
  while (jobsDone < 10 * CONCURRENCY) await pause(10);
  const finished = await rateOf(() => jobsDone);
  if ((await queue.getWaitingCount()) === 0) throw new Error('the worker was faster than the jobs were added');
  return { bulk, single, finished };
}

/** Returns the connection of the queues and workers. */
function connectTo(url: string): object {
  const { protocol, hostname: host, port } = new URL(url.split(',')[0] as string);
  if (protocol === 'redis:') return { host, port: Number(port) };
  if (protocol === 'postgres:') {
    setDefaultBackendFactory(createPostgresBackend);
    return { connectionString: url, migrate: true };
  }
  setDefaultBackendFactory(createPaxmeshBackend);
  return { urls: url };
}

function cellOf(rates: readonly Rates[], phase: keyof Rates): string {
  const of = (value: keyof Rate) => count(median(rates.map((each) => each[phase][value])));
  return `${of('jobs')} (${of('app')} + ${of('servers')} µs)`;
}
