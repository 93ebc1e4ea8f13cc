// What a log costs in volume: putting many values in, getting them out, and moving them to another server. All systems run together
// and take turns.
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, rmSync, statSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join, resolve } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { fail, parseCount, parseOptions, print } from '../scripts/program.js';
import type { GroupStatus } from '../src/engine/views.js';
import { BOOKMARK_MS } from '../src/http/limits.js';
import { freePort } from '../test/free-port.js';
import { count, median, table, withRange } from './figures.js';
import { cliOf, cpuMs, Processes, ROOT, spawnNode, until } from './process.js';
import { type Build, type Log, REPLAYS_MAX, startBuild, startPeers } from './volume-logs.js';

const USAGE = `usage: node dist/bench/volume.js [options]

Prints the servers' CPU time for appending, reading and moving many values.

  --only PARTS    some of batches, lone, move, backlog and projection, separated by commas
  --rounds N      default: 5
  --beside DIR    also measures another built checkout

example: node dist/bench/volume.js --only lone --beside ../before`;

const CALLERS = 500;
const STREAMS = 1000;
const SMALL = { name: '170 bytes', value: eventOf(200), count: 50_000 };
const LARGE = { name: '4 KB', value: eventOf(4000), count: 10_000 };
const LONE = { value: { amount: 10 }, count: 10_000, replays: 2, appendMs: 1500 };
/** Until then, an append of 4 KB takes two to three times as long, because V8 is still compiling. */
const WARM_UP_APPENDS = 30_000;
const LOADS = 50;
const WATCHES = 2000;
const CONSUMERS = 100;
const PROJECTION = { count: 1_000_000, batchSize: 999, appendEveryMs: 10 };
const BACKLOG = { count: 50_000, batchSizes: [100, 1000] };
const PARTITIONS = [1, 8];
const MOVED_VALUES = 30_000;
/** More than a node keeps of its log in memory. */
const FILLER_MB = 34;
/** New watches and consumers are idle after this time. */
const SETTLE_MS = 1000;

const PARTS: Readonly<Record<string, (processes: Processes) => Promise<void>>> = {
  batches,
  lone,
  move,
  backlog,
  projection,
};
const options = parseOptions(USAGE, {
  only: { type: 'string', default: Object.keys(PARTS).join() },
  rounds: { type: 'string', default: '5' },
  beside: { type: 'string' },
});
const parts = options.only.split(',').map((name) => PARTS[name] ?? fail(`there is no part ${name}; see --help`));
const rounds = parseCount('rounds', options.rounds);
const roundsMax = Math.floor(REPLAYS_MAX / LONE.replays) - 1;
if (rounds < 1 || rounds > roundsMax) fail(`--rounds must be between 1 and ${roundsMax}`);
const roots = options.beside === undefined ? [ROOT] : [ROOT, resolve(options.beside)];
/** The figures of all rounds, by row and system. */
const rows = new Map<string, Map<string, number[]>>();

for (const part of parts) {
  const processes = new Processes();
  await part(processes).finally(() => processes.end());
}
printRows();
process.exit();

/** Many values in each instance, on three servers. */
async function batches(processes: Processes): Promise<void> {
  const builds = await startBuilds(processes, 3);
  const logs = [...builds, ...(await startPeers(processes))];
  for (const [index, { name, value, count }] of [SMALL, LARGE].entries()) {
    const append = (log: Log, category: string, count: number) =>
      inParallel(count, CALLERS, (at) => log.append(category, at % STREAMS, value));
    for (const log of logs) await append(log, 'other', WARM_UP_APPENDS);
    await takeTurns(logs, async (log) => ({
      [`append ${name}, µs`]: await micros(log, count / 4, () => append(log, 'other', count / 4)),
    }));
    // These come last, because a server keeps searching later values until its reader disconnects.
    const category = `read-${index}`;
    for (const log of logs) await append(log, category, count);
    for (const build of builds) await pushOutOfMemory(build);
    const each = count / STREAMS;
    await takeTurns(logs, async (log) => ({
      [`replay values of ${name}, µs`]: await micros(log, count, () => log.replay(category, count)),
      [`load a stream of ${each} × ${name}, ms`]: await loadMs(log, category, each),
    }));
  }
  for (const { client } of builds) await client.close();
}

/** One small value in each instance, as in most apps. One server is enough, because only one serves a reader. */
async function lone(processes: Processes): Promise<void> {
  const { value, count, replays } = LONE;
  const builds = await startBuilds(processes, 1);
  const logs = [...builds, ...(await startPeers(processes))];
  await Promise.all(logs.map((log) => inParallel(count, 1, (at) => log.append('lone', at % STREAMS, value))));
  for (const build of builds) await pushOutOfMemory(build);
  await takeTurns(logs, async (log) => ({
    'replay lone values, µs': await micros(log, replays * count, () =>
      inParallel(replays, 1, () => log.replay('lone', count)),
    ),
    [`load a stream of ${count / STREAMS} lone values, ms`]: await loadMs(log, 'lone', count / STREAMS),
  }));
  await takeTurns(builds, async (build) => ({
    'append a lone value on one server, µs': await appendMicros(build),
    'the same with 2,000 idle watches, µs': await besideWatches(build),
    'the same with 100 idle consumers, µs': await besideConsumers(build),
  }));
  for (const { client } of builds) await client.close();
}

async function appendMicros(log: Log, durationMs = LONE.appendMs): Promise<number> {
  const before = cpuMs(log.children);
  let appends = 0;
  for (const end = performance.now() + durationMs; performance.now() < end; appends++)
    await log.append('busy', 0, LONE.value);
  return ((cpuMs(log.children) - before) * 1000) / appends;
}

async function besideWatches(build: Build): Promise<number> {
  const watches: IncomingMessage[] = [];
  await inParallel(WATCHES, 100, async (at) => {
    watches.push((await open(`${build.url}/v1/groups/main/streams/idle/${at}?watch=true`)).resume());
  });
  await pause(SETTLE_MS);
  // The figure includes one bookmark for each watch.
  const figure = await appendMicros(build, BOOKMARK_MS);
  for (const watch of watches) watch.destroy();
  return figure;
}

async function besideConsumers(build: Build): Promise<number> {
  const client = build.connect();
  const names = Array.from({ length: CONSUMERS }, (_, at) => `idle/${at}/`);
  const running = names.map((name) => client.consume(name, { streamPrefix: name, from: 'now' }, () => undefined));
  await pause(SETTLE_MS);
  const figure = await appendMicros(build);
  await Promise.all([client.close(), ...running]);
  await Promise.all(names.map((name) => build.client.consumer(name).delete()));
  return figure;
}

/** Restores a backup, and adds a server to the restored one. Both figures include the start of a process. */
async function move(processes: Processes): Promise<void> {
  const builds = await startBuilds(processes, 1);
  const backupOf = ({ name }: Build) => join(processes.directory, `${name}.backup`);
  for (const build of builds) {
    for (const { value } of [SMALL, LARGE])
      await inParallel(MOVED_VALUES, CALLERS, (at) => build.append('moved', at % STREAMS, value));
    await pipeline(await open(`${build.url}/v1/backup`), createWriteStream(backupOf(build)));
    await build.client.close();
    await stop(build.children);
  }
  const directory = join(processes.directory, 'moved');
  const flagsOf = (port: number) => [
    `--node=n${port}`,
    `--listen=127.0.0.1:${port}`,
    `--store=embedded:${join(directory, String(port))}`,
  ];
  const measure = async (build: Build) => {
    const megabytes = statSync(backupOf(build)).size / 1e6;
    const [first, second] = [await freePort(), await freePort()];
    // A process that has ended only counts in the time of its parent, which is idle.
    const beforeRestore = cpuMs([process]);
    const restore = processes.start(process.execPath, [
      cliOf(build.root),
      'restore',
      backupOf(build),
      ...flagsOf(first),
    ]);
    if ((await once(restore, 'exit'))[0] !== 0) throw new Error('the restore failed');
    const restoreMs = cpuMs([process]) - beforeRestore;
    const servers = [spawnNode(processes, {}, build.root, flagsOf(first))];
    const last = await until(() => completeThrough(first));
    const beforeCopy = cpuMs(servers);
    servers.push(
      spawnNode(processes, {}, build.root, [...flagsOf(second), `--seeds=http://127.0.0.1:${first}`, '--join']),
    );
    await until(async () => ((await completeThrough(second)) ?? -1) > last || null);
    const copyMs = cpuMs(servers) - beforeCopy;
    await stop(servers);
    rmSync(directory, { recursive: true });
    return {
      'restore, ms per MB': restoreMs / megabytes,
      'copy to a new server, ms per MB': copyMs / megabytes,
    };
  };
  await takeTurns(builds, measure, { warmsUp: false });
}

/** Returns the last instance that a server has applied, or null while it isn't ready or lacks older values. */
async function completeThrough(port: number): Promise<number | null> {
  const ready = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => null);
  if (ready?.ok !== true) return null;
  const { applied, missingBytes } = (await (
    await fetch(`http://127.0.0.1:${port}/v1/groups/main`)
  ).json()) as GroupStatus;
  return missingBytes === 0 ? applied : null;
}

/** A consumer whose function does nothing works off a backlog, one batch at a time, on three servers. */
async function backlog(processes: Processes): Promise<void> {
  const { count, batchSizes } = BACKLOG;
  const builds = await startBuilds(processes, 3);
  const logs = [...builds, ...(await startPeers(processes))];
  for (const log of logs) await inParallel(count, CALLERS, (at) => log.append('backlog', at % STREAMS, SMALL.value));
  for (const build of builds) await pushOutOfMemory(build);
  await takeTurns(logs, async (log) => {
    const figures: Record<string, number> = {};
    for (const batchSize of batchSizes) {
      for (const partitions of PARTITIONS) {
        const start = performance.now();
        await log.consume('backlog', count, batchSize, partitions);
        const name = `consume in batches of ${batchSize}${inPartitions(partitions)}, wall-clock µs`;
        figures[name] = ((performance.now() - start) * 1000) / count;
      }
    }
    return figures;
  });
  for (const { client } of builds) await client.close();
}

function inPartitions(partitions: number): string {
  return partitions === 1 ? '' : ` from ${partitions} partitions`;
}

/** A consumer adds each event to a key of its stream, on three servers, while appends continue. */
async function projection(processes: Processes): Promise<void> {
  const builds = await startBuilds(processes, 3);
  for (const { client } of builds) {
    await inParallel(PROJECTION.count / 100, 20, (at) => {
      const transaction = client.transact();
      for (let event = 0; event < 100; event++)
        transaction.append(`account/${(100 * at + event) % STREAMS}`, LONE.value);
      return transaction.commit();
    });
  }
  const measure = async (build: Build, round: number) => {
    const figures: Record<string, number> = {};
    for (const partitions of PARTITIONS) {
      const name = `rebuild a projection of a million events${inPartitions(partitions)}, wall-clock seconds`;
      figures[name] = await rebuildSeconds(build, `balance-${round}-${partitions}`, partitions);
    }
    return figures;
  };
  await takeTurns(builds, measure, { warmsUp: false, count: Math.min(rounds, 3) });
  for (const { client } of builds) await client.close();
}

async function rebuildSeconds({ client, partitionsOption }: Build, name: string, partitions: number): Promise<number> {
  const { batchSize, appendEveryMs } = PROJECTION;
  const ending = new AbortController();
  const { signal } = ending;
  const start = performance.now();
  const consuming = client.consume<typeof LONE.value>(
    name,
    { streamPrefix: 'account/', batchSize, signal, ...partitionsOption(partitions) },
    (events, tx) => {
      for (const { stream, value } of events) tx.add(`${name}/${stream}`, value?.amount ?? 0);
    },
  );
  const keepAppending = async () => {
    while (!signal.aborted) await Promise.all([client.stream('account/new').append(LONE.value), pause(appendEveryMs)]);
  };
  const reached = client.consumer(name).reached(undefined, { timeoutMs: 600_000 });
  await Promise.all([consuming, keepAppending(), reached.then(() => ending.abort())]);
  const seconds = (performance.now() - start) / 1000;
  await inParallel(STREAMS, CALLERS, async (at) => {
    const balance = await client.kv.get(`${name}/account/${at}`);
    if (balance !== (LONE.value.amount * PROJECTION.count) / STREAMS) throw new Error(`account ${at} has ${balance}`);
  });
  await client.consumer(name).delete();
  return seconds;
}

/** Records what `measure` returns for each row. The order of the systems alternates, and the first round only warms up. */
async function takeTurns<System extends Log>(
  systems: readonly System[],
  measure: (system: System, round: number) => Promise<Readonly<Record<string, number>>>,
  { warmsUp = true, count = rounds } = {},
): Promise<void> {
  for (let round = warmsUp ? -1 : 0; round < count; round++) {
    for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
      const figures = await measure(system, round);
      for (const [name, figure] of round < 0 ? [] : Object.entries(figures)) {
        process.stderr.write(`${system.name}: ${name}: ${figure.toFixed(1)}\n`);
        const row = rows.get(name) ?? new Map<string, number[]>();
        rows.set(name, row.set(system.name, [...(row.get(system.name) ?? []), figure]));
      }
    }
  }
}

function printRows(): void {
  const [ours = '', ...others] = new Set([...rows.values()].flatMap((row) => [...row.keys()]));
  const amount = (figure: number) => (figure < 10 ? figure.toFixed(1) : count(figure));
  const lines = Array.from(rows, ([name, row]) => {
    const own = row.get(ours) ?? [];
    const compared = others.flatMap((other) => {
      const figures = row.get(other);
      if (figures === undefined) return ['', ''];
      const ratios = own.map((figure, round) => figure / (figures[round] as number));
      return [withRange(figures, amount), median(ratios).toFixed(2)];
    });
    return [name, withRange(own, amount), ...compared];
  });
  print(table([['', ours, ...others.flatMap((other) => [other, 'ratio'])], ...lines]));
}

/** Returns the servers' CPU time for each of `count` things that `run` does. */
async function micros({ children }: Log, count: number, run: () => Promise<void>): Promise<number> {
  const before = cpuMs(children);
  await run();
  return ((cpuMs(children) - before) * 1000) / count;
}

async function loadMs(log: Log, category: string, values: number): Promise<number> {
  return (await micros(log, LOADS, () => inParallel(LOADS, 1, (at) => log.load(category, 3 * at, values)))) / 1000;
}

async function startBuilds(processes: Processes, nodes: number): Promise<Build[]> {
  const builds: Build[] = [];
  for (const root of roots) builds.push(await startBuild(processes, root, nodes));
  return builds;
}

/** Makes sure that earlier values are read from the store. */
function pushOutOfMemory({ client }: Build): Promise<void> {
  return inParallel(FILLER_MB, 1, () => client.propose(Buffer.alloc(1e6, 'x')));
}

async function inParallel(count: number, callers: number, call: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const caller = async () => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

async function open(url: string): Promise<IncomingMessage> {
  const [answer] = (await once(get(url), 'response')) as [IncomingMessage];
  if (answer.statusCode !== 200) throw new Error(`${url} answered ${answer.statusCode}`);
  return answer;
}

async function stop(children: readonly ChildProcess[]): Promise<void> {
  for (const child of children) if (child.kill('SIGKILL')) await once(child, 'exit');
}

/** Returns an order of about this size as JSON, which isn't all ASCII. */
function eventOf(bytes: number): object {
  const event = { type: 'OrderPlaced', items: [] as object[] };
  while (Buffer.byteLength(JSON.stringify(event)) < bytes - 35) {
    const { length } = event.items;
    event.items.push({ sku: `sku-${length}`, quantity: length % 7, price: 12.5, note: 'ripe pears, José' });
  }
  return event;
}
