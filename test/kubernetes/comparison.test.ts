import assert from 'node:assert/strict';
import { test } from 'node:test';
import { copyDifferences, differences, type Write } from './comparison.js';

const WRITES: readonly Write[] = [
  { outcome: 'acknowledged', position: 'instance 10' },
  { outcome: 'unknown' },
  { outcome: 'none' },
];
const at = (value: number, instance: number) => ({ value, position: `instance ${instance}` });

test('a write with an unknown outcome can be stored or missing', () => {
  assert.deepEqual(differences(WRITES, [at(0, 10)]), []);
  assert.deepEqual(differences(WRITES, [at(0, 10), at(1, 11)]), []);
});

test('the comparison reports a value that is lost, moved, repeated, or stored although it was refused', () => {
  assert.deepEqual(differences(WRITES, []), ['value 0 was acknowledged at instance 10, but is missing']);
  assert.deepEqual(differences(WRITES, [at(0, 11)]), [
    'value 0 was acknowledged at instance 10, but is at instance 11',
  ]);
  assert.deepEqual(differences(WRITES, [at(0, 10), at(1, 11), at(1, 12)]), [
    'value 1 is at instance 11, and again at instance 12',
  ]);
  assert.deepEqual(differences(WRITES, [at(0, 10), at(2, 11)]), ['value 2 was refused, but is at instance 11']);
});

test('the comparison reports a consumer that has skipped or repeated a value', () => {
  const originals = [at(0, 10), at(1, 11)];
  assert.deepEqual(copyDifferences(originals, [at(0, 20), at(1, 21), at(2, 22)]), []);
  assert.deepEqual(copyDifferences(originals, [at(0, 20)]), ['the consumer has handled nothing in place of value 1']);
  assert.deepEqual(copyDifferences(originals, [at(0, 20), at(0, 21), at(1, 22)]), [
    'the consumer has handled 0 in place of value 1',
  ]);
});
