// A command's changes and events are one commit, which is judged by what it writes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine, reject } from 'paxmesh';
import { z } from 'zod';
import { UNLIMITED } from '../../../src/engine/log-store.js';
import { threeNodes } from './three-nodes.js';

const FULL = { total: 1e9, free: 6e7 };

const notes = defineMachine({
  name: 'notes',
  initial: () => new Map<string, string>(),
  apply: {
    put: (all, { key, size = 1 }: { key: string; size?: number }) => all.set(key, 'private'.repeat(size)).size,
    remove: (all, { key }: { key: string }) => all.delete(key),
    clear: (all) => all.clear(),
    emit(_all, { events, isRejected }: { events: string[]; isRejected?: boolean }, { append }) {
      for (const event of events) append('out', event);
      if (isRejected) reject('no');
    },
    later: (_all, { command }: { command: { type: 'put' } }, { setTimer }) => setTimer(command.type, 5000, command),
  },
  query: (all) => [...all.keys()],
});

test("a command's events are in its own instance, in the order of the commands, and a rejected one has none", async () => {
  const { cluster, submit, values } = await threeNodes(notes);
  const [node = ''] = cluster.others;
  const { log } = cluster.group(node);
  const { instanceId } = await cluster.result(submit({ type: 'emit', events: ['first'] }, { node }));
  assert.deepEqual([await values(['stream'], node), log.applied], [['first'], instanceId]);
  const numbers = Array.from({ length: 300 }, (_, at) => at);
  await cluster.answers(
    numbers.map((at) => submit({ type: 'emit', events: [`${at}a`, `${at}b`], isRejected: at % 3 === 0 }, { node })),
  );
  const expected = numbers.flatMap((at) => (at % 3 === 0 ? [] : [`${at}a`, `${at}b`]));
  assert.deepEqual(await values(['stream'], node), ['first', ...expected]);
});

test('a repeated request gets the first result, although apply uses random numbers', async () => {
  const dice = defineMachine({
    name: 'dice',
    initial: (): number[] => [],
    apply: (all) => all[all.push(Math.random()) - 1],
    query: (all) => all,
  });
  const { cluster, propose, read } = await threeNodes(dice);
  const results = [];
  for (const node of cluster.ids) results.push(await propose(null, { node, idempotencyKey: 'k' }));
  for (const node of cluster.ids) assert.deepEqual(await read(null, node), [...new Set(results)]);
});

test("readers of the log see the schema's output, but neither rows nor what the schema has removed or refused", async () => {
  const users = defineMachine({
    name: 'users',
    schema: z.object({ name: z.string(), password: z.string() }).transform(({ name }) => ({ name })),
    initial: () => new Map<string, string>(),
    apply: (all, { name }) => all.set(name, 'private').get(name),
  });
  const { cluster, propose } = await threeNodes(users);
  for (const _ of [1, 2]) await propose({ name: 'ada', password: 'private' }, { idempotencyKey: 'k' });
  await assert.rejects(propose({ password: 'private' }), { code: 'invalid-request', outcome: 'none' });
  const { items } = await cluster.result(cluster.group('a').log.page(0, 1000, {}));
  const shown = items.flatMap(({ values }) => values.map(({ valueJson }) => String(valueJson)));
  assert.ok(shown.includes('{"name":"ada"}'));
  assert.doesNotMatch(shown.join(), /private/);
});

test('readers of the log see why a command was rejected, but no message of a schema, which can quote secrets', async () => {
  const validate = (text: unknown) =>
    typeof text === 'string' ? { value: JSON.parse(text) as unknown } : { issues: [{ message: `${text} is no text` }] };
  const users = defineMachine({
    name: 'users',
    schema: { '~standard': { validate } },
    initial: () => ({}),
    apply: () => reject('no vacancies'),
  });
  const { cluster, propose } = await threeNodes(users);
  await assert.rejects(propose('null'), { code: 'command-rejected' });
  await assert.rejects(propose('private'), { code: 'machine-failed', message: /private/ });
  await assert.rejects(propose(1), { code: 'invalid-request' });
  const { items } = await cluster.result(cluster.group('a').log.page(0, 1000, { all: true, machines: ['users'] }));
  assert.deepEqual(
    items.flatMap(({ values }) => values.map(({ detail }) => detail)),
    ['no vacancies', 'the machine failed on this command', undefined],
  );
});

test('a full disk only accepts what shrinks the state and appends nothing, and the other timers wait', async () => {
  const { cluster, propose, read } = await threeNodes(notes);
  for (const key of ['a', 'b', 'c']) await propose({ type: 'put', key });
  await propose({ type: 'later', command: { type: 'put', key: 'late', size: 100 } });
  await propose({ type: 'later', command: { type: 'remove', key: 'a' } });
  for (const id of cluster.ids) cluster.setSpace(id, FULL);
  await cluster.run(10_000);
  assert.deepEqual(await read(), ['b', 'c']);
  const { log } = cluster.group(cluster.master);
  const before = log.applied;
  for (let count = 0; count < 100; count++)
    await assert.rejects(propose({ type: 'put', key: 'd' }), { code: 'store-unavailable' });
  assert.ok(log.applied - before < 10, `the refusals took ${log.applied - before} instances`);
  await assert.rejects(propose({ type: 'emit', events: ['x'] }), { code: 'store-unavailable' });
  assert.equal(await propose({ type: 'remove', key: 'b' }), true);
  await propose({ type: 'clear' });
  for (const id of cluster.ids) cluster.setSpace(id, UNLIMITED);
  await cluster.run(10_000);
  assert.deepEqual(await read(), ['late']);
});

test('commands continue while only the master has a full disk', async () => {
  const { cluster, propose } = await threeNodes(notes);
  cluster.setSpace(cluster.master, FULL);
  await cluster.run(3000);
  for (const [at, node] of cluster.ids.entries())
    assert.equal(await propose({ type: 'put', key: node }, { node }), at + 1);
});

test('full memory refuses a small command that writes much, but not one that shrinks the state', async () => {
  const { cluster, propose } = await threeNodes(notes);
  await propose({ type: 'put', key: 'a', size: 10_000 });
  const { memory } = cluster.node(cluster.master);
  for (const id of cluster.others) memory.heard(id, memory.stateBytes + 10_000);
  await assert.rejects(propose({ type: 'put', key: 'b', size: 10_000 }, { idempotencyKey: 'k' }), {
    code: 'state-full',
  });
  await propose({ type: 'remove', key: 'a' });
  assert.equal(await propose({ type: 'put', key: 'b', size: 10_000 }, { idempotencyKey: 'k' }), 1);
});

test('a full disk or full memory only accepts the repairs that shrink the state', async () => {
  for (const code of ['store-unavailable', 'state-full']) {
    const { cluster, propose, read, repair } = await threeNodes(notes);
    for (const key of ['a', 'b']) await propose({ type: 'put', key, size: 100 });
    const { memory } = cluster.node(cluster.master);
    if (code === 'state-full') for (const id of cluster.others) memory.heard(id, memory.stateBytes - 10_000);
    else for (const id of cluster.ids) cluster.setSpace(id, FULL);
    await cluster.run(code === 'state-full' ? 0 : 3000);
    await assert.rejects(repair({ op: 'put', field: '.', key: 'c', value: '' }), { code });
    await repair({ op: 'put', field: '.', key: 'a', value: '' });
    await repair({ op: 'delete', field: '.', key: 'b' });
    assert.deepEqual(await read(), ['a']);
  }
});

test('slow commands do not cost the master its lease', async () => {
  let work = (): void => {};
  const slow = defineMachine({ name: 'slow', initial: () => ({}), apply: () => work() });
  const { cluster, submit } = await threeNodes(slow, { leaseMs: 3000 });
  const { master } = cluster;
  work = () => cluster.freeze(master, 200);
  const changes = () => cluster.events.filter(({ name }) => name === 'master').length;
  const before = changes();
  const { proposals } = cluster.group(master);
  const command = { machine: 'slow', encoding: 'json', bytes: Buffer.from('1') } as const;
  await cluster.results(Array.from({ length: 100 }, () => proposals.submit(command, { timeoutMs: 60_000 })));
  await cluster.result(submit(1));
  assert.deepEqual([cluster.master, changes()], [master, before]);
});

test('a slow command only blocks the master, although its forward is late', async () => {
  let runs = 0;
  const slow = defineMachine({
    name: 'slow',
    initial: () => ({}),
    apply() {
      if (++runs === 2) cluster.freeze(cluster.master, 900);
      return runs;
    },
  });
  // The first attempt never gets as far as the command.
  const interrupter = (run: () => void): boolean => {
    const isInterrupted = runs === 0;
    if (isInterrupted) runs++;
    else run();
    return !isInterrupted;
  };
  const { cluster, propose } = await threeNodes(slow, { machineHooks: { interrupter } });
  assert.deepEqual([await propose(null, { node: cluster.others[0] ?? '' }), runs], [2, 2]);
});
