// Fills the memory of three real nodes, of which one has less than the others.
// only in test:all
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { fillMemory, recover, startSmall, stateSizes } from './full-memory.js';
import { keeper } from './keeper.js';
import { eventually, optimizeProcesses, READY_MS } from './node-process.js';

optimizeProcesses();
const keep = keeper(after);

test('clients that fill the memory crash no node, and every node can restart', async () => {
  const cluster = keep(await startSmall([200, 200, 140]));
  const { calls, isFull } = await fillMemory(cluster, READY_MS, true);
  assert.ok(isFull, JSON.stringify(calls));
  await eventually('the state fits into the smallest node', async () => {
    const [first, , smallest] = await stateSizes(cluster);
    assert.ok(first !== undefined && smallest !== undefined && smallest.bytesMax < first.bytesMax);
    return smallest.bytes < 1.1 * smallest.bytesMax;
  });
  await recover(cluster);
});
