// How a replica finds out that it lags, and what it believes of its peers' claims.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Effects } from '../../src/core/effects.js';
import { INSTANCE_MAX, LAG_BELIEF_MS, ROUND_JUMP_MAX } from '../../src/core/limits.js';
import type { Message } from '../../src/core/message.js';
import { messageTo, ReplicaHarness } from './replica-harness.js';
import { ballot, checksum, value } from './samples.js';

test('a new connection makes a replica ask, and it waits for no answer', () => {
  const node = new ReplicaHarness({ open: 5 });
  const out = node.step({ type: 'connected', peer: 'b' });
  assert.deepEqual(messageTo('b', 'ask', out), { type: 'ask', open: 5 });
  assert.equal(node.replica.wakeAt, null);
});

test('a peer that lags is served, and a peer that is ahead is asked', () => {
  const node = new ReplicaHarness({ open: 5 });
  assert.deepEqual(node.deliver('b', { type: 'ask', open: 3 }).serve, [{ to: 'b', from: 3 }]);
  assert.deepEqual(node.deliver('b', { type: 'ask', open: 5 }).serve, []);
  assert.deepEqual(messageTo('b', 'ask', node.deliver('b', { type: 'ask', open: 8 })), { type: 'ask', open: 5 });
});

const entry = (previous: number, instance: number, id: string) => {
  return { instance, ballot: ballot(1, 'b'), value: value(id), checksum: checksum(previous, instance, value(id)) };
};
const x = entry(0, 0, 'x');
const y = entry(x.checksum, 1, 'y');

test('received entries close instances in order, up to the first gap', () => {
  const node = new ReplicaHarness();
  assert.deepEqual(node.deliver('b', { type: 'teach', open: 4, entries: [y] }).chosen, []);
  const out = node.deliver('b', { type: 'teach', open: 4, entries: [x, y, entry(y.checksum, 3, 'after the gap')] });
  assert.deepEqual(
    out.chosen.map(({ instance, value: { id } }) => `${instance} ${id}`),
    ['0 x', '1 y'],
  );
  assert.equal(messageTo('b', 'ask', out).open, 2);
});

test('of two peers that send the same entries only the first is asked for more, until it stops responding', () => {
  const node = new ReplicaHarness();
  const asked = (out: Effects) => out.after.map(({ to }) => to);
  assert.deepEqual(asked(node.deliver('b', { type: 'teach', open: 9, entries: [x] })), ['b']);
  assert.deepEqual(asked(node.deliver('c', { type: 'teach', open: 9, entries: [x] })), []);
  const later = new Set<string>();
  for (let time = 0; time < 5; time++) for (const peer of asked(node.tick())) later.add(peer);
  assert.deepEqual([...later].sort(), ['b', 'c']);
});

test('a peer whose log differs is not believed to be ahead, whether it has a vote or not', () => {
  const other = { ...x, checksum: x.checksum + 1 };
  for (const peer of ['b', 'without a vote']) {
    const node = new ReplicaHarness();
    node.deliver(peer, { type: 'ask', open: 9 });
    assert.equal(node.replica.isCaughtUp, false);
    node.deliver(peer, { type: 'teach', open: 9, entries: [other] });
    assert.deepEqual([node.replica.isCaughtUp, node.replica.hasOtherLog(peer)], [true, true]);
    node.tick();
    assert.deepEqual([node.replica.hasOtherLog(peer), node.replica.wakeAt], [false, null]);
  }
});

test('a false claim stops proposals for a limited time, and the same peer cannot repeat it immediately', () => {
  const node = new ReplicaHarness();
  node.deliver('b', { type: 'ask', open: 1_000_000 });
  assert.deepEqual(node.propose('x').ended, [{ type: 'refused', id: 'x', reason: 'catching-up' }]);
  const asked = new Set<string>();
  while (!node.replica.isCaughtUp) for (const { to } of node.tick().after) asked.add(to);
  assert.deepEqual([...asked].sort(), ['b', 'c']);
  assert.ok(node.now <= LAG_BELIEF_MS);
  assert.deepEqual(node.propose('y').ended, []);
  node.deliver('b', { type: 'ask', open: 2_000_000 });
  assert.equal(node.replica.isCaughtUp, true);
});

/** Every type of message, about this instance and round. */
const messages = (instance: number, round: number): readonly Message[] => [
  { type: 'ask', open: instance },
  { type: 'teach', open: instance, entries: [] },
  { type: 'chosen', instance, ballot: ballot(round, 'b'), checksum: 1 },
  { type: 'prepare', instance, ballot: ballot(round, 'b') },
  { type: 'accept', instance, ballot: ballot(round, 'b'), value: value('forged'), checksum: 1 },
  { type: 'promised', instance, ballot: ballot(round, 'b'), vote: null },
  { type: 'accepted', instance, ballot: ballot(round, 'b') },
  { type: 'rejected', instance, ballot: ballot(round, 'b'), promised: ballot(round, 'b') },
];

test('an empty node asks a peer that is as far ahead as after a restore', () => {
  for (const message of messages(INSTANCE_MAX / 2, 1)) {
    const node = new ReplicaHarness();
    assert.deepEqual(node.deliver('b', message).after, [{ to: 'b', message: { type: 'ask', open: 0 } }], message.type);
    assert.equal(node.replica.isCaughtUp, false);
  }
});

for (const message of messages(INSTANCE_MAX + 1, 1)) {
  test(`${message.type} with an implausible instance changes nothing`, () => {
    const node = new ReplicaHarness();
    const out = node.deliver('b', message);
    assert.deepEqual([out.writes, out.after, out.now, out.chosen, out.serve], [[], [], [], [], []]);
    assert.deepEqual([node.replica.isCaughtUp, node.replica.wakeAt], [true, null]);
  });
}

for (const message of messages(0, ROUND_JUMP_MAX + 2)) {
  if (!('ballot' in message)) continue;
  test(`${message.type} with an implausible round changes nothing`, () => {
    const node = new ReplicaHarness();
    node.flush(node.propose('x'));
    const before = node.replica.promised;
    const out = node.deliver('b', message);
    assert.deepEqual([out.writes, out.after, out.now, out.chosen], [[], [], [], []]);
    assert.deepEqual(node.replica.promised, before);
    node.deliver('c', { type: 'rejected', instance: 0, ballot: before, promised: ballot(6, 'b') });
    assert.deepEqual(messageTo('b', 'prepare', node.tick()).ballot, ballot(7, 'a'));
  });
}
