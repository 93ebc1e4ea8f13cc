import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryBudget, UNLIMITED } from '../../src/engine/loop/memory-budget.js';

const stateBytesMax = 80_000_000;

test('a machine that fills the memory without reporting its size leaves space for idempotency keys', () => {
  const full = new MemoryBudget(
    { ...UNLIMITED, stateBytesMax, onMeasured: (listener) => listener(2 * stateBytesMax) },
    () => false,
  );
  assert.equal(full.reportedMax, 0);
  const peer = new MemoryBudget({ ...UNLIMITED, stateBytesMax }, () => false);
  peer.membersAre(['a', 'b']);
  peer.heard('a', full.reportedMax);
  for (const { keyBytesMax } of [full, peer]) assert.ok(keyBytesMax > 1_000_000 && keyBytesMax < stateBytesMax / 10);
});
