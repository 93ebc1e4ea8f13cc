// only in test:all
import assert from 'node:assert/strict';
import { crc32 } from 'node:zlib';
import { Paxmesh } from '../../../packages/client/src/index.js';
import { eventually, pause } from '../../cluster/node-process.js';
import { consumersInWorld } from './setup.js';

const { appendEach, call, commitsIn, failuresOf, reached, simulation, site, start, test } = consumersInWorld();

/** Returns a stream of the consumer `name` in this one of four partitions. */
function streamIn(name: string, partition: number): string {
  for (let at = 0; ; at++) if (crc32(`${name}/${at}`) % 4 === partition) return `${name}/${at}`;
}

test('partitions run at the same time, in one process or in several, and each stream stays in order', async () => {
  await Promise.all(Array.from({ length: 400 }, (_, at) => site.paxmesh.stream(`shared/${at % 40}`).append(1)));
  const revisions = new Map<string, number>();
  let [running, most] = [0, 0];
  const copies = [1, 2].map(() =>
    start('shared', { partitions: 8, concurrency: 3, batchSize: 7 }, async (values) => {
      most = Math.max(most, ++running);
      await pause(200);
      for (const { stream, revision } of values) {
        assert.equal(revision, (revisions.get(stream) ?? 0) + 1);
        revisions.set(stream, revision);
      }
      running--;
    }),
  );
  await reached('shared');
  assert.deepEqual([most, copies.flatMap(({ errors }) => errors), await site.paxmesh.kv.get('shared')], [6, [], 400]);
  assert.equal(await commitsIn(60_000, () => appendEach('shared/1', [1])), 2);
  await Promise.all(copies.map(({ stop }) => stop()));
});

test('a bad value only stops its partition, which the lag and reached follow, and which can be reset alone', async () => {
  const [bad, good] = [streamIn('stuck', 1), streamIn('stuck', 2)];
  const { instanceId } = await site.paxmesh.stream(bad).append(0.5);
  const { stop } = start('stuck', { partitions: 4 });
  await pause(60_000);
  await appendEach(good, [1, 2]);
  await pause(1000);
  const { next, lagMs, partitions, failures } = await site.paxmesh.consumer('stuck').status();
  assert.deepEqual([next, lagMs > 60_000, partitions, failures[0]?.partition], [instanceId, true, 4, 1]);
  await assert.rejects(site.paxmesh.consumer('stuck').reached(), { code: 'catching-up' });
  await assert.rejects(site.paxmesh.consumer('stuck').reset('now', { partition: 4 }), { message: /no partition 4/ });
  await site.paxmesh.consumer('stuck').reset('now', { partition: 1 });
  await reached('stuck');
  assert.deepEqual([await site.paxmesh.kv.get('stuck'), await failuresOf('stuck')], [3, []]);
  await stop();
});

test('the number of partitions is fixed, and only streams can have them', async () => {
  const create = async (body: object) => (await call('PUT', '/consumers/fixed', body)).status;
  for (const partitions of [0, 65, 1.5]) assert.equal(await create({ streamPrefix: 'fixed/', partitions }), 400);
  assert.equal(await create({ machines: ['log'], partitions: 2 }), 400);
  assert.deepEqual(
    [await create({ streamPrefix: 'fixed/', partitions: 64 }), await create({ streamPrefix: 'fixed/' })],
    [204, 412],
  );
  const { errors, stop } = start('fixed', { partitions: 8 });
  await eventually('it was refused', async () => errors[0] === 'precondition-failed');
  await stop();
  for (const wrong of [
    { partitions: 65 },
    { concurrency: 0 },
    { attempts: 1.5 },
    { batchTimeoutMs: 0 },
    { ttlMs: 1000 },
  ]) {
    const running = site.paxmesh.consume('fixed', { streamPrefix: 'fixed/', ...wrong }, () => undefined);
    await assert.rejects(running, { code: 'invalid-request', message: new RegExp(Object.keys(wrong).join()) });
  }
});

test('a consumer from now gets what its client appends right after the call, even if its creation is delayed', async () => {
  const { world } = simulation;
  for (const isDelayed of [false, true]) {
    const name = `now-${isDelayed}`;
    await appendEach(`${name}/a`, [100]);
    const refusesUntil = world.now + (isDelayed ? 40_000 : 0);
    const refusing: typeof fetch = async (url, init) => {
      if (init?.method === 'PUT' && world.now < refusesUntil) throw new TypeError('fetch failed');
      // An append could overtake the request that finds out what "now" is.
      if (init?.method === 'GET' && world.now < refusesUntil) await pause(1000);
      return fetch(url, init);
    };
    const client = new Paxmesh({ urls: site.cluster.urls, fetch: refusing });
    const options = { streamPrefix: `${name}/`, from: 'now', partitions: 2 } as const;
    const running = client.consume<number>(name, options, (values, transaction) => {
      for (const { value } of values) transaction.add(name, value ?? 0);
    });
    await reached(name, await client.stream(`${name}/a`).append(1));
    assert.equal(await site.paxmesh.kv.get(name), 1);
    await Promise.all([client.close(), running]);
  }
});

test('a consumer from now gets an append if its client is closed immediately, or if the cluster was down at first', async () => {
  const { world } = simulation;
  for (const downMs of [0, 100_000]) {
    const name = `start-${downMs}`;
    const downUntil = world.now + downMs;
    const down: typeof fetch = (url, init) =>
      world.now < downUntil ? Promise.reject(new TypeError('fetch failed')) : fetch(url, init);
    const client = new Paxmesh({ urls: site.cluster.urls, fetch: down });
    const running = client.consume(name, { streamPrefix: `${name}/`, from: 'now', onError: () => undefined }, () =>
      assert.fail(),
    );
    if (downMs > 0) await pause(downMs - 1000);
    const written = client.stream(`${name}/a`).append(1);
    if (downMs > 0) await written;
    await Promise.all([written, client.close(), running]);
    assert.equal((await call('GET', `/batches/${name}`)).json.values.length, 1);
  }
});

test('a partition whose values were trimmed is reported, and the others continue', async () => {
  const [old, recent] = [streamIn('trimmed', 0), streamIn('trimmed', 3)];
  await call('PUT', '/consumers/trimmed', { streamPrefix: 'trimmed/', partitions: 4 });
  await call('PATCH', '/retention', { keepInstances: 300, keepDays: 0, keepStreams: false });
  const { instanceId } = await site.paxmesh.stream(old).append(100);
  for (const url of site.cluster.urls)
    while ((await call('GET', '', undefined, url)).json.firstKept <= instanceId)
      await appendEach('busy', Array(50).fill(0));
  const { errors, times, stop } = start('trimmed', { partitions: 4 });
  await pause(100_000);
  const appendedAt = simulation.world.now;
  await appendEach(recent, [1]);
  await pause(1000);
  assert.deepEqual([errors, Number(times[0]) - appendedAt < 1000], [Array(4).fill('instance-trimmed'), true]);
  await site.paxmesh.consumer('trimmed').reset('next');
  await appendEach(old, [2]);
  await site.paxmesh.consumer('trimmed').reached(undefined, { timeoutMs: 2000 });
  assert.equal(await site.paxmesh.kv.get('trimmed'), 3);
  await stop();
});
