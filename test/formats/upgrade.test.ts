// Upgrades real servers under load from the last release to these sources with one more message and one more format, and back.
// only in test:all
// needs: redis-server
// budget: 120 s
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import type { ClusterNode } from '../../src/engine/views.js';
import { PROTOCOLS } from '../../src/state/format/protocol.js';
import { ProcessCluster } from '../cluster/cluster.js';
import { Load } from '../cluster/load.js';
import { cleanEnvironment, eventually, type NodeProcess } from '../cluster/node-process.js';
import { verify } from '../cluster/verify.js';
import { RedisServer } from '../redis-server.js';
import { scratchDirectory } from '../scratch.js';
import { ADDITIONS, buildNext } from './builds.js';
import { unpackBuild } from './samples.js';

/** Longer than a test may wait, so writes that need a lease to expire fail the test, on any machine. */
const LEASE_MS = '600000';
const NEXT_VERSION = '99.0.0';

const directory = scratchDirectory();
const OLD = await unpackBuild(`protocol-${PROTOCOLS.oldest}`, directory);
const NEXT = join(directory, 'next.mjs');
let nextBuilt: Promise<void> | undefined;

async function call<T>({ url }: NodeProcess, path: string, body?: object): Promise<T> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const answer = await fetch(url + path, body === undefined ? {} : post);
  assert.ok(answer.ok, `${path}: ${await answer.clone().text()}`);
  return (await answer.json()) as T;
}

async function protocolsOf(node: NodeProcess): Promise<readonly (number | undefined)[]> {
  return (await call<{ nodes: ClusterNode[] }>(node, '/v1/cluster')).nodes.map(({ protocol }) => protocol?.used);
}

async function paxmesh(build: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [build, ...args], { env: cleanEnvironment() })).stdout;
}

/** Three servers with values in `main`, and keys in another group. */
class Servers {
  readonly cluster: ProcessCluster;
  readonly loads: readonly Load[];

  constructor(cluster: ProcessCluster) {
    this.cluster = cluster;
    const options = { urls: cluster.urls, clients: 2, rotates: true, retries: true, thinkMs: 100 };
    this.loads = [new Load(options), new Load({ ...options, group: 'keys', hasKeys: true })];
  }

  /** Restarts each node with this build. Writes must continue through all running nodes, at each step. */
  async roll(build: string, settings: Readonly<Record<string, string>> = {}): Promise<void> {
    for (const node of this.cluster.nodes) {
      await call(node, '/v1/groups/main/checkpoints', {});
      assert.deepEqual(await node.stop(), { status: 0, signal: null });
      await this.progress(this.cluster.others(node));
      node.settings = { ...node.settings, ...settings };
      run(node, build);
      await this.cluster.untilReady();
      await this.progress(this.cluster.nodes);
      // A scrub stores its position, which must not keep the old release from starting.
      if (build === NEXT) await call(node, '/v1/scrub', {});
    }
  }

  async progress(nodes: readonly NodeProcess[]): Promise<void> {
    await Promise.all(this.loads.flatMap((load) => nodes.map(({ url }) => load.progress(2, url))));
  }

  get additionsRead(): readonly string[] {
    return ADDITIONS.filter((text) => this.cluster.nodes.some(({ stderr }) => stderr.includes(text)));
  }

  async verify(): Promise<void> {
    await Promise.all(this.loads.map((load) => load.finish()));
    const [values, keys] = this.loads as [Load, Load];
    await verify(this.cluster, [values]);
    for (const node of this.cluster.nodes) {
      const found: string[] = [];
      for (let page: string[] | undefined; page?.length !== 0; found.push(...page)) {
        const after = found.length === 0 ? '' : `&after=${encodeURIComponent(found.at(-1) ?? '')}`;
        const { items } = await call<{ items: { key: string }[] }>(node, `/v1/groups/keys/kv?limit=1000${after}`);
        page = items.map(({ key }) => key);
      }
      assert.deepEqual(found.sort(), keys.acknowledged.map(({ value }) => value).sort());
      // On a slow machine, a node that starts can wait long enough for the others to log no-quorum.
      const errors = node.log.split('\n').filter((line) => /"level":50(?!.*"note":"no-quorum")/.test(line));
      assert.deepEqual(errors, [], `${node.id} logged errors`);
    }
  }
}

function run(node: NodeProcess, build: string): void {
  node.program = [build, 'serve'];
  node.start();
}

/** Returns servers that went to the next release, back, and to the next release for good. */
async function upgrade(t: TestContext, envOf: (id: string) => Record<string, string>): Promise<Servers> {
  const cluster = await ProcessCluster.start({ program: [OLD, 'serve'], env: { PAXMESH_LEASE_MS: LEASE_MS }, envOf });
  let servers: Servers | undefined;
  t.after(async () => {
    await Promise.all([cluster.close(), ...(servers?.loads.map((load) => load.stop()) ?? [])]);
  });
  const a = cluster.node('a');
  const [protocol = 0] = await protocolsOf(a);
  nextBuilt ??= buildNext(NEXT_VERSION, protocol).then((code) => writeFile(NEXT, code));
  await nextBuilt;
  await call(a, '/v1/groups', { name: 'keys' });
  servers = new Servers(cluster);

  await servers.roll(NEXT, { PAXMESH_VERSION_PAUSE_MS: '86400000' });
  assert.match(await paxmesh(OLD, 'status', '--url', a.url), /99.0.0 on a, b and c\n.* go back until .* due in 23 h/);
  await servers.roll(OLD);
  assert.deepEqual(await protocolsOf(a), [protocol, protocol, protocol]);
  assert.deepEqual(servers.additionsRead, []);

  await servers.roll(NEXT, { PAXMESH_VERSION_PAUSE_MS: '0' });
  await eventually('both additions are used', () => servers.additionsRead.length === ADDITIONS.length);
  await eventually('all have switched', async () => (await protocolsOf(a)).every((used) => used === protocol + 1));

  const c = cluster.node('c');
  await c.stop();
  run(c, OLD);
  assert.equal((await c.untilExit()).status, 1);
  assert.match(c.stderr, /the cluster has switched to protocol \d+, .* upgrade this node/);
  await servers.progress(cluster.others(c));
  run(c, NEXT);
  await servers.progress(cluster.nodes);
  await servers.verify();
  return servers;
}

describe('servers go to the next release and back under load, until the cluster switches', { concurrency: 2 }, () => {
  test('with files', async (t) => {
    const { cluster } = await upgrade(t, () => ({}));
    const [a, c] = [cluster.node('a'), cluster.node('c')];
    const backup = join(cluster.directory, 'backup');
    await paxmesh(OLD, 'backup', backup, '--url', a.url);
    const store = `embedded:${join(cluster.directory, 'restored')}`;
    await assert.rejects(paxmesh(OLD, 'restore', backup, '--node', 'a', '--store', store), /use paxmesh 99.0.0/);

    await c.stop();
    await rm(join(cluster.directory, 'c'), { recursive: true });
    c.settings = { ...c.settings, PAXMESH_MEMBERS: '', PAXMESH_SEEDS: a.url };
    run(c, OLD);
    const refusal = /^peer.a: a refuses this node: c has paxmesh \S+ and a has 99.0.0, .* switched .*; upgrade c$/;
    await eventually('an old node that wants to join says what to do', async () => {
      const answer = await fetch(`${c.url}/readyz`).catch(() => null);
      return answer !== null && refusal.test(((await answer.json()) as { detail: string }).detail);
    });
  });

  test('with Redis', async (t) => {
    const redis = await RedisServer.start();
    t.after(() => redis.stop());
    await upgrade(t, () => ({ PAXMESH_STORE: redis.url }));
  });
});
