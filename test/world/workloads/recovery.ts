// After `recover --group`, the group keeps what it has acknowledged since, even if its former majority comes back with a longer log.
import { eventually, pause } from '../../cluster/node-process.js';
import { ENV, Servers } from '../../cluster/servers.js';
import type { Scene, Workload } from '../scene.js';

/** The former members get more writes than the recovered one does, even with those of the system. */
const LOST_WRITES_MIN = 30;
const STORED_MS = 1000;
const PAUSE_MS_MAX = 3000;
const SETTLE_MS = 15_000;

async function run(scene: Scene): Promise<void> {
  const { cluster, random, story } = scene;
  const servers = new Servers(cluster, scene.simulation);
  const acknowledged: string[] = [];
  const write = async (id: string, key: string): Promise<void> => {
    await eventually(`${key} is written`, async () => {
      const { status } = await servers.attempt(`${id} PUT /groups/acme/kv/${key}`, { plan: key });
      return status === 200 || status === 201;
    });
  };
  await servers.join('de');
  await servers.add(201, 'cde');
  await write('c', 'before');
  // The votes of d and e may have chosen it, and a recovery only keeps what c has on its own disk.
  await pause(STORED_MS);
  acknowledged.push('before');
  await servers.kill('c');
  for (let left = LOST_WRITES_MIN + random.below(LOST_WRITES_MIN); left > 0; left--) await write('d', 'lost');
  await servers.kill('de');
  story.add('fault', 'd and e are down, and c recovers the group alone');
  await servers.recover('c', 'acme');
  await servers.start('c');
  for (const id of random.below(2) === 0 ? 'de' : 'ed') {
    await write('a', `without-${id}`);
    acknowledged.push(`without-${id}`);
    await pause(random.below(PAUSE_MS_MAX));
    story.add('fault', `${id} is back with its old disk`);
    cluster.node(id).start();
  }
  await pause(SETTLE_MS);
  for (const { id } of cluster.nodes) {
    for (const key of acknowledged) {
      const { status, answer } = await servers.attempt(`${id} GET /groups/acme/kv/${key}`);
      scene.check(
        answer.plan === key,
        `${id} answers ${status} for ${key}, which the recovered group has acknowledged`,
      );
    }
    const { status } = await servers.attempt(`${id} GET /groups/acme/kv/lost`);
    scene.check(status === 404, `${id} answers ${status} for a key that only the former members had`);
  }
}

/** It stops and starts the servers itself, which other faults would undo. */
export const recovery: Workload = Object.assign(run, { settings: () => ENV, busyMs: 0 });
