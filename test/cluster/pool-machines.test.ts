// Deploys and rolls back an app with machines from `defineMachine` in a pool of real processes.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { propose, Users } from './deployed-app-users.js';
import { poolOf, untilUnready } from './pool.js';

const APP = { PAXMESH_MACHINES: join(import.meta.dirname, 'deployed-app-module.js'), PAXMESH_TIMEOUT_MS: '60000' };

test('a deploy and its rollback fail no request at any process of a pool', async (t) => {
  const pool = await poolOf(t, 3);
  const users = new Users();
  await pool.start(3, APP);
  await pool.untilReady();
  await users.useOld(pool.nodes);
  for (const RELEASE of ['new', 'old']) {
    for (const process of pool.nodes) {
      if (RELEASE === 'old') await users.useNew(pool.nodes);
      await pool.start(1, { ...APP, RELEASE });
      await users.useOld(pool.nodes);
      await process.stop();
      await pool.untilReady();
      if (RELEASE === 'new') await users.useNew(pool.nodes);
    }
  }
  await users.useOld(pool.nodes);
});

test('a pool refuses a process that has a machine, but not the version in use', async (t) => {
  const pool = await poolOf(t, 1);
  const [first = assert.fail()] = await pool.start(1, { ...APP, VERSIONS: '1,2' });
  await propose(first, 'shop', { type: 'buy' });
  for (const [VERSIONS, why] of [
    ['1', /version 2 of machine shop, but this process has version 1; check/],
    ['3', /version 2 of machine shop, but this process has version 3; add version 2 as upgrade.from/],
  ] as const) {
    const mistaken = await pool.launch({ ...APP, VERSIONS });
    await untilUnready(mistaken, why);
    await mistaken.kill();
  }
  await pool.start(1, { ...APP, VERSIONS: '2,3' });
});
