// What happens to nodes and clients while they work, drawn from the seed. Each fault ends with its repair.
import { isolate } from '../cluster/network.js';
import { type NodeProcess, pause } from '../cluster/node-process.js';
import type { Scene } from './scene.js';

type Fault = (scene: Scene, node: NodeProcess) => Promise<void>;

/** The clocks of a cluster may be wrong by this share: see MARGIN in src/engine/group/lease/lease-keeper.ts. */
const DRIFT = 0.05;
const ANSWER_MS = 500;

/** The names complete "node a …" in the story. */
const FAULTS: Readonly<Record<string, Fault>> = {
  'is killed': async (scene, node) => {
    await node.kill();
    await pause(scene.random.below(3000));
    restart(scene, node);
  },
  'loses power': async (scene, node) => {
    cutPower(scene, node);
    await pause(scene.random.below(5000));
    restart(scene, node);
  },
  'and all others lose power': async (scene) => {
    // Copy the list, because other nodes might join during the pauses.
    const nodes = [...scene.cluster.nodes];
    for (const node of nodes) cutPower(scene, node);
    for (const node of nodes) {
      await pause(scene.random.below(1000));
      restart(scene, node);
    }
  },
  'is frozen': async ({ random }, node) => {
    await node.freeze();
    await pause(random.below(10_000));
    node.thaw();
  },
  'is cut off': async ({ random, cluster, simulation: { network } }, node) => {
    const others = cluster.others(node).map(({ id }) => id);
    isolate(network, node.id, others);
    await pause(random.below(8000));
    network.heal();
  },
  'works alone while the others are frozen': async ({ random, cluster }, node) => {
    const others = cluster.others(node);
    for (const other of others) await other.freeze();
    await pause(random.below(8000));
    for (const other of others) other.thaw();
  },
  'cannot reach another node': async ({ random, cluster, simulation: { network } }, node) => {
    network.stop(node.id, cluster.others(node)[0]?.id ?? '');
    await pause(random.below(8000));
    network.heal();
  },
  'is restarted with another lease': async (scene, node) => {
    await node.stop();
    node.settings = { ...node.settings, PAXMESH_LEASE_MS: String(1000 + scene.random.below(10_000)) };
    restart(scene, node);
  },
  'is restarted while all clients rest': async (scene, node) => {
    const restMs = 5000 + scene.random.below(20_000);
    scene.rest(restMs);
    await pause(restMs - 3000);
    await node.stop();
    restart(scene, node);
  },
  'has a full disk': async ({ random, simulation: { nodes } }, node) => {
    nodes.diskOf(node).capacity = 0;
    await pause(random.below(5000));
    nodes.diskOf(node).capacity = nodes.diskBytes;
  },
  'has a clock that jumps and drifts': async ({ random, simulation: { world } }, node) => {
    const machine = world.machine(node.id);
    machine.wallErrorMs = random.between(-3_600_000, 3_600_000);
    machine.clockRate = random.between(1 - DRIFT, 1 + DRIFT);
  },
  'is well, but a client is frozen': async ({ random, process, clientNames }) => {
    if (clientNames.length === 0) return;
    const client = process(clientNames[random.below(clientNames.length)] ?? '');
    client.pause();
    await pause(random.below(8000));
    client.resume();
  },
};
const NAMES = Object.keys(FAULTS);

function cutPower({ random, simulation: { nodes } }: Scene, { id }: NodeProcess): void {
  nodes.cutPower(id, random.below(2) === 0 ? 'lost' : 'torn');
}

const anyNode = ({ random, cluster: { nodes } }: Scene): NodeProcess =>
  nodes[random.below(nodes.length)] as NodeProcess;

/** The master has most to do when something goes wrong. */
async function masterOf({ cluster }: Scene): Promise<NodeProcess | null> {
  for (const node of cluster.nodes) {
    const signal = AbortSignal.timeout(ANSWER_MS);
    const answer = await fetch(`${node.url}/v1/groups/main/master`, { signal }).catch(() => null);
    const master = (await answer?.json()) as { readonly self: boolean } | undefined;
    if (master?.self === true) return node;
  }
  return null;
}

/** One fault follows the other while the scene is busy. */
export async function injectFaults(scene: Scene): Promise<void> {
  const { random, story } = scene;
  for (;;) {
    await pause(500 + random.below(2500));
    if (!scene.isBusy) return;
    const node = (random.below(2) === 0 ? await masterOf(scene) : null) ?? anyNode(scene);
    const name = NAMES[random.below(NAMES.length)] as string;
    story.add('fault', `node ${node.id} ${name}`);
    await FAULTS[name]?.(scene, node);
    story.add('fault', 'is over');
  }
}

/** The workload may have retired the node in the meantime. Nothing would ever stop it again, not even for a restore. */
function restart({ cluster }: Scene, node: NodeProcess): void {
  if (cluster.nodes.includes(node)) node.startIfStopped();
}
