import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LAG_MAX } from '../../src/engine/limits.js';
import { ReplicaHarness } from '../core/replica-harness.js';
import { votersNamed } from '../core/samples.js';
import { TestGroup } from './test-group.js';

test('a node that lacks many instances refuses commands until it has learned them', () => {
  const { components: group } = new TestGroup();
  const { health, tracker } = group;
  tracker.changed(votersNamed('a', 'b', 'c'));
  const node = new ReplicaHarness();
  group.loop.replica = node.replica;
  node.deliver('b', { type: 'ask', open: LAG_MAX });
  assert.equal(health.refusal(), null);
  node.deliver('b', { type: 'ask', open: LAG_MAX + 1 });
  assert.equal(health.refusal()?.code, 'catching-up');
  while (!node.replica.isCaughtUp) node.tick();
  assert.equal(health.refusal(), null);
});
