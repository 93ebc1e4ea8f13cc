// Jobs as callers in any language add and manage them. BullMQ workers run them.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FEATURES } from '../../../scripts/all-features.js';
import { BadCommand } from '../../../src/base/checks.js';
import { TableState } from '../../../src/state/table-state.js';
import {
  commandOf,
  dueText,
  EPOCH_MS,
  type Feeding,
  feeding,
  resultOf,
  runAndSettle,
} from '../../../test/state/feed.js';
import { endJob, type TakenJob, takeJob, takenIn } from '../../../test/worker-commands.js';
import { jobPage } from '../src/http/queue-views.js';
import type { JobPage, JobState } from '../src/http/schemas.js';
import { readJobCommand } from '../src/state/jobs.js';

const feed = feeding('job');
const onKeys = feeding('kv');

const add = (data: unknown, more: object = {}) => ({ op: 'add', queue: 'w', data, ...more });
const addLines = (store: TableState, jobs: readonly object[], { timeMs = 0 }: Feeding = {}) => {
  const lines = jobs.map((job) => JSON.stringify({ queue: 'w', ...job })).join('\n');
  const context = { instance: 0, index: 0, timeMs, wallMs: EPOCH_MS + timeMs };
  return runAndSettle(store, commandOf('job', lines, 'utf8'), context);
};
const takeOne = (store: TableState, timeMs = 0, token = 'a') =>
  takenIn(resultOf(feed(store, takeJob('w', EPOCH_MS + timeMs, token), { timeMs })));
/** Takes all jobs that a worker can get. */
const take = (store: TableState, timeMs = 0) => {
  const jobs: TakenJob[] = [];
  for (let job = takeOne(store, timeMs); job !== null; job = takeOne(store, timeMs)) jobs.push(job);
  return jobs;
};
const end = (
  store: TableState,
  { id }: Pick<TakenJob, 'id'>,
  outcome: Parameters<typeof endJob>[2],
  { timeMs = 0, ...more }: { timeMs?: number; token?: string; keep?: { age: number } } = {},
) => resultOf(feed(store, endJob('w', id, outcome, { now: EPOCH_MS + timeMs, token: 'a', ...more }), { timeMs }));
const DONE = ['completed', 'null'] as const;
const dataOf = (jobs: readonly TakenJob[]) => jobs.map(({ data }) => JSON.parse(data));
const list = (store: TableState, state?: JobState, timeMs = 0) => {
  const page = store.query(jobPage('w', state && [state]), { machine: 'job', timeMs });
  return (JSON.parse(page as string) as JobPage).items;
};

describe('jobs', () => {
  it('are taken in the order in which they were added, each once', () => {
    const store = new TableState(FEATURES);
    assert.deepEqual(resultOf(feed(store, add(1))), { id: '1' });
    addLines(store, [{ data: 2 }, { data: { n: 3 } }]);
    assert.deepEqual(dataOf(take(store)), [1, 2, { n: 3 }]);
  });

  it('keep their data as it was written', () => {
    const store = new TableState(FEATURES);
    feed(store, '{"op":"add","queue":"w","data":{"a": 1e999,\n "a":12345678901234567890}}');
    const page = store.query(jobPage('w'), { machine: 'job', timeMs: 0 });
    assert.match(String(page), /"data":\{"a": 1e999, {2}"a":12345678901234567890\}\}\],/);
    assert.equal(takeOne(store)?.data, '{"a": 1e999,\n "a":12345678901234567890}');
  });

  it('of dead workers are given to others, even if no worker looks for them', () => {
    const store = new TableState(FEATURES);
    feed(store, add('x'));
    const job = takeOne(store) as TakenJob;
    const backMs = 30_000 + 90_000;
    assert.equal(store.dueAtMs, backMs);
    assert.equal(dueText(store, backMs), '{"op":"due"}');
    feed(store, { op: 'due' }, { timeMs: backMs });
    assert.equal(list(store)[0]?.state, 'waiting');
    assert.equal(store.dueAtMs, null);
    assert.equal(takeOne(store, backMs, 'b')?.attemptsStarted, 2);
    assert.equal(end(store, job, DONE, { timeMs: backMs }), -6);
    assert.equal(end(store, job, DONE, { timeMs: backMs, token: 'b' }), 0);
  });

  it('that have failed are listed with the reason, and can be retried with all their attempts', () => {
    const store = new TableState(FEATURES);
    feed(store, add('x', { attempts: 1 }));
    takeOne(store);
    const timeMs = 30_000;
    feed(store, ['moveStalledJobsToWait', 'bull:w', null, 5], { timeMs });
    end(store, takeOne(store, timeMs) as TakenJob, ['failed', 'down'], { timeMs });
    const [item] = list(store, 'failed');
    assert.deepEqual([item?.reason, item?.attempt], ['down', 2]);
    assert.equal(resultOf(feed(store, ['retryFinishedJobs', 'bull:w', null, 'failed', 1000, null, null, true])), 1);
    const again = takeOne(store) as TakenJob & { readonly stalledCounter: number };
    assert.deepEqual([again.attemptsStarted, again.stalledCounter], [1, 0]);
  });

  it('that are retried hold back their parent again', () => {
    const store = new TableState(FEATURES);
    const child = { parentKey: 'bull:w:p', parent: { id: 'p', queueKey: 'bull:w', fpof: false, idof: true } };
    const flow = [
      ['bull:w', 'p', 'parent', '1', 0, EPOCH_MS, { waitsForChildren: true }],
      ...['a', 'b'].map((id) => ['bull:w', id, 'child', '1', 0, EPOCH_MS, child]),
    ];
    feed(store, ['addFlow', 'bull:w', EPOCH_MS, ['{}'], flow]);
    const [first, second] = take(store) as [TakenJob, TakenJob];
    end(store, first, ['failed', 'down']);
    feed(store, ['retryFinishedJobs', 'bull:w', null, 'failed', 1000, null, [first.id, first.id]]);
    end(store, second, DONE);
    assert.deepEqual(
      take(store).map(({ id }) => id),
      ['a'],
    );
  });

  it('with the same ordering key run one after another, even across retries and delays', () => {
    const store = new TableState(FEATURES);
    addLines(store, [
      { data: 'a1', orderingKey: 'a' },
      { data: 'a2', orderingKey: 'a', delayMs: 500 },
      { data: 'a3', orderingKey: 'a' },
      { data: 'b1', orderingKey: 'b' },
      { data: 'free' },
    ]);
    const [first, ...others] = take(store) as [TakenJob, ...TakenJob[]];
    assert.deepEqual(dataOf([first, ...others]), ['a1', 'b1', 'free']);
    feed(store, ['moveToDelayed', 'bull:w', EPOCH_MS, first.id, EPOCH_MS, 100, { token: 'a' }]);
    assert.deepEqual(take(store, 50), []);
    const again = take(store, 110);
    assert.deepEqual(dataOf(again), ['a1']);
    end(store, first, DONE, { timeMs: 110 });
    assert.deepEqual(take(store, 110), []);
    const [second] = take(store, 500) as [TakenJob];
    assert.equal(second.data, '"a2"');
    end(store, second, DONE, { timeMs: 500 });
    assert.deepEqual(dataOf(take(store, 500)), ['a3']);
  });

  it('that have failed for good or were deleted make way for the next one with their ordering key', () => {
    const store = new TableState(FEATURES);
    addLines(
      store,
      [1, 2, 3, 4].map((data) => ({ data, id: `j${data}`, orderingKey: 'a', attempts: 1 })),
    );
    end(store, takeOne(store) as TakenJob, ['failed', 'down']);
    const active = takeOne(store) as TakenJob;
    assert.equal(active.id, 'j2');
    const remove = (id: string, ...more: boolean[]) => resultOf(feed(store, ['remove', 'bull:w', null, id, ...more]));
    assert.equal(remove('j2'), 0);
    assert.deepEqual(
      ['j2', 'j3', 'other'].map((id) => remove(id, false, true)),
      [1, 1, 0],
    );
    assert.equal(end(store, active, DONE), -1);
    assert.deepEqual(dataOf(take(store)), [4]);
  });

  it('are added once under an id of the caller, until ten minutes after they were done', () => {
    const store = new TableState(FEATURES);
    assert.deepEqual(resultOf(feed(store, add(1, { id: 'o17' }))), { id: 'o17' });
    assert.deepEqual(resultOf(feed(store, add(2, { id: 'o17' }))), { id: 'o17', existing: true });
    end(store, takeOne(store) as TakenJob, DONE, { timeMs: 500, keep: { age: 600 } });
    assert.deepEqual(resultOf(feed(store, add(2, { id: 'o17' }), { timeMs: 600_499 })), { id: 'o17', existing: true });
    assert.deepEqual(resultOf(feed(store, add(2, { id: 'o17' }), { timeMs: 600_500 })), { id: 'o17' });
  });

  it('come with a transaction, or not at all', () => {
    const store = new TableState(FEATURES);
    const job = { job: { queue: 'w', data: 1 } };
    // biome-ignore lint/suspicious/noThenProperty: the name of a field.
    const order = { op: 'transaction', if: [{ key: 'a', exists: true }], then: [job] };
    onKeys(store, order);
    assert.deepEqual(take(store), []);
    onKeys(store, { op: 'put', key: 'a', value: 1 });
    assert.deepEqual(resultOf(onKeys(store, order)), { succeeded: true, results: [{ id: '1' }] });
    assert.deepEqual(dataOf(take(store)), [1]);
  });

  it('wait while their queue is paused', () => {
    const store = new TableState(FEATURES);
    feed(store, add(1));
    feed(store, ['pause', 'bull:w', null, true]);
    assert.deepEqual(take(store), []);
    feed(store, ['pause', 'bull:w', null, false]);
    assert.deepEqual(dataOf(take(store)), [1]);
  });

  it('are refused with the reason when the command is wrong', () => {
    const reasonOf = (order: object) => {
      const read = readJobCommand(commandOf('job', order));
      return read instanceof BadCommand ? read.message : null;
    };
    assert.match(reasonOf({ op: 'add', queue: 'a b', data: 1 }) ?? '', /^queue must/);
    assert.match(reasonOf({ op: 'add', queue: 'w' }) ?? '', /^data is missing/);
    assert.match(reasonOf({ op: 'add', queue: 'w', data: 1, attempts: 0 }) ?? '', /^attempts must/);
    assert.match(reasonOf({ op: 'add', queue: 'w', data: 1, delay: 7 }) ?? '', /^unknown field delay/);
    assert.match(reasonOf({ op: 'take', queue: 'w' }) ?? '', /^op must be add/);
  });
});
