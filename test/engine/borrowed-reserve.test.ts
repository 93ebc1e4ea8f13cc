import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROOM, StoreCapacity } from '../../src/engine/loop/store-capacity.js';

const MEGABYTE = 1024 * 1024;
const PAGE_BYTES = 64 * 1024;

/** Its reserve is 4 MB. */
function fullStore(freeMegabytes: number) {
  const space = { total: 64 * MEGABYTE, free: freeMegabytes * MEGABYTE };
  const capacity = new StoreCapacity({ kind: 'redis', space }, { now: () => 0, after: () => ({ cancel() {} }) });
  const use = { group: 'main', logBytes: 60 * MEGABYTE, keptBytes: 60 * MEGABYTE, canShrink: false, advice: () => '' };
  capacity.reserve({ use, heldSinceMs: Infinity, giveBack() {} }, 0);
  const move = (pages: number) => {
    for (let count = 0; count < pages; count++) capacity.wrote(PAGE_BYTES, true);
    return capacity.roomFor(0);
  };
  return { space, capacity, move };
}

test('moves do not use up the reserve of a store whose trims keep up with them', () => {
  assert.equal(fullStore(2).move(1000), ROOM.deletes);
});

test('a store whose trims lag refuses further moves, and accepts them again when it has trimmed', () => {
  const { space, capacity, move } = fullStore(0.9);
  assert.ok(move(1000) < ROOM.removals);
  space.free = 2 * MEGABYTE;
  assert.equal(capacity.roomFor(0), ROOM.deletes);
});
