// A server that had all events keeps them until it has their pages. So whenever the others are lost, a recovery from it loses none.
import { MAIN } from '../../../src/state/system/groups.js';
import { pause } from '../../cluster/node-process.js';
import { ENV } from '../../cluster/servers.js';
import { takeCheckpoints } from '../kept-values.js';
import { KEEP_BYTES, MovedEvents } from '../moved-events.js';
import { Site } from '../operations/site.js';
import { recoverStore } from '../operations/stores.js';
import { type Operator, withOwnFaults } from '../operator.js';

const FILLER_BYTES = 300_000;
/** A server has learned and stored the last event by then. */
const STORED_MS = 2000;
const INSTALL_MS_MAX = 30_000;

export const originals = withOwnFaults(async (operator) => {
  const { random, simulation } = operator.scene;
  const site = await Site.takeOver(operator, () => ENV);
  const [survivor = '', ...others] = operator.shuffled(site.ids);
  const [other = ''] = others;
  const events = new MovedEvents(operator, MAIN);
  const move = async (ids: readonly string[]): Promise<void> => {
    const { instanceId } = await events.on(other, (paxmesh) => paxmesh.propose('before the garbage'));
    await events.writeGarbage(other, 5, FILLER_BYTES);
    await takeCheckpoints(operator, events.path, ids);
    await events.untilMoved(ids, instanceId);
  };
  await operator.insist(`${other} PATCH ${events.path}/retention`, { keepBytes: KEEP_BYTES });
  await events.writeMany(other, 5 + random.below(20));
  // The survivor's copy then consists of older pages and of the log.
  if (operator.oneIn(2)) {
    await move(site.ids);
    await events.writeMany(other, 5);
  }
  await pause(STORED_MS);

  await operator.crash(survivor);
  await move(others);
  await move(others);
  // The pages are now further back than what the survivor gets right after a checkpoint.
  await events.writeGarbage(other, 2, FILLER_BYTES);
  await takeCheckpoints(operator, events.path, others);
  operator.slowDown([survivor], random.between(50_000, 500_000));
  await untilInstalled(operator, survivor);
  const waitMs = operator.pick([100, 1000, 10_000]);
  // It can't copy the pages, but has time to trim.
  await operator.wait(waitMs);
  if (!operator.oneIn(4)) {
    operator.cutOff([survivor]);
    await operator.wait(5000);
  }

  await Promise.all(site.ids.map((id) => operator.crash(id)));
  operator.reconnect();
  simulation.network.speedUp();
  operator.tell(`recovers the cluster from ${survivor}`);
  await recoverStore(operator, survivor, []);
  await site.keepOnly(survivor);
  await site.startFrom(survivor);
  for (const id of site.ids) await events.on(id, (paxmesh) => events.readStreams(paxmesh, `${id} after the recovery`));
});

async function untilInstalled(operator: Operator, survivor: string): Promise<void> {
  const { scene } = operator;
  let isInstalled = false;
  scene.simulation.nodes.onLog = (id, event) => {
    isInstalled ||= id === survivor && event === 'installed';
  };
  operator.start(survivor);
  for (const until = scene.now + INSTALL_MS_MAX; !isInstalled; await pause(20))
    scene.check(scene.now < until, `${survivor} doesn't install a checkpoint`);
}
