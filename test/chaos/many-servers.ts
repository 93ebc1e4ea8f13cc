// Runs many groups on many servers while these are killed, join and leave: `npm run chaos:servers`.
import assert from 'node:assert/strict';
import { Paxmesh, PaxmeshError } from '../../packages/client/src/index.js';
import { parseCount, parseOptions, print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import type { GroupStatus, InstancePage, InstanceView } from '../../src/engine/views.js';
import { Cluster } from '../cluster/cluster.js';
import { Load } from '../cluster/load.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';

const USAGE = `usage: npm run chaos:servers -- [--servers N] [--groups N] [--seed N] [--minutes N] [--think-ms N]

Runs servers on this machine, and groups on three of them each. Clients write to every group through all servers, while servers
are killed, paused, lost for good, stopped and added, and groups are moved. At the end, all members of a group must have the same
log, each acknowledged key must have been written once and no refused one, and a counter must have every acknowledged increment. A
violation ends the run with status 1, and the directories are kept.

  --servers N  default 9
  --groups N   default 30
  --seed N     selects the faults (default 1)
  --minutes N  begins no new fault after this time (default 30)
  --think-ms N time between two writes of each client, of which a group has three (default 1000)`;

/** How many increments had each outcome. */
type Counted = Readonly<Record<'acknowledged' | 'unknown', number>>;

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
const names = Array.from({ length: parseCount('groups', values.groups) }, (_, index) => `g${index + 1}`);
const cluster = await Cluster.start();
/** The addresses of the servers that belong to the cluster now. The clients see each change. */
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
  for (const [index, group] of names.entries()) {
    await verify(group, loads[index] ?? [], counted[index] as Counted);
  }
  const calls = (outcome: 'acknowledged' | 'none' | 'unknown') =>
    loads.flat().flatMap((load) => load.withOutcome(outcome)).length;
  print(
    `faults: ${[...counts].map((each) => each.join(' ')).join(', ')}; values: ${calls('acknowledged')} acknowledged, ` +
      `${calls('none')} refused, ${calls('unknown')} unknown; ` +
      `${counted.reduce((sum, { acknowledged }) => sum + acknowledged, 0)} acknowledged increments; no violations`,
  );
}

async function verify(group: string, loads: readonly Load[], { acknowledged, unknown }: Counted): Promise<void> {
  const { kv } = new Paxmesh({ urls, group, timeoutMs: 60_000 });
  const sum = (await kv.get<number>('counter')) ?? 0;
  const isRight = sum >= acknowledged && sum <= acknowledged + unknown;
  assert.ok(isRight, `${group} has counted ${sum}, after ${acknowledged} acknowledged and ${unknown} unknown`);
  const positions = await positionsIn(group);
  for (const { value, outcome } of loads.flatMap(({ calls }) => calls)) {
    const expected = outcome.type === 'acknowledged' ? `${outcome.instanceId}.${outcome.index}` : undefined;
    if (outcome.type !== 'unknown')
      assert.equal(positions.get(value), expected, `${group}: ${value} ${JSON.stringify(outcome)}`);
  }
  // The checksum of an instance covers the whole log before it.
  await eventually(`the members of ${group} have the same log`, async () => {
    const read = async <Answer>(url: string, path = '') =>
      (await (await fetch(`${url}/v1/groups/${group}${path}`)).json()) as Answer;
    const { members = [], applied } = await read<Partial<GroupStatus>>(anyOf(urls));
    const answers = await Promise.all(
      members.map(({ url }) => read<Partial<InstanceView>>(url, `/instances/${applied}`)),
    );
    const checksums = new Set(answers.flatMap(({ checksum }) => checksum ?? []));
    assert.ok(checksums.size <= 1, `the members of ${group} differ at instance ${applied}`);
    return members.length > 0 && answers.every(({ checksum }) => checksum !== undefined);
  });
}

/** Returns where each value is in the log. The retention covers the whole run, so the values must have moved with their group. */
async function positionsIn(group: string): Promise<ReadonlyMap<string, string>> {
  type Page = Pick<InstancePage, 'next' | 'lastChosen'> & {
    readonly items: readonly { instanceId: number; values: readonly { index: number; value: unknown }[] }[];
  };
  const positions = new Map<string, string>();
  for (let from = 0, isAtEnd = false; !isAtEnd; ) {
    const answer = await fetch(`${anyOf(urls)}/v1/groups/${group}/instances?machines=log&limit=1000&from=${from}`);
    assert.equal(answer.status, 200, `${group} cannot be read from ${from} on`);
    const { items, next, lastChosen } = (await answer.json()) as Page;
    for (const { instanceId, values } of items) {
      for (const { index, value } of values) {
        assert.ok(!positions.has(JSON.stringify(value)), `${group} has ${JSON.stringify(value)} twice`);
        positions.set(JSON.stringify(value), `${instanceId}.${index}`);
      }
    }
    [from, isAtEnd] = [next, next > lastChosen];
  }
  return positions;
}

/** Adds to a key with the client, which repeats each call until it knows the outcome, or its time is over. */
async function count(group: string): Promise<Counted> {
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

/** Waits until all servers are ready, and each group has three voters that still exist, without a command. */
async function untilWell(): Promise<void> {
  let ill: readonly string[] = [];
  const isWell = async (): Promise<boolean> => {
    await pause(2000);
    for (const node of cluster.nodes) assert.ok(node.isRunning, `${node.id} has ended: ${node.stderr}`);
    const ids = cluster.nodes.map(({ id }) => id);
    const areReady = await Promise.all(cluster.nodes.map((node) => node.isReady()));
    const answer = await fetch(`${anyOf(urls)}/v1/groups`).catch(() => null);
    const { groups = [] } = ((await answer?.json()) ?? {}) as { groups?: readonly GroupStatus[] };
    const isWhole = ({ gid, members }: GroupStatus) => {
      const isSettled = members.every(({ id, role }) => ids.includes(id) && role !== 'learner');
      return gid !== null && isSettled && members.filter(({ role }) => role === 'voter').length === 3;
    };
    const whole = groups.filter(isWhole).map(({ group }) => group);
    ill = [
      ...ids.filter((_, index) => !areReady[index]),
      ...['main', ...names].filter((name) => !whole.includes(name)),
    ];
    return ill.length === 0;
  };
  await eventually('all groups are well', isWell, HEALING_MS).catch((error: Error) => {
    throw new Error(`${error.message}; not ${ill.join(', ')}`);
  });
}
