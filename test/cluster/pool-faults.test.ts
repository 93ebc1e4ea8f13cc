// The processes of a pool and its Redis servers are killed, frozen and emptied.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Load } from './load.js';
import { eventually, pause } from './node-process.js';
import { feedOf, LIGHT_THINK_MS, loadOn, poolOf, readiness, storeOf, urlsOf } from './pool.js';
import { verify } from './verify.js';

test('new processes continue the log after all were stopped, and after all were killed', async (t) => {
  const pool = await poolOf(t, 3);
  const loads: Load[] = [];
  for (const end of ['stop', 'kill'] as const) {
    const load = loadOn(t, urlsOf(await pool.start(3)));
    loads.push(load);
    await load.progress(30);
    await Promise.all([...pool.nodes.map((each) => each[end]()), load.stop()]);
  }
  await pool.start(3);
  await verify(pool, loads);
});

test('a frozen process loses its node, and passes requests on when it wakes up', async (t) => {
  const pool = await poolOf(t, 3);
  await pool.start(4);
  const frozen = (await pool.holderOf('a')) ?? assert.fail();
  const { closed } = await feedOf(frozen);
  await frozen.freeze();
  await eventually('another process has a', async () => (await pool.holderOf('a')) !== frozen);
  const load = loadOn(t, urlsOf(pool.nodes));
  frozen.thaw();
  assert.equal(await closed, 1013);
  await load.progress(10, frozen.url);
  await load.finish();
  await verify(pool, [load]);
});

test('a process that cannot reach the Redis of its node hands it over to another', async (t) => {
  const pool = await poolOf(t, 3);
  const [redis = assert.fail()] = pool.servers;
  await redis.call('ACL', 'SETUSER', 'older', 'on', 'nopass', '~*', '+@all');
  await pool.start(3, { PAXMESH_STORE: storeOf(pool.servers).replace('//', '//older:x@') });
  const older = (await pool.holderOf('a')) ?? assert.fail();
  const [newer = assert.fail()] = await pool.start(1);
  await redis.call('ACL', 'DELUSER', 'older');
  const listed = async () => (await fetch(`${older.url}/v1/groups/main/members`)).text();
  await eventually('the newer process is a member', async () => (await listed()).includes(newer.url));
});

test('a node whose Redis was down keeps its process, and one whose Redis was emptied votes again', async (t) => {
  const pool = await poolOf(t, 3);
  const [, , redis = assert.fail()] = pool.servers;
  const load = loadOn(t, urlsOf(await pool.start(3)), LIGHT_THINK_MS);
  const holder = (await pool.holderOf('c')) ?? assert.fail();
  await redis.kill();
  const [fourth = assert.fail()] = await pool.start(1);
  assert.match(await readiness(fourth), /"pool\/c","ok":false,"code":"store-unavailable"/);
  // Longer than a claim lasts.
  await pause(11_000);
  await load.progress(10, holder.url);
  await redis.restart();
  await eventually('c is back', async () => !(await readiness(fourth)).includes('"ok":false'));
  assert.equal(await pool.holderOf('c'), holder);
  await redis.call('FLUSHALL');
  await eventually('c has a new store', async () =>
    /node c is unready|lists another store/.test(await readiness(fourth)),
  );
  await pool.untilReady();
  await load.finish();
  await verify(pool, [load]);
});
