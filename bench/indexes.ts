// The cost of indexes and of watches, on three servers with a million rows. `node dist/bench/indexes.js --help`
import { setMaxListeners } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Paxmesh } from '../packages/client/src/index.js';
import { parseOptions, print } from '../scripts/program.js';
import { count, median, ms, table, withRange } from './figures.js';
import { load } from './http-load.js';
import { cpuMs, Processes, ROOT, startPaxmesh } from './process.js';
import { STALL_METER } from './stall-meter.js';

const USAGE = `usage: node dist/bench/indexes.js [--rows N] [--watches N]

  --rows N      entries in the Map (default: 1000000)
  --watches N   watches of different entries (default: 5000)`;

const options = parseOptions(USAGE, {
  rows: { type: 'string', default: '1000000' },
  watches: { type: 'string', default: '5000' },
});
const [ROWS, WATCHES] = [Number(options.rows), Number(options.watches)];
const ROUNDS = 3;
const ROUND_MS = 2000;
const FILLED_PER_COMMAND = 5000;
const MEGABYTE = 1024 * 1024;

/** The Map is in the field `plain` or `indexed`, and `move` changes that, so that one cluster can alternate. */
const MACHINES = `${STALL_METER}
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { defineIndex, defineMachine } from '${pathToFileURL(join(ROOT, 'dist/lib/index.js'))}';
setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc');
let heapBytes = 0;
let runs = 0;
process.on('SIGUSR2', () => (collect(), (heapBytes = process.memoryUsage().heapUsed)));
const byEmail = defineIndex((user) => [user.email]);
const byScore = defineIndex((user) => [-user.score]);
const emailOf = (id) => (Math.imul(id, 2654435761) >>> 0).toString(36) + '@example.com';
const userOf = (id) => ({ email: emailOf(id), score: Math.floor(Math.random() * 1e6), isActive: true });
const usersOf = (state) => state.plain ?? state.indexed;
export const club = defineMachine({
  name: 'club',
  initial: () => ({ plain: new Map(), indexed: null }),
  indexes: { indexed: [byEmail, byScore] },
  apply: {
    fill({ plain }, { more }) {
      for (let id = plain.size, end = id + more; id < end; id++) plain.set(id, userOf(id));
    },
    move: (state) => void ([state.plain, state.indexed] = [state.indexed, state.plain]),
    score: (state, { among }) => void (usersOf(state).get(Math.floor(Math.random() * among)).score += 1000),
    signUp({ indexed }, { more }) {
      for (let id = indexed.size, end = id + more; id < end; id++)
        if (!byEmail.first(indexed, [emailOf(id)])) indexed.set(id, userOf(id));
    },
  },
  query: {
    user: ({ indexed }, { id }) => (runs++, byEmail.first(indexed, [emailOf(id)])),
    top: ({ indexed }) => byScore.range(indexed, { limit: 10 }),
    meters: () => ({ stallMs: stall(), heapBytes, runs }),
  },
});`;

interface Meters {
  readonly stallMs: number;
  readonly heapBytes: number;
  readonly runs: number;
}

const processes = new Processes();
try {
  const file = join(processes.directory, 'machines.mjs');
  writeFileSync(file, MACHINES);
  const { children, leader, urls } = await startPaxmesh(processes, 'embedded', { flags: ['--machines', file] });
  const at = (leader + 1) % urls.length;
  const [master, follower] = [urls[leader] as URL, urls[at] as URL];
  await using ofMaster = new Paxmesh({ urls: [master.origin], timeoutMs: 60_000 });
  await using ofFollower = new Paxmesh({ urls: [follower.origin], timeoutMs: 60_000 });
  const [club, copy] = [ofMaster.machine('club'), ofFollower.machine('club')];
  const followerMs = (): number => cpuMs(children.slice(at, at + 1));
  const meters = (): Promise<Meters> => copy.read<Meters>({ type: 'meters' });
  const rows = [[`with ${count(ROWS)} rows and two indexes`, 'result']];

  /** Returns the heap of the follower, and what it counts as state. */
  const memory = async (): Promise<readonly [number, number]> => {
    children[at]?.kill('SIGUSR2');
    await pause(3000);
    const metrics = await (await fetch(new URL('/metrics', follower))).text();
    return [(await meters()).heapBytes, Number(/^paxmesh_state_bytes\S* (\S+)/m.exec(metrics)?.[1])];
  };
  /** Returns the follower's CPU time for a command, in microseconds. */
  const commandMicros = async (among: number, connections: number): Promise<number> => {
    const before = followerMs();
    const done = await load({
      path: '/v1/groups/main/proposals',
      headers: { 'content-type': 'application/json', 'paxmesh-machine': 'club' },
      body: JSON.stringify({ type: 'score', among }),
      ...{ status: 201, targets: [master], connections, durationMs: ROUND_MS },
    });
    if (done.failures > 0) throw new Error(`${done.failures} commands have failed`);
    await copy.read({ type: 'meters' });
    return (1000 * (followerMs() - before)) / done.count;
  };
  const untilBuilt = async (): Promise<void> => {
    for (const { origin } of urls) {
      await using paxmesh = new Paxmesh({ urls: [origin], timeoutMs: 60_000 });
      for (const type of ['user', 'top']) await paxmesh.machine('club').read({ type, id: 0 });
    }
  };
  const timed = async (call: () => Promise<unknown>, times: number): Promise<string> => {
    const all: number[] = [];
    while (all.length < times) {
      const startedAt = performance.now();
      await call();
      all.push(performance.now() - startedAt);
    }
    return ms(median(all));
  };

  for (let filled = 0; filled < ROWS; filled += FILLED_PER_COMMAND)
    await club.propose({ type: 'fill', more: FILLED_PER_COMMAND });
  await commandMicros(ROWS, 64);
  const without = await memory();
  const [plain, indexed, buildMs, stallMs] = [[], [], [], []] as [number[], number[], number[], number[]];
  for (let round = 0; round < ROUNDS; round++) {
    if (round > 0) await club.propose({ type: 'move' });
    plain.push(await commandMicros(ROWS, 64));
    await meters();
    const before = followerMs();
    await club.propose({ type: 'move' });
    await untilBuilt();
    buildMs.push(followerMs() - before);
    stallMs.push((await meters()).stallMs);
    indexed.push(await commandMicros(ROWS, 64));
  }
  const [heap, counted] = (await memory()).map((bytes, part) => count((bytes - (without[part] as number)) / MEGABYTE));
  const ratios = indexed.map((each, round) => each / (plain[round] as number));
  rows.push(
    ['first build, CPU time of a node', withRange(buildMs, ms)],
    ['its longest stall, in CPU time', withRange(stallMs, ms)],
    ['heap of the rows', `${count(without[0] / MEGABYTE)} MB`],
    ['heap of the indexes; counted as state', `${heap} MB; ${counted} MB`],
    [
      "a follower's CPU time for a command; without indexes",
      `${count(median(indexed))} µs; ${count(median(plain))} µs`,
    ],
    ['the ratio of those', withRange(ratios, (ratio) => ratio.toFixed(2))],
    [
      'a query with a lookup',
      await timed(() => club.read({ type: 'user', id: Math.floor(Math.random() * ROWS) }), 2000),
    ],
  );
  for (const more of [300, 3000])
    rows.push([
      `a command that looks up and adds ${count(more)} rows`,
      await timed(() => club.propose({ type: 'signUp', more }), 5),
    ]);

  const loneMicros = async (): Promise<number> => {
    const all: number[] = [];
    while (all.length < 5) all.push(await commandMicros(WATCHES, 1));
    return median(all);
  };
  const unwatched = await loneMicros();
  const closing = new AbortController();
  setMaxListeners(WATCHES, closing.signal);
  for (let id = 0; id < WATCHES; id++) {
    const query = new URLSearchParams({ query: JSON.stringify({ type: 'user', id }), watch: 'true', read: 'local' });
    const response = await fetch(new URL(`/v1/groups/main/machines/club?${query}`, follower));
    if (!response.ok) throw new Error(`a watch has failed: ${await response.text()}`);
    response.body?.pipeTo(new WritableStream(), { signal: closing.signal }).catch((error) => {
      if (!closing.signal.aborted) throw error;
    });
  }
  const watched = await loneMicros();
  const { runs } = await meters();
  for (let command = 0; command < 100; command++) {
    await club.propose({ type: 'score', among: WATCHES });
    await pause(5);
  }
  rows.push(
    [
      `queries that a command causes among ${count(WATCHES)} watches`,
      (((await meters()).runs - runs) / 100).toFixed(2),
    ],
    ["their node's CPU time for a lone command; without watches", `${count(watched)} µs; ${count(unwatched)} µs`],
  );
  closing.abort();
  print(table(rows));
} finally {
  await processes.end();
}
