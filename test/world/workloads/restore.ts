// After a restore at the same addresses, programs that kept running follow the new cluster, or are told that its log is another one.
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { eventually, pause } from '../../cluster/node-process.js';
import type { Workload } from '../scene.js';

const KEYS = 5;
/** Enough for either log to become longer than the other. */
const WRITES = 200;
const SETTLE_MS = 60_000;

export const restore: Workload = async (scene) => {
  const { cluster, random, simulation } = scene;
  const mirrors = new Map<string, ReadonlyMap<string, unknown>>();
  /** The values that the follower has read, until it is told that the log is another one. */
  const seen = new Set<unknown>();
  let isTold = false;
  let count = 0;
  scene.clients(2, 'writer', async (paxmesh) => {
    await paxmesh.kv.put(`f/${random.below(KEYS)}`, ++count);
    await paxmesh.propose(`old-${count}`);
  });
  for (const name of ['mirror-1', 'mirror-2']) {
    scene.background(name, async ({ kv }) => void mirrors.set(name, await kv.mirror('f/')));
  }
  scene.background('follower', async (paxmesh) => {
    try {
      for await (const { values } of paxmesh.follow({ from: 'earliest' })) {
        for (const { value } of values) seen.add(value);
      }
    } catch (error) {
      if (!isPaxmeshError(error, 'precondition-failed')) throw error;
      isTold = true;
    }
  });
  await scene.quiet();

  let backup = new ArrayBuffer(0);
  await eventually('a backup is complete', async () => {
    const answer = await fetch(`${cluster.urls[0]}/v1/backup`).catch(() => null);
    backup = (await answer?.arrayBuffer().catch(() => undefined)) ?? backup;
    return answer?.ok === true && backup.byteLength > 0;
  });
  const lost = random.below(WRITES);
  await scene.ask(async ({ kv }) => {
    for (let number = 0; number < lost; number++) await kv.put('f/lost', number);
  });
  await cluster.killAll();
  for (const node of cluster.nodes) {
    node.settings = { ...node.settings, PAXMESH_STORE: `${node.settings['PAXMESH_STORE']}-restored` };
  }
  await simulation.nodes.restore(cluster.node('a'), new Uint8Array(backup));
  cluster.startAll();
  await cluster.untilReady();
  const written = Array.from({ length: random.below(WRITES) }, (_, number) => `new-${number}`);
  await scene.ask(async (paxmesh) => {
    for (const value of written) await paxmesh.propose(value);
    await paxmesh.kv.put(`f/${random.below(KEYS)}`, 'new');
  });
  await pause(SETTLE_MS);

  const list = await scene.ask(async ({ kv }) => {
    const values = new Map<string, unknown>();
    for await (const { key, value } of kv.list('f/')) values.set(key, value);
    return values;
  });
  for (const [name, mirror] of mirrors) {
    const isEqual = JSON.stringify([...mirror].toSorted()) === JSON.stringify([...list].toSorted());
    scene.check(isEqual, `${name} is stale after the restore`, name);
  }
  const missed = isTold ? undefined : written.find((value) => !seen.has(value));
  scene.check(
    missed === undefined,
    `the follower has missed ${missed} after the restore, and was not told`,
    'follower',
  );
};
