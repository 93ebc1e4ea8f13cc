import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { PAUSE_MS_MAX, RESUME_MS } from '../../../src/engine/loop/event-loop.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

const logged = (text: string) => ({ machine: 'log', encoding: 'utf8', bytes: Buffer.from(text) }) as const;

test('a lone node commits again after it was suspended while it stored its vote', async () => {
  const cluster = await VirtualCluster.start({ nodes: ['a'] });
  const { master } = cluster;
  const { proposals } = cluster.group(master);
  await cluster.result(proposals.submit(logged('before')));
  const finishWrite = cluster.hangDisk(master);
  const interrupted = assert.rejects(proposals.submit(logged('during')), { code: 'catching-up', outcome: 'unknown' });
  await cluster.run(10);
  cluster.setWallOffset(master, 2 * PAUSE_MS_MAX);
  finishWrite();
  // The end of the write must be the first event after the suspension.
  await setImmediate();
  await cluster.run(RESUME_MS + 1000);
  await interrupted;
  await cluster.result(proposals.submit(logged('after')));
  assert.ok(cluster.hasOnDisk(master, 'after'));
});
