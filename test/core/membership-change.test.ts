// Checks the rules of membership changes on every small cluster: all memberships of up to four members in all roles, and every
// change of every member.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Member, type Membership, memberOf, quorumOf, type Role, votersOf } from '../../src/core/membership.js';
import { changedMembership, type MembershipChange } from '../../src/core/membership-change.js';
import { type Sight, unfinished } from '../../src/core/next-change.js';

const IDS = ['a', 'b', 'c', 'd'];
const KINDS: readonly Partial<Member>[] = [
  { role: 'voter', store: 'S' },
  { role: 'voter', store: null },
  { role: 'learner', store: null },
  { role: 'learner', store: null, candidate: true },
  { role: 'standby', store: null },
  { role: 'observer', store: null },
];
const VERSION = 7;
const NEXT = 9;

function* clusters(): Generator<Membership> {
  for (let size = 1; size <= IDS.length; size++) {
    for (let code = 0; code < KINDS.length ** size; code++) {
      const members = IDS.slice(0, size).map((id, index): Member => {
        const kind = KINDS[Math.floor(code / KINDS.length ** index) % KINDS.length];
        return { id, url: `http://${id}`, role: 'voter', store: null, ...kind };
      });
      const membership = { gid: 'g', version: VERSION, members };
      if (votersOf(membership).length > 0) yield membership;
    }
  }
}

function* changes({ members }: Membership, basis = { gid: 'g', expects: VERSION }): Generator<MembershipChange> {
  const roles: readonly Role[] = ['voter', 'learner', 'standby', 'observer'];
  for (const role of roles) yield { op: 'add', ...basis, id: 'new', url: 'http://new', role, replaces: null };
  for (const { id } of members) {
    yield { op: 'add', ...basis, id, url: 'http://other', role: 'voter', replaces: null };
    yield { op: 'add', ...basis, id: 'new', url: `http://${id}`, role: 'voter', replaces: null };
    for (const role of roles) yield { op: 'add', ...basis, id: 'new', url: 'http://new', role, replaces: id };
    for (const role of roles) yield { op: 'update', ...basis, id, url: null, role };
    yield { op: 'update', ...basis, id, url: 'http://moved', role: null };
    yield { op: 'promote', ...basis, id, store: 'P' };
    yield { op: 'promote', ...basis, id, store: 'P', replaces: members[0]?.id ?? '' };
    yield { op: 'remove', ...basis, id };
    yield { op: 'readmit', ...basis, id, store: 'R' };
    yield { op: 'enrol', id, store: 'E' };
  }
  yield { op: 'resize', ...basis, voters: 5 };
  yield { op: 'remove', ...basis, id: 'nobody' };
}

const voterIds = (membership: Membership) => votersOf(membership).map(({ id }) => id);

test('a legal change touches one vote at most, and any quorum before it overlaps any quorum after it', () => {
  let legal = 0;
  for (const before of clusters()) {
    for (const change of changes(before)) {
      const after = changedMembership(before, change, NEXT);
      if ('code' in after) continue;
      legal++;
      const [old, now] = [voterIds(before), voterIds(after)];
      const gained = now.filter((id) => !old.includes(id));
      const lost = old.filter((id) => !now.includes(id));
      const moved = now.filter((id) => old.includes(id) && memberOf(before, id)?.store !== memberOf(after, id)?.store);
      // A message for each of these thousands would take longer than the checks.
      if (gained.length + lost.length + moved.length > 1) assert.fail(JSON.stringify({ before, change }));
      assert.ok(now.length > 0);
      // Two quorums without a common voter would need this many voters.
      const all = new Set([...old, ...now]).size;
      if (quorumOf(before) + quorumOf(after) <= all) assert.fail(JSON.stringify({ before, change }));
      assert.deepEqual([after.gid, after.version], ['g', NEXT]);
      assert.equal(new Set(after.members.map(({ id }) => id)).size, after.members.length);
      assert.equal(new Set(after.members.map(({ url }) => url)).size, after.members.length);
      for (const id of gained) assert.equal(change.op === 'promote' && change.id, id);
    }
  }
  assert.ok(legal > 10_000);
});

test('a change made for another version of the membership or another cluster is refused', () => {
  for (const before of clusters()) {
    for (const basis of [
      { gid: 'g', expects: VERSION - 1 },
      { gid: 'other', expects: VERSION },
    ]) {
      for (const change of changes(before, basis)) {
        if (change.op === 'enrol') continue;
        const after = changedMembership(before, change, NEXT);
        assert.equal('code' in after && after.code, 'precondition-failed');
      }
    }
  }
});

test('the last voter is neither removed nor made a learner or observer', () => {
  for (const before of clusters()) {
    const [only, second] = votersOf(before);
    if (only === undefined || second !== undefined) continue;
    const basis = { gid: 'g', expects: VERSION };
    const changesOfLast: MembershipChange[] = [
      { op: 'remove', ...basis, id: only.id },
      { op: 'update', ...basis, id: only.id, url: null, role: 'observer' },
      { op: 'update', ...basis, id: only.id, url: null, role: 'learner' },
    ];
    for (const change of changesOfLast) {
      const after = changedMembership(before, change, NEXT);
      assert.equal('code' in after && after.code, 'would-lose-quorum');
    }
  }
});

test('a replacement learns first, gets its vote, and then the old voter is removed', () => {
  const members = ['a', 'b', 'c'].map((id): Member => ({ id, url: `http://${id}`, role: 'voter', store: id }));
  let membership: Membership = { gid: 'g', version: 0, members };
  const apply = (change: MembershipChange) => {
    const after = changedMembership(membership, change, membership.version + 1);
    assert.ok(!('code' in after), JSON.stringify(after));
    membership = after;
  };
  const basis = () => ({ gid: 'g', expects: membership.version });
  apply({ op: 'add', ...basis(), id: 'd', url: 'http://d', role: 'voter', replaces: 'c' });
  assert.deepEqual(voterIds(membership), ['a', 'b', 'c']);
  apply({ op: 'promote', ...basis(), id: 'd', store: 'D' });
  assert.deepEqual(voterIds(membership), ['a', 'b', 'c', 'd']);
  apply({ op: 'remove', ...basis(), id: 'c' });
  assert.deepEqual(membership.members.at(-1), { id: 'd', url: 'http://d', role: 'voter', store: 'D' });
});

test('giving a replaced member its vote back cancels the replacement, unless the two share an address', () => {
  const old: Member = { id: 'a', url: 'http://a', role: 'observer', store: null };
  const giveVoteBack = (url: string) => {
    const members: Member[] = [old, { id: 'b', url, role: 'voter', store: 'b', replaces: 'a' }];
    const change = { op: 'update', gid: 'g', expects: VERSION, id: 'a', url: null, role: 'voter' } as const;
    const after = changedMembership({ gid: 'g', version: VERSION, members }, change, NEXT);
    return 'code' in after ? after.code : after.members;
  };
  assert.deepEqual(giveVoteBack('http://b'), [
    { ...old, role: 'learner', candidate: true },
    { id: 'b', url: 'http://b', role: 'voter', store: 'b' },
  ]);
  assert.equal(giveVoteBack('http://a'), 'member-exists');
});

test('the master can finish any replacement, even at the same address and with another change in between', () => {
  const sight: Sight = {
    store: 'S',
    hasCaughtUp: true,
    isStopping: false,
    isDrained: false,
    isGone: false,
    isForgotten: false,
  };
  const apply = (before: Membership, change: MembershipChange): Membership => {
    const after = changedMembership(before, change, VERSION);
    return 'code' in after ? assert.fail(`${after.reason}: ${JSON.stringify({ before, change })}`) : after;
  };
  const finish = (membership: Membership): Membership => {
    const [change] = unfinished(membership, () => sight);
    return change === undefined ? membership : finish(apply(membership, change));
  };
  const add = { op: 'add', gid: 'g', expects: VERSION, id: 'heir', role: 'voter', replaces: 'a' } as const;
  for (const before of [...clusters()].filter(({ members }) => members.length <= 3)) {
    for (const url of ['http://heir', 'http://a']) {
      const begun = apply(before, { ...add, url });
      assert.equal(memberOf(finish(begun), 'a'), undefined);
      for (const change of changes(begun)) {
        const interrupted = changedMembership(begun, change, VERSION);
        if (!('code' in interrupted)) finish(interrupted);
      }
    }
  }
});

test('a new address changes neither the role of a member nor its candidacy', () => {
  for (const before of clusters()) {
    for (const member of before.members) {
      const { id } = member;
      const change = { op: 'update', gid: 'g', expects: VERSION, id, url: 'http://elsewhere', role: null } as const;
      const after = changedMembership(before, change, NEXT);
      assert.ok(!('code' in after), JSON.stringify(after));
      assert.deepEqual(memberOf(after, id), { ...member, url: 'http://elsewhere' });
    }
  }
});

test('two members can exchange their addresses, but none gets that of another by mistake', () => {
  const members = ['a', 'b', 'c'].map((id): Member => ({ id, url: `http://${id}`, role: 'voter', store: id }));
  const before: Membership = { gid: 'g', version: VERSION, members };
  const change = { op: 'update', gid: 'g', expects: VERSION, id: 'a', url: 'http://b', role: null } as const;
  const refused = changedMembership(before, change, NEXT);
  assert.equal('code' in refused && refused.code, 'member-exists');
  const after = changedMembership(before, { ...change, isExchange: true }, NEXT);
  assert.ok('members' in after);
  assert.deepEqual(
    after.members.map(({ url }) => url),
    ['http://b', 'http://a', 'http://c'],
  );
});

test('a recovered cluster has one member and another gid, and refuses the changes of the old one', () => {
  for (const before of clusters()) {
    const member: Member = { id: 'b', url: 'http://b', role: 'voter', store: 'B' };
    const change = { op: 'recover', gid: 'g', expects: VERSION, newGid: 'h', member } as const;
    const after = changedMembership(before, change, NEXT);
    assert.deepEqual(after, { gid: 'h', version: NEXT, members: [member], recoveredAt: NEXT });
    const refusals: [MembershipChange, string][] = [
      [{ ...change, expects: VERSION - 1 }, 'precondition-failed'],
      [{ ...change, gid: 'other' }, 'precondition-failed'],
      [{ ...change, newGid: 'g' }, 'no-change'],
      [{ ...change, member: { ...member, store: null } }, 'would-lose-quorum'],
      [{ ...change, member: { ...member, role: 'learner' } }, 'would-lose-quorum'],
    ];
    for (const [refused, code] of refusals) {
      const same = changedMembership(before, refused, NEXT);
      assert.equal('code' in same && same.code, code);
    }
    for (const change of changes(before)) {
      if (change.op === 'enrol') continue;
      const late = changedMembership(after as Membership, change, NEXT + 1);
      assert.equal('code' in late && late.code, 'precondition-failed');
    }
  }
  const unfounded: Membership = { gid: null, version: -1, members: [] };
  const member: Member = { id: 'b', url: 'http://b', role: 'voter', store: 'B' };
  const early = changedMembership(unfounded, { op: 'recover', gid: 'g', expects: -1, newGid: 'h', member }, 0);
  assert.equal('code' in early && early.code, 'precondition-failed');
});

/** Returns the cluster that a restore on the first of these voters leaves. */
function awaiting(voters: string): Membership {
  const [id = '', ...others] = voters;
  const founder: Member = { id, url: `http://${id}`, role: 'voter', store: 'S' };
  return after({ gid: 'g', version: VERSION, members: [founder] }, ...others.map(added), { op: 'await' });
}

const added = (id: string) => ({ op: 'add', id, url: `http://${id}`, role: 'voter', replaces: null });
const promoted = (id: string) => ({ op: 'promote', id, store: 'P' });

function after(first: Membership, ...changes: readonly object[]): Membership {
  return changes.reduce((before: Membership, change) => {
    const { gid, version } = before;
    const next = changedMembership(before, { gid, expects: version, ...change } as MembershipChange, version + 1);
    return 'code' in next ? assert.fail(next.code) : next;
  }, first);
}

test('a membership waits until more than half of the named voters vote', () => {
  for (const [voters, needed] of Object.entries({ a: 1, ab: 2, abc: 2, abcd: 3, abcde: 3 })) {
    for (let count = 1; count <= voters.length; count++) {
      const { awaited } = after(awaiting(voters), ...[...voters.slice(1, count)].map(promoted));
      assert.deepEqual(awaited, count < needed ? [...voters] : undefined, `${count} of ${voters}`);
    }
  }
});

test('voters that were not named do not end the wait', () => {
  const { awaited } = after(awaiting('abc'), added('x'), promoted('x'), added('y'), promoted('y'));
  assert.deepEqual(awaited, ['a', 'b', 'c']);
});

test('a named voter no longer counts once it is removed or has another role', () => {
  const fewer = after(awaiting('abc'), { op: 'remove', id: 'b' });
  assert.deepEqual(fewer.awaited, ['a', 'c']);
  assert.deepEqual(after(fewer, added('b'), promoted('b')).awaited, ['a', 'c']);
  assert.equal(after(fewer, { op: 'update', id: 'c', url: null, role: 'observer' }).awaited, undefined);
});

test('the wait outlasts other changes, and never begins again', () => {
  const others = [
    { op: 'resize', voters: 5 },
    { op: 'update', id: 'b', url: 'http://moved', role: null },
    { op: 'readmit', id: 'a', store: 'R' },
  ];
  const waiting = after(awaiting('abc'), ...others);
  assert.deepEqual(waiting.awaited, ['a', 'b', 'c']);
  assert.equal(after(waiting, promoted('b'), { op: 'remove', id: 'b' }).awaited, undefined);
});

test('a recovery ends the wait, and an await for another membership is refused', () => {
  const before = awaiting('abc');
  assert.equal(after(before, { op: 'recover', newGid: 'h', member: before.members[0] }).awaited, undefined);
  for (const basis of [
    { gid: 'other', expects: before.version },
    { gid: 'g', expects: before.version - 1 },
  ]) {
    const refused = changedMembership(before, { op: 'await', ...basis }, before.version + 1);
    assert.equal('code' in refused && refused.code, 'precondition-failed');
  }
});
