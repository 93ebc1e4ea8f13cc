// Crashes that take the lender with them, and failovers that must not look like crashes. All times are simulated.
// only in test:all
import assert from 'node:assert/strict';
import { Paxmesh } from '../../../packages/client/src/index.js';
import { ProcessCluster } from '../../cluster/cluster.js';
import { eventually, pause } from '../../cluster/node-process.js';
import { runInServers } from '../../world/app-servers.js';
import { consumersInWorld, HOUR, untilTold } from './setup.js';

const { appendEach, call, commitsIn, createIdle, failuresOf, reached, simulation, site, start, test } =
  consumersInWorld();
const LONG = { timeoutMs: 400_000 };
/** Two crashes narrow the search, five are attempts, and the first two might not be seen. */
const CRASHES_MAX = 9;

/** Runs a consumer in each server, in which the value 3 of 1 to 6 ends the process. Returns how often two were down. */
async function assertSetAside(cluster: ProcessCluster, name: string, how: 'crash' | 'block', isInAll = true) {
  const paxmesh = new Paxmesh({ urls: cluster.urls });
  for (let value = 1; value <= 6; value++) await paxmesh.stream(`${name}/a`).append(value);
  const master = await cluster.master();
  let crashes = 0;
  let outages = 0;
  const down = new Set<string>();
  const stop = runInServers(simulation, cluster, (server) => {
    down.delete(server.id);
    if (!isInAll && server.id !== cluster.others(master)[0]?.id) return;
    void (isInAll ? server.paxmesh : server.overHttp).consume<number>(
      name,
      {
        streamPrefix: `${name}/`,
        onError: () => undefined,
        onFailure: ({ value }, error, transaction) => transaction.append(`dead-${name}`, [value, error.name]),
      },
      async (values, transaction) => {
        for (const { value } of values) transaction.append(`done-${name}`, value);
        if (!values.some(({ value }) => value === 3)) return;
        crashes++;
        if (down.add(server.id).size > 1) outages++;
        await server[how]();
      },
    );
  });
  const read = async (stream: string) => (await paxmesh.stream(stream).read(LONG)).values.map(({ value }) => value);
  await eventually(
    'all values are done',
    async () => {
      await pause(2000);
      return crashes > CRASHES_MAX || (await read(`done-${name}`)).length === 5;
    },
    LONG.timeoutMs,
  );
  stop();
  assert.ok(crashes <= CRASHES_MAX);
  assert.deepEqual(await read(`done-${name}`), [1, 2, 4, 5, 6]);
  assert.deepEqual(await read(`dead-${name}`), [[3, 'CrashError']]);
  await paxmesh.close();
  await pause(5000);
  await cluster.killAll();
  cluster.startAll();
  await cluster.untilReady();
  return outages;
}

/** Starts a process whose function waits for its signal until `release` is called. Its loan is announced when this returns. */
async function startDoubtful(name: string) {
  let calls = 0;
  let isReleased = false;
  const holder = start(name, { ...HOUR, attempts: 3 }, async (...batch) => {
    if (++calls === 1) throw new Error('the first attempt fails');
    if (!isReleased) await untilTold(...batch);
  });
  await appendEach(`${name}/a`, [1]);
  await eventually('it has the batch again', () => calls === 2);
  return { ...holder, release: () => (isReleased = true) };
}

const attemptsOf = async (name: string) => (await failuresOf(name))[0]?.attempts;

test('a value that crashes each server that runs it is set aside, and never takes the majority', async () => {
  assert.equal(await assertSetAside(site.cluster, 'all', 'crash'), 0);
});

test('a value that blocks each server until it is killed is set aside, and takes the majority at most once', async () => {
  assert.ok((await assertSetAside(site.cluster, 'blocks', 'block')) <= 1);
});

test('a value that crashes the node that passes its requests on is set aside', async () => {
  await site.cluster.master();
  await createIdle('relay');
  await assertSetAside(site.cluster, 'relay', 'crash', false);
});

test('a loan that ends with the node that passed it on costs no attempt, but the next one is announced', async () => {
  const master = await site.cluster.master();
  const relay = site.cluster.others(master)[0] ?? assert.fail();
  await createIdle('excused');
  await appendEach('excused/a', [1]);
  const borrow = (loan: string) => call('POST', `/batches/excused?loan=${loan}&waitMs=5000`, undefined, relay.url);
  assert.equal(await commitsIn(0, () => borrow('first')), 0);
  await relay.kill();
  await pause(15_000);
  relay.start();
  await site.cluster.untilReady();
  assert.deepEqual(await failuresOf('excused'), []);
  assert.equal(await commitsIn(100, () => borrow('second')), 1);
  await call('DELETE', '/batches/excused?loan=second');
});

test('a batch that was running on a server that stays down is delayed by ten seconds, and not at all by a clean stop', async () => {
  const { world } = simulation;
  for (const [how, isLate] of [
    ['kill', true],
    ['stop', false],
  ] as const) {
    const master = await site.cluster.master();
    await call('PUT', `/consumers/${how}`, { streamPrefix: `${how}/` });
    await appendEach(`${how}/a`, [1]);
    await master[how]();
    const { now } = world;
    const stop = runInServers(
      simulation,
      site.cluster,
      ({ paxmesh }) => void paxmesh.consume(how, { streamPrefix: `${how}/` }, () => undefined),
    );
    await reached(how);
    stop();
    assert.deepEqual([world.now - now > 9000, world.now - now < 15_000], [isLate, true], how);
    await site.cluster.killAll();
    site.cluster.startAll();
    await site.cluster.untilReady();
  }
});

test('an announced loan survives its lender, and costs no attempt', async () => {
  const holder = await startDoubtful('failover');
  for (let round = 0; round < 3; round++) {
    const master = await site.cluster.master();
    await (round === 1 ? master.stop() : master.kill());
    await pause(20_000);
    master.start();
    await site.cluster.untilReady();
  }
  assert.deepEqual([await attemptsOf('failover'), holder.batches.length], [1, 2]);
  await holder.stop();
});

test('a process that outlives an outage of the whole cluster returns its announced loan afterwards', async () => {
  const holder = await startDoubtful('outage');
  await site.cluster.killAll();
  await pause(60_000);
  site.cluster.startAll();
  await site.cluster.untilReady();
  await pause(20_000);
  assert.deepEqual([await attemptsOf('outage'), holder.batches.length], [1, 3]);
  await holder.stop();
});

test('a crash that takes the lender with it does not claim that the process had other batches', async () => {
  const holder = await startDoubtful('alone');
  void holder.kill();
  await site.cluster.killAll();
  site.cluster.startAll();
  await site.cluster.untilReady();
  const next = start('alone', HOUR, untilTold);
  await eventually('the crash is counted', async () => (await attemptsOf('alone')) === 2, LONG.timeoutMs);
  assert.match((await failuresOf('alone'))[0]?.error ?? '', /died or froze during the batch; if it had other batches/);
  await next.stop();
});

test('a process that stops withdraws its announced loan, so the next one gets the batch immediately', async () => {
  await (await startDoubtful('deploy')).stop();
  assert.equal(await attemptsOf('deploy'), 1);
  const { now } = simulation.world;
  const next = start('deploy');
  await reached('deploy');
  assert.ok(Number(next.times[0]) - now < 1000);
  await next.stop();
});

test('two lenders count an announced loan once', async () => {
  await call('PUT', '/consumers/twice', { streamPrefix: 'twice/' });
  await appendEach('twice/a', [1]);
  await call('PATCH', '/consumers/twice', { cursor: (await call('GET', '/batches/twice')).json.cursor, error: 'no' });
  await call('POST', '/batches/twice?loan=first&waitMs=5000');
  const abandon = { op: 'abandon', name: 'twice', partition: 0, cause: 'vanished', error: 'gone', isShared: false };
  const count = (loan: string) => site.paxmesh.propose({ ...abandon, loan }, { machine: 'consumer' });
  await count('first');
  await call('POST', '/batches/twice?loan=second&waitMs=5000');
  await count('first');
  assert.equal(await attemptsOf('twice'), 2);
  assert.equal((await call('DELETE', '/batches/twice?loan=second')).status, 204);
});

test('after a failover, only the first batch of a backlog costs a second commit', async () => {
  await call('PUT', '/consumers/backlog', { streamPrefix: 'backlog/' });
  await appendEach('backlog/a', [1, 2, 3, 4, 5]);
  await site.cluster.killAll();
  site.cluster.startAll();
  await site.cluster.untilReady();
  await site.cluster.master();
  const query = '/batches/backlog?limit=1&waitMs=5000&loan=';
  const drain = async () => {
    for (let batch = 0; batch < 5; batch++)
      await call('PATCH', '/consumers/backlog', { cursor: (await call('POST', query + batch)).json.cursor });
  };
  assert.equal(await commitsIn(0, drain), 6);
});

test('a value that crashes or blocks the only node is set aside', async () => {
  await site.cluster.killAll();
  const single = await ProcessCluster.start({ nodes: 1 });
  try {
    await assertSetAside(single, 'single', 'crash');
    await assertSetAside(single, 'single-blocks', 'block');
  } finally {
    await single.close();
  }
});
