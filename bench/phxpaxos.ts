// Commits with PhxPaxos, the C++ original, and with Paxmesh: three processes each, values of 100 bytes, and callers in the process of
// the master. Both sync each write, run on this machine together and take turns.
//   node dist/bench/phxpaxos.js PROGRAM [ROUNDS [SECONDS [CHECKOUT…]]] [--callers 100,1000]
// PROGRAM is an executable that runs the nodes of PhxPaxos as bench/phxpaxos.cpp describes. Each CHECKOUT is another build to compare.
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { fail, print } from '../scripts/program.js';
import { freePort } from '../test/free-port.js';
import { cellsOf, count, ROUND_COLUMNS, type Round, table } from './figures.js';
import { cpuMs, Processes, ROOT } from './process.js';

const { positionals, values } = parseArgs({ allowPositionals: true, options: { callers: { type: 'string' } } });
const [program, rounds = '3', seconds = '10', ...checkouts] = positionals;
const WARM_UP_SECONDS = 4;
/** V8 optimizes code after some thousand calls. A lone caller makes the most instances, and so warms up the code that each needs. */
const LONE_WARM_UP_SECONDS = 25;
/** Long enough for one caller among a thousand to have several commits in its slowest 1%. */
const WATCH_SECONDS = 10;

export interface Load {
  readonly callers: number;
  /** Values that PhxPaxos collects for an instance. 0: `Propose` instead of `BatchPropose`. Paxmesh decides that itself. */
  readonly batch: number;
}

export interface Result {
  readonly commits: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly failures: number;
}

/** What the master's thread did during a commit, on average. The rest of the time, it slept until a disk or a peer had answered. */
export interface Waits {
  readonly totalMs: number;
  readonly runningMs: number;
  /** It was ready to run, but other threads had all cores. */
  readonly waitingMs: number;
  /** Part of the two above. */
  readonly collectingMs: number;
}

export interface Order extends Load {
  readonly seconds: number;
  /** Asks for the Waits of the slowest commits instead of a Result. */
  readonly isWatched?: true;
}

const LOADS: readonly Load[] = [
  { callers: 1, batch: 0 },
  { callers: 100, batch: 100 },
  { callers: 1000, batch: 500 },
];

interface Contestant {
  readonly name: string;
  readonly children: readonly ChildProcess[];
  run(load: Load, seconds: number): Promise<Result>;
}

interface Build extends Contestant {
  watch(load: Load): Promise<Waits>;
}

if (program === undefined) fail('name the program that runs the nodes of PhxPaxos; bench/phxpaxos.cpp describes it');
if (statSync(program, { throwIfNoEntry: false })?.isFile() !== true) fail(`${program} is not a program`);
const loads = values.callers?.split(',').map(loadWith) ?? LOADS;
const processes = new Processes();
try {
  const ours = await paxmesh('Paxmesh', ROOT);
  const contestants = [await original(resolve(program)), ours];
  for (const checkout of checkouts) contestants.push(await paxmesh(basename(checkout), resolve(checkout)));
  for (const build of contestants.slice(1)) await build.run(loadWith('1'), LONE_WARM_UP_SECONDS);
  const rows: string[][] = [];
  for (const load of loads) {
    for (const contestant of contestants) await contestant.run(load, WARM_UP_SECONDS);
    const figures = contestants.map((): Round[] => []);
    for (let round = 0; round < Number(rounds); round++) {
      for (const [index, contestant] of contestants.entries()) figures[index]?.push(await measure(contestant, load));
    }
    rows.push(
      ...contestants.map(({ name }, index) => [
        name,
        count(load.callers),
        ...cellsOf(figures[index] ?? [], figures[0]),
      ]),
    );
  }
  print(table([['', 'callers', ...ROUND_COLUMNS], ...rows]));
  if (checkouts.length === 0) await printWaits(ours);
} finally {
  await processes.end();
}

function loadWith(callers: string): Load {
  return (
    LOADS.find((load) => load.callers === Number(callers)) ?? fail(`--callers takes 1, 100 and 1000, not ${callers}`)
  );
}

async function printWaits(ours: Build): Promise<void> {
  const waits = [
    ['slowest 1%, callers', 'latency', 'on CPU', 'waiting for a core', 'sleeping', 'in garbage collection'],
  ];
  for (const load of loads) {
    const { totalMs, runningMs, waitingMs, collectingMs } = await ours.watch(load);
    const shares = [runningMs, waitingMs, Math.max(0, totalMs - runningMs - waitingMs), collectingMs];
    waits.push([
      count(load.callers),
      `${totalMs.toFixed(1)} ms`,
      ...shares.map((ms) => `${Math.round((100 * ms) / totalMs)}%`),
    ]);
  }
  print(`\n${table(waits)}`);
}

async function original(path: string): Promise<Contestant> {
  const port = await freePort();
  const directory = join(processes.directory, 'phxpaxos');
  mkdirSync(directory);
  const child = spawn(path, [directory, String(port)], { stdio: ['pipe', 'pipe', 'inherit'] });
  processes.add(child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async (): Promise<number[]> =>
    String((await lines.next()).value)
      .split(' ')
      .map(Number);
  await next();
  return {
    name: 'PhxPaxos',
    children: [child],
    run: async ({ callers, batch }, duration) => {
      child.stdin.write(`${callers} ${batch} 0 ${duration}\n`);
      const [commits = 0, medianMs = 0, p99Ms = 0, failures = 0] = await next();
      return { commits, medianMs, p99Ms, failures };
    },
  };
}

async function paxmesh(name: string, root: string): Promise<Build> {
  const ports = (await Promise.all(Array.from({ length: 3 }, freePort))).join();
  const file = join(root, 'dist/bench/phxpaxos-node.js');
  const directory = mkdtempSync(join(processes.directory, 'cluster-'));
  const children = [0, 1, 2].map((index) => fork(file, [String(index), ports, directory]));
  for (const child of children) processes.add(child);
  const answers = await Promise.all(children.map(async (child) => (await once(child, 'message'))[0] as boolean));
  const master = children[answers.indexOf(true)] as ChildProcess;
  const ask = async (order: Order) => {
    master.send(order);
    return (await once(master, 'message'))[0];
  };
  return {
    name,
    children,
    run: (load, seconds) => ask({ ...load, seconds }),
    watch: (load) => ask({ ...load, seconds: WATCH_SECONDS, isWatched: true }),
  };
}

async function measure(contestant: Contestant, load: Load): Promise<Round> {
  const before = cpuMs(contestant.children);
  const { commits, medianMs, p99Ms, failures } = await contestant.run(load, Number(seconds));
  if (failures > 0) print(`${failures} calls of ${load.callers} callers failed in ${contestant.name}.\n`);
  const cpuMicros = ((cpuMs(contestant.children) - before) * 1000) / commits;
  return { perSecond: commits / Number(seconds), p50Ms: medianMs, p99Ms, cpuMicros };
}
