import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Time, updatedTimes } from '../../scripts/test/times.js';

const NAMES = Array.from({ length: 30 }, (_, at) => `file-${at}`);
const timeOf = (cpuSeconds: number): Time => ({ seconds: 2 * cpuSeconds, cpuSeconds });
const allTaking = (cpuSeconds: number) => new Map(NAMES.map((name) => [name, timeOf(cpuSeconds)]));

test('a slower machine and small differences leave the recorded times unchanged', () => {
  const measured = allTaking(12).set('file-0', timeOf(18));
  assert.deepEqual(updatedTimes(allTaking(4), measured, NAMES), { times: allTaking(4), changed: [] });
});

test('a file that has become much slower or faster is recorded at the speed of the other entries', () => {
  const measured = allTaking(16).set('file-0', timeOf(60)).set('file-1', timeOf(2));
  assert.deepEqual(updatedTimes(allTaking(8), measured, NAMES), {
    times: allTaking(8).set('file-0', timeOf(30)).set('file-1', timeOf(1)),
    changed: ['file-0', 'file-1'],
  });
});

test('a run of a few files adds new files and removes deleted ones, but replaces no time', () => {
  const measured = new Map(['file-1', 'new'].map((name) => [name, timeOf(50)]));
  const { times, changed } = updatedTimes(allTaking(4), measured, [...NAMES.slice(1), 'new']);
  assert.deepEqual(changed, ['file-0', 'new']);
  assert.deepEqual([times.get('file-0'), times.get('file-1'), times.get('new')], [undefined, timeOf(4), timeOf(50)]);
});
