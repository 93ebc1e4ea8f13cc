// What a replica keeps and forgets when a checkpoint takes the place of its log.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { messageTo, ReplicaHarness } from './replica-harness.js';
import { ballot, value, votersNamed } from './samples.js';

/** Replaces everything through instance 9. */
const CHECKPOINT = { type: 'install', instance: 9, checksum: 77, membership: votersNamed('a', 'b', 'c') } as const;

test('the log continues after the checkpoint, with its members and its checksum', () => {
  const node = new ReplicaHarness();
  const membership = votersNamed('a', 'b', 'd');
  const out = node.step({ ...CHECKPOINT, membership });
  assert.deepEqual([node.replica.open, node.replica.checksum], [10, 77]);
  assert.equal(node.replica.membership, membership);
  assert.deepEqual(out.chosen, []);
});

test('a node that knows of no longer log than its own asks all peers for the entries after the checkpoint', () => {
  const out = new ReplicaHarness().step(CHECKPOINT);
  assert.deepEqual(
    out.after,
    ['b', 'c'].map((to) => ({ to, message: { type: 'ask', open: 10 } })),
  );
});

test('the promise stays, and the vote at the old instance is forgotten', () => {
  const node = new ReplicaHarness();
  node.deliver('b', { type: 'accept', instance: 0, ballot: ballot(5, 'b'), value: value('v'), checksum: 0 });
  node.step(CHECKPOINT);
  assert.deepEqual(node.replica.promised, ballot(5, 'b'));
  assert.equal(node.replica.acceptor.vote, null);
  const out = node.deliver('c', { type: 'prepare', instance: 10, ballot: ballot(4, 'c') });
  assert.deepEqual(messageTo('c', 'rejected', out).promised, ballot(5, 'b'));
});

test('phase one starts again, because the members may have changed on the way', () => {
  const node = new ReplicaHarness();
  node.flush(node.proposePrepared('first'));
  assert.equal(node.replica.skipsPrepare, true);
  node.step(CHECKPOINT);
  assert.equal(node.replica.skipsPrepare, false);
  const out = node.propose('second');
  assert.equal(messageTo('b', 'prepare', out).instance, 10);
  assert.ok([...out.now, ...out.after].every(({ message }) => message.type !== 'accept'));
});

test('a value in flight is reported as preempted', () => {
  const node = new ReplicaHarness();
  node.proposePrepared('mine');
  const { ended } = node.step(CHECKPOINT);
  assert.deepEqual(ended, [{ type: 'preempted', id: 'mine', instance: 9 }]);
  assert.equal(node.replica.canPropose, true);
});

test('a checkpoint of closed instances changes nothing', () => {
  const node = new ReplicaHarness({ open: 20, checksum: 5 });
  node.step(CHECKPOINT);
  assert.deepEqual([node.replica.open, node.replica.checksum], [20, 5]);
});

test('the peer that is ahead is asked for the entries after the checkpoint', () => {
  const node = new ReplicaHarness();
  node.deliver('b', { type: 'teach', open: 50, entries: [] });
  const out = node.step(CHECKPOINT);
  assert.equal(messageTo('b', 'ask', out).open, 10);
  assert.equal(node.replica.isCaughtUp, false);
});

test('a node that receives a checkpoint still counts as lagging, however long it takes', () => {
  const node = new ReplicaHarness();
  node.deliver('b', { type: 'teach', open: 50, entries: [] });
  for (let part = 0; part < 20; part++) {
    node.now += 1500;
    node.step({ type: 'receiving-checkpoint' });
    node.step({ type: 'tick' });
    assert.equal(node.replica.isCaughtUp, false);
  }
});

test('a checkpoint with members of a later instance breaks an invariant', () => {
  const membership = { ...CHECKPOINT.membership, version: 10 };
  assert.throws(() => new ReplicaHarness().step({ ...CHECKPOINT, membership }), /one-membership/);
});
