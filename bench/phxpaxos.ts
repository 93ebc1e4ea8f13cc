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
import { cpuMs, freePorts, Processes } from './process.js';

const [, , program, rounds = '3', seconds = '10'] = process.argv;
const WARM_UP_SECONDS = 3;

export interface Load {
  readonly name: string;
  readonly callers: number;
  /** Values that PhxPaxos collects for an instance. 0: `Propose` instead of `BatchPropose`. Paxmesh decides that itself. */
  readonly batch: number;
  /** Values that each caller proposes. 0 means as many as possible. */
  readonly perSecond: number;
}

export interface Result {
  readonly commits: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly failures: number;
}

const LOADS: readonly Load[] = [
  { name: '1 caller', callers: 1, batch: 0, perSecond: 0 },
  { name: '100 callers', callers: 100, batch: 100, perSecond: 0 },
  { name: '1,000 callers', callers: 1000, batch: 500, perSecond: 0 },
  { name: '1 caller, 50 commits a second', callers: 1, batch: 0, perSecond: 50 },
];

interface Contestant {
  readonly name: string;
  /** From the start of the last node to the first master. */
  readonly startMs: number;
  readonly children: readonly ChildProcess[];
  run(load: Load, seconds: number): Promise<Result>;
}

if (program === undefined) fail('name the program that runs the nodes of PhxPaxos; bench/phxpaxos.cpp describes it');
if (statSync(program, { throwIfNoEntry: false })?.isFile() !== true) fail(`${program} is not a program`);
const processes = new Processes();
try {
  const contestants = [await original(resolve(program)), await paxmesh()];
  print(`\n| | ${contestants.map(({ name }) => name).join(' | ')} |\n|---|---|---|`);
  print(`| first master | ${contestants.map(({ startMs }) => `${Math.round(startMs)} ms`).join(' | ')} |`);
  for (const load of LOADS) {
    for (const contestant of contestants) await contestant.run(load, WARM_UP_SECONDS);
    const figures = contestants.map((): string[][] => []);
    for (let round = 0; round < Number(rounds); round++) {
      for (const [place, contestant] of contestants.entries()) figures[place]?.push(await measure(contestant, load));
    }
    print(`| ${load.name} | ${figures.map(medians).join(' | ')} |`);
  }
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
  const [startMs = 0] = await next();
  return {
    name: 'PhxPaxos',
    startMs,
    children: [child],
    run: async ({ callers, batch, perSecond }, duration) => {
      child.stdin.write(`${callers} ${batch} ${perSecond} ${duration}\n`);
      const [commits = 0, medianMs = 0, p99Ms = 0, failures = 0] = await next();
      return { commits, medianMs, p99Ms, failures };
    },
  };
}

async function paxmesh(): Promise<Contestant> {
  const ports = (await freePorts(3)).join();
  const file = fileURLToPath(new URL('./phxpaxos-node.js', import.meta.url));
  const children = [0, 1, 2].map((place) => fork(file, [String(place), ports, processes.directory]));
  for (const child of children) processes.add(child);
  const answers = await Promise.all(children.map(async (child) => (await once(child, 'message'))[0] as number | null));
  const place = answers.findIndex((answer) => answer !== null);
  const master = children[place] as ChildProcess;
  return {
    name: 'Paxmesh',
    startMs: answers[place] ?? 0,
    children,
    run: async (load, duration) => {
      master.send([load, duration]);
      return (await once(master, 'message'))[0] as Result;
    },
  };
}

/** Returns commits per second, the median and the 99th percentile of the latency in ms, and processor time per commit in µs. */
async function measure(contestant: Contestant, load: Load): Promise<string[]> {
  const before = cpuMs(contestant.children);
  const { commits, medianMs, p99Ms, failures } = await contestant.run(load, Number(seconds));
  if (failures > 0) print(`${contestant.name}, ${load.name}: ${failures} calls failed`);
  const cpuUs = ((cpuMs(contestant.children) - before) * 1000) / commits;
  return [commits / Number(seconds), medianMs, p99Ms, cpuUs].map(String);
}

function medians(rows: readonly (readonly string[])[]): string {
  const median = (column: number): number => {
    const sorted = rows.map((row) => Number(row[column])).sort((a, b) => a - b);
    return sorted[Math.floor(sorted.length / 2)] ?? 0;
  };
  const count = Math.round(median(0)).toLocaleString('en');
  return `${count}/s, ${median(1).toFixed(1)} ms (99 %: ${median(2).toFixed(1)} ms), ${Math.round(median(3))} µs of processor time`;
}
