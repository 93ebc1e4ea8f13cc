// Everyday work on Paxmesh and on what could take its place: calls in a second, and the median time of one. The systems run on this
// machine together and take turns. One that is not installed is named and left out. `node dist/bench/peers.js [rounds] [seconds]`
import { loadavg } from 'node:os';
import { median } from './figures.js';
import { ifInstalled } from './installed.js';
import { type Peer, SYSTEMS } from './peer-systems.js';
import { Processes } from './process.js';

const ROUNDS = Number(process.argv[2] ?? 3);
const SLICE_MS = Number(process.argv[3] ?? 1) * 1000;
/** Node.js compiles code that has run 10,000 times and more, which takes one caller minutes. */
const WARM_UP_MS = 5000;
const WARM_UP_CALLERS = 64;
const KEYS = 1000;
const VALUE = 'x'.repeat(100);

interface Work {
  readonly callers: number;
  readonly call: (peer: Peer, caller: number, count: number) => Promise<unknown>;
}

const put: Work['call'] = (peer, _, count) => peer.put(`key-${count % KEYS}`, VALUE);
const get: Work['call'] = (peer, _, count) => peer.get(`key-${count % KEYS}`);
const lock: Work['call'] = async (peer, caller) => (await peer.lock(`lock-${caller}`))();
const WORK: Readonly<Record<string, Work>> = {
  'put a key, 1 caller': { callers: 1, call: put },
  'put a key, 64 callers': { callers: 64, call: put },
  'read a key, 1 caller': { callers: 1, call: get },
  'read a key, 64 callers': { callers: 64, call: get },
  'lock and release, 1 caller': { callers: 1, call: lock },
  'lock and release, 50 callers, a lock each': { callers: 50, call: lock },
  'append until a follower has it, 1 caller': { callers: 1, call: appendAndSee },
};

interface Slice {
  readonly perSecond: number;
  readonly ms: number;
}

const print = (line: string): boolean => process.stdout.write(`${line}\n`);
/** Called when a follower has the text. */
const seen = new Map<string, () => void>();
const processes = new Processes();
try {
  const peers = new Map<string, Peer>();
  for (const [name, start] of Object.entries(SYSTEMS)) {
    const peer = await ifInstalled(name, () => start(processes));
    if (peer === null) continue;
    await peer.follow((text) => seen.get(text)?.());
    await Promise.all(Array.from({ length: KEYS }, (_, key) => put(peer, 0, key)));
    peers.set(name, peer);
  }
  print(`\n| | ${[...peers.keys()].join(' | ')} |\n|${'---|'.repeat(peers.size + 1)}`);
  for (const [name, work] of Object.entries(WORK)) {
    const slices = new Map([...peers.keys()].map((peer) => [peer, [] as Slice[]]));
    for (const peer of peers.values()) await measure(peer, { ...work, callers: WARM_UP_CALLERS }, WARM_UP_MS);
    for (let round = 0; round < ROUNDS; round++) {
      for (const [system, peer] of peers) slices.get(system)?.push(await measure(peer, work, SLICE_MS));
    }
    const cells = Array.from(slices.values(), (all) => {
      const perSecond = median(all.map((slice) => slice.perSecond)).toFixed(0);
      const ms = median(all.map((slice) => slice.ms));
      return `${perSecond}/s, ${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
    });
    print(`| ${name} | ${cells.join(' | ')} |`);
  }
  print(`\nload ${loadavg()[0]?.toFixed(1)}`);
} finally {
  await processes.end();
}
process.exit();

async function measure(peer: Peer, { callers, call }: Work, durationMs: number): Promise<Slice> {
  const start = performance.now();
  const took: number[] = [];
  let count = 0;
  const run = async (_: unknown, caller: number): Promise<void> => {
    for (let began = start; began - start < durationMs; began = performance.now()) {
      await call(peer, caller, count++);
      took.push(performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: callers }, run));
  return { perSecond: (took.length * 1000) / (performance.now() - start), ms: median(took) };
}

async function appendAndSee(peer: Peer, _: number, count: number): Promise<void> {
  const text = `${performance.now()} ${count}`;
  const isSeen = new Promise<void>((resolve) => seen.set(text, resolve));
  await Promise.all([peer.append(text), isSeen]);
  seen.delete(text);
}
