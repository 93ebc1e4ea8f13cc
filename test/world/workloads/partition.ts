// A partition evicts no running server, however long it lasts. One that runs a group stays a member, and the others join again.
import { FORGOTTEN_AFTER } from '../../../src/engine/limits.js';
import { pause } from '../../cluster/node-process.js';
import { ENV, Servers } from '../../cluster/servers.js';
import type { Scene, Workload } from '../scene.js';

/** Short, because each simulated minute costs CPU time. */
const GONE_MS = 2000;
const FORGOTTEN_MS = FORGOTTEN_AFTER * GONE_MS;
const REJOIN_MS = 20_000;

async function run(scene: Scene): Promise<void> {
  const { cluster, random, story } = scene;
  const servers = new Servers(cluster, scene.simulation);
  await servers.join('de');
  await servers.add(201, 'd', 'far');
  await pause(random.below(GONE_MS));
  const sides = random.below(2) === 0 ? ['de'] : ['d', 'e'];
  story.add('fault', `cuts off ${sides.join(' and ')}`);
  for (const side of sides) servers.cutOff(side);
  // A removed group keeps running until its server hears of that.
  const isRemoved = random.below(2) === 0;
  if (isRemoved) await servers.ask(504, 'a DELETE /groups/far?confirm=far');
  await pause(FORGOTTEN_MS + random.between(0.25, 0.5) * FORGOTTEN_MS);
  const during = await servers.members('main');
  scene.check(during.includes('d'), `d was removed while it was running the group far: main has ${during}`);
  scene.check(!during.includes('e'), 'the partition was too short for e to be forgotten');
  await servers.ask(201, 'd PUT /groups/far/kv/plan', { plan: 'apart' });
  story.add('fault', 'is over');
  servers.reconnect();
  await pause(REJOIN_MS);
  const after = await servers.members('main');
  scene.check(after === 'abcde', `all servers run, but main only has ${after}`);
  for (const id of after) {
    const { status, answer } = await servers.attempt(`${id} GET /groups/far/kv/plan`);
    const isRight = isRemoved ? status === 404 : answer.plan === 'apart';
    scene.check(isRight, `${id} answers ${status} for what was written during the partition`);
  }
}

/** The partition is its only fault, because the others end by healing the network. */
export const partition: Workload = Object.assign(run, { settings: () => ENV, goneMs: GONE_MS, busyMs: 0 });
