// A backup that's restored on two servers gives one cluster that serves. Until a majority of the named voters votes, a restored
// cluster only commits changes of the members and the lease, in every group, although clients write and timers are overdue.
import { defineMachine } from '../../../packages/client/src/index.js';
import { MASTER, MEMBERSHIP, SETTINGS, unpackBatch } from '../../../src/state/format/batch.js';
import { MAIN, nameOf } from '../../../src/state/system/groups.js';
import { pause } from '../../cluster/node-process.js';
import { ENV, OPS } from '../../cluster/servers.js';
import { changesIn } from '../../sim/checkers/members-model.js';
import { readRecordsFrom, type StoredValues } from '../operations/stores.js';
import { GONE_MS, type Operator, withOwnFaults } from '../operator.js';

const AWAITS_VOTERS = 'a restored cluster only changes its members and its lease until a majority votes';
const ONE_CLUSTER = 'only one of two restored clusters serves';

const GROUPS = [MAIN, 'acme'];
const HOUR_MS = 3_600_000;
/** Long enough for a cluster to forget servers that are away. */
const LONG_WAIT_MS = 25 * GONE_MS;
const TURN_MS = 500;
/** Reading the stores takes most of the CPU time. */
const CHECK_MS = 8000;

const alarm = defineMachine({
  name: 'alarm',
  initial: () => ({ rings: 0 }),
  apply(state, order: 'set' | 'ring', { setTimer }) {
    if (order === 'set') setTimer('ring', HOUR_MS, 'ring');
    else state.rings++;
  },
  query: ({ rings }) => rings,
});

export const twoRestores = withOwnFaults(async (operator) => {
  const { scene } = operator;
  const backup = await backUp(operator);
  const ids = operator.shuffled(scene.cluster.nodes.map(({ id }) => id));
  const restored = ids.slice(0, 2);
  const checks: (() => Promise<boolean>)[] = [];
  for (const id of restored) checks.push(await restore(operator, id, backup));
  const checkLogs = () => Promise.all(checks.map((check) => check()));

  const acknowledged: string[] = [];
  let count = 0;
  let isOver = false;
  const repeat = async (turn: () => Promise<unknown>): Promise<void> => {
    for (; !isOver; await operator.wait(TURN_MS)) await turn();
  };
  const write = async (): Promise<void> => {
    const path = `/groups/${operator.pick(GROUPS)}/kv/new-${++count}`;
    const { status } = await operator.attempt(`${operator.pick(ids)} PUT ${path}?timeoutMs=${TURN_MS}`, [count]);
    if (status === 201) acknowledged.push(path);
  };
  const read = async (): Promise<void> => {
    const [id, path] = [operator.pick(ids), acknowledged.at(-1)];
    if (path === undefined) return;
    const { status, text } = await operator.attempt(`${id} GET ${path}?timeoutMs=${TURN_MS}`);
    scene.check(
      status !== 404 || text.includes('group-not-found'),
      `${ONE_CLUSTER}: ${id} answers that ${path} doesn't exist`,
    );
  };
  const check = () => operator.wait(CHECK_MS).then(checkLogs);
  const running = Promise.all([write, write, read, check].map(repeat)).catch((error) => scene.fail(error));

  for (const id of ids) {
    await checkLogs();
    operator.start(id);
    await operator.wait(operator.pick([0, 50, 5000, 5000, LONG_WAIT_MS]));
    if (!operator.oneIn(3)) continue;
    const unlucky = operator.pick(operator.running);
    await operator.crash(unlucky);
    await operator.wait(TURN_MS);
    operator.start(unlucky);
  }
  await operator.until('a cluster has a majority', async () => (await checkLogs()).includes(true));
  await pause(10 * TURN_MS);
  isOver = true;
  await running;

  const [loser, ...more] = (await checkLogs()).flatMap((hasMajority, at) => (hasMajority ? [] : (restored[at] ?? [])));
  scene.check(loser !== undefined && more.length === 0, `${ONE_CLUSTER}, but both have a majority`);
  await mergeInto(operator, restored.find((id) => id !== loser) as string);
  for (const path of acknowledged) await operator.insist(`${operator.pick(ids)} GET ${path}`);
  for (const group of GROUPS) {
    await operator.until(`the timer of ${group} has fired once, and its key has ended`, async () => {
      const rings = await operator.attempt(`${operator.pick(ids)} GET /groups/${group}/machines/alarm`);
      const key = await operator.attempt(`${operator.pick(ids)} GET /groups/${group}/kv/brief`);
      return rings.status === 200 && rings.text === '1' && key.status === 404;
    });
  }
});

/** Returns a backup whose timers and keys are overdue. It leaves three or five stopped servers with empty disks, which name each other. */
async function backUp(operator: Operator): Promise<Uint8Array> {
  const { cluster, simulation } = operator.scene;
  simulation.nodes.definitionsFor = () => [alarm];
  await cluster.killAll();
  cluster.startAll();
  await cluster.untilReady();
  await operator.servers.add(201, operator.pick(['a', 'abc']));
  for (const group of GROUPS) {
    const headers = { authorization: `Bearer ${OPS}`, 'content-type': 'application/json', 'paxmesh-machine': 'alarm' };
    const request = { method: 'POST', headers, body: '"set"' };
    const url = `${cluster.node('a').url}/v1/groups/${group}/proposals`;
    await operator.until('the timer is set', async () => (await fetch(url, request)).ok);
    await operator.insist(`a PUT /groups/${group}/kv/brief?ttlMs=${HOUR_MS}`, []);
  }
  const { bytes } = await operator.attempt('a GET /backup');
  if (operator.oneIn(2)) for (const id of 'de') await cluster.join(id, ENV);
  await cluster.killAll();
  const members = cluster.nodes.map(({ id, url }) => `${id}=${url}`).join(',');
  for (const node of cluster.nodes) {
    const { PAXMESH_SEEDS: _, ...settings } = node.settings;
    node.settings = { ...settings, PAXMESH_MEMBERS: members };
    simulation.nodes.replaceDisk(node);
  }
  simulation.world.skippedMs += 2 * HOUR_MS;
  return bytes;
}

/** Returns a function that checks what the store has gained since, and returns whether a majority votes. */
async function restore(operator: Operator, id: string, backup: Uint8Array): Promise<() => Promise<boolean>> {
  const { cluster, simulation } = operator.scene;
  operator.tell(`restores the backup on ${id}`);
  await simulation.nodes.restore(cluster.node(id), backup);
  const logs = await readRecordsFrom(operator, id, new Map());
  const ends = new Map(Array.from(logs, ([group, records]) => [group, (records.at(-1)?.instance ?? -1) + 1]));
  let hasMajority = false;
  return async () => {
    hasMajority ||= checkWait(operator, id, await readRecordsFrom(operator, id, ends));
    return hasMajority;
  };
}

/**
 * Checks the new records of the restored server, and returns whether a majority votes. With up to five servers, each earlier
 * promotion needs this server's vote, so its store can't lack one. Instances of different groups have no order, so the other groups
 * can only be judged while `main` waits.
 */
function checkWait({ scene }: Operator, id: string, logs: StoredValues): boolean {
  const mustFormCluster = (group: string, instance: number, bytes: Uint8Array): void => {
    for (const { machine, bytes: text } of unpackBatch(bytes).commands) {
      const isEmpty = machine === SETTINGS && Buffer.from(text).toString() === '{}';
      const detail = `${id} has a command of ${machine} at ${nameOf(group)}/${instance}, with ${voters.size} voters`;
      scene.check(machine === MEMBERSHIP || machine === MASTER || isEmpty, `${AWAITS_VOTERS}: ${detail}`);
    }
  };
  const voters = new Set([id]);
  for (const { instance, value } of logs.get(MAIN) ?? []) {
    mustFormCluster(MAIN, instance, value.bytes);
    for (const change of changesIn(value)) if (change.op === 'promote') voters.add(change.id);
    if (2 * voters.size > scene.cluster.nodes.length) return true;
  }
  for (const [group, records] of logs)
    if (group !== MAIN) for (const { instance, value } of records) mustFormCluster(group, instance, value.bytes);
  return false;
}

/** Gives empty disks to the servers that don't vote in this one's cluster, and waits until all do. */
async function mergeInto(operator: Operator, winner: string): Promise<void> {
  const ids = operator.scene.cluster.nodes.map(({ id }) => id);
  const absent = async () => {
    const members = await operator.members(winner, MAIN);
    return ids.filter((id) => !members?.some((member) => member.id === id && member.role === 'voter'));
  };
  const others = await absent();
  for (const id of others) await operator.loseDisk(id);
  for (const id of others) operator.start(id);
  await operator.until('all servers vote', async () => (await absent()).length === 0);
  await operator.untilReady(ids);
}
