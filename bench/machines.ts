// The cost of machines from `defineMachine` on three servers: commands over HTTP beside another revision, scans, and the longest
// stall while a million rows are saved or copied. `node dist/bench/machines.js --help`
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Paxmesh } from '../packages/client/src/index.js';
import { parseOptions, print } from '../scripts/program.js';
import { count, median, ms, table, withRange } from './figures.js';
import { load } from './http-load.js';
import { type Cluster, cpuMs, Processes, ROOT, startPaxmesh } from './process.js';
import { buildRevision, findRevision } from './revision.js';
import { STALL_METER } from './stall-meter.js';

const USAGE = `usage: node dist/bench/machines.js [--only commands|scans|stalls] [--against REV]

  --against REV   the revision for the commands' ratios (default: 260645b4, the last that runs them on every node)`;

const options = parseOptions(USAGE, { only: { type: 'string' }, against: { type: 'string', default: '260645b4' } });
const ROUNDS = 5;
const ROUND_MS = 2000;
const WARM_UP_MS = 6000;
const FILLED_PER_COMMAND = 5000;

function machinesFor(root: string): string {
  return `${STALL_METER}
import { defineMachine } from '${pathToFileURL(join(root, 'dist/lib/index.js'))}';
const total = (orders) => {
  let sum = 0;
  for (const { cents } of orders.values()) sum += cents;
  return sum;
};
export const shop = defineMachine({
  name: 'shop',
  initial: () => ({ count: 0, orders: new Map() }),
  apply: {
    counter: (state) => ++state.count,
    event: (state, _command, { append }) => append('counted', ++state.count),
    scan: (state) => (state.count = total(state.orders)),
    fill({ orders }, { more }) {
      for (let n = orders.size, end = n + more; n < end; n++) orders.set('order-' + n, { guest: 'guest-' + n, cents: n % 9000, isPaid: false });
    },
  },
  query: { scan: ({ orders }) => total(orders), stall },
});`;
}

const processes = new Processes();
try {
  for (const [name, measure] of Object.entries({ commands, scans, stalls }))
    if ((options.only ?? name) === name) print(`${table(await measure())}\n`);
} finally {
  await processes.end();
}

function start(root = ROOT): Promise<Cluster> {
  const file = join(processes.directory, `machines-${root === ROOT ? 'own' : 'other'}.mjs`);
  writeFileSync(file, machinesFor(root));
  return startPaxmesh(processes, 'embedded', { root, flags: ['--machines', file] });
}

function stop({ children }: Cluster): void {
  for (const child of children) child.kill('SIGKILL');
}

async function commands(): Promise<string[][]> {
  const revision = findRevision(options.against);
  const clusters = [await start(), await start(buildRevision(revision, processes.directory))];
  const rows = [['command over HTTP', 'connections', 'CPU time', `at ${revision.commit.slice(0, 8)}`, 'ratio']];
  for (const type of ['counter', 'event']) {
    for (const connections of [64, 1]) {
      const micros = async (cluster: Cluster, durationMs: number): Promise<number> => {
        const before = cpuMs(cluster.children);
        const request = { path: '/v1/groups/main/proposals', body: JSON.stringify({ type }), status: 201 };
        const headers = { 'content-type': 'application/json', 'paxmesh-machine': 'shop' };
        const done = await load({
          ...request,
          headers,
          targets: [cluster.urls[cluster.leader] as URL],
          connections,
          durationMs,
        });
        if (done.failures > 0) throw new Error(`${done.failures} commands have failed`);
        return (1000 * (cpuMs(cluster.children) - before)) / done.count;
      };
      for (const cluster of clusters) await micros(cluster, WARM_UP_MS);
      const [own, other] = [[] as number[], [] as number[]];
      for (let round = 0; round < ROUNDS; round++)
        for (const [at, cluster] of clusters.entries()) (at === 0 ? own : other).push(await micros(cluster, ROUND_MS));
      const ratios = own.map((each, at) => each / (other[at] as number));
      const times = [own, other].map((each) => `${count(median(each))} µs`);
      rows.push([type, String(connections), ...times, withRange(ratios, (ratio) => ratio.toFixed(2))]);
    }
  }
  clusters.forEach(stop);
  return rows;
}

function clientOf({ urls }: Cluster, index: number): Paxmesh {
  return new Paxmesh({ urls: [(urls[index] as URL).origin], timeoutMs: 60_000 });
}

async function fill(paxmesh: Paxmesh, rows: number): Promise<void> {
  for (let filled = 0; filled < rows; filled += FILLED_PER_COMMAND)
    await paxmesh.machine('shop').propose({ type: 'fill', more: FILLED_PER_COMMAND });
}

async function scans(): Promise<string[][]> {
  const cluster = await start();
  await using paxmesh = clientOf(cluster, cluster.leader);
  await fill(paxmesh, 100_000);
  const shop = paxmesh.machine('shop');
  const rows = [['scan of 100,000 entries', 'time for the caller']];
  const calls = { query: () => shop.read({ type: 'scan' }), command: () => shop.propose({ type: 'scan' }) };
  for (const [name, call] of Object.entries(calls)) {
    const times: number[] = [];
    for (let round = 0; round < 4 * ROUNDS; round++) {
      const startedAt = performance.now();
      await call();
      times.push(performance.now() - startedAt);
    }
    rows.push([name, withRange(times.slice(ROUNDS), ms)]);
  }
  stop(cluster);
  return rows;
}

async function stalls(): Promise<string[][]> {
  const cluster = await start();
  const { children, leader, urls } = cluster;
  const follower = (leader + 1) % urls.length;
  await using paxmesh = clientOf(cluster, leader);
  const call = async (index: number, path: string, method = 'POST', body?: object): Promise<Response> => {
    const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const response = await fetch(new URL(`/v1/${path}`, urls[index]), { method, ...sent });
    if (!response.ok) throw new Error(`${method} ${path} has failed: ${await response.text()}`);
    return response;
  };
  const stallOf = async (index: number): Promise<number> =>
    (await call(index, 'groups/main/machines/shop?read=local&query={"type":"stall"}', 'GET')).json() as Promise<number>;
  const rows = [['with a million rows', 'longest stall, in CPU time', 'duration']];
  const measure = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const startedAt = performance.now();
    await work();
    const tookMs = performance.now() - startedAt;
    rows.push([name, ms(Math.max(...(await Promise.all([...urls.keys()].map(stallOf))))), ms(tookMs)]);
  };
  const reset = () => Promise.all([...urls.keys()].map(stallOf));
  await fill(paxmesh, 1_000_000);
  await pause(5000);
  await reset();
  await paxmesh.propose('more');
  await measure('checkpoint', () => call(leader, 'groups/main/checkpoints'));
  await measure('backup', async () => (await call(leader, 'backup', 'GET')).arrayBuffer());
  // The follower misses instances that the others then trim, so it needs their checkpoint.
  await call(leader, 'groups/main/retention', 'PATCH', { keepInstances: 300, keepDays: 0 });
  children[follower]?.kill('SIGSTOP');
  await pause(15_000);
  for (let write = 0; write < 1000; write++) await paxmesh.propose(write);
  for (const index of urls.keys()) if (index !== follower) await call(index, 'groups/main/checkpoints');
  await pause(5000);
  await using ofFollower = clientOf(cluster, follower);
  await measure('catch-up', async () => {
    children[follower]?.kill('SIGCONT');
    await ofFollower.kv.get('any');
  });
  stop(cluster);
  return rows;
}
