// What the example of an operation needs before it can succeed. An operation that isn't listed is sent as openapi.yaml has it.
import { randomUUID } from 'node:crypto';
import { eventually } from '../../cluster/node-process.js';
import type { Operation } from '../../openapi.js';
import { call, LEASE_MS, type Site, type Variant } from './site.js';

/** Brings the cluster into a state in which the request has an effect, even if it was made before. Returns how it differs from its example. */
type Preparation = (site: Site) => Promise<Variant | undefined>;

/** Longer than any test, so that nothing expires in the middle of one. */
const ttlMs = 86_400_000;
const CONSUMER = 'G/consumers/balances';

/** Makes the first newcomer the only one in the crew, as an observer, or leaves both out. */
async function setCrew(site: Site, hasFirst: boolean): Promise<Variant> {
  const { group, newcomers } = site.crew;
  const path = `/v1/groups/${group}/members`;
  for (const { id } of newcomers) await call(site, `DELETE ${path}/${id}`, undefined, 'member-not-found');
  if (hasFirst) await call(site, `POST ${path}`, { ...newcomers[0], role: 'observer' });
  return { parameters: { group, ...(hasFirst && { id: newcomers[0].id }) } };
}

async function masterOf(site: Site): Promise<string> {
  let node: string | null = null;
  await eventually('there is a master', async () => {
    ({ node } = (await call(site, 'GET G/master')).json);
    return node !== null;
  });
  return String(node);
}

async function withTemporaryGroup(site: Site): Promise<Variant> {
  await call(site, 'POST /v1/groups', { name: 'temporary', members: ['a'] }, 'group-exists');
  return { parameters: { group: 'temporary' } };
}

async function withConsumer(site: Site): Promise<undefined> {
  await call(site, `PUT ${CONSUMER}`, { streamPrefix: 'account/' });
}

/** Returns a consumer whose only batch is lent with this id. */
async function withLoan(site: Site): Promise<Variant> {
  const parameters = { name: 'lent', loan: randomUUID() };
  await call(site, 'DELETE G/consumers/lent', undefined, 'key-not-found');
  await call(site, 'PUT G/consumers/lent', { streamPrefix: 'lent' });
  await call(site, 'POST G/streams/lent', 1);
  await call(site, `POST G/batches/lent?loan=${parameters.loan}`);
  return { parameters };
}

async function withBooking(site: Site): Promise<Variant> {
  await call(site, 'POST G/commands', { machine: 'seats', value: 'A1' });
  return { parameters: { name: 'seats', field: 'bookings', key: 'A1' } };
}

/** Returns the fence of the holder. */
export async function holdLock(site: Site): Promise<number> {
  return (await call(site, 'PUT G/locks/printer', { owner: 'bob', ttlMs }, 'lock-held')).json.fence;
}

const PREPARATIONS: Readonly<Record<string, Preparation>> = {
  addMember: async (site) => ({
    ...(await setCrew(site, false)),
    body: { ...site.crew.newcomers[0], role: 'observer' },
  }),
  updateMember: async (site) => ({ ...(await setCrew(site, true)), body: { role: 'standby' } }),
  removeMember: (site) => setCrew(site, true),
  replaceMember: async (site) => ({ ...(await setCrew(site, true)), body: site.crew.newcomers[1] }),
  async updateMembers(site) {
    await call(site, 'PATCH /v1/groups/main/members', { voters: 3 }, 'no-change', 'forbidden');
    return { parameters: { group: 'main' }, body: { voters: 4 } };
  },
  readmitMember: async (site) => ({ parameters: { group: 'main', id: await site.loseStore() } }),

  releaseMaster: async (site) => void (await masterOf(site)),
  async transferMaster(site) {
    await masterOf(site);
    await call(site, 'POST G/master/transfer', { to: 'a' });
    return { body: { to: 'b' } };
  },
  setLease: async () => ({ body: { leaseMs: LEASE_MS } }),
  preferMaster: async () => ({ body: { node: null } }),

  async addGroup(site) {
    await call(site, 'DELETE /v1/groups/added?confirm=added', undefined, 'group-not-found');
    return { body: { name: 'added', members: 1 } };
  },
  async updateGroup(site) {
    const variant = await withTemporaryGroup(site);
    await call(site, 'PATCH /v1/groups/temporary', { members: ['a'] });
    return { ...variant, body: { members: ['b'] } };
  },
  async removeGroup(site) {
    const { parameters } = await withTemporaryGroup(site);
    return { parameters: { ...parameters, confirm: 'temporary' } };
  },
  addToken: async () => ({ body: { name: 'added', role: 'read' } }),
  async rotateToken(site) {
    await call(site, 'POST /v1/tokens', { name: 'rotated', role: 'read' });
    return { parameters: { name: 'rotated' } };
  },
  async removeToken(site) {
    await call(site, 'POST /v1/tokens', { name: 'temporary', role: 'read' });
    return { parameters: { name: 'temporary' } };
  },

  sendCommands: async () => ({ body: '{"value":1}\n{"value":2}\n' }),
  deleteStream: async (site) => void (await call(site, 'POST G/streams/account/ada', 1)),
  createConsumer: async (site) => void (await call(site, `DELETE ${CONSUMER}`, undefined, 'key-not-found')),
  moveConsumer: async (site) => (await withConsumer(site)) ?? { body: { from: 'earliest' } },
  deleteConsumer: withConsumer,
  borrowBatch: withConsumer,
  renewLoan: withLoan,
  returnBatch: withLoan,
  deleteKey: async (site) => void (await call(site, 'PUT G/kv/stock/pear', 1)),
  addToKey: async (site) => {
    await call(site, 'PUT G/kv/stock/pear', 1);
    return { body: { add: 1 } };
  },
  async acquireLock(site) {
    await call(site, `DELETE G/locks/printer?fence=${await holdLock(site)}`);
    return { body: { owner: 'ada', ttlMs } };
  },
  putRow: withBooking,
  deleteRow: withBooking,
  async dropMachine(site) {
    await withBooking(site);
    await call(site, 'PUT G/machines/seats/rows?field=old&create=true', 1);
    return { parameters: { name: 'seats', field: 'old', confirm: 'old' } };
  },
  releaseLock: async (site) => ({ body: { fence: await holdLock(site) } }),
};

export async function prepare(site: Site, { operationId }: Operation): Promise<Variant> {
  return (await PREPARATIONS[operationId]?.(site)) ?? {};
}

/** Undoes what a request has left that would disturb the next operations. */
export async function cleanUp(site: Site, { operationId }: Operation): Promise<void> {
  if (operationId === 'releaseMaster') await masterOf(site);
  if (/^(add|update|replace)Member$/.test(operationId)) await setCrew(site, false);
  if (operationId === 'updateMembers') await PREPARATIONS['updateMembers']?.(site);
  if (operationId !== 'readmitMember') return;
  const { members } = (await call(site, 'GET /v1/groups/main/members')).json;
  for (const { id, needsReadmission } of members)
    if (needsReadmission) await call(site, `POST /v1/groups/main/members/${id}/readmit`, undefined, 'no-change');
}
