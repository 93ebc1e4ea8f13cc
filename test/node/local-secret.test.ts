import assert from 'node:assert/strict';
import { chmodSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { localSecrets } from '../../src/node/local-secret.js';
import { scratchDirectory } from '../scratch.js';

const FILE = '.paxmesh-secret';
const root = scratchDirectory();

function folder(name: string): string {
  const path = join(root, name);
  mkdirSync(path);
  return path;
}

test('nodes of a user have one secret, which a new home gets from a store', () => {
  const [home, a, b] = ['home', 'a', 'b'].map(folder) as [string, string, string];
  const [secret] = localSecrets(a, home);
  assert.equal(secret?.length, 32);
  assert.deepEqual(localSecrets(b, home), [secret]);
  assert.deepEqual(readdirSync(home), [FILE]);
  assert.equal(statSync(join(home, FILE)).mode & 0o777, 0o600);
  rmSync(join(home, FILE));
  assert.deepEqual(localSecrets(b, home), [secret]);
  assert.deepEqual(localSecrets(null, home), [secret]);
});

test('without a home, each store has its own secret, and keeps it', () => {
  const [c, d] = ['c', 'd'].map(folder) as [string, string];
  const secrets = localSecrets(c, null);
  assert.deepEqual(localSecrets(c, join(root, 'missing')), secrets);
  assert.notDeepEqual(localSecrets(d, null), secrets);
});

test('a secret that others can read, or that was not written completely, is not used', () => {
  const home = folder('open');
  const known = 'ab'.repeat(32);
  writeFileSync(join(home, FILE), known);
  chmodSync(join(home, FILE), 0o644);
  assert.notDeepEqual(localSecrets(null, home), [Buffer.from(known, 'hex')]);
  writeFileSync(join(home, FILE), '');
  chmodSync(join(home, FILE), 0o600);
  assert.equal(localSecrets(null, home)[0]?.length, 32);
});
