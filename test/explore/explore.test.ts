// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { explore } from './explorer.js';
import { exploreWith } from './planted.js';
import { SETTINGS, SLOTS } from './settings.js';
import { exploreSlots } from './slots.js';

test('no order of messages and no failed disk makes two nodes disagree', () => {
  const { states, history } = explore(SETTINGS['two rivals, two instances, a disk fails']);
  assert.equal(history, null);
  assert.ok(states > 10_000, `only ${states} states were reached`);
});

test('a known bug is reported with a shortest history', async () => {
  const { history } = await exploreWith('a promise does not report the vote', SETTINGS['two rivals']);
  assert.equal(history?.length, 15);
  assert.equal(history.at(-1), 'instance 0 is closed with x and with y');
});

test('nodes that were told to stop leave a majority, in whatever order they go', async () => {
  const setting = SLOTS['the only voter stops, and one of two that stand by'];
  assert.equal(exploreSlots(setting).history, null);
  const { history } = await exploreWith('a node stops although a standby could take its place', setting);
  assert.deepEqual(history, ['a is told to stop', 'a is gone for good; a majority lives and cannot decide anything']);
});

test('a node must not stop before a majority of the new voters knows that it has no vote', async () => {
  const setting = SLOTS['voters stop, crash, and are replaced'];
  const { history } = await exploreWith('a change of the members is done when it is chosen', setting);
  assert.match(history?.at(-1) ?? '', /a majority lives and cannot decide anything$/);
});
