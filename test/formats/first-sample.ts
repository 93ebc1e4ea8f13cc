// The machines and the contents of the sample 0.1, which has no recorded answers.
import assert from 'node:assert/strict';
import type { FastifyInstance } from 'fastify';
import { defineMachine } from '../../src/index.js';
import { machineOf } from '../function-machine.js';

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
