// When a proposer repeats a message, and when it gives a ballot up.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Effects } from '../../src/core/effects.js';
import type { NodeId } from '../../src/core/ids.js';
import { BACKOFF_MS_MAX, RESEND_MS, RESEND_MS_MAX } from '../../src/core/limits.js';
import { messageTo, ReplicaHarness } from './replica-harness.js';
import { value } from './samples.js';

/** These nodes have promised a higher ballot than the one in `out`. */
function reject(node: ReplicaHarness, out: Effects, by: readonly NodeId[]): void {
  const { instance, ballot } = messageTo('b', 'prepare', out);
  node.flush(out);
  const promised = { round: ballot.round + 1, node: 'b' };
  for (const from of by) node.deliver(from, { type: 'rejected', instance, ballot, promised });
}

test('an unanswered message is repeated unchanged, with exponential backoff', () => {
  const node = new ReplicaHarness();
  const first = messageTo('b', 'accept', node.proposePrepared('x'));
  const waits: number[] = [];
  for (let time = 0; time < 6; time++) {
    const before = node.now;
    assert.deepEqual(messageTo('b', 'accept', node.tick()), first);
    waits.push(node.now - before);
  }
  assert.deepEqual(waits, [RESEND_MS, 300, 600, 1200, RESEND_MS_MAX, RESEND_MS_MAX]);
});

test('a large value is given time in proportion to its size', () => {
  const node = new ReplicaHarness();
  node.proposePrepared('x'.repeat(20_000_000));
  node.tick();
  assert.ok(node.now >= 10 * RESEND_MS);
});

test('one rejection is enough for a higher ballot soon, however long the resend interval has grown', () => {
  const node = new ReplicaHarness();
  const first = node.propose('x');
  node.flush(first);
  for (let time = 0; time < 6; time++) node.tick();
  const from = node.now;
  reject(node, first, ['b']);
  const { round } = messageTo('b', 'prepare', first).ballot;
  assert.equal(messageTo('c', 'prepare', node.tick()).ballot.round, round + 2);
  assert.ok(node.now - from <= BACKOFF_MS_MAX);
});

test('a quorum that answers during the pause after a rejection still counts', () => {
  const node = new ReplicaHarness();
  const out = node.proposePrepared('x');
  const { instance, ballot } = messageTo('b', 'accept', out);
  node.flush(out);
  node.deliver('c', { type: 'rejected', instance, ballot, promised: { round: 7, node: 'c' } });
  assert.equal(node.deliver('b', { type: 'accepted', instance, ballot }).chosen.length, 1);
});

/** The longest pause over many replicas after this many rejected ballots in a row. */
function longestPause(rejections: number, before: (node: ReplicaHarness) => void = () => undefined): number {
  let longest = 0;
  for (let seed = 1; seed <= 50; seed++) {
    const node = new ReplicaHarness({ seed });
    before(node);
    reject(node, node.propose('mine'), ['b', 'c']);
    for (let count = 1; count < rejections; count++) reject(node, node.tick(), ['b', 'c']);
    longest = Math.max(longest, (node.replica.wakeAt ?? 0) - node.now);
  }
  return longest;
}

// Rivals whose pauses are shorter than the time their messages take would preempt each other for ever.
test('the pause after a rejection doubles with each one in a row, up to a limit', () => {
  assert.ok(longestPause(1) <= 40);
  const [third, ninth] = [longestPause(3), longestPause(9)];
  assert.ok(third > 80 && third <= 160, `${third}`);
  assert.ok(ninth > 640 && ninth <= 1280, `${ninth}`);
});

test('the next instance starts with short pauses again', () => {
  const pause = longestPause(1, (node) => {
    reject(node, node.propose('lost'), ['b', 'c']);
    const theirs = value('theirs');
    const entry = {
      instance: 0,
      ballot: { round: 2, node: 'b' },
      value: theirs,
      checksum: node.replica.checksumWith(theirs),
    };
    node.deliver('b', { type: 'teach', open: 1, entries: [entry] });
    node.now += 1000;
  });
  assert.ok(pause <= 40, `${pause}`);
});
