// only in test:all
import { test } from 'node:test';
import { runPage } from './run-page.js';

test('the machine of docs/state-machines.md does what it shows', () =>
  runPage('docs/state-machines.md', { machines: true }));
test('the commands of docs/inspect-and-repair.md print what it shows', () =>
  runPage('docs/inspect-and-repair.md', { machines: true }));
test('the commands of docs/http-api.md print what it shows', () => runPage('docs/http-api.md'));
test('the commands of docs/operations/tokens.md print what it shows', () => {
  const token = 'an-administrator-of-tests';
  const settings = { PAXMESH_TOKENS: `ops:admin:${token}`, PAXMESH_TOKEN: token };
  return runPage('docs/operations/tokens.md', { settings });
});
