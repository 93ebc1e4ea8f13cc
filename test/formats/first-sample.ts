// The content of the stores and backups in this folder, one of each per release.
import assert from 'node:assert/strict';
import type { FastifyInstance } from 'fastify';
import { defineMachine } from '../../src/index.js';
import { machineOf } from '../function-machine.js';

/** The longest time to live. */
const YEARS_MS = 10 * 365 * 86_400_000;
const G = '/v1/groups/main';

const alarms = defineMachine({
  name: 'alarms',
  initial: (): string[] => [],
  apply: {
    set(_rung, { name, at }: { name: string; at: number | string }, { setTimer }) {
      setTimer(name, typeof at === 'number' ? at : new Date(at), { type: 'ring', name });
    },
    ring(rung, { name }: { name: string }, { append }) {
      rung.push(name);
      append('rung', name);
    },
  },
  query: (rung) => rung,
});

export const MACHINES = [machineOf('count', 0, (sum, by: number) => sum + by), alarms];

/** Half of it is in a checkpoint of the store, and half in the log after that. */
export async function fill(app: FastifyInstance): Promise<void> {
  const client = app.paxmesh;
  await client.kv.put('user/ada', { name: 'Ada', age: 36 });
  await client.kv.put('photo', Uint8Array.of(0, 255));
  await (await client.lock('printer')).release();
  await client.kv.put('session', 'ada', { ttlMs: YEARS_MS });
  await client.propose({ op: 'acquire', name: 'door', owner: 'ada', ttlMs: YEARS_MS }, { machine: 'lock' });
  await client.stream('mails').append({ to: 'ada' });
  await app.inject({ method: 'PUT', url: `${G}/consumers/mailer`, payload: { streamPrefix: 'mails' } });
  const { cursor } = (await app.inject(`${G}/batches/mailer`)).json<{ cursor: string }>();
  await client.propose({ op: 'save', name: 'mailer', cursor }, { machine: 'consumer' });
  await client.transact().append('account/ada', 1).deleteStream('account/ada').commit();
  await app.inject({ method: 'PUT', url: `${G}/consumers/balances`, payload: { streamPrefix: 'account/' } });
  await client.machine(alarms).propose({ type: 'set', name: 'duration', at: YEARS_MS });
  await client.machine(alarms).propose({ type: 'set', name: 'date', at: '2999-01-01' });
  const checkpoint = await app.inject({ method: 'POST', url: `${G}/checkpoints` });
  assert.equal(checkpoint.statusCode, 201, checkpoint.body);

  await client.kv.add('visits', 17);
  await client.stream('account/ada').append(Uint8Array.of(0, 255));
  await client.stream('mails').append({ to: 'bob' });
  await client.machine('count').propose(5);
  await client.machine(alarms).propose({ type: 'set', name: 'now', at: 0 });
  await client.stream('rung').watch().next();
  await app.inject({ method: 'POST', url: `${G}/proposals`, payload: { order: 17 } });
}

export async function check(app: FastifyInstance): Promise<void> {
  const client = app.paxmesh;
  assert.deepEqual(await client.kv.get('user/ada'), { name: 'Ada', age: 36 });
  assert.deepEqual(await client.kv.get('photo'), Uint8Array.of(0, 255));
  assert.equal(await client.kv.add('visits', 1), 18);
  const lock = await client.lock('printer');
  assert.ok(lock.fence > 1, 'fences never repeat');
  await lock.release();
  assert.equal(await client.machine('count').read(), 5);
  assert.deepEqual(await client.machine(alarms).read(), ['now']);
  assert.equal((await client.stream('rung').read()).revision, 1);
  assert.equal(client.group('main').status().machineActivity['alarms']?.timers, 2);
  const [event] = (await client.stream('account/ada').read()).values;
  assert.deepEqual([event?.revision, event?.value], [3, Uint8Array.of(0, 255)]);
  const batch = (await app.inject(`${G}/batches/balances`)).json<{ values: { value: unknown }[] }>();
  assert.deepEqual(
    batch.values.map(({ value }) => value),
    [1, null, 'AP8='],
  );
  const { items } = (await app.inject(`${G}/instances?limit=1000`)).json();
  const values = items.flatMap(
    (instance: { readonly values: readonly { readonly value: unknown }[] }) => instance.values,
  );
  assert.ok(values.some(({ value }: { value: { order?: number } }) => value?.order === 17));

  assert.equal(await client.kv.get('session'), 'ada');
  await assert.rejects(client.lock('door', { waitMs: 0 }), { code: 'lock-held' });
  const mails = (await app.inject(`${G}/batches/mailer`)).json<{ values: { value: unknown }[] }>();
  assert.deepEqual(
    mails.values.map(({ value }) => value),
    [{ to: 'bob' }],
  );
}
