// The processes of a pool are replaced, and hand their nodes over.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Load } from './load.js';
import { eventually, type NodeProcess, pause } from './node-process.js';
import { LIGHT_THINK_MS, loadOn, poolOf, storeOf, untilUnready, urlsOf, useMachine } from './pool.js';
import { verify } from './verify.js';

const failuresOf = (load: Load) => load.calls.filter(({ outcome }) => outcome.type !== 'acknowledged');

for (const nodes of [3, 1]) {
  test(`no write fails while the processes of ${nodes} nodes are replaced, one by one and together`, async (t) => {
    const pool = await poolOf(t, nodes);
    const longTimeout = { PAXMESH_TIMEOUT_MS: '20000' };
    const urls = urlsOf(await pool.start(nodes, longTimeout));
    const load = loadOn(t, urls);
    const replace = async (old: readonly NodeProcess[]): Promise<void> => {
      const staying = urls.filter((url) => !urlsOf(old).includes(url));
      urls.splice(0, urls.length, ...staying, ...urlsOf(await pool.start(old.length, longTimeout)));
      await load.progress(10);
      for (const { status } of await Promise.all(old.map((each) => each.stop()))) assert.equal(status, 0);
    };
    for (const old of pool.nodes) await replace([old]);
    await replace(pool.nodes);
    await load.progress(10);
    await load.finish();
    assert.deepEqual(failuresOf(load), []);
    await verify(pool, [load]);
  });
}

test('a process that stops keeps its node while another one takes long to read its state', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = await pool.withMachine();
  const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = await pool.start(3, settings);
  await pool.untilReady();
  await useMachine(first);
  assert.ok((await fetch(`${first.url}/v1/groups/main/checkpoints`, { method: 'POST' })).ok);
  const WAITS_FOR = join(pool.directory, 'read');
  const [slow = assert.fail()] = await pool.start(1, { ...settings, WAITS_FOR });
  const load = loadOn(t, [third.url, slow.url], LIGHT_THINK_MS);
  await first.stop();
  await eventually('the slow process has a node', () => slow.log.includes('node-claimed'));
  const next = await pool.launch(settings);
  await untilUnready(next, /node . is starting/);
  const stopped = second.stop();
  // Longer than it would wait for a node that is missing for another reason.
  await pause(17_000);
  await load.progress(10);
  assert.equal(await next.isReady(), false, 'the deploy must not continue yet');
  writeFileSync(WAITS_FOR, '');
  await stopped;
  await load.progress(10);
  await load.finish();
  assert.deepEqual(failuresOf(load), []);
});

test('a process that stops answers its waiting writes, even if the only node takes long to start elsewhere', async (t) => {
  const pool = await poolOf(t, 1);
  const settings = { ...(await pool.withMachine()), PAXMESH_TIMEOUT_MS: '60000' };
  const [old = assert.fail()] = await pool.start(1, settings);
  await useMachine(old);
  assert.ok((await fetch(`${old.url}/v1/groups/main/checkpoints`, { method: 'POST' })).ok);
  const WAITS_FOR = join(pool.directory, 'read');
  const [slow = assert.fail()] = await pool.start(1, { ...settings, WAITS_FOR });
  // The new process passes these writes on to the old one, where the last of them wait for the node.
  const load = new Load({ urls: [slow.url], timeoutMs: 60_000 });
  t.after(() => load.stop());
  await load.progress(10);
  const stopped = old.stop();
  await eventually('the slow process has the node', () => slow.log.includes('node-claimed'));
  // Longer than a shutdown may take with the default deadline.
  await pause(11_000);
  writeFileSync(WAITS_FOR, '');
  await stopped;
  await load.finish();
  assert.doesNotMatch(old.log, /shutdown-cut-short/);
  assert.deepEqual(failuresOf(load), []);
  await verify(pool, [load]);
});

test('a halted node goes to a process that is waiting', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = await pool.withMachine();
  const [[halting = assert.fail()], [other = assert.fail()]] = await Promise.all([
    pool.start(1, { ...settings, FAULT: 'halt' }),
    pool.start(2, settings),
  ]);
  const [spare = assert.fail()] = await pool.start(1, settings);
  await useMachine(other);
  await eventually('the node has changed hands', () => spare.log.includes('node-claimed'));
  await pool.untilReady();
  await useMachine(halting);
});

test('a bad deploy stalls with two nodes that serve, and a rollback brings the third back', async (t) => {
  const pool = await poolOf(t, 3, { servers: 1 });
  const settings = await pool.withMachine();
  const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = await pool.start(3, settings);
  await pool.untilReady();
  await useMachine(first);
  assert.ok((await fetch(`${first.url}/v1/groups/main/checkpoints`, { method: 'POST' })).ok);
  await pool.servers[0]?.call('ACL', 'SETUSER', 'new', 'on', 'nopass', '~*', '+@all', '-setrange');
  for (const [mistake, why] of [
    [{ PAXMESH_STORE: storeOf(pool.servers).replace('//', '//new:x@') }, /ACL SETUSER new \+setrange/],
    [{ PAXMESH_STORE: `${storeOf(pool.servers)}/5` }, /node c is running, but not from/],
    [{ PAXMESH_MACHINES: '' }, /machine odd, but this process lacks/],
    [{ PAXMESH_URL_ADVERTISED: 'http://127.0.0.1:9' }, /reports that this process does not answer/],
  ] as const) {
    const mistaken = await pool.launch({ ...settings, ...mistake });
    await untilUnready(mistaken, new RegExp(`"detail":"process/settings: [^"]*${why.source}`));
    await mistaken.kill();
  }
  assert.doesNotMatch(String(await pool.servers[0]?.call('INFO', 'keyspace')), /db5/);

  // This fault only shows when a node starts.
  const bad = { ...settings, FAULT: 'halt' };
  const [failing = assert.fail()] = await pool.start(1, bad);
  const load = loadOn(t, [third.url], LIGHT_THINK_MS);
  await first.stop();
  await untilUnready(failing, /has failed to start.*this version is too old/);
  const stopped = second.stop();
  await eventually('the second process says why it stays', () => second.log.includes('waits-for-node'));
  await load.progress(10);
  await pool.start(1, settings);
  await stopped;
  await load.progress(10);
  await load.finish();
  assert.deepEqual(failuresOf(load), []);
  await untilUnready(failing, /has failed to start/);
  await Promise.all(pool.nodes.map((each) => each.stop()));
  assert.doesNotMatch(third.log, /waits-for/);
});
