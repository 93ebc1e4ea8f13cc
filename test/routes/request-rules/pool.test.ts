// The rules of all requests, through a process of a pool that has no node.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { eventually } from '../../cluster/node-process.js';
import { TestPool } from '../../cluster/pool.js';
import { call, LEASE_MS, OPS, type Site } from './site.js';
import { testRules } from './suite.js';

const SETTINGS = {
  PAXMESH_TOKENS: `ops:admin:${OPS}`,
  PAXMESH_TIMEOUT_MS: '60000',
  PAXMESH_LEASE_MS: String(LEASE_MS),
  PAXMESH_MACHINES: join(import.meta.dirname, 'auction.js'),
};
let pool: TestPool;
let urls = { spare: '', holder: '' };

async function holders() {
  return Promise.all(pool.ids.map(async (id) => (await pool.holderOf(id)) ?? assert.fail(`no process has ${id}`)));
}

const site: Site = {
  get url() {
    return urls.spare;
  },
  get otherUrl() {
    return urls.holder;
  },
  group: 'main',
  crew: { group: 'tenant-one', newcomers: [{ id: 'b' }, { id: 'c' }] },
  // A pool has a fixed number of voters, and readmits its nodes automatically.
  refusals: { updateMembers: 'forbidden', readmitMember: 'no-change' },
  // These are real processes, so this only tells the deadline of the request from the one in the settings.
  slackMs: 30_000,
  loseStore: async () => 'c',
  async freeze() {
    const frozen = await holders();
    for (const each of frozen) await each.freeze();
    // The process without a node would otherwise take one.
    for (const id of pool.ids) await pool.onClaim(id, 'PERSIST');
    return async () => {
      for (const each of frozen) each.thaw();
    };
  },
};

before(async () => {
  pool = await TestPool.make(3, { servers: 1 });
  const [holder = assert.fail()] = await pool.start(3, SETTINGS);
  const [spare = assert.fail()] = await pool.start(1, SETTINGS);
  urls = { spare: spare.url, holder: holder.url };
  await eventually('all nodes vote', async () => {
    const { members } = (await call(site, 'GET G/members')).json;
    return members.filter(({ role, live }: { role: string; live: boolean }) => role === 'voter' && live).length === 3;
  });
  await call(site, 'POST /v1/groups', { name: site.crew.group, members: ['a'] });
});
after(() => pool.close());

testRules((name, check) => test(`${name}, through a pool`, () => check(site)));
