import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memberDifferences } from '../../src/node/member-differences.js';

const member = (id: string, url: string) =>
  ({ id, url, role: 'voter', replaces: null, live: true, lastChosen: null, needsReadmission: false }) as const;
const view = { gid: 'g', version: 0, voters: 3, members: [member('a', 'http://a:1'), member('b', 'http://b:1')] };

test('no difference is reported for equal settings or for a new cluster', () => {
  const settings = { node: 'a', urlAdvertised: 'http://a:1', members: [{ id: 'b', url: 'http://b:1' }] };
  assert.deepEqual(memberDifferences(settings, view), []);
  const others = { node: 'a', urlAdvertised: 'http://a:9', members: [{ id: 'x', url: 'http://x:1' }] };
  assert.deepEqual(memberDifferences(others, { ...view, gid: null }), []);
});

test('each difference says which value counts and which command to run', () => {
  const settings = {
    node: 'a',
    urlAdvertised: 'http://a:9',
    members: [
      { id: 'a', url: 'http://a:9' },
      { id: 'x', url: 'http://x:1' },
    ],
  };
  assert.deepEqual(memberDifferences(settings, view), [
    'the settings have a at http://a:9, the membership has it at http://a:1; if it has moved, run: paxmesh members set a http://a:9',
    'PAXMESH_MEMBERS names x, which is not a member; if it has stopped, start it; otherwise remove it from the settings, or add it with: paxmesh members add x http://x:1',
  ]);
});
