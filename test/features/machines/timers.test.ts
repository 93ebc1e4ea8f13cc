// The timers of a defined machine on three nodes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AnyMachine, type CommandContext, defineMachine, reject } from 'paxmesh';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { backupOf } from '../../engine/kept-log/clusters.js';
import { type ClusterOptions, VirtualCluster } from '../../virtual-cluster/cluster.js';

const alarms = defineMachine({
  name: 'alarms',
  initial: () => new Map<number, string>(),
  apply: {
    set(_rung, { names, ms, size = 0 }: { names: string[]; ms: number; size?: number }, { setTimer, timeMs }) {
      for (const name of names) setTimer(name, ms, { type: 'ring', name, atMs: timeMs + ms, text: 'x'.repeat(size) });
    },
    aim: (_rung, { wallMs }: { wallMs: number }, { setTimer }) =>
      setTimer('date', new Date(wallMs), { type: 'ring', name: 'date', atMs: 0 }),
    ring(rung, { name, atMs }: { name: string; atMs: number }, { timeMs, version }) {
      if (name.startsWith('bug')) throw new Error('a bug');
      if (name.startsWith('no')) reject('no');
      rung.set(rung.size, timeMs < atMs ? 'early' : `${name}@${version}`);
    },
  },
  query: (rung) => [...rung.values()],
});

const numbered = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${100 + at}`);

async function start(options: ClusterOptions = {}, definition = (): AnyMachine => alarms) {
  const cluster = await VirtualCluster.start({ leaseMs: 10_000, definitions: () => [definition()], ...options });
  const set = (names: readonly string[], ms: number, { size = 0, version = 1 } = {}) => {
    const command = { machine: 'alarms', ...jsonDraft({ type: 'set', names, ms, size }), version };
    return cluster.result(cluster.group('a').proposals.submit(command));
  };
  const rung = async (id = 'a') => {
    return (await cluster.result(cluster.group(id).machines.query('alarms', null))).answer as readonly string[];
  };
  const restart = async (ids = cluster.ids): Promise<void> => {
    for (const id of ids) cluster.kill(id);
    for (const id of ids) await cluster.startNode(id);
    await cluster.run(2000);
  };
  const aim = (wallMs: number) =>
    cluster.result(cluster.group('a').proposals.submit({ machine: 'alarms', ...jsonDraft({ type: 'aim', wallMs }) }));
  return { aim, cluster, set, rung, restart };
}

test('each timer fires once and not early, after a start from checkpoints and a crash of the master', async () => {
  const { cluster, set, rung, restart } = await start();
  const names = numbered('t', 200);
  await set(names, 30_000);
  await cluster.results(cluster.ids.map((id) => cluster.group(id).checkpoints.take()));
  await restart();
  while ((await rung()).length < 50) await cluster.run(500);
  await restart([cluster.master]);
  await cluster.run(30_000);
  const expected = names.map((name) => `${name}@1`);
  for (const id of cluster.ids) assert.deepEqual(await rung(id), expected);
  assert.ok(cluster.events.every(({ name }) => name !== 'state-differs'));
});

test('a restart of all nodes delays a timer in an idle main by less than a lease', async () => {
  const { cluster, set, rung, restart } = await start();
  await set(['t'], 100_000);
  await cluster.run(65_000);
  await restart();
  await cluster.run(48_000);
  assert.deepEqual(await rung(), ['t@1']);
});

test('a timer for a date fires on time, and downtime before the date does not delay it', async () => {
  const { aim, cluster, rung, restart } = await start();
  const date = cluster.time.now + 600_000;
  await aim(date);
  for (const id of cluster.ids) cluster.kill(id);
  await cluster.run(200_000);
  for (const id of cluster.ids) await cluster.startNode(id);
  await cluster.run(date - 100 - cluster.time.now);
  assert.deepEqual(await rung(), []);
  await cluster.run(200);
  assert.deepEqual(await rung(), ['date@1']);
  await restart();
  assert.deepEqual(await rung(), ['date@1']);
});

test("only the master's wall clock fires a date, even after it was set", async () => {
  const { aim, cluster, rung } = await start();
  await aim(cluster.time.now + 3_600_000);
  for (const id of cluster.others) cluster.setWallOffset(id, 7_200_000);
  await cluster.run(120_000);
  assert.deepEqual(await rung(), []);
  cluster.setWallOffset(cluster.master, 7_200_000);
  await cluster.run(10_000);
  assert.deepEqual(await rung(), ['date@1']);
});

test('a burst of timers does not wait for the next master', async () => {
  const { cluster, set, rung } = await start();
  await set(numbered('t', 500), 1000);
  const { master, others } = cluster;
  cluster.kill(master);
  await cluster.run(5000);
  assert.equal((await rung(others[0])).length, 500);
});

test('a timer survives a migration, and the new version applies it', async () => {
  let definition: AnyMachine = alarms;
  const { cluster, set, rung, restart } = await start({}, () => definition);
  await set(['t'], 30_000);
  definition = { ...alarms, version: 2, upgrade: { from: alarms, migrate: () => new Map([[0, 'migrated']]) } };
  await restart();
  await set([], 0, { version: 2 });
  await cluster.run(40_000);
  assert.deepEqual(await rung(), ['migrated', 't@2']);
});

test('a restored backup has the timers, and its age counts as time that has passed', async () => {
  const old = await start();
  await old.set(['overdue'], 30_000);
  await old.set(['later'], 200_000);
  const { cluster, rung } = await start({ backup: await backupOf(old.cluster, 'a'), backupAgeMs: 100_000, seed: 2 });
  await cluster.run(5000);
  assert.deepEqual(await rung(), ['overdue@1']);
  await cluster.run(120_000);
  assert.deepEqual(await rung(), ['overdue@1', 'later@1']);
});

test('10,000 timers that are due together fire in few instances, in order, while other writes continue', async () => {
  const { cluster, set, rung } = await start({ valueBytesMax: 2 * 1024 * 1024 });
  const names = Array.from({ length: 10_000 }, (_, at) => `t${10_000 + at}`);
  const { instanceId } = await set(names, 0);
  const { proposals, log, replicated } = cluster.node(cluster.master).main;
  let writes = 0;
  do await cluster.result(proposals.submit({ machine: 'log', ...jsonDraft(++writes) }));
  while (replicated.appMachine('alarms')?.definedTimers.size !== 0);
  assert.deepEqual(
    await rung(),
    names.map((name) => `${name}@1`),
  );
  assert.ok(writes >= 15, `only ${writes} writes came in between`);
  const page = await cluster.result(log.page(instanceId + 1, 1000, { machines: ['alarms'] }));
  assert.ok(page.items.length <= 20, `${page.items.length} instances`);
});

test('slow timers that follow quick ones come a few at a time', async () => {
  const slowIn = new Map<number, number>();
  let work = (): void => {};
  const mixed = defineMachine({
    name: 'alarms',
    initial: (): string[] => [],
    apply: {
      set(_rung, _command: object, { setTimer }) {
        for (let at = 0; at < 3000; at++) setTimer(`quick ${at}`, 0, { type: 'quick' });
        for (let at = 0; at < 50; at++) setTimer(`slow ${at}`, 0, { type: 'slow' });
      },
      quick: () => null,
      slow(_rung, _command: object, { instanceId }) {
        slowIn.set(instanceId, (slowIn.get(instanceId) ?? 0) + 1);
        work();
      },
    },
  });
  const { cluster, set } = await start({ nodes: ['a'], valueBytesMax: 1024 * 1024 }, () => mixed);
  work = () => cluster.freeze('a', 20);
  await set([], 0);
  await cluster.run(5000);
  const counts = [...slowIn.values()];
  assert.equal(
    counts.reduce((sum, count) => sum + count),
    50,
  );
  assert.ok(Math.max(...counts) <= 11, counts.join());
});

test('a timer that sets itself again without a delay makes at most 50 commits per second', async () => {
  const spinner = defineMachine({
    name: 'alarms',
    initial: (): string[] => [],
    apply: (rung, _command: object, { setTimer }) => void setTimer(String(rung.push('')), -1, {}),
    query: (rung) => rung,
  });
  const { cluster, set, rung } = await start({}, () => spinner);
  await set([], 0);
  await cluster.run(4000);
  const { length } = await rung();
  assert.ok(length > 150 && length <= 205, `${length} have fired`);
});

test('timers that are rejected or throw do not slow down the others', async () => {
  const { cluster, set, rung } = await start();
  await set([...numbered('bug', 50), ...numbered('no', 50), 'z'], 0);
  await cluster.run(3000);
  assert.deepEqual(await rung(), ['z@1']);
});

test('a timer counts in the size of the state, and fires even if it exceeds the limit for values', async () => {
  const { cluster, set, rung } = await start({ valueBytesMax: 1024 });
  const { replicated } = cluster.node('a').main;
  await set([], 0);
  const before = replicated.stateBytes;
  await set(['t'], 1000, { size: 16_000 });
  assert.ok(replicated.stateBytes > before + 16_000);
  await cluster.run(2000);
  assert.deepEqual(await rung(), ['t@1']);
  assert.ok(replicated.stateBytes < before + 1000);
});

test('a timer that was cleared by an earlier one of the same moment does not fire', async () => {
  const clearing = defineMachine({
    ...alarms,
    apply: {
      ...alarms.apply,
      ring(rung: Map<number, string>, { name }: { name: string }, { clearTimer }: CommandContext) {
        rung.set(rung.size, name);
        clearTimer('b');
      },
    },
  } as never) as AnyMachine;
  const { cluster, set, rung } = await start({}, () => clearing);
  await set(['a', 'b', 'c'], 0);
  await cluster.run(1000);
  assert.deepEqual(await rung(), ['a', 'c']);
});

test('a failed timer is named in the log, is counted, and fires after its fix was deployed', async () => {
  let definition: AnyMachine = alarms;
  const { cluster, set, rung, restart } = await start({}, () => definition);
  await set(['bug'], 0);
  await cluster.run(20_000);
  const { at, instance, ...fields } =
    cluster.events.find(({ name }) => name === 'machine-failed')?.fields ?? assert.fail();
  assert.match(String(at), /timers\.test\.[jt]s:\d+/);
  assert.deepEqual(fields, { machine: 'alarms', type: 'ring', timer: 'bug', index: 0, reason: 'Error: a bug' });
  const activity = (id: string) => cluster.group(id).status().machineActivity['alarms'];
  const { failures, lastFailure, timers } = activity('b') ?? assert.fail();
  assert.deepEqual([failures, lastFailure?.type, lastFailure?.isTimer, timers], [5, 'ring', true, 1]);
  definition = { ...alarms, apply: { ...alarms.apply, ring: (rung) => rung.set(0, 'fixed') } };
  await restart();
  await cluster.run(20_000);
  assert.deepEqual(await rung(), ['fixed']);
  for (const id of cluster.ids) assert.deepEqual([activity(id)?.failures, activity(id)?.timers], [5, 0]);
});

test('timers fire while only a follower has their machine or their function', async () => {
  const { set: _, ...onlyRing } = alarms.apply;
  const { ring: __, ...withoutRing } = alarms.apply;
  for (const others of [[], [{ ...alarms, apply: withoutRing }]]) {
    let definitions = (_id: string): readonly AnyMachine[] => [alarms];
    const { cluster, set, rung, restart } = await start({ definitions: (id) => definitions(id) });
    await set(['t'], 60_000);
    definitions = (id) => (id === 'c' ? [{ ...alarms, apply: onlyRing }] : others);
    await restart();
    await cluster.run(20_000);
    await cluster.result(cluster.group('a').master.transfer('a'));
    await cluster.run(50_000);
    assert.deepEqual([await rung('c'), cluster.group('c').status().machineActivity['alarms']?.failures], [['t@1'], 0]);
  }
});
