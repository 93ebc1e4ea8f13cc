// Fills the stores of a cluster again and again, with `npm run chaos:full`.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fail, parseCount, parseOptions, print } from '../../scripts/program.js';
import { Random } from '../../src/core/random.js';
import { Cluster } from '../cluster/cluster.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { smallStore } from './small-store.js';

const USAGE = `usage: npm run chaos:full -- [--store embedded|redis] [--megabytes N] [--value-kb N] [--nodes N] [--minutes N] [--seed N]

Gives each node a small store, writes keys until the cluster is full, kills a node, deletes most keys, and begins again.
Between that it overwrites a few keys, which must never fill the store. Each key must have the value that was acknowledged last.

  --store      embedded: a tmpfs for each node, which needs root; redis: a server with maxmemory (default embedded)
  --megabytes  size of each store (default 100; 24 for redis)
  --value-kb   largest value (default 100)
  --nodes      (default 3)
  --minutes    begins no new round after this time (default 5)`;

const options = parseOptions(USAGE, {
  store: { type: 'string', default: 'embedded' },
  megabytes: { type: 'string' },
  'value-kb': { type: 'string', default: '100' },
  nodes: { type: 'string', default: '3' },
  minutes: { type: 'string', default: '5' },
  seed: { type: 'string', default: '1' },
});
/** A node that starts on a busy machine may take long. */
const TIMEOUT_MS = 10 * 60_000;
const isRedis = options.store === 'redis';
if (!isRedis && options.store !== 'embedded') fail('--store must be embedded or redis');
const megabytes = parseCount('megabytes', options.megabytes ?? (isRedis ? '24' : '100'));
const valueBytesMax = parseCount('value-kb', options['value-kb']) * 1000;
const random = new Random(parseCount('seed', options.seed));
const until = performance.now() + Number(options.minutes) * 60_000;

const directory = mkdtempSync(join(tmpdir(), 'paxmesh-full-'));
const endings: (() => unknown)[] = [() => rmSync(directory, { recursive: true, force: true })];
const stores = new Map<string, string>();
for (const id of 'abcdefg'.slice(0, parseCount('nodes', options.nodes))) stores.set(id, await newStore(id));

/** The acknowledged value of each key; several where the outcome of a write is unknown. null: no value. */
const expected = new Map<string, Set<string | null>>();
const figures = { rounds: 0, written: 0, refused: 0, longestRefusalMs: 0 };
let cluster: Cluster | null = null;
let status = 0;
try {
  cluster = await Cluster.start({ nodes: stores.size, envOf: (id) => ({ PAXMESH_STORE: stores.get(id) ?? '' }) });
  do await round(cluster);
  while (performance.now() < until);
} catch (error) {
  status = 1;
  print(String(error instanceof Error ? error.stack : error));
  for (const node of cluster?.nodes ?? []) print(`${node.id}: ${node.log.split('\n').slice(-4).join('\n')}`);
}
print(JSON.stringify({ store: options.store, megabytes, valueBytesMax, ...figures }));
await cluster?.close();
for (const end of endings.reverse()) await end();
process.exit(status);

async function newStore(id: string): Promise<string> {
  const store = await smallStore(isRedis ? 'redis' : 'embedded', join(directory, id), megabytes);
  endings.push(() => store.close());
  return store.url;
}

async function round({ nodes }: Cluster): Promise<void> {
  const any = (): NodeProcess => nodes[random.below(nodes.length)] as NodeProcess;
  const end = performance.now() + 60_000;
  for (let key = 0, refusals = 0; refusals < 5 && performance.now() < end; key++) {
    const isTaken = await put(any(), `fill/${key}`);
    refusals = isTaken ? 0 : refusals + 1;
    if (!isTaken) await pause(200);
  }
  print(`full after ${figures.written} writes`);
  const killed = any();
  await killed.kill();
  killed.start();
  await eventually('the killed node answers', () => answers(killed), TIMEOUT_MS);
  for (const key of expected.keys()) {
    if (random.below(10) > 0) await eventually(`${key} can be deleted`, () => write(any(), 'DELETE', key, null));
  }
  print('most keys are deleted');
  // The state is small now, and so it stays.
  for (let count = 0; count < 100; count++) {
    const from = performance.now();
    await eventually(
      'there is space again',
      async () => (await put(any(), `hot/${count % 3}`)) || pause(100).then(() => false),
    );
    figures.longestRefusalMs = Math.max(figures.longestRefusalMs, Math.round(performance.now() - from));
  }
  for (const node of nodes) for (const [key, values] of expected) await check(node, key, values);
  figures.rounds++;
  print(JSON.stringify(figures));
}

async function put(node: NodeProcess, key: string): Promise<boolean> {
  const bytes = Math.max(1, Math.floor(valueBytesMax * random.next() ** 2));
  return write(node, 'PUT', key, `${key} ${random.next()} `.padEnd(bytes, 'x'));
}

/** Returns whether the write was acknowledged. Only a full store may refuse it. */
async function write(node: NodeProcess, method: 'PUT' | 'DELETE', key: string, value: string | null): Promise<boolean> {
  const headers = { 'content-type': 'text/plain' };
  const answer = await fetch(`${node.url}/v1/groups/main/kv/${key}`, { method, headers, body: value }).catch(
    () => null,
  );
  const text = (await answer?.text().catch(() => null)) ?? '{"outcome":"unknown"}';
  if (answer?.ok === true || answer?.status === 404) {
    expected.set(key, new Set([value]));
    figures.written++;
    return true;
  }
  figures.refused++;
  const { outcome } = JSON.parse(text) as { outcome: string };
  if (outcome !== 'none') expected.set(key, new Set(expected.get(key) ?? [null]).add(value));
  return false;
}

async function check(node: NodeProcess, key: string, values: ReadonlySet<string | null>): Promise<void> {
  await eventually(`${key} can be read on ${node.id}`, async () => {
    const answer = await fetch(`${node.url}/v1/groups/main/kv/${key}`).catch(() => null);
    const text = (await answer?.text().catch(() => null)) ?? null;
    if (text === null || (answer?.ok !== true && answer?.status !== 404)) return false;
    assert.ok(values.has(answer.ok ? text : null), `${key} on ${node.id} has another value: ${text.slice(0, 60)}`);
    return true;
  });
}

async function answers({ url }: NodeProcess): Promise<boolean> {
  return (await fetch(`${url}/livez`).catch(() => null))?.ok === true;
}
