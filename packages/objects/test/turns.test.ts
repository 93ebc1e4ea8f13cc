// Tests which updates of several servers take effect.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURES } from '../../../scripts/all-features.js';
import { TableState } from '../../../src/state/table-state.js';
import { feeding } from '../../../test/state/feed.js';
import { type Change, RESERVATION_MS } from '../src/state/update-command.js';

/** Two servers that have read the number `n`. Each method returns whether the update took effect. */
function servers() {
  const store = new TableState(FEATURES);
  let instance = 0;
  const send = (by: string, base: number, changes: readonly Change[], timeMs: number, runMs = 1): boolean => {
    const command = { by, base, reads: ['n'], runMs, changes, jobs: [] };
    instance += 1;
    return 'result' in feeding('shared')(store, command, { instance, timeMs });
  };
  return {
    /** Based on what the server has read before the last update. */
    late: (by: string, timeMs = 0, runMs = 1) => send(by, instance - 1, [['n', by]], timeMs, runMs),
    set: (by: string, timeMs = 0) => send(by, instance, [['n', by]], timeMs),
    read: (by: string, timeMs = 0) => send(by, instance, [], timeMs),
  };
}

test('a server whose update was too late has the next turn', () => {
  const { late, set } = servers();
  assert.deepEqual([set('a'), late('b'), set('a'), set('b'), set('a')], [true, false, false, true, true]);
});

test('a server ends its turn if it has nothing to change', () => {
  const { late, set, read } = servers();
  assert.deepEqual([set('a'), late('b'), read('b'), set('a')], [true, false, true, true]);
});

test('the turn of a server that has died ends soon', () => {
  const { late, set } = servers();
  assert.deepEqual(
    [set('a'), late('b'), set('a', RESERVATION_MS - 1), set('a', RESERVATION_MS + 2)],
    [true, false, false, true],
  );
});

test('a server whose functions take long has a turn that is long enough', () => {
  const { late, set } = servers();
  const runMs = 4 * RESERVATION_MS;
  assert.deepEqual(
    [set('a'), late('b', 0, runMs), set('a', runMs), late('c', runMs, runMs), set('b', runMs), set('a', 2 * runMs)],
    [true, false, false, false, true, false],
  );
  assert.equal(set('c', 2 * runMs), true);
});
