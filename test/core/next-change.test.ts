// Which change comes next, for clusters that are described in words.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Membership, Role } from '../../src/core/membership.js';
import { type ChangeRefused, changedMembership } from '../../src/core/membership-change.js';
import { nextChange, type Sight } from '../../src/core/next-change.js';

const HERE = { hasCaughtUp: true, isStopping: false, isDrained: false, isGone: false, isForgotten: false };
const STATES: Readonly<Record<string, Partial<Sight>>> = {
  up: {},
  down: { store: null },
  gone: { store: null, isGone: true },
  forgotten: { store: null, isGone: true, isForgotten: true },
  stopping: { isStopping: true, isDrained: true },
  draining: { isStopping: true },
  behind: { hasCaughtUp: false },
  emptied: { store: 'new', isGone: true },
};

/**
 * Makes the changes that come next, and returns the members after each. A cluster is written as `a voter, b standby gone`.
 */
function changes(cluster: string, voters?: number): readonly string[] {
  const states = new Map<string, string>();
  const members = cluster.split(', ').map((text) => {
    const [id = '', role = '', state = 'up'] = text.split(' ');
    states.set(id, state);
    return { id, url: `http://${id}`, role: role as Role, store: role === 'voter' ? id : null };
  });
  let membership: Membership = { gid: 'g', version: 0, members, ...(voters === undefined ? {} : { voters }) };
  const seen: string[] = [];
  for (;;) {
    const change = nextChange(membership, (id) => ({ store: id, ...HERE, ...STATES[states.get(id) ?? ''] }));
    if (change === null) return seen;
    const after: Membership | ChangeRefused = changedMembership(membership, change, membership.version + 1);
    assert.ok(!('code' in after), JSON.stringify(after));
    membership = after;
    seen.push(after.members.map(({ id, role }) => `${id} ${role}`).join(', '));
  }
}

test('a standby takes the place of a voter that has gone, in two steps', () => {
  assert.deepEqual(changes('a voter, b voter, c voter gone, d standby'), [
    'a voter, b voter, c voter, d voter',
    'a voter, b voter, c standby, d voter',
  ]);
});

test('a voter that is told to stop hands its slot to a standby, and is removed when the others know that', () => {
  assert.deepEqual(changes('a voter, b voter, c voter stopping, d standby'), [
    'a voter, b voter, c voter, d voter',
    'a voter, b voter, c standby, d voter',
    'a voter, b voter, d voter',
  ]);
  assert.deepEqual(
    changes('a voter, b voter, c voter draining, d standby').at(-1),
    'a voter, b voter, c standby, d voter',
  );
  assert.deepEqual(changes('a voter, b voter, c voter stopping'), []);
  assert.deepEqual(changes('a voter, b voter, c voter, d standby stopping'), ['a voter, b voter, c voter']);
});

test('nothing changes for a short absence, without a standby that can vote, or without a majority', () => {
  assert.deepEqual(changes('a voter, b voter, c voter down, d standby'), []);
  assert.deepEqual(changes('a voter, b voter, c voter gone'), []);
  for (const state of ['behind', 'down']) {
    assert.deepEqual(changes(`a voter, b voter, c voter gone, d standby ${state}`), []);
  }
  assert.deepEqual(changes('a voter, b voter gone, c voter gone, d standby'), []);
});

test('three new servers take the slots of three that stop together', () => {
  const after = changes('a voter stopping, b voter stopping, c voter stopping, d standby, e standby, f standby');
  assert.equal(after.at(-1), 'd voter, e voter, f voter');
  assert.equal(after.length, 9);
});

test('one server becomes three when both others have caught up, and never two', () => {
  assert.deepEqual(changes('a voter, b standby'), []);
  assert.deepEqual(changes('a voter, b standby, c standby behind'), []);
  assert.deepEqual(changes('a voter, b standby, c standby'), [
    'a voter, b voter, c standby',
    'a voter, b voter, c voter',
  ]);
});

test('a standby fills the slot of a removed voter, and new slots', () => {
  assert.deepEqual(changes('a voter, b voter, d standby'), ['a voter, b voter, d voter']);
  assert.deepEqual(changes('a voter, b voter, c voter, d standby', 5), []);
  assert.equal(changes('a voter, b voter, c voter, d standby, e standby', 5).length, 2);
});

test('a voter with an empty disk votes again when the others have agreed', () => {
  const members = 'a voter, b voter, c voter';
  assert.deepEqual(changes('a voter, b voter, c voter emptied'), [members]);
  assert.deepEqual(changes('a voter, b voter emptied, c voter emptied'), []);
});

test('a standby that does not come back is removed', () => {
  assert.deepEqual(changes('a voter, b voter, c voter, d standby gone'), []);
  assert.deepEqual(changes('a voter, b voter, c voter, d standby forgotten'), ['a voter, b voter, c voter']);
});
