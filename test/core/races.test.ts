// Orders of messages that random simulation rarely finds. Each test fails under a mutant of test/sim/mutants.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BACKOFF_MS_MAX, LAG_BELIEF_MS, OPEN_VOTE_MS } from '../../src/core/limits.js';
import type { ReplicaHost } from '../../src/core/replica.js';
import { ballot, votersNamed } from './samples.js';
import { Script } from './script.js';

test('an accept for the next instance does not confirm the vote of the same ballot', () => {
  const script = new Script('abcde');
  // a wins phase one, but only b votes for its value.
  script.propose('a', 'x');
  script.collectPromises('a', 'bc');
  script.deliver('a', 'accept', 'b');

  // The other three choose y.
  script.propose('e', 'y');
  script.collectPromises('e', 'cd');
  script.collectVotes('e', 'cd');

  // a learns that without being rejected, so it uses the same ballot for the next instance.
  script.learn('a', 'e');
  script.propose('a', 'z');
  script.deliver('a', 'accept', 'b');
  assert.deepEqual(script.log('b'), [], 'b must not conclude that x was chosen');

  script.deliver('b', 'ask', 'a');
  script.deliver('a', 'teach', 'b');
  assert.deepEqual(script.log('b'), ['y']);
});

test('a chosen value survives when an older vote is reported after it', () => {
  const script = new Script('abc');
  // b wins phase one, but gets no vote for x except its own.
  script.propose('b', 'x');
  script.collectPromises('b', 'a');

  // c gets y chosen with the vote of a, and dies before it tells anybody.
  script.propose('c', 'y');
  script.collectPromises('c', 'a');
  script.collectVotes('c', 'a');
  assert.deepEqual(script.log('c'), ['y']);
  script.loseMessages();

  // a prepares. Its own promise reports y, and then that of b reports x.
  script.propose('a', 'z');
  script.collectPromises('a', 'b');
  script.collectVotes('a', 'b');
  assert.deepEqual(script.log('a'), ['y']);
});

test('a late vote for an earlier ballot does not count for the next one', () => {
  const script = new Script('abcde');
  // b votes for x, and its answer is delayed.
  script.propose('a', 'x');
  script.collectPromises('a', 'bc');
  script.deliver('a', 'accept', 'b');

  // e wins phase one and votes for y, so c rejects a.
  script.propose('e', 'y');
  script.collectPromises('e', 'cd');
  script.deliver('a', 'accept', 'c');
  script.deliver('c', 'rejected', 'a');

  // With its next ballot, a finds y, and gets a second vote for it.
  script.run(BACKOFF_MS_MAX, 'a');
  script.collectPromises('a', 'de');
  script.collectVotes('a', 'd');

  script.deliver('b', 'accepted', 'a');
  assert.deepEqual(script.log('a'), [], 'the vote for x must not complete the majority for y');
  script.collectVotes('a', 'e');
  assert.deepEqual(script.log('a'), ['y']);
});

test('a late accept does not overwrite a value that the node has learned', () => {
  const script = new Script('abcde');
  // a wins phase one, and its accept for x is delayed.
  script.propose('a', 'x');
  script.collectPromises('a', 'bc');

  // c, d and e choose y. b only learns it, so its promise still allows the ballot of a.
  script.propose('e', 'y');
  script.collectPromises('e', 'cd');
  script.collectVotes('e', 'cd');
  script.learn('b', 'e');

  script.deliver('a', 'accept', 'b');
  assert.deepEqual(script.disk('b'), ['y']);
  script.deliver('b', 'teach', 'a');
  assert.deepEqual(script.log('a'), ['y']);
});

test('promises of the old members do not let a proposer skip phase one with the new members', () => {
  const membershipAfter: ReplicaHost['membershipAfter'] = (before, version, { id }) =>
    id === 'change' ? { ...votersNamed('a', 'd', 'e'), version } : before;
  const script = new Script('abcde', { membership: votersNamed('a', 'b', 'c') }, { membershipAfter });
  // With a high ballot that only b has promised, a replaces b and c with d and e.
  script.startEmpty('a', { promised: ballot(5, 'a') });
  script.propose('a', 'change');
  script.collectPromises('a', 'b');
  script.collectVotes('a', 'b');
  for (const id of 'de') script.learn(id, 'a');

  // The new members have never seen that ballot, so d gets y chosen with a lower one.
  script.propose('d', 'y');
  script.collectPromises('d', 'e');
  script.collectVotes('d', 'e');
  assert.deepEqual(script.log('d'), ['change', 'y']);
  script.loseMessages();

  // e would vote for x at the old ballot of a. Only a new phase one finds y.
  script.propose('a', 'x');
  script.run(0, 'ae');
  assert.deepEqual(script.log('a'), ['change', 'y']);
});

test('a founder whose store was wiped does not help to found the group again', () => {
  const script = new Script('abc', { membership: { ...votersNamed('a', 'b', 'c'), gid: null } });
  // a and b found the group while c hears nothing.
  script.propose('a', 'first');
  script.collectPromises('a', 'b');
  script.collectVotes('a', 'b');
  script.loseMessages();

  // a is away, so b can't find out whether its empty store has ever voted.
  script.startEmpty('b', { mayBootstrap: false });
  script.propose('c', 'second');
  script.run(1000, 'bc');
  assert.deepEqual(script.log('c'), []);

  script.run(1000, 'abc');
  assert.deepEqual(script.log('c'), ['first']);
});

test('a node that has stopped believing a peer still learns from it when its answers arrive again', () => {
  const script = new Script('abc');
  // a and b choose x. Then b dies.
  script.propose('a', 'x');
  script.collectPromises('a', 'b');
  script.collectVotes('a', 'b');

  // c hears that it lags, but gets no answer, so it ignores the claims of a for a long time.
  script.deliver('a', 'chosen', 'c');
  script.run(LAG_BELIEF_MS, 'c');
  script.loseMessages();

  // The network works again, and a needs the vote of c.
  script.propose('a', 'y');
  script.run(LAG_BELIEF_MS, 'ac');
  assert.deepEqual(script.log('c'), ['x', 'y']);
});

test('the voters of an idle group finish an instance whose proposer has died', () => {
  const script = new Script('abc');
  // a gets x chosen with the vote of b, and dies before it tells anybody.
  script.propose('a', 'x');
  script.collectPromises('a', 'b');
  script.collectVotes('a', 'b');
  assert.deepEqual(script.log('a'), ['x']);
  script.loseMessages();

  // No other value is proposed. b asks c, which knows nothing, and then starts a ballot.
  script.run(5 * OPEN_VOTE_MS, 'bc');
  assert.deepEqual([script.log('b'), script.log('c')], [['x'], ['x']]);
});
