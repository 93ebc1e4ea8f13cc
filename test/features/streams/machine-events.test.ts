// The events of defined machines on three nodes, as the engine's callers see them.
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { type AnyMachine, defineMachine, Halt, reject } from 'paxmesh';
import { UNLIMITED } from '../../../src/engine/log-store.js';
import { factoryOf } from '../../../src/node/machines.js';
import { StreamErasure } from '../../../src/state/snapshot/stream-erasure.js';
import { jsonDraft } from '../../../src/state/state-machine.js';
import { backupOf } from '../../engine/kept-log.js';
import { Cluster, type ClusterOptions } from '../../sim/cluster.js';

interface Order {
  readonly values: readonly string[];
  readonly afterMs?: number;
  readonly ending?: 'throw' | 'reject' | 'halt';
  readonly size?: number;
}

const FULL = { total: 1e9, free: 6e7 };
let halts = false;

function emitter(name: string) {
  return defineMachine({
    name,
    initial: () => ({ commands: 0 }),
    apply(state, { afterMs, ...order }: Order, { append, setTimer }) {
      if (afterMs !== undefined) return void setTimer(order.values.join(), afterMs, order);
      for (const value of order.values) append('out', value.padEnd(order.size ?? 0));
      if (order.ending === 'throw') throw new Error('a bug');
      if (order.ending === 'reject') reject('no');
      if (order.ending === 'halt' && halts) throw new Halt('not now');
      return ++state.commands;
    },
  });
}

async function start(options: ClusterOptions = {}, definitions = (): AnyMachine[] => [emitter('one'), emitter('two')]) {
  const machines = () => definitions().map((each) => factoryOf(each)());
  const cluster = await Cluster.start({ leaseMs: 10_000, machines, ...options });
  const submit = (order: Order, { node = cluster.master, ...more }: Record<string, string | number> = {}) =>
    cluster.group(String(node)).proposals.submit({ machine: 'one', ...jsonDraft(order), ...more });
  /** Returns what the log of this node has at this moment. */
  const values = async (streamPrefix: string, node = cluster.master) => {
    const { log } = cluster.group(node);
    const found = [];
    for (let from = log.firstKept, end = log.applied; from <= end; ) {
      const { items, next } = await cluster.result(log.page(from, 1000, { streamPrefix }));
      found.push(...items.flatMap((item) => item.values));
      from = next;
    }
    return found;
  };
  const events = async (node = cluster.master): Promise<string[]> =>
    (await values('out', node)).map(({ valueJson }) => JSON.parse(String(valueJson)).trim());
  const activity = (node = cluster.master) => cluster.group(node).status().machineActivity['one'];
  const setSpace = (space = UNLIMITED): void => {
    for (const id of cluster.ids) cluster.setSpace(id, space);
  };
  /** Leaves events in the outbox, because timers still fire on a full disk. */
  const strand = async (...values: string[]): Promise<void> => {
    await cluster.result(submit({ values, afterMs: 3000 }));
    setSpace(FULL);
    await cluster.run(5000);
    assert.equal(activity()?.pendingEvents, values.length);
  };
  /** Fills the disks between the next commit and that of its events. Returns the instance of the first. */
  const fillAfterNextCommit = (): number => {
    const { log } = cluster.group(cluster.master);
    const instanceId = log.applied + 1;
    // It's called right after each instance.
    const fills = (): boolean => {
      if (log.applied === instanceId) setSpace(FULL);
      return log.applied >= instanceId;
    };
    void log.waitUntil(fills, 1000);
    return instanceId;
  };
  const restart = async (ids = cluster.ids): Promise<void> => {
    for (const id of ids) cluster.kill(id);
    for (const id of ids) await cluster.startNode(id);
    await cluster.run(15_000);
  };
  return { activity, cluster, events, fillAfterNextCommit, restart, setSpace, strand, submit, values };
}

test('events are in their stream when the command is answered, in the order of the commands of all machines', async () => {
  const { cluster, events, submit } = await start();
  const [node = ''] = cluster.others;
  const revision = () => (cluster.group(node).machines.present('stream', 'out') as { revision: number }).revision;
  const calls = Array.from({ length: 300 }, async (_, at) => {
    await submit({ values: [`${at}a`, `${at}b`] }, { node, machine: at % 3 === 0 ? 'one' : 'two' });
    assert.ok(revision() >= 2 * (at + 1));
  });
  await cluster.results(calls);
  assert.deepEqual(
    await events(node),
    calls.flatMap((_, at) => [`${at}a`, `${at}b`]),
  );
});

test('a repeat waits for the events of the first command', async () => {
  const { cluster, submit } = await start();
  const { log } = cluster.group(cluster.master);
  const send = async () => {
    const { instanceId, replayed } = await submit({ values: ['x'] }, { idempotencyKey: 'k' });
    return { replayed, hasEvents: log.applied > instanceId };
  };
  assert.deepEqual(await cluster.results([send(), send()]), [
    { replayed: false, hasEvents: true },
    { replayed: true, hasEvents: true },
  ]);
});

test('a lone command with events takes two commits and no pause, on any node and without a master', async () => {
  const { cluster, submit } = await start();
  const timed = async (node: string): Promise<void> => {
    const [{ log }, from] = [cluster.group(node), cluster.time.now];
    const { instanceId } = await cluster.result(submit({ values: ['x'] }, { node }));
    assert.equal(log.applied, instanceId + 1);
    assert.ok(cluster.time.now - from < 100, `${cluster.time.now - from} ms`);
  };
  for (const node of cluster.ids) await timed(node);
  const { master, others } = cluster;
  cluster.kill(master);
  for (const node of others) await timed(node);
});

test('a command that throws keeps its events, and one that is rejected drops them', async () => {
  const { activity, cluster, events, submit } = await start();
  await assert.rejects(cluster.result(submit({ values: ['dropped'], ending: 'reject' })), { code: 'command-rejected' });
  await assert.rejects(cluster.result(submit({ values: ['kept'], ending: 'throw' })), { code: 'machine-failed' });
  assert.deepEqual(await events(cluster.master), ['kept']);
  assert.equal(activity()?.failures, 1);
});

test('a timer that halts the group fires again, and appends its events once', async () => {
  const { cluster, events, submit } = await start();
  halts = true;
  await cluster.result(submit({ values: ['once'], afterMs: 100, ending: 'halt' }));
  await cluster.run(3000);
  assert.match(cluster.group('a').status().halted ?? '', /not now/);
  halts = false;
  await cluster.run(30_000);
  assert.deepEqual(await events(), ['once']);
});

test('a failed timer is named in the log, and is counted once even after a restart', async () => {
  const { activity, cluster, restart, submit } = await start();
  const order = { values: ['bad'], afterMs: 0, ending: 'throw', type: 'expire' } as const;
  const { instanceId } = await cluster.result(submit(order));
  await cluster.run(1000);
  const { at, ...fields } = cluster.events.find(({ name }) => name === 'machine-failed')?.fields ?? assert.fail();
  assert.match(String(at), /machine-events\.test\.[jt]s:\d+/);
  const instance = instanceId + 1;
  assert.deepEqual(fields, {
    machine: 'one',
    type: 'expire',
    timer: 'bad',
    instance,
    index: 0,
    reason: 'Error: a bug',
  });
  const before = activity();
  assert.deepEqual([before?.failures, before?.lastFailure?.type, before?.lastFailure?.isTimer], [1, 'expire', true]);
  await cluster.result(cluster.group('a').checkpoints.take());
  await restart();
  for (const id of cluster.ids) assert.deepEqual(activity(id), before);
});

test('events wait on a full disk, survive checkpoints and restarts, and no replay appends them again', async () => {
  const { cluster, events, restart, setSpace, strand } = await start();
  await strand('x', 'y');
  await cluster.result(cluster.group('a').checkpoints.take());
  await restart();
  setSpace();
  await cluster.run(15_000);
  assert.deepEqual(await events(), ['x', 'y']);
  await restart();
  for (const id of cluster.ids) assert.deepEqual(await events(id), ['x', 'y']);
});

test('a restored backup appends the events that were waiting, and only those', async () => {
  const old = await start();
  await old.cluster.result(old.submit({ values: ['before'] }));
  await old.strand('waiting');
  const { cluster, events } = await start({ backup: await backupOf(old.cluster, 'a'), seed: 2 });
  await cluster.run(5000);
  assert.deepEqual(await events(), ['before', 'waiting']);
});

test('a restore erases the waiting events of an erased stream, and no others', async () => {
  const mover = defineMachine({
    name: 'one',
    initial: () => ({}),
    apply(_state, { afterMs, values }: Order, { append, setTimer }) {
      if (afterMs !== undefined) return void setTimer('later', afterMs, { values });
      for (const stream of values) append(stream, 'an address', { metadata: { type: 'Moved' } });
    },
  });
  const old = await start({}, () => [mover]);
  await old.strand('person/17', 'person/18', 'person/17');
  const [backup, erasure] = [await backupOf(old.cluster, 'a'), new StreamErasure(['person/17'])];
  const { cluster, values } = await start({ backup, erasure, seed: 2 }, () => [mover]);
  await cluster.run(5000);
  assert.deepEqual(
    (await values('person/')).map(({ valueJson, metadataJson }) => [String(valueJson), metadataJson ?? null]),
    [
      ['null', null],
      ['"an address"', '{"type":"Moved"}'],
      ['null', null],
    ],
  );
  await erasure.check(Readable.from([backup]));
  assert.deepEqual(erasure.found, [{ group: 'main', stream: 'person/17', values: 2 }]);
});

test('waiting events survive a new version of their machine', async () => {
  const first = emitter('one');
  let definition: AnyMachine = first;
  const { cluster, events, restart, setSpace, strand, submit } = await start({}, () => [definition]);
  await strand('old');
  definition = { ...first, version: 2, upgrade: { from: first, migrate: () => ({ commands: 0 }) } };
  await restart();
  setSpace();
  await cluster.run(15_000);
  await cluster.result(submit({ values: ['new'] }, { version: 2 }));
  assert.deepEqual(await events(), ['old', 'new']);
});

test('if only the events are late, the error, a repeat and the state of the key all say that the command was committed', async () => {
  const { cluster, events, fillAfterNextCommit, setSpace, submit } = await start();
  const { proposals, log } = cluster.group(cluster.master);
  const instanceId = fillAfterNextCommit();
  const send = () => cluster.result(submit({ values: ['late'] }, { idempotencyKey: 'k' }));
  await assert.rejects(send(), {
    code: 'events-pending',
    outcome: 'committed',
    details: { instanceId, index: 0, result: 1 },
  });
  assert.equal(log.completedAt(instanceId, 'o'), Number.POSITIVE_INFINITY);
  assert.equal(log.completedAt(instanceId, 'other'), instanceId);
  for (const ask of [proposals.outcome('k'), proposals.cancel('k')]) {
    const { state, code, result } = await cluster.result(ask);
    assert.deepEqual([state, code, result], ['applied', 'events-pending', 1]);
  }
  setSpace();
  await cluster.run(15_000);
  assert.deepEqual(await send(), { instanceId, index: 0, result: 1, replayed: true });
  assert.deepEqual(await events(), ['late']);
});

test('the answer that the events are late leaves a busy node enough time to send it before the caller gives up', async () => {
  const { cluster, fillAfterNextCommit } = await start();
  const { proposals } = cluster.group(cluster.master);
  fillAfterNextCommit();
  const deadline = cluster.time.now + 4000;
  const call = proposals.submit({ machine: 'one', ...jsonDraft({ values: ['late'] }) }, { timeoutMs: 4000 });
  await assert.rejects(cluster.result(call), { code: 'events-pending' });
  const leftMs = deadline - cluster.time.now;
  assert.ok(leftMs > 900 && leftMs < 1100, `${leftMs} ms of simulated time were left`);
});

test('a flood of events gets its machine refused with overloaded, and loses none that were accepted', async () => {
  const { cluster, events, submit } = await start({ valueBytesMax: 1024 });
  const valuesOf = (at: number) => Array.from({ length: 16 }, (_, each) => `${at}.${each}`);
  const flood = Array.from({ length: 100 }, (_, at) => submit({ values: valuesOf(at), size: 16_000 }));
  const other = submit({ values: [] }, { machine: 'two' });
  const answers = await cluster.answers(flood);
  await cluster.result(other);
  const refusals = answers.flatMap((each) =>
    each.status === 'rejected' ? `${each.reason.code} ${each.reason.outcome}` : [],
  );
  assert.deepEqual(new Set(refusals), new Set(['overloaded none']));
  const accepted = answers.length - refusals.length;
  assert.deepEqual(await events(), Array.from({ length: accepted }, (_, at) => valuesOf(at)).flat());
});

test('timers wait while many of their events do, show as overdue, and all fire when there is space', async () => {
  const { activity, cluster, events, setSpace, submit } = await start();
  const names = Array.from({ length: 200 }, (_, at) => `t${100 + at}`);
  await cluster.results(names.map((name) => submit({ values: [name], size: 16_000, afterMs: 3000 })));
  setSpace(FULL);
  await cluster.run(20_000);
  const { pendingEvents = 0, overdueTimers = 0, overdueMs = 0 } = activity() ?? {};
  assert.ok(overdueTimers > 50 && overdueMs > 10_000 && pendingEvents + overdueTimers === 200);
  setSpace();
  await cluster.run(20_000);
  assert.deepEqual(await events(), names);
});

test('timers keep their pace on a full disk while events wait', async () => {
  const { activity, cluster, setSpace, submit } = await start();
  await cluster.results(Array.from({ length: 50 }, (_, at) => submit({ values: [`t${at}`], afterMs: 3000 })));
  setSpace(FULL);
  await cluster.run(6000);
  assert.deepEqual([activity()?.timers, activity()?.pendingEvents], [0, 50]);
});

test('a node without its store answers when the events are appended, and not before', async () => {
  const { cluster, events, submit } = await start();
  const [node = ''] = cluster.others;
  await cluster.stopStore(node);
  const { log } = cluster.group(cluster.master);
  const { instanceId } = await cluster.result(
    submit({ values: ['x'] }, { node }).then((answer) => {
      assert.ok(log.applied > answer.instanceId);
      return answer;
    }),
  );
  assert.deepEqual([await events(cluster.master), log.completedAt(instanceId, '')], [['x'], instanceId + 1]);
  assert.equal(cluster.group(node).proposals.answeredThrough, instanceId + 1);
});

test('a node without its store also says when only the events are late', async () => {
  const { cluster, fillAfterNextCommit, submit } = await start();
  const [node = ''] = cluster.others;
  await cluster.stopStore(node);
  fillAfterNextCommit();
  await assert.rejects(cluster.result(submit({ values: ['x'] }, { node })), {
    code: 'events-pending',
    outcome: 'committed',
  });
});

test("the others append the events of a full master's timers while it keeps firing them", async () => {
  const { cluster, events, submit } = await start();
  const { master, others } = cluster;
  for (let at = 0; at < 20; at++) await cluster.result(submit({ values: [`t${at}`], afterMs: 1000 + 300 * at }));
  cluster.setSpace(master, FULL);
  await cluster.run(5000);
  assert.equal(cluster.master, master);
  assert.ok((await events(others[0])).length > 0);
});

test("a caller can't send the command that appends events", async () => {
  const { cluster } = await start({ nodes: ['a'] });
  const call = cluster.group('a').proposals.submit({ machine: 'stream', ...jsonDraft({ op: 'events' }) });
  await assert.rejects(cluster.result(call), /only the nodes of the cluster/);
});
