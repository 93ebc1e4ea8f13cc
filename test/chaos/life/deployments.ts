// The two deployments of the soak test. Each server has its own network namespace, and each node its own store.
import assert from 'node:assert/strict';
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Random } from '../../../src/core/random.js';
import type { MemberSeen } from '../../cluster/admin-requests.js';
import { ProcessCluster } from '../../cluster/cluster.js';
import { paxmesh } from '../../cluster/command.js';
import { isolate } from '../../cluster/network.js';
import { CLI, eventually, type NodeProcess } from '../../cluster/node-process.js';
import { SECRET, TestPool } from '../../cluster/pool.js';
import type { RedisServer } from '../../redis-server.js';
import { driftingClock } from '../clocks.js';
import { Machines } from '../machines.js';
import { Volume } from '../volume.js';

export const NODES = ['a', 'b', 'c'] as const;
export type NodeId = (typeof NODES)[number];

type Settings = Readonly<Record<string, string>>;

/** A cluster that was restored from a backup. */
export interface Copy {
  readonly nodes: readonly NodeProcess[];
  close(): Promise<void>;
}

export interface Deployment {
  /** Has the logs of the servers. */
  readonly directory: string;
  /** The first one is the veteran, which is never restarted. */
  readonly servers: readonly [NodeProcess, ...NodeProcess[]];
  /** The node that the veteran starts with. */
  readonly veteranNode: NodeId;
  /** Returns the servers that run a node, which leaves out the spare process of a pool. */
  holders(): Promise<readonly NodeProcess[]>;
  storeBytes(node: NodeId): Promise<number>;
  cutOff(server: NodeProcess): void;
  fill(node: NodeId): Promise<void>;
  /** Ends all cuts, and frees the stores that were filled. */
  heal(): Promise<void>;
  /** Cuts the power of a node's disk, or kills its Redis, and starts it again. */
  crashStore(node: NodeId): Promise<void>;
  /** Changes a byte of an old value behind a node's back, if its store is in files. */
  decay(node: NodeId, random: Random): Promise<void>;
  /** Gives a node an empty store. */
  renew(node: NodeId): Promise<void>;
  /** Waits until all servers are ready and all nodes vote. */
  untilReady(): Promise<void>;
  /** Starts a second cluster of the same kind. */
  restore(backup: string): Promise<Copy>;
  close(): Promise<void>;
}

const GROUPS = ['main', 'archive', 'bank'];
const SETTINGS: Settings = {
  PAXMESH_GROUPS: GROUPS.join(),
  PAXMESH_MACHINES: join(import.meta.dirname, 'state-machines.js'),
};
/** The veteran has the true time. The clocks of the next two servers drift almost as much as docs/limits.md allows. */
const CLOCK_RATES = { b: 1.04, c: 0.96 };
/** The same size as a volume. */
const MAXMEMORY = '768mb';

/** Starts three servers that keep their logs in ext4 volumes. `ofVeteran` has more settings for the first one. */
export async function startWithFiles(ofVeteran: Settings): Promise<Deployment> {
  const disks = mkdtempSync(join(tmpdir(), 'paxmesh-disks-'));
  const volumes = { a: new Volume(disks, 'a'), b: new Volume(disks, 'b'), c: new Volume(disks, 'c') };
  const storeOf = (node: string) => join(disks, node, 'store');
  const network = await Machines.start(NODES);
  const cluster = await ProcessCluster.start({
    network,
    program: [CLI, 'serve', '--insecure'],
    env: { ...SETTINGS, PAXMESH_CLUSTER_SECRET: SECRET },
    envOf: (node) => ({
      PAXMESH_STORE: `embedded:${storeOf(node)}`,
      ...(node === 'b' || node === 'c' ? driftingClock(CLOCK_RATES[node]) : ofVeteran),
    }),
  });
  const veteran = cluster.node('a');
  return {
    directory: cluster.directory,
    servers: [veteran, ...cluster.others(veteran)],
    veteranNode: 'a',
    holders: async () => cluster.nodes,
    storeBytes: async (node) => volumes[node].usedBytes,
    cutOff: ({ id }) => isolate(network, id, NODES),
    fill: async (node) => volumes[node].fill(),
    async heal() {
      network.heal();
      for (const node of NODES) volumes[node].makeRoom();
    },
    async crashStore(node) {
      await cluster.node(node).freeze();
      volumes[node].cutPower();
      await cluster.node(node).kill();
      volumes[node].restorePower();
      cluster.node(node).start();
    },
    async decay(node, random) {
      // A running node can delete a segment at any time.
      await cluster.node(node).freeze();
      changeArchivedByte(storeOf(node), random);
      cluster.node(node).thaw();
    },
    async renew(node) {
      await cluster.node(node).kill();
      rmSync(storeOf(node), { recursive: true });
      cluster.node(node).start();
    },
    async untilReady() {
      await cluster.untilReady();
      await untilAllVote(veteran);
    },
    async restore(backup) {
      const copy = await ProcessCluster.make({ env: SETTINGS });
      const { status, stderr } = await paxmesh(['restore', backup], { env: copy.node('a').settings });
      assert.equal(status, 0, stderr);
      copy.startAll();
      await copy.untilReady();
      return copy;
    },
    async close() {
      await cluster.close();
      for (const node of NODES) volumes[node].close();
      rmSync(disks, { recursive: true });
    },
  };
}

/** Starts a pool of four processes on three Redis servers. `ofVeteran` has more settings for the first process. */
export async function startPool(ofVeteran: Settings): Promise<Deployment> {
  const pool = await TestPool.make(NODES.length, { hasNamespaces: true });
  const redisOf = (node: NodeId) => pool.servers[NODES.indexOf(node)] as RedisServer;
  const limit = async (node: NodeId, size: string) =>
    void (await redisOf(node).call('CONFIG', 'SET', 'maxmemory', size));
  const restart = (node: NodeId) => pool.restart(redisOf(node)).then(() => limit(node, MAXMEMORY));
  const storeBytes = async (node: NodeId) =>
    Number(/used_memory:(\d+)/.exec(String(await redisOf(node).call('INFO', 'memory')))?.[1]);
  for (const node of NODES) await limit(node, MAXMEMORY);
  const veteran = await pool.launch({ ...SETTINGS, ...ofVeteran });
  const holders = () => Promise.all(NODES.map((node) => pool.holderOf(node)));
  await eventually('the first process has a node', async () => (await holders()).includes(veteran));
  const veteranNode = NODES[(await holders()).indexOf(veteran)] as NodeId;
  const servers: [NodeProcess, ...NodeProcess[]] = [veteran];
  for (const clock of [...Object.values(CLOCK_RATES).map(driftingClock), {}])
    servers.push(await pool.launch({ ...SETTINGS, ...clock }));
  return {
    directory: pool.directory,
    servers,
    veteranNode,
    holders: async () => (await holders()).map((holder) => holder ?? assert.fail('a node has no process')),
    storeBytes,
    cutOff: (server) => pool.cutOff(server),
    fill: async (node) => limit(node, String(await storeBytes(node))),
    async heal() {
      pool.heal();
      for (const node of NODES) await limit(node, MAXMEMORY);
    },
    crashStore: restart,
    decay: async () => undefined,
    async renew(node) {
      await redisOf(node).kill();
      await redisOf(node).wipe();
      await restart(node);
    },
    async untilReady() {
      for (const server of servers) await server.untilReady();
      await pool.untilReady();
      await untilAllVote(veteran);
    },
    async restore(backup) {
      const copy = await TestPool.make(NODES.length);
      await copy.command('restore', backup);
      await copy.start(NODES.length, SETTINGS);
      await copy.untilReady();
      return copy;
    },
    close: () => pool.close(),
  };
}

/** The values of the group `archive` are padded with x. Does nothing if the chosen segment has none. */
function changeArchivedByte(store: string, random: Random): void {
  const segments = readdirSync(store).filter((name) => name.endsWith('.segment'));
  const file = openSync(join(store, segments[random.below(segments.length)] as string), 'r+');
  const bytes = readFileSync(file);
  const padding = 'x'.repeat(50);
  const at = Math.max(bytes.indexOf(padding), bytes.lastIndexOf(padding, random.below(bytes.length + 1)));
  if (at >= 0) writeSync(file, '#', at);
  closeSync(file);
}

async function untilAllVote({ url }: NodeProcess): Promise<void> {
  for (const group of GROUPS) {
    await eventually(`all nodes vote in ${group}`, async () => {
      const answer = await fetch(`${url}/v1/groups/${group}/members`);
      const { members = [] } = (await answer.json()) as { readonly members?: readonly MemberSeen[] };
      return members.filter(({ live, needsReadmission }) => live && !needsReadmission).length === NODES.length;
    });
  }
}
