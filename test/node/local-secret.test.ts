import assert from 'node:assert/strict';
import { chmodSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { localSecret } from '../../src/node/local-secret.js';
import { scratchDirectory } from '../scratch.js';

const FILE = '.paxmesh-secret';
const KNOWN = 'ab'.repeat(32);

function withSecret(secret = KNOWN): string {
  const directory = scratchDirectory();
  writeFileSync(join(directory, FILE), secret, { mode: 0o600 });
  return directory;
}

test('the nodes of a user share a secret, which is only in the home', () => {
  const [home, store] = [scratchDirectory(), scratchDirectory()];
  assert.equal(localSecret(store, home)?.length, 64);
  assert.equal(localSecret(store, home), localSecret(null, home));
  assert.deepEqual([readdirSync(home), readdirSync(store)], [[FILE], []]);
  assert.equal(statSync(join(home, FILE)).mode & 0o777, 0o600);
});

test('the copy in the store of an earlier release moves to the home', () => {
  for (const home of [withSecret(), scratchDirectory()]) {
    const store = withSecret();
    assert.equal(localSecret(store, home), KNOWN);
    assert.deepEqual([localSecret(null, home), readdirSync(store)], [KNOWN, []]);
  }
});

test('the secret stays if the store is the home, or if there is no home', () => {
  const store = withSecret();
  for (const home of [store, null, join(store, 'missing'), join(store, FILE)]) {
    assert.equal(localSecret(store, home), KNOWN);
    assert.deepEqual(readdirSync(store), [FILE]);
  }
});

test('a secret that others can read, or that is damaged, is not used', () => {
  const open = withSecret();
  chmodSync(join(open, FILE), 0o644);
  assert.equal(localSecret(null, open), null);
  assert.equal(localSecret(null, withSecret('')), null);
});
