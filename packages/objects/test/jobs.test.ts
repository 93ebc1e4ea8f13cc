// Tests jobs that are stored together with changes of shared objects.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { withBackend } from 'bullmq';
import { createTestNode } from 'paxmesh/test';
import { PaxmeshError } from '../../../src/engine/errors.js';
import { scratchDirectory } from '../../../test/scratch.js';
import { until } from '../../../test/until.js';
import { createPaxmeshBackend } from '../../jobs/src/index.js';
import type { JobOptions } from '../src/index.js';
import { WorkerErrors } from '../src/jobs/job-errors.js';
import { JobRun, type JobStore } from '../src/jobs/job-run.js';

const { Queue, Worker } = withBackend(createPaxmeshBackend);
const HOUR_MS = 3_600_000;

interface Ticket {
  readonly seat: string;
  readonly guest: string;
}

/** A node that sells tickets, and sends them. */
async function begin(fails: (sent: readonly string[]) => boolean = () => false) {
  const node = await createTestNode();
  const seats = node.shared<Record<string, string>>('seats', {});
  const sent: string[] = [];
  let wake = (): void => undefined;
  const sendTicket = node.job('send-ticket', ({ seat, guest }: Ticket) => {
    if (fails(sent)) throw new Error('the mail server is down');
    sent.push(`${seat} for ${guest}`);
    wake();
  });
  const book = (seat: string, guest: string, options: JobOptions = {}) =>
    node.update(() => {
      if (seats[seat] !== undefined) return;
      seats[seat] = guest;
      sendTicket({ seat, guest }, options);
    });
  const untilSent = async (count: number): Promise<void> => {
    while (sent.length < count) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  };
  return { node, seats, sent, sendTicket, book, untilSent, [Symbol.asyncDispose]: () => node.close() };
}

test('a job exists exactly if the change does', async () => {
  await using cinema = await begin();
  const { book, sent, sendTicket, untilSent } = cinema;
  await Promise.all([book('A1', 'ada'), book('A1', 'bob'), book('A2', 'eve')]);
  const failed = cinema.node.update(() => {
    sendTicket({ seat: 'A3', guest: 'kim' });
    throw new Error('no');
  });
  await assert.rejects(failed, /no/);
  await book('A4', 'leo');
  await untilSent(3);
  assert.deepEqual(sent.sort(), ['A1 for ada', 'A2 for eve', 'A4 for leo']);
});

test('a job that fails is tried again after growing pauses', async (t) => {
  t.mock.method(console, 'error', () => undefined);
  let failures = 3;
  await using cinema = await begin(() => failures-- > 0);
  await cinema.book('A1', 'ada');
  for (let round = 0; round < 3; round++) await cinema.node.advance(HOUR_MS);
  assert.deepEqual(cinema.sent, ['A1 for ada']);
});

test('the console has the first and the last error of a job', async (t) => {
  const { mock } = t.mock.method(console, 'error', () => undefined);
  await using cinema = await begin(() => true);
  await cinema.book('A1', 'ada', { attempts: 3 });
  for (let round = 0; round < 3; round++) await cinema.node.advance(HOUR_MS);
  assert.deepEqual(
    mock.calls.map(({ arguments: [text, error] }) => `${text} ${error.message}`),
    [1, 3].map((attempt) => `job send-ticket 1 failed in attempt ${attempt} of 3: the mail server is down`),
  );
});

test('errors of a job in an outage are one line with its name', async (t) => {
  const { mock } = t.mock.method(console, 'error', () => undefined);
  const outage = new PaxmeshError('no-quorum', 'b and c are down');
  const errors = new WorkerErrors('mail');
  for (const error of [outage, new Error('for BullMQ', { cause: outage }), outage]) errors.add(error);
  await using node = await createTestNode();
  await node.job('bill', () => Promise.reject(outage), { attempts: 1 })(null);
  await until('the job has failed', () => mock.callCount() === 2);
  assert.deepEqual(
    mock.calls.map((call) => call.arguments),
    [
      ['job mail is waiting for the cluster:', 'b and c are down'],
      ['job bill 1 failed in attempt 1 of 1:', 'b and c are down'],
    ],
  );
});

test('a job is done even if several servers die while doing it', async () => {
  await using node = await createTestNode();
  const connection = node;
  const queue = new Queue('report', { connection });
  await queue.add('report', 'sales');
  // Takes the job again and again, and never ends it.
  const dying = new Worker('report', null, { connection, lockDuration: 1, maxStalledCount: 9 });
  for (let death = 0; death < 3; death++) {
    await dying.startStalledCheckTimer();
    await until('the job waits', async () => (await queue.getWaitingCount()) === 1);
    assert.equal((await dying.getNextJob(`server ${death}`))?.data, 'sales');
    await pause(10);
  }
  await dying.close();
  node.job('report', () => undefined);
  await until('the job has ended', async () => (await queue.getJobCountByTypes('completed', 'failed')) === 1);
  assert.equal(await queue.getCompletedCount(), 1);
  await queue.close();
});

test('a job can have a time', async () => {
  await using cinema = await begin();
  await cinema.book('A1', 'ada', { at: Date.now() + 2 * HOUR_MS });
  await cinema.node.advance(HOUR_MS);
  assert.deepEqual(cinema.sent, []);
  await cinema.node.advance(HOUR_MS);
  assert.deepEqual(cinema.sent, ['A1 for ada']);
});

test('the time of a job can be text, as forms send it', async () => {
  await using cinema = await begin();
  await cinema.book('A1', 'ada', { at: new Date(Date.now() + HOUR_MS).toISOString() });
  await cinema.book('A2', 'bob', { at: new Date().toISOString() });
  await cinema.untilSent(1);
  assert.deepEqual(cinema.sent, ['A2 for bob']);
  await cinema.node.advance(HOUR_MS);
  assert.deepEqual(cinema.sent, ['A2 for bob', 'A1 for ada']);
});

test('an option that means nothing is refused, so that the job does not run now', async () => {
  await using cinema = await begin();
  const refused: readonly (readonly [object, RegExp])[] = [
    [{ at: 'tomorrow' }, /at of the job send-ticket must be .* ISO text, not 'tomorrow'/],
    [{ at: new Date('24.12.2026') }, /not an invalid Date/],
    [{ at: Math.floor(Date.now() / 1000) }, /milliseconds since 1970/],
    [{ at: null }, /not null/],
    [{ delay: Number.NaN }, /delay .* must be milliseconds, not NaN/],
    [{ delay: '5' }, /not '5'/],
    [{ dealy: 5 }, /no option dealy \(did you mean delay\?\)/],
    [{ backoff: { delay: 5 } }, /backoff/],
    [{ backoff: { type: 'expo', delay: 5 } }, /backoff/],
    [{ deduplication: { id: 'a', ttl: '5' } }, /deduplication/],
    [{ repeat: { every: 1000 } }, /no option repeat; use job\('send-ticket', work, { cron }\)/],
    [{ cron: '0 3 * * *' }, /no option cron; use job/],
    [{ concurrency: 5 }, /use job\('send-ticket', work, { concurrency }\)/],
    [{ at: Date.now(), delay: 5 }, /use one of them/],
  ];
  for (const [options, message] of refused) await assert.rejects(cinema.book('A1', 'ada', options), message);
  assert.throws(() => cinema.node.job('report', () => undefined, { attempts: 0 }), /attempts .* at least 1, not 0/);
  assert.deepEqual({ ...cinema.seats }, {});
});

test('a job that begins again repeats no step', async (t) => {
  t.mock.method(console, 'error', () => undefined);
  await using node = await createTestNode();
  const orders = node.shared<Record<string, { charges: string[]; state: string }>>('orders', {});
  const keys: string[] = [];
  const fails = [true, true, false];
  let attempts = 0;
  const pay = node.job(
    'pay',
    async (id: string, { step }) => {
      attempts += 1;
      const price = await step('price', () => 7);
      const receipt = await step('charge', async (key) => {
        keys.push(key);
        if (keys.length < 2) throw new Error('the connection broke');
        return { at: new Date(0), price };
      });
      const count = await step.update('count', () => orders[id]?.charges.push(`${receipt.price} EUR`));
      await node.update(() => {
        (orders[id] as { state: string }).state = `paid ${count}, ${receipt.at}`;
      });
      if (fails.shift()) throw new Error('the mail server is down');
    },
    { backoff: 1 },
  );
  await node.update(() => {
    orders['7'] = { charges: [], state: 'new' };
    pay('7');
  });
  await until('the order is paid', () => attempts === 4);
  assert.equal(keys.length, 2);
  assert.equal(new Set(keys).size, 1);
  assert.deepEqual(orders['7']?.charges, ['7 EUR']);
  assert.equal(orders['7'].state, 'paid 1, 1970-01-01T00:00:00.000Z');
});

test('an update in a step is stored at once, and the step is done once although others change the same', async () => {
  await using node = await createTestNode();
  const stats = node.shared('stats', { mails: 0, late: 0 });
  let sent = 0;
  let timer: NodeJS.Timeout | undefined;
  const late: Promise<number>[] = [];
  const countLate = () => void late.push(node.update(() => ++stats.late));
  const mail = node.job('mail', async (_, { step }) => {
    const number = await step('send', async () => {
      sent += 1;
      timer ??= setInterval(countLate, 1);
      const count = await node.update(() => ++stats.mails);
      await node.update(() => ++stats.mails);
      return count;
    });
    assert.equal(number, 1);
  });
  await node.update(() => mail(null));
  // What was begun in the step goes on when the job has ended.
  await until('the late updates are stored', () => stats.late > 50);
  clearInterval(timer);
  await Promise.all(late);
  assert.deepEqual([sent, stats.mails], [1, 2]);
});

test('work is not done again because its result cannot be stored', async (t) => {
  const { mock } = t.mock.method(console, 'error', () => undefined);
  await using node = await createTestNode();
  const circular: { self?: object } = {};
  circular.self = circular;
  const results = [new Response('ok'), circular, { id: 1n }];
  const seen: unknown[] = [];
  const call = node.job('call', async (at: number, { step }) => {
    seen.push(await step('post', () => results[at]));
    return results[at];
  });
  await node.update(() => results.forEach((_, at) => void call(at)));
  await node.advance(24 * HOUR_MS);
  assert.deepEqual(seen, [null, null, null]);
  assert.equal(mock.calls.length, 2 * results.length);
  assert.match(String(mock.calls[0]?.arguments[0]), /the result of the step post of bull:call \d is not stored/);
});

test('a result that is too large fails the job without another attempt, and a large one does not', async (t) => {
  t.mock.method(console, 'error', () => undefined);
  await using node = await createTestNode();
  const textOf = (mib: number) => 'x'.repeat(mib * 2 ** 20);
  let runs = 0;
  const load = node.job('load', async ([inStep, atEnd]: readonly [number, number], { step }) => {
    runs += 1;
    assert.equal(await step('rows', () => textOf(inStep)), textOf(inStep));
    return textOf(atEnd);
  });
  const queue = new Queue('load', { connection: node });
  const sizes = [
    [9, 6],
    [11, 0],
    [0, 8],
    [0, 11],
  ] as const;
  // One at a time, because together they can block a busy machine until their calls time out.
  for (const [place, mibs] of sizes.entries()) {
    await load(mibs);
    await until('the job has ended', async () => (await queue.getJobCountByTypes('completed', 'failed')) > place);
  }
  await node.advance(HOUR_MS);
  assert.equal(runs, 4);
  const reasons = (await queue.getFailed()).map(({ failedReason }) => failedReason);
  assert.equal(reasons.length, 3);
  for (const reason of reasons) assert.match(reason, /return only what you need/);
  await queue.close();
});

test('a job fails whatever it throws', async (t) => {
  t.mock.method(console, 'error', () => undefined);
  await using node = await createTestNode();
  const named = Object.assign(new Error('later'), { name: 'DelayedError' });
  const thrown = ['card declined', undefined, { code: 7 }, named];
  const fail = node.job('fail', (at: number) => Promise.reject(thrown[at]), { attempts: 2, backoff: 1 });
  await node.update(() => thrown.forEach((_, at) => void fail(at)));
  const queue = new Queue('fail', { connection: node });
  await until('the jobs have failed', async () => (await queue.getFailedCount()) === thrown.length);
  const reasons = (await queue.getFailed()).map(({ failedReason }) => failedReason);
  assert.deepEqual(reasons.sort(), ['card declined', 'later', 'undefined', '{ code: 7 }']);
  await queue.close();
});

test('two steps of a job cannot have the same name', async () => {
  await using node = await createTestNode();
  const failed = new Promise((resolve) => {
    const mail = node.job('mail', async (_, { step }) => {
      await step('mail', () => 1);
      await step('mail', () => 2).catch(resolve);
    });
    void node.update(() => mail(null));
  });
  assert.match(String(await failed), /two steps named mail; give each its own name, such as `mail\/\$\{user.id\}`/);
});

test('a job that another server has taken over stores nothing more', async () => {
  await using node = await createTestNode();
  const texts = node.shared<Record<string, string>>('texts', {});
  const write = (text: string) =>
    node.update(() => {
      texts['a'] = (texts['a'] ?? '') + text;
    });
  let attempts = 0;
  const refused: string[] = [];
  const job = node.job('write', async (_, running) => {
    attempts += 1;
    await write('one ');
    if (attempts > 1) return;
    const { token, id } = running as unknown as { readonly token: string; readonly id: string };
    const giveBack = ['moveJobFromActiveToWait', 'bull:write', Date.now(), id, token];
    await node.machine('job').propose(JSON.stringify(giveBack));
    const late = [write('late '), running.step('late', () => 1), running.step('later', () => write('late '))];
    await Promise.all(late.map((each) => each.catch((error) => refused.push(error.message))));
  });
  await node.update(() => job(null));
  await until('the late writes have failed', () => refused.length === 3);
  for (const message of refused) assert.match(message, /belongs to another server now/);
  await until('the job has begun again', () => texts['a'] === 'one one ');
});

test('a job with a schedule is done at its time, until no server defines the schedule', async () => {
  await using node = await createTestNode();
  const queue = new Queue('report', { connection: node });
  let nights = 0;
  let formerNights = 0;
  node.job('report', () => void nights++, { cron: '0 3 * * *', tz: 'Europe/Berlin' });
  await until('the job is scheduled', async () => (await queue.getJobSchedulersCount()) === 1);
  assert.equal(nights, 0);
  await node.advance(24 * HOUR_MS);
  await until('the report is sent', () => nights === 1);
  // As a former version of the app has left it behind.
  const former = new Queue('former', { connection: node });
  await former.upsertJobScheduler('cron', { pattern: '0 3 * * *' }, { name: 'former' });
  node.job('former', () => void formerNights++);
  await node.advance(24 * HOUR_MS);
  await until('the schedule has ended', async () => (await former.getJobSchedulersCount()) === 0);
  assert.equal(formerNights, 0);
  assert.throws(() => node.job('never', () => 1, { cron: '0 25 * * *' }), /no schedule .* cron '0 25 \* \* \*'/);
  assert.throws(() => node.job('short', () => 1, { cron: '0 3 * *' }), /cron of the job short must be .* five fields/);
  assert.throws(() => node.job('mars', () => 1, { cron: '0 3 * * *', tz: 'Mars' }), /tz 'Mars'/);
  await Promise.all([queue.close(), former.close()]);
});

test('one change can add thousands of jobs, of which each is done once', async () => {
  await using cinema = await begin();
  await cinema.node.update(() => {
    for (let at = 0; at < 2000; at++) cinema.sendTicket({ seat: String(at), guest: 'ada' });
  });
  await cinema.untilSent(2000);
  assert.equal(new Set(cinema.sent).size, 2000);
});

test('the last definition of a job counts, as when a module is loaded again', async () => {
  await using node = await createTestNode();
  const queue = new Queue('report', { connection: node });
  const done: number[] = [];
  const attemptsOf = (version: number) => Math.min(version, 2);
  const define = (version: number) =>
    node.job('report', () => void done.push(version), { cron: '0 3 * * *', attempts: attemptsOf(version) });
  const scheduled = async () => (await queue.getJobScheduler('cron'))?.template?.opts?.attempts;
  for (const version of [1, 2, 3]) {
    const report = define(version);
    await until('the schedule has the new options', async () => (await scheduled()) === attemptsOf(version));
    await node.update(() => report({}));
    await until('the report is sent', () => done.length === version);
  }
  assert.deepEqual(done, [1, 2, 3]);
  assert.throws(() => node.job('a:b', () => 1), /a name without a colon/);
  await queue.close();
});

test('a job replaces that of the same module, but not that of another one', async () => {
  await using node = await createTestNode();
  const folder = scratchDirectory();
  const load = async (file: string, version: number) => {
    const path = join(folder, file);
    writeFileSync(path, `export default ({ job }) => job('mail', () => ${version});`);
    (await import(`${pathToFileURL(path)}?v=${version}`)).default(node);
  };
  await load('shop.mjs', 1);
  await load('shop.mjs', 2);
  await assert.rejects(load('news.mjs', 3), /two jobs named mail.*: file:.*shop\.mjs\?v=2:1:\d+ and file:.*news\.mjs/);
  node.job('report', () => 1);
  // As in a bundle that has both modules.
  assert.throws(() => node.job('report', () => 2), /two jobs named report/);
});

test('a job that is added outside of update is stored in a commit of its own', async () => {
  await using cinema = await begin();
  const ticket = { seat: 'A1', guest: 'ada' };
  const added = cinema.sendTicket(ticket);
  ticket.guest = 'bob';
  await added;
  await cinema.untilSent(1);
  assert.deepEqual(cinema.sent, ['A1 for ada']);
  assert.throws(() => cinema.sendTicket(ticket, { delay: Number.NaN }), /delay/);
});

test('a job cannot be added after the server has stopped, and the error says that nothing is stored', async () => {
  const cinema = await begin();
  await cinema.book('A1', 'ada');
  await cinema.node.close();
  await assert.rejects(cinema.book('A2', 'bob'), { code: 'draining', outcome: 'none' });
});

test('a step is stored when an outage ends, and its work is not done again', async (t) => {
  // Nothing else keeps this process running while the step waits.
  const timer = setInterval(() => undefined, 1000);
  t.after(() => clearInterval(timer));
  const errors = ['no-quorum', 'proposal-timeout', 'no-quorum'] as const;
  const stored: string[] = [];
  let isLost = false;
  const store: JobStore = {
    submit: async (change, _job, step) => {
      const error = errors[submitted++];
      const row = JSON.stringify([step, change()]);
      if (error === undefined || isLost) stored.push(row);
      if (error !== undefined) throw new PaxmeshError(error, 'the others are down');
      return JSON.parse(row)[1];
    },
  };
  let [submitted, worked] = [0, 0];
  const attempt = () => new JobRun(store, ['bull:mail', '1', 'token'], 'key', async () => stored).step;
  assert.equal(await attempt()('mail', () => ++worked), 1);
  assert.deepEqual([submitted, worked, stored.length], [4, 1, 1]);
  // The answer is lost, but not the change.
  [submitted, isLost] = [0, true];
  assert.equal(await attempt().update('count', () => ++worked), 2);
  assert.deepEqual([submitted, worked, stored.length], [1, 2, 2]);
});

test('what was due while no server defined the schedule is done when one does', async () => {
  await using node = await createTestNode();
  const queue = new Queue('report', { connection: node });
  const options = { removeOnComplete: true };
  await queue.upsertJobScheduler('cron', { pattern: '0 3 * * *' }, { name: 'report', opts: options });
  let nights = 0;
  // This server knows the job, but not its schedule.
  node.job('report', () => void nights++);
  await node.advance(24 * HOUR_MS);
  await until('the schedule has ended', async () => (await queue.getJobSchedulersCount()) === 0);
  await until('the job has ended', async () => (await queue.getCompletedCount()) === 1);
  assert.equal(nights, 0);
  node.job('report', () => void nights++, { cron: '0 3 * * *', ...options });
  await until('the report is sent', () => nights === 1);
  await until('the job is scheduled', async () => (await queue.getJobSchedulersCount()) === 1);
  await node.advance(24 * HOUR_MS);
  await until('the next one is sent', () => nights === 2);
  await queue.close();
});

test('a mistake in the options of a job reaches only its caller', async () => {
  await using cinema = await begin();
  const { book, seats, untilSent } = cinema;
  const results = await Promise.allSettled([book('A1', 'ada', { jobId: '0' }), book('A2', 'bob')]);
  assert.deepEqual(
    results.map(({ status }) => status),
    ['rejected', 'fulfilled'],
  );
  assert.deepEqual({ ...seats }, { A2: 'bob' });
  await untilSent(1);
});
