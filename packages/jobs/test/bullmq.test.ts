// The queues as BullMQ's adapter uses them. What the commands mean is tested with BullMQ itself.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FEATURES } from '../../../scripts/all-features.js';
import type { Applied } from '../../../src/state/state-machine.js';
import { TableState } from '../../../src/state/table-state.js';
import { codeOf, commandOf, dueText, EPOCH_MS, feeding, hold, restore, resultOf } from '../../../test/state/feed.js';

const feed = feeding('job');

const textOf = (applied: Applied) => JSON.stringify(applied);
const ask = (store: TableState, query: readonly unknown[], timeMs = 0) =>
  JSON.parse(JSON.stringify(store.query(JSON.stringify(query), { machine: 'job', timeMs })));
const worker = { token: 'w1', lockDuration: 30_000 };
const finishing = { token: 'w1', keep: { count: -1 }, next: null };
const job = (id: string | null = null, more: object = {}) => [id, 'mail', '{"to":"ada"}', 0, EPOCH_MS, more];
const add = (jobs: readonly unknown[], options: object = {}, now = EPOCH_MS) => [
  'addJobs',
  'bull:q',
  now,
  [JSON.stringify(options)],
  jobs,
];

/** Runs a command without an effect. */
function run(store: TableState, command: unknown): { readonly result: unknown; readonly brief?: unknown } {
  const mark = store.tables.begin();
  const applied = store.run(commandOf('job', command), { instance: 0, index: 0, timeMs: 0 });
  store.tables.undo(mark);
  if ('rejected' in applied) throw new Error(applied.rejected);
  return applied;
}

describe('the queues of BullMQ', () => {
  it('take many commands in one, each for itself', () => {
    const store = new TableState(FEATURES);
    const commands = [
      add([job()]),
      ['addJobs', 'bull:q'],
      ['remove', 'bull:q', EPOCH_MS, 'none', false],
      ['moveToActive', 'bull:q', EPOCH_MS, worker],
    ];
    const [added, refused, removed, taken] = JSON.parse(JSON.stringify(resultOf(feed(store, commands)))) as unknown[];
    assert.deepEqual(added, ['1']);
    assert.match((refused as { readonly rejected: string }).rejected, /now must be a number/);
    assert.equal(removed, 1);
    assert.equal((taken as { readonly id: string }[])[0]?.id, '1');
  });

  it('undo a command of a list that turns out to be too much, and keep the others', () => {
    const store = new TableState(FEATURES);
    const settings = (value: string) => ['setMeta', 'bull:q', EPOCH_MS, { note: value }];
    const results = resultOf(
      feed(store, [add([job()]), settings('x'.repeat(70_000)), add([job()]), settings('short')]),
    );
    const [first, refused, second, set] = JSON.parse(JSON.stringify(results)) as unknown[];
    assert.deepEqual([first, second, set], [['1'], ['2'], 1]);
    assert.match((refused as { readonly rejected: string }).rejected, /can have at most/);
    assert.deepEqual(ask(store, ['meta', 'bull:q']), { note: 'short' });
  });

  it('write the ids of thousands of added jobs into the log in a few characters', () => {
    const store = new TableState(FEATURES);
    feed(store, add([job('3')]));
    const jobs = [...Array.from({ length: 9000 }, () => job()), job('mine'), job('3'), job()];
    const { result, brief } = run(store, add(jobs));
    assert.ok(JSON.stringify(brief).length < 100, JSON.stringify(brief));
    assert.deepEqual(store.resultOf(JSON.parse(JSON.stringify(brief))), result);
  });

  it('give the same job again to a worker that repeats its command, unless it has lost it', () => {
    const store = new TableState(FEATURES);
    feed(store, add([job(), job()]));
    const command = ['moveToActive', 'bull:q', EPOCH_MS, worker];
    const { brief } = run(store, command);
    const first = JSON.stringify(resultOf(feed(store, command)));
    const again = () => JSON.stringify(store.resultOf(JSON.parse(JSON.stringify(brief))));
    assert.equal(again(), first);
    feed(store, ['finish', 'bull:q', EPOCH_MS, '1', 'completed', '1', finishing]);
    assert.equal(again(), '[null,"",0,0]');
  });

  it('start jobs whose delay is over before a job that is retried', () => {
    const store = new TableState(FEATURES);
    feed(store, add([job('failing')]));
    feed(store, add([job('due')], { delay: 100 }));
    feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
    feed(store, ['retryJob', 'bull:q', EPOCH_MS + 100, 'failing', false, worker.token]);
    const next = JSON.stringify(resultOf(feed(store, ['moveToActive', 'bull:q', EPOCH_MS + 100, worker])));
    assert.equal(JSON.parse(next)[1], 'due');
  });

  it('run a scheduler on time while the clocks of workers are wrong, and afterwards', () => {
    const HOUR = 3_600_000;
    for (const rule of [{ every: 60_000 }, { pattern: '* * * * *' }]) {
      for (const wrongByMs of [HOUR, -HOUR, 90_000, -90_000]) {
        const store = new TableState(FEATURES);
        /** What a worker of BullMQ does: it takes the job, adds the next one, and is done with it. */
        const work = (timeMs: number, now: number): boolean => {
          feed(store, { op: 'due' }, { timeMs, wallMs: EPOCH_MS + timeMs });
          const [taken] = JSON.parse(
            JSON.stringify(resultOf(feed(store, ['moveToActive', 'bull:q', now, worker], { timeMs }))),
          );
          if (taken === null) return false;
          const from = Math.max(now, taken.opts.prevMillis ?? 0);
          const next = Math.floor(from / 60_000 + 1) * 60_000;
          const opts = JSON.stringify({ prevMillis: next });
          feed(store, ['updateJobScheduler', 'bull:q', now, 's', next, opts, taken.id], { timeMs });
          feed(store, ['finish', 'bull:q', now, taken.id, 'completed', '1', finishing], { timeMs });
          return true;
        };
        const runs = (fromMs: number, toMs: number, clockMs: number): number => {
          let count = 0;
          for (let timeMs = fromMs; timeMs < toMs; timeMs += 20_000) if (work(timeMs, clockMs + timeMs)) count += 1;
          return count;
        };
        const next = EPOCH_MS + 60_000;
        const opts = JSON.stringify({ prevMillis: next });
        feed(store, ['addJobScheduler', 'bull:q', EPOCH_MS, 's', next, '{}', '{}', { name: 'tick', ...rule }, opts]);
        const counts = [
          runs(0, HOUR, EPOCH_MS),
          runs(HOUR, 2 * HOUR, EPOCH_MS + wrongByMs),
          runs(2 * HOUR, 3 * HOUR, EPOCH_MS),
        ];
        const what = `${JSON.stringify(rule)}, wrong by ${wrongByMs} ms: ${counts} runs`;
        assert.ok(
          counts.every((count) => count >= 56 && count <= 62),
          what,
        );
      }
    }
  });

  it('run a scheduler once for each time although the clocks of two workers differ a little', () => {
    const store = new TableState(FEATURES);
    const next = EPOCH_MS + 60_000;
    const rule = { name: 'tick', pattern: '* * * * *' };
    const opts = JSON.stringify({ prevMillis: next });
    feed(store, ['addJobScheduler', 'bull:q', next - 10, 's', next, '{}', '{}', rule, opts]);
    feed(store, { op: 'due' }, { timeMs: 11, wallMs: next });
    const [taken] = JSON.parse(JSON.stringify(resultOf(feed(store, ['moveToActive', 'bull:q', next - 50, worker]))));
    assert.equal(taken.opts.prevMillis, next);
  });

  it('keep a scheduler going when a clock reaches the time of the last job once more', () => {
    const store = new TableState(FEATURES);
    const next = EPOCH_MS + 60_000;
    const rule = { name: 'tick', pattern: '* * * * *' };
    feed(store, ['addJobScheduler', 'bull:q', EPOCH_MS + 50_000, 's', next, '{}', '{}', rule, '{}']);
    feed(store, { op: 'due' }, { timeMs: 11_000 });
    const now = EPOCH_MS + 5000;
    const [taken] = JSON.parse(JSON.stringify(resultOf(feed(store, ['moveToActive', 'bull:q', now, worker]))));
    assert.equal(taken.opts.prevMillis, now);
    assert.notEqual(resultOf(feed(store, ['updateJobScheduler', 'bull:q', now, 's', next, '{}', taken.id])), null);
    assert.deepEqual(ask(store, ['counts', 'bull:q', ['active', 'delayed']]), [1, 1]);
  });

  it('keep the job that runs when its scheduler, which has not reached its time yet, gets another rule', () => {
    const store = new TableState(FEATURES);
    const next = EPOCH_MS + 10_000;
    const rule = { name: 'tick', pattern: '*/10 * * * * *' };
    const put = ['addJobScheduler', 'bull:q', EPOCH_MS, 's', next, '{}', '{}', rule, '{}'];
    const [running] = resultOf(feed(store, put)) as [string];
    feed(store, ['promote', 'bull:q', EPOCH_MS, running]);
    feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
    feed(store, ['updateJobScheduler', 'bull:q', EPOCH_MS, 's', next + 10_000, '{}', running]);
    const [coming, delay] = resultOf(feed(store, put)) as [string, number];
    assert.notEqual(coming, running);
    assert.equal(delay, 10_000);
    assert.deepEqual(ask(store, ['counts', 'bull:q', ['active', 'delayed']]), [1, 1]);
  });

  it('take a failure with what only the telemetry of the worker knows', () => {
    const store = new TableState(FEATURES);
    feed(store, add([job('a')]));
    feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
    const fields = { stacktrace: '["at x"]', tm: 'span' };
    feed(store, ['finish', 'bull:q', EPOCH_MS, 'a', 'failed', 'no', { ...finishing, fields }]);
    assert.deepEqual(ask(store, ['job', 'bull:q', 'a']).stacktrace, '["at x"]');
  });

  it('restart a job each time its last worker dies', () => {
    const store = new TableState(FEATURES);
    feed(store, add([job('report')]));
    for (let timeMs = 0; timeMs < 600_000; timeMs += 200_000) {
      const taken = resultOf(feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker], { timeMs }));
      assert.match(JSON.stringify(taken), /report/);
      assert.doesNotMatch(JSON.stringify(taken), /stalled more than allowable limit/);
      feed(store, { op: 'due' }, { timeMs: timeMs + 150_000 });
    }
  });

  it('end a delay in time although the clock that has set it was wrong', () => {
    const store = new TableState(FEATURES);
    const now = EPOCH_MS + 3_600_000;
    feed(store, add([[null, 'mail', '1', 0, now]], { delay: 5000 }, now));
    assert.equal(store.dueAtMs, 5000);
    assert.equal(dueText(store, 5000), '{"op":"due"}');
    feed(store, { op: 'due' }, { timeMs: 5000 });
    assert.equal(ask(store, ['state', 'bull:q', '1']), 'wait');
  });

  it('are restored from a snapshot correctly, even if a client has sent huge or fractional numbers', async () => {
    const store = new TableState(FEATURES);
    const large = 1.79e308;
    feed(store, add([job('a')], { delay: large }));
    const schedule = (id: string, rule: object) =>
      feed(store, ['addJobScheduler', 'bull:s', EPOCH_MS, id, EPOCH_MS, '{}', '{}', { name: 'n', ...rule }, '{}']);
    assert.equal(codeOf(schedule('never', { every: 0.5, offset: 5 })), 'command-rejected');
    schedule('cron', { pattern: '* * * * *' });
    const repeat = JSON.stringify({ repeat: { every: 1e-300 } });
    const former = `repeat:cron:${EPOCH_MS}`;
    feed(store, ['updateJobScheduler', 'bull:s', EPOCH_MS, 'cron', EPOCH_MS + 60_000, repeat, former]);
    const copy = new TableState(FEATURES);
    await restore(copy, await hold(store)(), { pieceBytes: 1 << 16 });
    for (const each of [store, copy]) {
      const next = ['moveToActive', 'bull:q', EPOCH_MS, worker];
      assert.deepEqual(JSON.parse(textOf(feed(each, next))).result, [
        null,
        '',
        0,
        ask(each, ['job', 'bull:q', 'a']).delay + EPOCH_MS,
      ]);
      feed(each, ['moveToActive', 'bull:s', EPOCH_MS, worker]);
      assert.equal(ask(each, ['state', 'bull:s', `repeat:cron:${EPOCH_MS + 60_000}`]), 'delayed');
    }
    assert.equal(copy.digest(), store.digest());
  });

  it('remove the first half of a long log of a job', async () => {
    const store = new TableState(FEATURES);
    feed(store, add([job('a')]));
    const logged = Array.from({ length: 10 }, (_, index) => String(index).repeat(500_000));
    for (const row of logged) feed(store, ['addLog', 'bull:q', EPOCH_MS, 'a', row]);
    const snapshot = await hold(store)();
    const copy = new TableState(FEATURES);
    await restore(copy, snapshot, { pieceBytes: 1 << 16 });
    assert.deepEqual(ask(copy, ['logs', 'bull:q', 'a', 0, -1, true]).rows, logged.slice(-5));
  });

  it('accept the job of the next day if a deduplication lasts a day', () => {
    const store = new TableState(FEATURES);
    const DAY = 86_400_000;
    const addAt = (now: number, timeMs: number) =>
      resultOf(
        feed(store, add([[null, 'report', '{}', 0, now]], { deduplication: { id: 'report', ttl: DAY } }, now), {
          timeMs,
        }),
      );
    assert.deepEqual(addAt(EPOCH_MS, 0), ['1']);
    assert.deepEqual(addAt(EPOCH_MS + DAY / 2, 0.475 * DAY), ['1']);
    assert.deepEqual(addAt(EPOCH_MS + DAY, 0.95 * DAY), ['3']);
  });

  it('refuse a list of commands that takes long to check', () => {
    const command = ['addJobs', 'bull:q', EPOCH_MS, ['{}'], [[null, 'mail', 'x'.repeat(600_000), 0, EPOCH_MS]]];
    assert.equal(codeOf(feed(new TableState(FEATURES), [command])), null);
    assert.equal(codeOf(feed(new TableState(FEATURES), [command, command])), 'command-rejected');
  });

  it('can be removed when no memory is left', () => {
    const store = new TableState(FEATURES, {
      groupCacheBytesMax: 0,
      groupStateBytesMax: Number.POSITIVE_INFINITY,
      isExhausted: true,
    });
    feed(store, add([job('a')]));
    const adds = (command: readonly unknown[]) =>
      store.addsState({ machine: 'job', encoding: 'json', bytes: Buffer.from(JSON.stringify(command)) });
    assert.equal(adds(['updateProgress', 'bull:q', EPOCH_MS, 'a', '1']), true);
    assert.equal(adds(['pause', 'bull:q', EPOCH_MS, true]), false);
    assert.equal(adds(['obliterate', 'bull:q', EPOCH_MS, true, 1000]), false);
    assert.equal(adds(['pause', 'bull:other', EPOCH_MS, true]), true, 'it makes a queue');
  });

  it('start a parent whose children are removed with their queue, in which they had an order', () => {
    const store = new TableState(FEATURES);
    const parent = { parentKey: 'bull:p:0', parent: { id: '0', queueKey: 'bull:p' } };
    const children = ['1', '2', '3'].map((id) => ['bull:q', ...job(id, parent).with(3, 1)]);
    const jobs = [['bull:p', ...job('0', { waitsForChildren: true })], ...children];
    feed(store, ['addFlow', 'bull:', EPOCH_MS, ['{}', '{"orderingKey":"ada"}'], jobs]);
    feed(store, ['pause', 'bull:q', EPOCH_MS, true]);
    while (resultOf(feed(store, ['obliterate', 'bull:q', EPOCH_MS, false, 1000])) === 1);
    assert.equal(ask(store, ['state', 'bull:p', '0']), 'wait');
  });

  it('start a parent if its flow was added again after an optional child had failed', () => {
    for (const rule of ['idof', 'rdof', 'cpof']) {
      const store = new TableState(FEATURES);
      const parent = { parentKey: 'bull:p:0', parent: { id: '0', queueKey: 'bull:p', [rule]: true } };
      const children = ['1', '2'].map((id) => ['bull:q', ...job(id, parent)]);
      const jobs = [['bull:p', ...job('0', { waitsForChildren: true })], ...children];
      const flow = ['addFlow', 'bull:', EPOCH_MS, ['{}'], jobs];
      const next = { ...finishing, next: worker };
      feed(store, flow);
      feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
      feed(store, ['finish', 'bull:q', EPOCH_MS, '1', 'failed', 'no', next]);
      feed(store, flow);
      feed(store, ['finish', 'bull:q', EPOCH_MS, '2', 'completed', '1', next]);
      assert.equal(ask(store, ['state', 'bull:p', '0']), 'wait', rule);
      assert.deepEqual(ask(store, ['childCounts', 'bull:p', '0', ['unprocessed']]), [0], rule);
    }
  });

  it('complete a parent whose flow was added again after its child had completed and was removed', () => {
    const store = new TableState(FEATURES);
    const parent = { parentKey: 'bull:p:0', parent: { id: '0', queueKey: 'bull:p' } };
    const jobs = [
      ['bull:p', ...job('0', { waitsForChildren: true })],
      ['bull:q', ...job('1', parent)],
    ];
    const flow = ['addFlow', 'bull:', EPOCH_MS, ['{}'], jobs];
    feed(store, flow);
    feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
    feed(store, ['finish', 'bull:q', EPOCH_MS, '1', 'completed', '1', { ...finishing, keep: { count: 0 } }]);
    feed(store, ['moveToActive', 'bull:p', EPOCH_MS, worker]);
    assert.deepEqual(resultOf(feed(store, flow)), ['0', '1']);
    assert.equal(ask(store, ['state', 'bull:q', '1']), 'unknown');
    assert.equal(resultOf(feed(store, ['finish', 'bull:p', EPOCH_MS, '0', 'completed', '1', finishing])), 0);
  });

  it('accept a job that replaces its own parent', () => {
    const store = new TableState(FEATURES);
    const parent = { parentKey: 'bull:q:old', parent: { id: 'old', queueKey: 'bull:q' } };
    const options = { delay: 5000, deduplication: { id: 'd', replace: true } };
    feed(store, add([job('old')], options));
    assert.deepEqual(resultOf(feed(store, add([job('new', parent)], options))), ['new']);
    assert.equal(ask(store, ['state', 'bull:q', 'old']), 'unknown');
  });

  it('answer a part of a query whose whole answer would fill the memory', () => {
    const store = new TableState(FEATURES);
    feed(store, ['addJobs', 'bull:q', EPOCH_MS, ['{}'], [['a', 'mail', 'x'.repeat(1_000_000), 0, EPOCH_MS]]]);
    const jobs = (count: number) => ask(store, ['jobsOf', 'bull:q', Array.from({ length: count }, () => 'bull:q:a')]);
    assert.equal(jobs(10).rows.length, 10);
    const { total, rows } = jobs(10_000);
    assert.equal(total, 10_000);
    assert.ok(rows.length > 10 && rows.length < 20);
  });

  it('take a flow of 1,000 children, whose parent begins when all have ended', () => {
    const store = new TableState(FEATURES);
    const parent = { parentKey: 'bull:p:0', parent: { id: '0', queueKey: 'bull:p' } };
    const children = Array.from({ length: 999 }, () => ['bull:q', ...job(null, parent)]);
    feed(store, [
      'addFlow',
      'bull:q',
      EPOCH_MS,
      ['{}'],
      [['bull:p', ...job('0', { waitsForChildren: true })], ...children],
    ]);
    const next = { ...finishing, next: worker };
    feed(store, ['moveToActive', 'bull:q', EPOCH_MS, worker]);
    for (let id = 1; id < 999; id++) feed(store, ['finish', 'bull:q', EPOCH_MS, String(id), 'completed', '1', next]);
    assert.equal(ask(store, ['state', 'bull:p', '0']), 'waiting-children');
    feed(store, ['finish', 'bull:q', EPOCH_MS, '999', 'completed', '1', next]);
    assert.equal(ask(store, ['state', 'bull:p', '0']), 'wait');
    assert.deepEqual(ask(store, ['childCounts', 'bull:p', '0', ['processed', 'unprocessed']]), [999, 0]);
  });
});
