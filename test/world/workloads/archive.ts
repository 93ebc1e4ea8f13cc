// Readers of streams don't notice that old values are moved into pages, and a consumer fails if it loses deleted ones. The log beyond the
// limits stays bounded, pages don't count for the limits, and deleted or erased values leave the disks.
import { StreamErasure } from '../../../src/state/snapshot/stream-erasure.js';
import { MAIN } from '../../../src/state/system/groups.js';
import { ALL, eventsIn, ORDERS, type PausedConsumer, through, UNCHANGED, WHOLE } from '../../cluster/events.js';
import { NodeProcess, pause } from '../../cluster/node-process.js';
import { takeCheckpoints } from '../kept-values.js';
import { KEEP_BYTES, MovedEvents } from '../moved-events.js';
import { Operator } from '../operator.js';
import type { Workload } from '../scene.js';

const IS_BOUNDED = 'the log beyond the limits stays bounded';
const PAGES_ARE_FREE = "pages don't count for the limits";
const COMPACTION_ERASES = 'compaction leaves no deleted value on the disk';
const RESTORE_ERASES = 'a restore erases a stream inside pages';

const FILLER_BYTES = 50_000;
const FILLER = 'f'.repeat(FILLER_BYTES);
/** Garbage that isn't worth a cycle yet, and the rounding of small instances. */
const SLACK_BYTES = 400_000;

export const archive: Workload = async (scene) => {
  const { random } = scene;
  const operator = new Operator(scene);
  const ids = scene.cluster.nodes.map(({ id }) => id);
  const events = new MovedEvents(operator, MAIN);
  await scene.manage('PATCH', '/retention', { keepBytes: KEEP_BYTES });
  const lagging = await scene.ask(async (paxmesh) => {
    await events.appendOrder(paxmesh, 0);
    return [await events.startConsumer(paxmesh, ALL), await events.startConsumer(paxmesh, WHOLE)];
  });

  scene.clients(1, 'writer', (paxmesh) => events.write(paxmesh));
  scene.clients(2, 'filler', async ({ kv }) => void (await kv.put('filler', random.below(1e9) + FILLER)));
  scene.clients(1, 'checkpoints', async () => {
    await operator.attempt(`${operator.pick(ids)} POST ${events.path}/checkpoints`, {}, 500);
    await operator.wait(1000);
  });
  scene.clients(2, 'auditor', async (paxmesh, name) => {
    await events.audit(paxmesh, `the node of ${name}`);
    await operator.wait(1000);
  });
  scene.clients(2, 'consumer', async (paxmesh) => {
    const consumer = await events.startConsumer(paxmesh, operator.pick([ALL, ALL, WHOLE]));
    await operator.wait(8000);
    if (consumer !== null) await events.finishConsumer(paxmesh, consumer);
  });
  await scene.quiet();

  await checkLimits(operator, events, ids);
  for (const id of ids) {
    const stored = eventsOn(operator, scene.cluster.node(id));
    const dead = events.deadIds.find((event) => stored.has(event));
    scene.check(dead === undefined, `${COMPACTION_ERASES}: ${id} has ${dead}`);
    await events.on(id, async (paxmesh) => {
      await events.verify(paxmesh, id, true);
      await events.verifyStarts(paxmesh, id);
    });
  }
  await events.on(operator.pick(ids), async (paxmesh) => {
    const fresh = await events.startConsumer(paxmesh, ALL);
    const consumers = [fresh, ...lagging].filter((consumer): consumer is PausedConsumer => consumer !== null);
    const before = events.counts['complete consumers'];
    for (const consumer of consumers) await events.finishConsumer(paxmesh, consumer);
    // Only the one that lags behind deletions can fail.
    const complete = events.counts['complete consumers'] - before;
    scene.check(complete === 2, `${UNCHANGED}: ${complete} consumers have reached the end, instead of 2`);
  });
  await checkErasure(operator, events);
};

/** Lets the limits pass all events, and compacts. A plain value is within the limits, but only if the pages don't count. */
async function checkLimits(operator: Operator, events: MovedEvents, ids: readonly string[]): Promise<void> {
  const [id = ''] = operator.shuffled(ids);
  await events.writeGarbage(id, 6, 5 * FILLER_BYTES);
  await takeCheckpoints(operator, events.path, ids);
  await events.untilMoved(ids);
  const liveBytesMax = 1000 * events.counts.events;
  await events.untilStatus(ids, IS_BOUNDED, ({ keptBytes, movedBytes }) => {
    return movedBytes <= liveBytesMax && keptBytes <= KEEP_BYTES + 3 * movedBytes + SLACK_BYTES;
  });

  await events.on(id, async (paxmesh) => {
    for (let left = 8; left > 0; left--) await events.appendOrder(paxmesh, FILLER_BYTES);
    await events.deleteTwice(paxmesh);
  });
  await events.writeGarbage(id, 2, 4 * FILLER_BYTES);
  const { instanceId } = await events.on(id, (paxmesh) => paxmesh.propose('recent'));
  await events.writeGarbage(id, 3, 5 * FILLER_BYTES);
  for (const each of ids) await operator.insist(`${each} POST /compaction`, {});
  await pause(1000);
  for (const each of ids) {
    const { status } = await operator.attempt(`${each} GET ${events.path}/instances/${instanceId}`);
    operator.scene.check(status === 200, `${PAGES_ARE_FREE}: ${each} answers ${status} for a recent value`);
  }
}

/** All values of the erased stream are in pages by now. */
async function checkErasure(operator: Operator, events: MovedEvents): Promise<void> {
  const { scene } = operator;
  const backup = await operator.attempt(`${operator.pick(operator.running)} GET /backup`);
  scene.check(backup.status === 200, `a backup gets ${backup.status}`);
  const { listen, url } = await scene.simulation.network.allocate();
  const settings = { PAXMESH_LISTEN: listen, PAXMESH_MEMBERS: `z=${url}`, PAXMESH_STORE: 'embedded:restored' };
  const restored = new NodeProcess('z', 0, scene.cluster.directory, settings);
  await scene.simulation.nodes.restore(restored, backup.bytes, undefined, new StreamErasure([ORDERS]));
  restored.start();
  await restored.untilReady();
  const left = [...eventsOn(operator, restored)].find((event) => event.startsWith(ORDERS));
  scene.check(left === undefined, `${RESTORE_ERASES}: the store has ${left}`);
  const { values } = await events.on(operator.pick(operator.running), (paxmesh) => paxmesh.stream(ORDERS).read());
  const expected = values.map(({ revision, instanceId, time }) => ({ revision, instanceId, time, value: null }));
  await through(url, { group: MAIN }, async (paxmesh) => {
    const erased = (await paxmesh.stream(ORDERS).read()).values;
    scene.check(JSON.stringify(erased) === JSON.stringify(expected), `${RESTORE_ERASES}: more than its values differs`);
    await events.readStreams(paxmesh, 'the restored server', ORDERS);
  });
  await restored.kill();
}

function eventsOn({ scene }: Operator, node: NodeProcess): ReadonlySet<string> {
  const files = [...scene.simulation.nodes.diskOf(node).files];
  const found = eventsIn(files.map(([, bytes]) => bytes.toString('latin1')).join());
  scene.check(found.size > 0, `no events can be found on the disk of ${node.id}`);
  return found;
}
