// What happens when a consumer's function throws, hangs, crashes or is refused. All times are simulated.
// only in test:all
import assert from 'node:assert/strict';
import { eventually, pause } from '../../cluster/node-process.js';
import { consumersInWorld, type StartOptions } from './setup.js';

const { appendAll, appendEach, call, failuresOf, reached, simulation, site, start, test } = consumersInWorld();
const BAD = 1000;
const never = () => new Promise<never>(() => undefined);

function throwIfBad(values: readonly { readonly value: unknown }[]): void {
  if (values.some(({ value }) => value === BAD)) throw new Error('it is bad');
}

const setAside = (name: string): StartOptions => ({
  onFailure: ({ stream, revision }, error, transaction) =>
    transaction.append(`failed/${name}`, `${stream}@${revision} ${error.name}: ${error.message}`),
});

async function lettersOf(name: string): Promise<unknown[]> {
  return (await site.paxmesh.stream(`failed/${name}`).read()).values.map(({ value }) => value);
}

const secondsBetween = (times: readonly number[]) =>
  times.slice(1).map((at, n) => Math.round((at - (times[n] ?? 0)) / 1000));

test('a failing batch is halved until one value is left, which all copies try after growing pauses', async () => {
  await appendEach('halved/a', [1, 2, 3, 4, 5, BAD, 7, 8]);
  const first = start('halved', {}, throwIfBad);
  await eventually('it has failed alone', async () => first.errors.length === 3);
  assert.deepEqual(first.batches, [[1, 2, 3, 4, 5, BAD, 7, 8], [1, 2, 3, 4], [5, BAD], [5], [BAD]]);
  const second = start('halved', {}, throwIfBad);
  await pause(200_000);
  const times = [...first.times.slice(4), ...second.times].sort((one, other) => one - other);
  assert.deepEqual(secondsBetween(times), [1, 2, 4, 8, 16, 32, 60, 60]);
  assert.equal(await site.paxmesh.kv.get('halved'), 15);

  const [{ attempts, size, stream, revision, error } = assert.fail()] = await failuresOf('halved');
  assert.deepEqual([attempts, size, stream, revision], [9, 1, 'halved/a', 6]);
  assert.match(error, /^Error: it is bad at .* \(at revision 6 of halved\/a\)$/);
  await assert.rejects(site.paxmesh.consumer('halved').reached(), { message: /it is bad .*revision 6 of halved\/a/ });
  const metrics = await (await fetch(`${site.cluster.urls[1]}/metrics`)).text();
  assert.match(metrics, /^paxmesh_consumer_failed_attempts\{group="main",consumer="halved"\} 9$/m);

  await Promise.all([first.stop(), second.stop()]);
  const fixed = start('halved');
  await reached('halved');
  assert.deepEqual([fixed.batches, await failuresOf('halved')], [[[BAD], [7, 8]], []]);
  await fixed.stop();
});

test('a success ends the pauses', async () => {
  let calls = 0;
  const flaky = start('flaky', {}, () => assert.ok(++calls % 2 === 0));
  for (let count = 0; count < 6; count++) await reached('flaky', await site.paxmesh.stream('flaky/a').append(1));
  assert.deepEqual(secondsBetween(flaky.times), [1, 0, 1, 0, 1, 0, 1, 0, 1, 0, 1]);
  await flaky.stop();
});

test('onFailure gets each value that throws, hangs or is refused, once, and the others are counted', async () => {
  await appendEach('aside/a', [1, BAD, 1, 2000, 1, 3000, 0.5, 1, 4000]);
  const options = { ...setAside('aside'), attempts: 2, batchTimeoutMs: 20_000 };
  let wasTold = false;
  const copies = [1, 2].map(() =>
    start('aside', options, (values, transaction, { signal }) => {
      const has = (bad: number) => values.some(({ value }) => value === bad);
      throwIfBad(values);
      if (has(3000)) transaction.add('limited', 1, { max: 0 });
      if (has(4000)) throw Object.create(null);
      if (!has(2000)) return;
      signal.addEventListener('abort', () => (wasTold = true));
      return never();
    }),
  );
  await reached('aside');
  assert.deepEqual(await lettersOf('aside'), [
    'aside/a@2 Error: it is bad',
    'aside/a@4 TimeoutError: the function has not returned within 20000 ms (at revision 4 of aside/a)',
    'aside/a@6 PaxmeshError: add "limited": 1 is above the maximum of 0 (at revision 6 of aside/a)',
    'aside/a@7 PaxmeshError: add "aside": by must be a whole number, not 0.5',
    'aside/a@9 Error: an object that cannot be printed',
  ]);
  const alone = copies.flatMap(({ batches }) => batches).filter((batch) => batch.length === 1 && batch[0] === BAD);
  assert.deepEqual([await site.paxmesh.kv.get('aside'), alone.length, wasTold], [4, 2, true]);
  await Promise.all(copies.map(({ stop }) => stop()));
});

test('if onFailure throws or hangs, nothing of it is written, and the value is tried again', async () => {
  await appendEach('again/a', [1]);
  let failures = 0;
  const onFailure: StartOptions['onFailure'] = (_value, error, transaction) => {
    transaction.append('failed/again', 'early');
    if (++failures === 1) throw error;
    return never();
  };
  const { errors, stop } = start('again', { attempts: 1, onFailure }, async () => {
    if (failures < 2) throw new Error('the database is down');
    assert.match(
      `${(await failuresOf('again'))[0]?.error}`,
      /database is down .*; then onFailure has failed: TimeoutError/,
    );
  });
  await reached('again');
  assert.deepEqual([await site.paxmesh.kv.get('again'), await lettersOf('again'), errors.length], [1, [], 3]);
  await stop();
});

test('a transaction stays whole for five attempts, and is then divided', async () => {
  await appendAll('whole/a', [1, BAD, 3]);
  const { batches, stop } = start('whole', setAside('whole'), throwIfBad);
  await reached('whole');
  const expected = [...Array(5).fill([1, BAD, 3]), [1, BAD], [1], ...Array(5).fill([BAD]), [3]];
  assert.deepEqual([batches, await site.paxmesh.kv.get('whole')], [expected, 4]);
  await stop();
});

test('a transaction is not divided for a crash that it has shared with another batch', async () => {
  for (const name of ['together', 'neighbor']) {
    await call('PUT', `/consumers/${name}`, { streamPrefix: `${name}/` });
    await appendAll(`${name}/a`, [1, 2, 3]);
  }
  const borrow = async (name: string, query = '') => (await call('POST', `/batches/${name}?waitMs=60000${query}`)).json;
  for (let count = 0; count < 4; count++)
    await call('PATCH', '/consumers/together', { cursor: (await borrow('together')).cursor, error: 'not now' });
  // Neither loan is renewed.
  for (const name of ['together', 'neighbor']) await borrow(name, `&worker=doomed&loan=${name}`);
  const { values } = await borrow('together');
  assert.deepEqual([(await failuresOf('together'))[0]?.attempts, values.length], [5, 3]);
});

test('batches that are too slow stay small enough afterwards', async () => {
  await Promise.all(Array.from({ length: 300 }, () => site.paxmesh.stream('slow/a').append(1)));
  const { errors, stop } = start('slow', {}, (values) => pause(1000 * values.length));
  await reached('slow');
  assert.deepEqual([errors.length, await site.paxmesh.kv.get('slow')], [2, 300]);
  await stop();
});

/** Runs a consumer in one process at a time, which BAD kills. Another one is started after a second. Returns the number of crashes. */
async function runWithCrashes(name: string, options: StartOptions, goodMs: number, badMs = 100): Promise<number> {
  const { world } = simulation;
  let crashes = 0;
  let current = null as ReturnType<typeof start> | null;
  const restart = (): void => {
    current = start(name, options, async (values) => {
      if (!values.some(({ value }) => value === BAD)) return pause(goodMs);
      await pause(badMs);
      crashes++;
      world.after(1000, restart, world.test);
      return current?.kill();
    });
  };
  restart();
  await reached(name);
  await pause(2000);
  await current?.stop();
  return crashes;
}

test('a value that crashes its process is isolated, and set aside without being run again', async () => {
  await appendEach('crash/a', [1, 2, BAD, 4]);
  assert.equal(await runWithCrashes('crash', { ...setAside('crash'), attempts: 3 }, 0), 1 + 3);
  assert.deepEqual(await lettersOf('crash'), [
    'crash/a@3 CrashError: the process that had the value has died or frozen 3 times in a row (at revision 3 of crash/a)',
  ]);
  assert.equal(await site.paxmesh.kv.get('crash'), 7);
});

test('a crash is not blamed on the other batches of its process', async () => {
  for (const attempts of [1, 3]) {
    const name = `bystander-${attempts}`;
    for (const [at, value] of [1, 1, 1, BAD, 1, 1, 1, 1].entries()) await appendEach(`${name}/${at}`, [value]);
    await runWithCrashes(name, { ...setAside(name), partitions: 8, concurrency: 8, attempts }, 3000);
    assert.deepEqual([(await lettersOf(name)).length, await site.paxmesh.kv.get(name)], [1, 7]);
  }
});

test('a slow crash in a backlog is not blamed on the slow batches beside it', async () => {
  await appendEach('slowly/bad', [BAD, ...Array(63).fill(1)]);
  for (let at = 0; at < 7; at++) await appendEach(`slowly/${at}`, [1]);
  await runWithCrashes('slowly', { ...setAside('slowly'), partitions: 8, concurrency: 8, attempts: 2 }, 9000, 8000);
  assert.deepEqual([(await lettersOf('slowly')).length, await site.paxmesh.kv.get('slowly')], [1, 70]);
});

test('an onFailure that throws something unreadable is called again', async () => {
  await appendEach('unreadable/a', [BAD]);
  let calls = 0;
  const onFailure = () => {
    if (++calls === 1) throw Object.defineProperty({}, 'cause', { get: () => assert.fail() });
  };
  const { stop } = start('unreadable', { attempts: 1, onFailure }, throwIfBad);
  await reached('unreadable');
  assert.equal(calls, 2);
  await stop();
});

test('neither an onError that hangs nor an error that cannot be read stops a consumer', async () => {
  await appendEach('odd/a', [1, 2, 3]);
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const thrown = [proxy, Object.assign(new Error(), { stack: Symbol() })];
  const options = { ...setAside('odd'), attempts: 1, batchSize: 1, onError: never };
  const { stop } = start('odd', options, ([event]) => {
    const error = thrown[Number(event?.value) - 1];
    if (error !== undefined) throw error;
  });
  await reached('odd');
  assert.deepEqual([(await lettersOf('odd')).length, await site.paxmesh.kv.get('odd')], [2, 3]);
  await stop();
});

test('over HTTP, an error and an expired loan count as attempts, and use up the cursor', async () => {
  await call('PUT', '/consumers/plain', { streamPrefix: 'plain/' });
  await appendEach('plain/a', [1]);
  const borrow = async (query: string) => (await call('POST', `/batches/plain?waitMs=60000&${query}`)).json;
  const patch = async (body: object) => (await call('PATCH', '/consumers/plain', body)).status;
  const { cursor } = await borrow('');
  for (const body of [{ error: 'no' }, { cursor, error: '' }, { cursor, divide: true }, { cursor, partition: 0 }])
    assert.equal(await patch(body), 400);
  const error = `${'x'.repeat(1999)}😀`;
  assert.deepEqual(
    [await patch({ cursor, error }), await patch({ cursor, error }), await patch({ cursor })],
    [204, 412, 412],
  );
  assert.equal((await failuresOf('plain'))[0]?.error, `${'x'.repeat(1999)}\ufffd`);
  const late = await borrow('lendMs=3000');
  const last = await borrow('');
  assert.deepEqual([late.attempts, late.abandoned, last.attempts, last.abandoned], [1, 0, 2, 1]);
  assert.equal((await failuresOf('plain'))[0]?.error, 'the batch was not saved within 3000 ms');
  assert.deepEqual([await patch({ cursor: late.cursor }), await patch({ cursor: last.cursor })], [412, 204]);
});
