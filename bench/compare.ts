// Compares this build with another revision. Both run at the same time and take turns in short slices, so that whatever else the
// machine does hits both.
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseOptions, print } from '../scripts/program.js';
import { freePort } from '../test/free-port.js';
import { Apps } from './apps.js';
import { load } from './http-load.js';
import { type Cluster, cpuMs, loneNode, Processes, ROOT, spawnNode, startPaxmesh } from './process.js';
import { buildRevision, defaultRevision, findRevision, NoRevision } from './revision.js';

const USAGE = `usage: npm run bench -- [options]

Compares this build with another revision and prints ratios. Takes about seven minutes.

  --quick         about a minute, with a wider spread
  --against REV   default: where this branch left main, or the previous commit

example: npm run bench -- --quick --against v0.1.0`;

const options = parseOptions(USAGE, { quick: { type: 'boolean', default: false }, against: { type: 'string' } });
const SLICE_MS = options.quick ? 400 : 2000;
const ROUNDS_MAX = options.quick ? 5 : 9;
/** No round begins later. */
const LAST_ROUND_MS = options.quick ? 60_000 : Number.POSITIVE_INFINITY;
/** Long enough to compile most code. */
const WARM_UP_MS = options.quick ? 1000 : 4000;
/** With fewer rounds, all of them may point in one direction by chance. */
const ROUNDS_FOR_VERDICT = 5;
/** A node has settled so long after it became ready. */
const IDLE_MS = 500;

/** `better`: the sign of a change for the better. */
const FIGURES = {
  one: { name: 'commits/s over HTTP, 1 connection', better: 1, digits: 0 },
  many: { name: 'commits/s over HTTP, 64 connections', better: 1, digits: 0 },
  cpu: { name: '  CPU ms per commit', better: -1, digits: 3 },
  lone: { name: 'commits/s in an app, 1 caller', better: 1, digits: 0 },
  loneCpu: { name: '  CPU ms per commit', better: -1, digits: 2 },
  fiftyCpu: { name: '  the same at 50 commits/s', better: -1, digits: 2 },
  thousand: { name: 'commits/s in an app, 1,000 callers', better: 1, digits: 0 },
  customers: { name: 'updates/s of one counter, 4 callers on 3 servers', better: 1, digits: 0 },
  orderCpu: { name: 'CPU ms per order, at 10 orders/s', better: -1, digits: 1 },
  orderMs: { name: '  latency in ms', better: -1, digits: 1 },
  start: { name: 'seconds from start to ready', better: -1, digits: 2 },
  memory: { name: 'MB of memory when idle', better: -1, digits: 0 },
} as const;
type Figures = Record<keyof typeof FIGURES, number>;

/** One build with what runs of it. */
interface Contestant {
  readonly root: string;
  readonly cluster: Cluster;
  readonly apps: Apps;
}

const processes = new Processes();
process.once('SIGINT', () => void processes.end().then(() => process.exit(130)));
try {
  const other = findRevision(options.against ?? defaultRevision());
  print(`this build against ${other.title}`);
  const theirs = await contestant(buildRevision(other, processes.directory));
  const ours = await contestant(ROOT);
  for (const each of [theirs, ours]) await measure(each, WARM_UP_MS);
  const rounds: { ours: Figures; theirs: Figures }[] = [];
  while (rounds.length < ROUNDS_MAX && (rounds.length === 0 || performance.now() < LAST_ROUND_MS)) {
    if (rounds.length % 2 === 0) {
      rounds.push({ ours: await measure(ours, SLICE_MS), theirs: await measure(theirs, SLICE_MS) });
    } else {
      rounds.push({ theirs: await measure(theirs, SLICE_MS), ours: await measure(ours, SLICE_MS) });
    }
  }
  report(rounds);
} catch (error) {
  if (!(error instanceof NoRevision)) throw error;
  print(`nothing is compared: ${error.message}`);
} finally {
  await processes.end();
}

async function contestant(root: string): Promise<Contestant> {
  const cluster = await startPaxmesh(processes, 'embedded', { root });
  return { root, cluster, apps: await Apps.start(processes, root) };
}

async function measure({ root, cluster, apps }: Contestant, durationMs: number): Promise<Figures> {
  const { start, memory } = await measureStart(root);
  const one = await commits(cluster, 1, durationMs);
  const many = await commits(cluster, 64, durationMs);
  const lone = await apps.run({ work: 'commit', callers: 1, durationMs });
  const fifty = await apps.run({ work: 'commit', callers: 1, durationMs, everyMs: 20 });
  const thousand = await apps.run({ work: 'commit', callers: 1000, durationMs });
  const customers = await apps.run({ work: 'count', callers: 4, durationMs });
  const orders = await apps.run({ work: 'order', callers: 3, durationMs, everyMs: 300 });
  return {
    start,
    memory,
    one: one.perSecond,
    many: many.perSecond,
    cpu: many.cpu,
    lone: lone.perSecond,
    loneCpu: lone.cpuMs,
    fiftyCpu: fifty.cpuMs,
    thousand: thousand.perSecond,
    customers: customers.perSecond,
    orderCpu: orders.cpuMs,
    orderMs: orders.latencyMs,
  };
}

async function commits(cluster: Cluster, connections: number, durationMs: number) {
  const target = cluster.urls[cluster.leader];
  if (target === undefined) throw new RangeError('no leader');
  const before = cpuMs(cluster.children);
  const { perSecond, count, failures } = await load({
    targets: [target],
    connections,
    durationMs,
    path: '/v1/groups/main/proposals',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ text: 'x'.repeat(89) }),
    status: 201,
  });
  if (failures > 0) throw new Error(`${failures} proposals failed`);
  return { perSecond, cpu: (cpuMs(cluster.children) - before) / count };
}

/** Starts a node with an empty store. */
async function measureStart(root: string): Promise<{ start: number; memory: number }> {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const settings = loneNode(port, `embedded:${mkdtempSync(join(processes.directory, 'start-'))}`);
  const began = performance.now();
  const child = spawnNode(processes, settings, root);
  while (!(await fetch(`${url}/readyz`).catch(() => null))?.ok) await new Promise((resolve) => setTimeout(resolve, 5));
  const start = (performance.now() - began) / 1000;
  await new Promise((resolve) => setTimeout(resolve, IDLE_MS));
  const [, kilobytes] = /^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8')) ?? [];
  child.kill('SIGKILL');
  await once(child, 'exit');
  return { start, memory: Number(kilobytes) / 1024 };
}

function report(rounds: readonly { readonly ours: Figures; readonly theirs: Figures }[]): void {
  print(`medians of ${rounds.length} round${rounds.length === 1 ? '' : 's'}; ratios with their minimum and maximum\n`);
  print(`${' '.repeat(50)}${'this'.padStart(8)}${'other'.padStart(8)}   ratio`);
  for (const [key, { name, better, digits }] of Object.entries(FIGURES)) {
    const figure = key as keyof Figures;
    const ratios = rounds.map(({ ours, theirs }) => ours[figure] / theirs[figure]).sort((a, b) => a - b);
    const [least = Number.NaN, most = Number.NaN] = [ratios[0], ratios.at(-1)];
    const isClear = rounds.length >= ROUNDS_FOR_VERDICT && (least > 1 || most < 1);
    const verdict = !isClear ? '' : (least > 1 ? 1 : -1) === better ? '  better' : '  worse';
    const [ours, theirs] = (['ours', 'theirs'] as const).map((side) =>
      median(rounds.map((round) => round[side][figure]))
        .toFixed(digits)
        .padStart(8),
    );
    const spread = `(${least.toFixed(2)} to ${most.toFixed(2)})`;
    print(`${name.padEnd(50)}${ours}${theirs}   ${median(ratios).toFixed(2)} ${spread}${verdict}`);
  }
}

function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}
