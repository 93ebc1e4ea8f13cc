// Jobs over HTTP, and BullMQ workers that wait for them.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { type ServedNode, serveNode } from '../../../test/routes/served-node.js';
import { until } from '../../../test/until.js';
import { endJob, type TakenJob, takeJob, takenIn } from '../../../test/worker-commands.js';
import { waitsIn } from '../src/http/queue-waits.js';

describe('jobs over HTTP', () => {
  let served: ServedNode;
  let app: ServedNode['app'];
  before(async () => {
    served = await serveNode();
    ({ app } = served);
  });
  beforeEach(() => served.renew());
  after(() => app.close());

  const G = '/v1/groups/main';
  const post = (path: string, payload: object | string, headers: Record<string, string> = {}) =>
    app.inject({
      method: 'POST',
      url: `${G}/jobs${path}`,
      payload,
      headers: { 'content-type': 'application/json', ...headers },
    });
  const add = (data: unknown, more: object = {}) => post('', { queue: 'w', data, ...more });
  const order = (command: readonly unknown[]) => served.order('job', command);
  const take = async () => takenIn(await order(takeJob('w')));
  const fail = async () => order(endJob('w', ((await take()) as TakenJob).id, ['failed', 'down']));
  /** Returns when an idle worker can get a job, 0 for now, as soon as that is known. */
  const ready = async (waitMs: number) => {
    const question = JSON.stringify(['ready', 'bull:w', null]);
    return (await app.inject({ url: `${G}/machines/job`, query: { question, waitMs: String(waitMs) } })).json();
  };

  it('are added', async () => {
    const added = await add({ order: 17 });
    assert.deepEqual([added.statusCode, added.json()], [201, { id: '1', instanceId: served.first, index: 0 }]);
    assert.deepEqual([(await take())?.data, await take()], ['{"order":17}', null]);
  });

  it('with an id that is known are answered with 200', async () => {
    assert.equal((await add(1, { id: 'o' })).statusCode, 201);
    const again = await add(2, { id: 'o' });
    assert.deepEqual([again.statusCode, again.json().existing], [200, true]);
  });

  it('can be sent as lines, which are answered in order', async () => {
    const lines = `${JSON.stringify({ queue: 'w', data: 1, id: 'x' })}\n${JSON.stringify({ queue: 'v', data: 2 })}\n`;
    const answer = await post('', lines, { 'content-type': 'application/x-ndjson' });
    assert.equal(answer.statusCode, 201);
    const answers = answer.body
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    assert.deepEqual(
      answers.map(({ status, id }) => [status, id]),
      [
        [201, 'x'],
        [201, '1'],
      ],
    );
    const wrong = await post('', `${lines}{"queue":"w"}\n`, { 'content-type': 'application/x-ndjson' });
    assert.deepEqual([wrong.statusCode, wrong.json().detail], [400, 'line 3: data is missing']);
  });

  it('each wake one of the workers that wait', async () => {
    const taken: (string | undefined)[] = [];
    const gone = new AbortController();
    const workers = Array.from({ length: 20 }, async () => {
      const readyAt = await waitsIn(served.main).ready('bull:w', Number.POSITIVE_INFINITY, 60_000, gone.signal);
      if (readyAt === 0) taken.push((await take())?.data);
    });
    for (const data of [1, 2, 3]) await add(data);
    await until('three workers are woken', () => taken.length >= 3);
    gone.abort();
    await Promise.all(workers);
    assert.deepEqual(taken, ['1', '2', '3']);
  });

  it('wake another worker if the first one does not take its job', async () => {
    const workers = [ready(60_000), ready(60_000)];
    await pause(50);
    await add(1);
    assert.deepEqual(await Promise.all(workers), [0, 0]);
  });

  it('wake a waiting worker when the rate limit of their queue ends', async (t) => {
    await order(['setMeta', 'bull:w', Date.now(), { max: 1, duration: 100 }]);
    for (const data of [1, 2]) await add(data);
    assert.equal((await take())?.data, '1');
    assert.equal(await waitsIn(served.main).ready('bull:w', Number.POSITIVE_INFINITY, 60_000, t.signal), 0);
    assert.equal((await take())?.data, '2');
  });

  it('that have failed are listed with the reason, started again and deleted', async () => {
    await add(1, { attempts: 1 });
    await fail();
    const list = await app.inject(`${G}/jobs?queue=w&state=failed`);
    const [{ reason, state, attempt, data }] = list.json().items;
    assert.deepEqual([reason, state, attempt, data], ['down', 'failed', 1, 1]);
    assert.deepEqual((await post('/retry', { queue: 'w', all: true })).json(), { count: 1 });
    await fail();
    assert.equal((await app.inject({ method: 'DELETE', url: `${G}/jobs?queue=w&state=failed` })).statusCode, 204);
    assert.equal((await app.inject(`${G}/jobs?queue=w&id=1`)).statusCode, 404);
  });

  it('cannot be deleted while a scheduler continues from them', async () => {
    const rule = { name: 'tick', every: 60_000 };
    const [id] = (await order(['addJobScheduler', 'bull:w', Date.now(), 's', 0, '{}', '{}', rule, '{}'])) as readonly [
      string,
    ];
    const url = `${G}/jobs?queue=w&id=${id}`;
    const refused = await app.inject({ method: 'DELETE', url });
    assert.match(refused.json().detail, /remove the scheduler instead$/);
    assert.equal(refused.json().code, 'command-rejected');
    assert.equal((await app.inject(url)).statusCode, 200);
  });

  it('that have failed are deleted without the parent that waits for them', async () => {
    const child = { parentKey: 'bull:w:p', parent: { id: 'p', queueKey: 'bull:w' } };
    const flow = [
      ['bull:w', 'p', 'parent', '1', 0, 0, { waitsForChildren: true }],
      ['bull:w', 'c', 'child', '1', 0, 0, child],
    ];
    await order(['addFlow', 'bull:w', null, ['{}'], flow]);
    await fail();
    assert.equal((await app.inject({ method: 'DELETE', url: `${G}/jobs?queue=w&state=failed` })).statusCode, 204);
    assert.equal((await take())?.id, 'p');
  });

  it('are listed page by page, whatever delays BullMQ has given them', async () => {
    for (const delay of [1000.25, 1000.5, Number.MAX_SAFE_INTEGER]) {
      await served.order('job', ['addJobs', 'bull:w', 0, [JSON.stringify({ delay })], [[null, 'j', '1', 0, 0, {}]]]);
    }
    const listed: string[] = [];
    for (let after = ''; after !== null && listed.length < 5; ) {
      const { items, next } = (await app.inject(`${G}/jobs?queue=w&limit=1${after && `&after=${after}`}`)).json();
      listed.push(...items.map(({ id }: TakenJob) => id));
      after = next;
    }
    assert.deepEqual(listed, ['1', '2', '3']);
    assert.equal((await app.inject(`${G}/jobs?queue=w&after=-4`)).statusCode, 400);
  });

  it('are counted for each queue, which can be paused', async () => {
    await add(1);
    const patch = (paused: boolean) => app.inject({ method: 'PATCH', url: `${G}/queues?queue=w`, payload: { paused } });
    assert.deepEqual((await patch(true)).json(), { queue: 'w', paused: true });
    assert.equal(await take(), null);
    await pause(20);
    const [{ queue, waiting, oldestWaitingMs, paused }] = (await app.inject(`${G}/queues`)).json().items;
    assert.deepEqual([queue, waiting, paused], ['w', 1, true]);
    assert.ok(oldestWaitingMs >= 19 && oldestWaitingMs < 10_000, String(oldestWaitingMs));
  });

  it('are in the metrics, and no number of queues makes them longer than for a hundred', async () => {
    const metrics = async (name: string) => {
      const lines = (await app.inject('/metrics')).body.split('\n').filter((line) => line.startsWith(`${name}{`));
      return new Map(lines.map((line) => line.slice(name.length).split(' ') as [string, string]));
    };
    for (const data of [1, 2, 3]) await add(data);
    const { id } = (await take()) as TakenJob;
    await order(['moveToDelayed', 'bull:w', Date.now(), id, Date.now(), 60_000, { token: 'w' }]);
    await take();
    const own = '{group="main",queue="w"';
    const jobs = await metrics('paxmesh_jobs');
    const states = ['waiting', 'delayed', 'active', 'failed'];
    assert.deepEqual(
      states.map((state) => jobs.get(`${own},state="${state}"}`)),
      ['1', '1', '1', '0'],
    );
    assert.ok(Number((await metrics('paxmesh_jobs_oldest_seconds')).get(`${own}}`)) >= 0);
    assert.equal((await metrics('paxmesh_job_attempts_total')).get(`${own},outcome="failed"}`), '1');
    const lines = Array.from({ length: 150 }, (_, index) => JSON.stringify({ queue: `q${index}`, data: 1 }));
    await post('', lines.join('\n'), { 'content-type': 'application/x-ndjson' });
    const all = await metrics('paxmesh_jobs');
    assert.equal(all.size, 101 * states.length);
    assert.equal(all.get(`${own},state="waiting"}`), '1');
    assert.equal(all.get('{group="main",queue="(others)",state="waiting"}'), '51');
  });

  it('name a mistake in the request', async () => {
    for (const [answer, detail] of [
      [await add(1, { delay: 5 }), /unknown field delay \(did you mean delayMs\?\)/],
      [await post('', { queue: 'Not Good', data: 1 }), /queue must have/],
      [await post('/retry', { queue: 'w', ids: ['1'], all: true }), /either list the jobs in ids, or send all: true/],
      [await post('/retry', { queue: 'w', all: 'true' }), /all must be true or false/],
    ] as const) {
      assert.equal(answer.statusCode, 400);
      assert.match(answer.json().detail, detail);
    }
  });
});
