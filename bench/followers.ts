// What 500 followers cost the three servers for each commit, and how long they wait for it, beside JetStream. The systems take turns.
// `node dist/bench/followers.js [another built checkout]`
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { print } from '../scripts/program.js';
import { median, ms, quantile, table } from './figures.js';
import { ifInstalled } from './installed.js';
import { startJetStream } from './jetstream.js';
import { cpuMs, Processes, ROOT, startPaxmesh } from './process.js';

const FOLLOWERS = 500;
const COMMITS = 100;
/** The first round only warms up. */
const ROUNDS = 4;

interface System {
  readonly children: readonly ChildProcess[];
  append(text: string): Promise<unknown>;
  follow(seen: (text: string) => void): Promise<void>;
}

const processes = new Processes();
try {
  const systems = new Map<string, System>([['Paxmesh', await paxmesh(ROOT)]]);
  for (const root of process.argv.slice(2)) systems.set(root, await paxmesh(root));
  const jetStream = await ifInstalled('JetStream', () => startJetStream(processes));
  if (jetStream !== null) systems.set('JetStream', jetStream);
  const runs = [];
  for (const [name, system] of systems) {
    runs.push({ name, run: await withFollowers(system), costs: [] as number[], delays: [] as number[] });
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { run, costs, delays } of runs) {
      const result = await run();
      if (round === 0) continue;
      costs.push(result.cpuMs);
      for (const delay of result.delays) delays.push(delay);
    }
  }
  const rows = runs.map(({ name, costs, delays }) => {
    return [name, ms(median(costs)), ...[0.5, 0.99, 1].map((share) => ms(quantile(delays, share)))];
  });
  print(table([['', 'CPU time', 'p50 latency', 'p99', 'max'], ...rows]));
} finally {
  await processes.end();
}
process.exit();

async function paxmesh(root: string): Promise<System> {
  const { urls, leader, children } = await startPaxmesh(processes, 'embedded', { root });
  const group = `${urls[leader]?.origin}/v1/groups/main`;
  return {
    children,
    append: async (body) => (await fetch(`${group}/proposals`, { method: 'POST', body })).arrayBuffer(),
    follow: async (seen) => {
      const socket = new WebSocket(`${group.replace('http', 'ws')}/feed`);
      socket.on('message', (frame) => {
        for (const { value } of JSON.parse(String(frame)).values ?? []) seen(value);
      });
      await once(socket, 'message');
    },
  };
}

/** Returns a function that commits values one by one, each when all followers have the previous one. */
async function withFollowers({ children, append, follow }: System) {
  let seen = (): void => undefined;
  for (let count = 0; count < FOLLOWERS; count++) await follow(() => seen());
  return async () => {
    const delays: number[] = [];
    const before = cpuMs(children);
    for (let commits = 1; commits <= COMMITS; commits++) {
      const sentAt = performance.now();
      const isSeen = new Promise<void>((resolve) => {
        seen = () => {
          if (delays.push(performance.now() - sentAt) === commits * FOLLOWERS) resolve();
        };
      });
      await Promise.all([append('x'.repeat(100)), isSeen]);
    }
    return { cpuMs: (cpuMs(children) - before) / COMMITS, delays };
  };
}
