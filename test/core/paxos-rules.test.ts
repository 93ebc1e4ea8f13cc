// The rules of Lamport's "Paxos Made Simple" that a single step can show. P1, P1a and P2c are its names for them. Rules about
// all ballots (P2, P2a, P2b) are shown by test/explore and test/sim.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Ballot, compareBallots } from '../../src/core/ballot.js';
import type { NodeId } from '../../src/core/ids.js';
import type { Envelope, Message, Vote } from '../../src/core/message.js';
import { messageTo, ReplicaHarness } from './replica-harness.js';
import { ballot, describeWrite, member, value, votersNamed } from './samples.js';

const accept = (at: Ballot, id: string, instance = 0): Message => {
  return { type: 'accept', instance, ballot: at, value: value(id), checksum: 0 };
};
const prepare = (at: Ballot, instance = 0): Message => ({ type: 'prepare', instance, ballot: at });
const accepted = (at: Ballot, instance = 0): Message => ({ type: 'accepted', instance, ballot: at });
const promised = (at: Ballot, vote: Vote | null = null): Message => {
  return { type: 'promised', instance: 0, ballot: at, vote };
};
const rejected = (at: Ballot, by: Ballot): Message => ({ type: 'rejected', instance: 0, ballot: at, promised: by });
const types = (envelopes: readonly Envelope[]) => envelopes.map(({ message }) => message.type);

// ---------------------------------------------------------------------------------------------------- acceptor

test('P1: an acceptor votes for the first value it receives', () => {
  const out = new ReplicaHarness().deliver('b', accept(ballot(1, 'b'), 'x'));
  assert.deepEqual(out.writes.map(describeWrite), ['promise 1.b', 'vote 0 at 1.b: x']);
  assert.deepEqual(messageTo('b', 'accepted', out), accepted(ballot(1, 'b')));
});

test('P1a: an acceptor votes at a ballot unless it has promised a higher one', () => {
  const answers = [ballot(1, 'c'), ballot(2, 'b'), ballot(2, 'c')].map((at) => {
    const acceptor = new ReplicaHarness();
    acceptor.deliver('b', prepare(ballot(2, 'b')));
    return types(acceptor.deliver(at.node, accept(at, 'x')).after);
  });
  assert.deepEqual(answers, [['rejected'], ['accepted'], ['accepted']]);
});

test('an acceptor rejects a prepare below its promise and names the promise', () => {
  const acceptor = new ReplicaHarness();
  acceptor.deliver('c', prepare(ballot(5, 'c')));
  const out = acceptor.deliver('b', prepare(ballot(4, 'b')));
  assert.deepEqual(messageTo('b', 'rejected', out), rejected(ballot(4, 'b'), ballot(5, 'c')));
  assert.deepEqual(out.writes, []);
});

test('a promise reports the vote with the highest ballot', () => {
  const acceptor = new ReplicaHarness();
  acceptor.deliver('b', accept(ballot(1, 'b'), 'older'));
  acceptor.deliver('c', accept(ballot(2, 'c'), 'newer'));
  const { vote } = messageTo('b', 'promised', acceptor.deliver('b', prepare(ballot(3, 'b'))));
  assert.deepEqual(vote, { ballot: ballot(2, 'c'), value: value('newer') });
});

test('an acceptor answers nothing before its promise or vote is on disk', () => {
  const acceptor = new ReplicaHarness();
  for (const message of [prepare(ballot(1, 'b')), accept(ballot(1, 'b'), 'x')]) {
    const out = acceptor.deliver('b', message);
    assert.ok(out.writes.length > 0);
    assert.deepEqual([out.now.length, out.after.length], [0, 1]);
  }
});

test('a restarted acceptor keeps its promise and reports its vote', () => {
  const at = ballot(3, 'b');
  const acceptor = new ReplicaHarness({ promised: at, vote: { ballot: at, value: value('x'), checksum: 1 } });
  assert.deepEqual(types(acceptor.deliver('c', prepare(ballot(2, 'c'))).after), ['rejected']);
  const { vote } = messageTo('c', 'promised', acceptor.deliver('c', prepare(ballot(4, 'c'))));
  assert.deepEqual(vote, { ballot: at, value: value('x') });
});

test('a promise given at one instance holds at the next', () => {
  const acceptor = new ReplicaHarness();
  acceptor.deliver('b', prepare(ballot(5, 'b')));
  acceptor.deliver('b', accept(ballot(5, 'b'), 'x'));
  acceptor.deliver('b', { type: 'chosen', instance: 0, ballot: ballot(5, 'b'), checksum: 0 });
  assert.equal(acceptor.replica.open, 1);
  assert.deepEqual(types(acceptor.deliver('c', prepare(ballot(4, 'c'), 1)).after), ['rejected']);
});

// ---------------------------------------------------------------------------------------------------- proposer

test('no peer sees a ballot before it is on the disk of its owner', () => {
  const out = new ReplicaHarness().propose('x');
  assert.deepEqual(out.writes.map(describeWrite), ['promise 1.a']);
  assert.deepEqual(out.now, []);
  assert.deepEqual(types(out.after), ['prepare', 'prepare', 'promised']);
});

test("a new ballot is above the node's own promise and above every promise that has rejected the last one", () => {
  const proposer = new ReplicaHarness({ promised: ballot(4, 'b') });
  const first = messageTo('b', 'prepare', proposer.propose('x')).ballot;
  assert.deepEqual(first, ballot(5, 'a'));
  proposer.deliver('b', rejected(first, ballot(8, 'c')));
  assert.deepEqual(messageTo('b', 'prepare', proposer.tick()).ballot, ballot(9, 'a'));
});

test('nothing is proposed before a quorum has promised', () => {
  const proposer = new ReplicaHarness({ membership: votersNamed('a', 'b', 'c', 'd', 'e') });
  const preparing = proposer.propose('x');
  const at = messageTo('b', 'prepare', preparing).ballot;
  assert.deepEqual(proposer.flush(preparing).now, []);
  assert.deepEqual(proposer.deliver('b', promised(at)).now, []);
  assert.deepEqual(types(proposer.deliver('c', promised(at)).now), ['accept', 'accept', 'accept', 'accept']);
});

test('a proposer proposes its own value if no promise reports a vote', () => {
  assert.equal(messageTo('b', 'accept', new ReplicaHarness().proposePrepared('mine')).value.id, 'mine');
});

for (const order of [
  ['b', 'c'],
  ['c', 'b'],
]) {
  test(`P2c: a proposer takes the value of the highest reported vote (${order.join(' answers before ')})`, () => {
    const proposer = new ReplicaHarness({ membership: votersNamed('a', 'b', 'c', 'd', 'e') });
    proposer.deliver('d', accept(ballot(1, 'd'), 'lowest'));
    const preparing = proposer.propose('mine');
    const at = messageTo('b', 'prepare', preparing).ballot;
    const votes: Record<NodeId, Message> = {
      b: promised(at, { ballot: ballot(2, 'b'), value: value('highest') }),
      c: promised(at, { ballot: ballot(1, 'c'), value: value('lower') }),
    };
    proposer.flush(preparing);
    const sent = order.flatMap((peer) => proposer.deliver(peer, votes[peer] as Message).now);
    const proposal = sent.find(({ to }) => to === 'e')?.message;
    assert.ok(proposal?.type === 'accept');
    assert.deepEqual([proposal.value.id, proposal.ballot], ['highest', at]);
  });
}

test("P2c: the proposer's own vote is one of the reported votes", () => {
  const proposer = new ReplicaHarness();
  proposer.deliver('b', accept(ballot(1, 'b'), 'voted here'));
  const preparing = proposer.propose('mine');
  proposer.flush(preparing);
  const out = proposer.deliver('c', promised(messageTo('c', 'prepare', preparing).ballot));
  assert.equal(messageTo('c', 'accept', out).value.id, 'voted here');
});

test('a promise for an older ballot does not count', () => {
  const proposer = new ReplicaHarness();
  const older = messageTo('b', 'prepare', proposer.propose('x')).ballot;
  proposer.deliver('b', rejected(older, ballot(7, 'c')));
  const preparing = proposer.tick();
  proposer.flush(preparing);
  assert.deepEqual(proposer.deliver('b', promised(older)).now, []);
  assert.equal(proposer.deliver('b', promised(messageTo('b', 'prepare', preparing).ballot)).now.length, 2);
});

test('after its own acceptor has promised another node, a proposer does not use its old ballot', () => {
  const proposer = new ReplicaHarness();
  const preparing = proposer.propose('x');
  const at = messageTo('b', 'prepare', preparing).ballot;
  proposer.flush(preparing);
  proposer.deliver('c', prepare(ballot(3, 'c')));
  const out = proposer.deliver('b', promised(at));
  assert.deepEqual(out.now, []);
  assert.deepEqual(messageTo('b', 'prepare', out).ballot, ballot(4, 'a'));
});

test('a proposer that has won phase one skips it at later instances', () => {
  const proposer = new ReplicaHarness();
  const at = messageTo('b', 'accept', proposer.proposePrepared('x')).ballot;
  proposer.deliver('b', accepted(at));
  proposer.deliver('c', accepted(at));
  const out = proposer.propose('y');
  assert.equal(proposer.replica.skipsPrepare, true);
  assert.deepEqual(types(out.now), ['accept', 'accept']);
  assert.deepEqual(messageTo('b', 'accept', out), { ...accept(at, 'y', 1), checksum: proposer.replica.checksum });
});

test('one rejection makes phase one necessary again, even if the value is chosen', () => {
  const proposer = new ReplicaHarness();
  const at = messageTo('b', 'accept', proposer.proposePrepared('x')).ballot;
  proposer.deliver('c', rejected(at, ballot(3, 'c')));
  proposer.deliver('b', accepted(at));
  proposer.deliver('a', accepted(at));
  assert.equal(proposer.replica.open, 1);
  const next = messageTo('b', 'prepare', proposer.propose('y')).ballot;
  assert.ok(compareBallots(next, ballot(3, 'c')) > 0);
});

// ---------------------------------------------------------------------------------------------------- choosing

test('a value is chosen when a quorum has voted for it, and not before', () => {
  const proposer = new ReplicaHarness();
  const out = proposer.proposePrepared('x');
  const own = proposer.flush(out);
  assert.deepEqual([out.chosen, own.chosen, own.now], [[], [], []]);
  const { chosen, now } = proposer.deliver('c', accepted(messageTo('c', 'accept', out).ballot));
  assert.deepEqual([chosen.map((entry) => entry.value.id), types(now)], [['x'], ['chosen', 'chosen']]);
});

test("the proposer's own vote counts only when it is on disk", () => {
  const proposer = new ReplicaHarness();
  const out = proposer.proposePrepared('x');
  assert.deepEqual(proposer.deliver('c', accepted(messageTo('c', 'accept', out).ballot)).chosen, []);
  assert.equal(proposer.flush(out).chosen.length, 1);
});

test('the votes of two peers are a quorum even if the local disk is slower', () => {
  const proposer = new ReplicaHarness();
  const at = messageTo('b', 'accept', proposer.proposePrepared('x')).ballot;
  proposer.deliver('b', accepted(at));
  assert.equal(proposer.deliver('c', accepted(at)).chosen.length, 1);
});

test('a repeated vote counts once', () => {
  const proposer = new ReplicaHarness({ membership: votersNamed('a', 'b', 'c', 'd', 'e') });
  const at = messageTo('b', 'prepare', proposer.propose('x')).ballot;
  for (const peer of ['b', 'c', 'd']) proposer.deliver(peer, promised(at));
  for (let time = 0; time < 4; time++) assert.deepEqual(proposer.deliver('b', accepted(at)).chosen, []);
  proposer.deliver('c', accepted(at));
  assert.equal(proposer.deliver('d', accepted(at)).chosen.length, 1);
});

test('a vote at another ballot or instance, of a non-voter or from an unlisted store does not count', () => {
  const members = [member('a'), member('b'), member('c'), member('o', 'observer')];
  const proposer = new ReplicaHarness({ membership: { gid: 'g', version: -1, members } });
  const out = proposer.proposePrepared('x');
  const at = messageTo('b', 'accept', out).ballot;
  proposer.flush(out);
  assert.deepEqual(proposer.deliver('b', accepted(ballot(at.round + 1, 'a'))).chosen, []);
  assert.deepEqual(proposer.deliver('b', accepted(at, 1)).chosen, []);
  assert.deepEqual(proposer.deliver('z', accepted(at)).chosen, []);
  assert.deepEqual(proposer.deliver('o', accepted(at)).chosen, []);
  assert.deepEqual(proposer.deliver('b', accepted(at), 'a wiped store').chosen, []);
  assert.equal(proposer.deliver('c', accepted(at)).chosen.length, 1);
});

test('`chosen` closes an instance only with a vote of the same ballot; otherwise the value is asked for', () => {
  const at = ballot(2, 'c');
  const chosen: Message = { type: 'chosen', instance: 0, ballot: at, checksum: 0 };
  const voter = new ReplicaHarness();
  voter.deliver('c', accept(at, 'x'));
  assert.equal(voter.deliver('c', chosen).chosen[0]?.value.id, 'x');
  const other = new ReplicaHarness();
  other.deliver('b', accept(ballot(1, 'b'), 'another value'));
  const out = other.deliver('c', chosen);
  assert.deepEqual(out.chosen, []);
  assert.deepEqual(messageTo('c', 'ask', out), { type: 'ask', open: 0 });
});
