import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkGrowth, type Sample } from './samples.js';

const STEADY = {
  residentMb: 200,
  heapMb: 50,
  buffersMb: 30,
  openFiles: 40,
  storeMb: 100,
  archiveMb: 0,
  medianMs: 5,
  longestMs: 50,
};
const twoHours = (at: (minute: number) => Partial<Sample>): Sample[] =>
  Array.from({ length: 120 }, (_, minute) => ({ minute, ...STEADY, ...at(minute) }));

test('the soak test of a cluster fails if the heap or the number of open files keeps growing', () => {
  assert.throws(() => checkGrowth(twoHours((minute) => ({ heapMb: 50 + minute / 10 }))), /leaks: heapMb/);
  assert.throws(() => checkGrowth(twoHours((minute) => ({ openFiles: 40 + minute }))), /leaks: openFiles/);
});

test('the store can only grow along with the archive', () => {
  assert.throws(() => checkGrowth(twoHours((minute) => ({ storeMb: 3 * minute }))), /leaks: storeMb/);
  assert.doesNotThrow(() => checkGrowth(twoHours((minute) => ({ storeMb: 3 * minute, archiveMb: 2 * minute }))));
});

test('a cache that fills up and a short peak are not leaks', () => {
  const samples = twoHours((minute) => ({ heapMb: minute === 110 ? 500 : Math.min(50, 20 + minute) }));
  assert.match(checkGrowth(samples), /heapMb from 50 to 50/);
});
