// Commits with PhxPaxos, the C++ original, and with Paxmesh: three processes each, values of 100 bytes, and callers in the process of
// the master. Both sync each write, run on this machine together and take turns.
//   node dist/bench/phxpaxos.js PROGRAM [ROUNDS [SECONDS]]
// PROGRAM is an executable that runs the nodes of PhxPaxos as bench/phxpaxos.cpp describes.
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { fail, print } from '../scripts/program.js';
import { cellsOf, count, ROUND_COLUMNS, type Round, table } from './figures.js';
import { cpuMs, freePorts, Processes } from './process.js';

const [, , program, rounds = '3', seconds = '10'] = process.argv;
const WARM_UP_SECONDS = 4;
/** V8 optimizes code after some thousand calls. A lone caller makes the most instances, and so warms up the code that each needs. */
const LONE_WARM_UP_SECONDS = 25;
/** Long enough for one caller among a thousand to have several commits in its slowest 1 %. */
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

if (program === undefined) fail('name the program that runs the nodes of PhxPaxos; bench/phxpaxos.cpp describes it');
if (statSync(program, { throwIfNoEntry: false })?.isFile() !== true) fail(`${program} is not a program`);
const processes = new Processes();
try {
  const ours = await paxmesh();
  const contestants = [await original(resolve(program)), ours];
  const rows: string[][] = [];
  for (const load of LOADS) {
    const warmUp = load.callers === 1 ? LONE_WARM_UP_SECONDS : WARM_UP_SECONDS;
    for (const contestant of contestants) await contestant.run(load, warmUp);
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
  const waits = [
    ['slowest 1 %, callers', 'time', 'master runs', 'waits for a core', 'sleeps', 'in garbage collection'],
  ];
  for (const load of LOADS) {
    const { totalMs, runningMs, waitingMs, collectingMs } = await ours.watch(load);
    const shares = [runningMs, waitingMs, Math.max(0, totalMs - runningMs - waitingMs), collectingMs];
    waits.push([
      count(load.callers),
      `${totalMs.toFixed(1)} ms`,
      ...shares.map((ms) => `${Math.round((100 * ms) / totalMs)} %`),
    ]);
  }
  print(`\n${table(waits)}`);
} finally {
  await processes.end();
}

async function original(path: string): Promise<Contestant> {
  const [port = 0] = await freePorts(1);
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

async function paxmesh(): Promise<Contestant & { watch(load: Load): Promise<Waits> }> {
  const ports = (await freePorts(3)).join();
  const file = fileURLToPath(new URL('./phxpaxos-node.js', import.meta.url));
  const children = [0, 1, 2].map((place) => fork(file, [String(place), ports, processes.directory]));
  for (const child of children) processes.add(child);
  const answers = await Promise.all(children.map(async (child) => (await once(child, 'message'))[0] as boolean));
  const master = children[answers.indexOf(true)] as ChildProcess;
  const ask = async (order: Order) => {
    master.send(order);
    return (await once(master, 'message'))[0];
  };
  return {
    name: 'Paxmesh',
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
