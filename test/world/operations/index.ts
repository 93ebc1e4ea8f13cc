// Continues a run after its workload. A bug in copying, recovery or restore often leaves a cluster that works, and only shows in the
// next operation or after the next restart. So a run doesn't end with its own story, but repeats these steps:
//
//   1. Clients write values.
//   2. The operator carries out a random operation (procedures.ts), while links break and disks fill up (troubles.ts).
//   3. The operator waits for `paxmesh status --wait`.
//   4. Every server is restarted, and every value is read through every server.
//
// The operator only does what docs/operations says, and trusts what it says to trust: status, /readyz and the exit code 0. No step
// destroys more than the cluster promises to survive, so every acknowledged value must stay. values.ts has the rules.
import { GONE_MS } from '../../../src/engine/limits.js';
import { MAIN } from '../../../src/state/system/groups.js';
import { trimLog } from '../kept-values.js';
import type { MovedEvents } from '../moved-events.js';
import { Operator } from '../operator.js';
import type { Scene, Workload } from '../scene.js';
import { NEW_CLUSTERS, PROCEDURES } from './procedures.js';
import { GROUP, Site } from './site.js';
import { Troubles } from './troubles.js';
import { Values } from './values.js';

const MEGABYTE = 1024 * 1024;
const KEEP_ALL = { keepInstances: 1_000_000, keepBytes: 1024 * MEGABYTE };
/** Small logs cost less CPU time, but a node only gets a log in several pages if it exceeds a megabyte. */
const FIRST_BYTES = [0.3 * MEGABYTE, 1.2 * MEGABYTE];
const LATER_BYTES = 50_000;
/** A large state makes the transfer of a checkpoint long enough to be interrupted. */
const STATE_BYTES = 250_000;
const REPLAY_BYTES_MAX = 50_000;

export interface OperationsOptions {
  /** How many operations follow the workload. Default: 2. */
  readonly operations?: number | undefined;
  /** The names of the operations to choose from. Default: all. */
  readonly only?: readonly string[] | undefined;
}

export async function runOperations(
  scene: Scene,
  { settings = () => ({}), skipsOperations = false }: Workload,
  { operations: count = 2, only = Object.keys(PROCEDURES) }: OperationsOptions,
): Promise<void> {
  if (count === 0 || skipsOperations) return;
  const operator = new Operator(scene);
  const site = await Site.takeOver(operator, settings);
  const values = new Values(site);
  const events = await prepare(site, values);
  for (let left = count; left > 0; left--) {
    // Only the operations that follow can show what's wrong with a new cluster, so it's more likely to come first.
    const name = operator.pick(
      left === count ? [...only, ...only.filter((each) => NEW_CLUSTERS.includes(each))] : only,
    );
    const procedure = PROCEDURES[name];
    if (procedure === undefined) throw new RangeError(`there is no operation ${name}`);
    operator.tell(`the next operation is ${name}`);
    const troubles = new Troubles(site, values);
    await procedure({ operator, site, values, troubles });
    await values.untilComplete();
    await troubles.end();
    await site.restartAll();
    await values.untilComplete();
    await values.readAll();
    await events?.verifyOn(site.ids);
    if (left > 1) for (const group of [MAIN, GROUP]) await values.write(group, LATER_BYTES);
  }
  values.checkStatusWasTrue();
}

/** Keeps what the workload has left, and adds a group and more values. Returns the events that this group has in pages, if any. */
async function prepare(site: Site, values: Values): Promise<MovedEvents | null> {
  const { operator } = site;
  const { simulation } = operator.scene;
  const prefersCheckpoints = !operator.oneIn(4);
  if (prefersCheckpoints) {
    operator.tell(`a server that lacks ${REPLAY_BYTES_MAX} bytes gets a checkpoint first`);
    simulation.nodes.replayBytesMax = REPLAY_BYTES_MAX;
  }
  // Some workloads shorten this. A server that's only down for one lease would then be removed, as if it had been for ten minutes.
  if (prefersCheckpoints || simulation.nodes.goneMs !== GONE_MS) {
    simulation.nodes.goneMs = GONE_MS;
    await site.restartAll();
    await site.untilStatusSucceeds();
  }
  for (const { group } of await site.groups()) {
    await site.insist(`PATCH /groups/${group}/retention`, KEEP_ALL);
    await values.adopt(group);
  }
  const members = operator.oneIn(5) ? undefined : operator.shuffled(site.ids).slice(0, operator.pick([1, 1, 2, 3, 3]));
  operator.tell(`adds the group ${GROUP} on ${members?.join(' and ') ?? 'all servers'}`);
  await site.insist('POST /groups', { name: GROUP, members }, 409);
  const events = operator.oneIn(4) ? null : await trimLog(operator, GROUP, members ?? site.ids);
  await site.insist(`PATCH /groups/${GROUP}/retention`, KEEP_ALL);
  if (operator.oneIn(3)) await site.insist(`PUT /groups/${GROUP}/kv/large`, ['s'.repeat(STATE_BYTES)]);
  await values.write(MAIN, operator.pick(FIRST_BYTES));
  await values.write(GROUP, operator.pick(FIRST_BYTES));
  return events;
}
