import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupApi } from '../../../src/engine/api.js';
import { queueMetrics } from '../src/http/metrics.js';

test('the metrics show the oldest job of hundreds of thousands of queues', async () => {
  const attempts = { done: 0, failed: 0, lost: 0 };
  const queueOf = (_: unknown, index: number) => {
    return { queue: `q${index}`, waiting: 1, delayed: 0, active: 0, failed: 0, oldestWaitingMs: index, attempts };
  };
  const answer = Array.from({ length: 200_001 }, queueOf);
  const group = { name: 'main', machines: { query: async () => ({ answer }) } } as unknown as GroupApi;
  const metrics = await queueMetrics([group]);
  const oldest = metrics.find(({ name }) => name === 'paxmesh_jobs_oldest_seconds')?.read();
  assert.deepEqual([...(oldest ?? [])].at(-1), [{ group: 'main', queue: '(others)' }, 200]);
});
