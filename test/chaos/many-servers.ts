// Runs many groups on many servers while these are killed, join and leave: `npm run chaos:servers`.
import assert from 'node:assert/strict';
import { Paxmesh, PaxmeshError } from '../../client/src/index.js';
import { parseCount, parseOptions, print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import type { ClusterNode } from '../../src/engine/views.js';
import { Cluster } from '../cluster/cluster.js';
import { Load } from '../cluster/load.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { verify } from '../cluster/verify.js';

const USAGE = `usage: npm run chaos:servers -- [--servers N] [--groups N] [--seed N] [--minutes N] [--think-ms N]

Runs servers on this machine, and groups on three of them each. Clients write to every group through all servers, while servers
are killed, paused, lost for good, stopped and added, and groups are moved. At the end, all members of a group must have the same
log, with each acknowledged value in it once and no refused one, and a counter must have every acknowledged increment. A
violation ends the run with status 1, and the directories are kept.

  --servers N  default 9
  --groups N   default 30
  --seed N     selects the faults (default 1)
  --minutes N  begins no new fault after this time (default 30)
  --think-ms N time between two writes of each client, of which a group has three (default 1000)`;

const HEALING_MS = 300_000;

const values = parseOptions(USAGE, {
  servers: { type: 'string', default: '9' },
  groups: { type: 'string', default: '30' },
  seed: { type: 'string', default: '1' },
  'think-ms': { type: 'string', default: '1000' },
  minutes: { type: 'string', default: '30' },
});
const thinkMs = parseCount('think-ms', values['think-ms']);
const random = new Random(parseCount('seed', values.seed));
const names = Array.from({ length: parseCount('groups', values.groups) }, (_, place) => `g${place + 1}`);
const cluster = await Cluster.start();
/** Of the servers that belong to the cluster now. The clients see each change. */
const urls = [...cluster.urls];
let joined = 0;
let isOver = false;

const anyOf = <Item>(items: readonly Item[]): Item => items[random.below(items.length)] as Item;
const someOf = <Item>(items: readonly Item[], count: number): Item[] => {
  const rest = [...items];
  return Array.from({ length: count }, () => rest.splice(random.below(rest.length), 1)).flat();
};

/** Each returns what it has done. */
const FAULTS: Readonly<Record<string, () => Promise<string>>> = {
  kill: () => restart(someOf(cluster.nodes, 1 + random.below(3)), (node) => node.kill()),
  restart: () => restart(someOf(cluster.nodes, 1), (node) => node.stop()),
  async pause() {
    const node = anyOf(cluster.nodes);
    await node.freeze();
    await pause(random.between(500, 5000));
    node.thaw();
    return node.id;
  },
  async loss() {
    const node = anyOf(cluster.nodes);
    await node.kill();
    await remove(node);
    return `${node.id}, then ${await join()} joins`;
  },
  async leave() {
    const [node, next] = [anyOf(cluster.nodes), await join()];
    await node.stop();
    await remove(node);
    return `${node.id}, after ${next} has joined`;
  },
  async move() {
    const moves = someOf(names, 3).map((name) => [name, someOf(cluster.nodes, 3).map(({ id }) => id)] as const);
    await Promise.all(moves.map(([name, members]) => change('PATCH', `/${name}?timeoutMs=2000`, { members })));
    const killed = await restart(someOf(cluster.nodes, 1), (node) => node.kill());
    return `${moves.map(([name, members]) => `${name} to ${members}`).join(', ')}, and kill of ${killed}`;
  },
};

try {
  await run();
  await cluster.close();
  process.exit(0);
} catch (error) {
  print(`\nVIOLATION: ${error instanceof Error ? error.stack : error}\n\nevidence: ${cluster.directory}`);
  await cluster.killAll();
  process.exit(1);
}

async function run(): Promise<void> {
  while (cluster.nodes.length < parseCount('servers', values.servers)) await join();
  for (const name of names) await change('POST', '', { name, members: 3 }, 'group-exists');
  const loads = names.map((group) =>
    [true, false].map((retries) => new Load({ urls, group, retries, clients: 1, thinkMs, rotates: true })),
  );
  const counters = Promise.all(names.map(count));
  const counts = new Map<string, number>();
  for (const until = performance.now() + Number(values.minutes) * 60_000; performance.now() < until; ) {
    const [kind, fault] = anyOf(Object.entries(FAULTS));
    const from = performance.now();
    print(`${kind}: ${await fault()}`);
    await untilWell();
    print(`  all groups have three voters after ${((performance.now() - from) / 1000).toFixed(0)} s`);
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  isOver = true;
  await Promise.all(loads.flat().map((load) => load.finish()));
  const counted = await counters;
  const nodes = await nodesAt(anyOf(cluster.nodes));
  for (const [place, group] of names.entries()) {
    const { acknowledged = 0, unknown = 0 } = counted[place] ?? {};
    const sum = (await new Paxmesh({ urls, group, timeoutMs: 60_000 }).kv.get<number>('counter')) ?? 0;
    const isRight = sum >= acknowledged && sum <= acknowledged + unknown;
    assert.ok(isRight, `${group} has counted ${sum}, after ${acknowledged} acknowledged and ${unknown} unknown`);
    const carriers = nodes.filter(({ groups }) => groups.some((each) => each.group === group));
    const members = carriers.map(({ id }) => cluster.node(id));
    await verify({ nodes: members, untilReady: () => cluster.untilReady() }, loads[place] ?? [], [], group);
  }
  const calls = (outcome: 'acknowledged' | 'none' | 'unknown') =>
    loads.flat().flatMap((load) => load.withOutcome(outcome)).length;
  print(
    `faults: ${[...counts].map((each) => each.join(' ')).join(', ')}; values: ${calls('acknowledged')} acknowledged, ` +
      `${calls('none')} refused, ${calls('unknown')} unknown; ` +
      `${counted.reduce((sum, { acknowledged }) => sum + acknowledged, 0)} acknowledged increments; no violations`,
  );
}

/** Adds to a key with the client, which repeats each call until it knows the outcome, or its time is over. */
async function count(group: string): Promise<{ readonly acknowledged: number; readonly unknown: number }> {
  let [acknowledged, unknown] = [0, 0];
  for (let turn = 0; !isOver; turn++, await pause(thinkMs)) {
    const first = turn % urls.length;
    try {
      await new Paxmesh({ urls: [...urls.slice(first), ...urls.slice(0, first)], group }).kv.add('counter', 1);
      acknowledged++;
    } catch (error) {
      if (!(error instanceof PaxmeshError)) throw error;
      if (error.outcome !== 'none') unknown++;
    }
  }
  return { acknowledged, unknown };
}

async function restart(nodes: readonly NodeProcess[], end: (node: NodeProcess) => Promise<unknown>): Promise<string> {
  await Promise.all(nodes.map(end));
  await pause(random.between(0, 5000));
  for (const node of nodes) node.start();
  return nodes.map(({ id }) => id).join(' and ');
}

async function join(): Promise<string> {
  const node = await cluster.join(`n${++joined}`, {}, ['--join']);
  await eventually(`${node.id} is ready`, () => pause(500).then(() => node.isReady()), HEALING_MS);
  urls.push(node.url);
  return node.id;
}

async function remove(node: NodeProcess): Promise<void> {
  cluster.nodes.splice(cluster.nodes.indexOf(node), 1);
  urls.splice(urls.indexOf(node.url), 1);
  await change('DELETE', `/main/members/${node.id}`, undefined, 'member-not-found');
}

/** Repeats a request below /v1/groups until it succeeds. `done`: the code that says that an earlier attempt has. */
async function change(method: string, path: string, body?: object, done?: string): Promise<void> {
  let last = '';
  const send = async (): Promise<boolean> => {
    const json = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const answer = await fetch(`${anyOf(urls)}/v1/groups${path}`, { method, ...json }).catch(() => null);
    last = (await answer?.text()) ?? '{"code":"unreachable"}';
    if (answer?.ok === true || JSON.parse(last).code === done) return true;
    await pause(500);
    return false;
  };
  await eventually(`${method} ${path}`, send, HEALING_MS).catch((error: Error) => {
    throw new Error(`${error.message}: ${last}`);
  });
}

async function nodesAt({ url }: NodeProcess): Promise<readonly ClusterNode[]> {
  return ((await (await fetch(`${url}/v1/cluster`)).json()) as { nodes: readonly ClusterNode[] }).nodes;
}

/** Waits until all servers are ready, and each group has three voters that are up, without a command. */
async function untilWell(): Promise<void> {
  let ill: readonly string[] = [];
  const isWell = async (): Promise<boolean> => {
    await pause(2000);
    for (const node of cluster.nodes) assert.ok(node.isRunning, `${node.id} has ended: ${node.stderr}`);
    if (!(await Promise.all(cluster.nodes.map((node) => node.isReady()))).every(Boolean)) return false;
    const reports = (await nodesAt(anyOf(cluster.nodes))).flatMap(({ groups }) => groups);
    ill = ['main', ...names].filter((name) => {
      const own = reports.filter(({ group }) => group === name);
      const isWhole = own.every(({ members, checks }) => {
        const voters = members.filter(({ role }) => role === 'voter');
        const isSettled = members.every(({ role, live }) => live && role !== 'learner');
        return voters.length === 3 && isSettled && checks.every(({ ok }) => ok);
      });
      return own.length < 3 || !isWhole;
    });
    return ill.length === 0;
  };
  await eventually('all groups are well', isWell, HEALING_MS).catch((error: Error) => {
    throw new Error(`${error.message}; not ${ill.join(', ')}`);
  });
}
