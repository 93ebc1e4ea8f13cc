// What commands do with their users' text and files.
// only in test:all
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { paxmesh } from '../cluster/command.js';
import { host } from '../embed/hosts.js';
import { scratchDirectory } from '../scratch.js';

async function startNode() {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const run = (line: string, input: string | Buffer = '') => paxmesh([...line.split(' '), '--url', url], { input });
  return { kv: app.paxmesh.kv, run };
}

test('names and values add no lines and send no commands to the terminal', async () => {
  const { kv, run } = await startNode();
  const bio = 'hello\nuser/is-admin true\u009b';
  await kv.put('user/bio', bio);
  await kv.put('user/name\u001b[2J\u202e', 1);
  assert.equal(
    (await run('kv list user/')).stdout,
    'user/bio hello\\nuser/is-admin true\\u009b\nuser/name\\u001b[2J\\u202e 1\n',
  );
  const [json = ''] = (await run('kv list user/ --json')).stdout.split('\n');
  assert.deepEqual([JSON.parse(json).value, json.includes('\u009b')], [bio, false]);
  assert.equal((await run('kv get user/bio')).stdout, bio);
  assert.match((await run('kv a\u001b[2J\npaxmesh:')).stderr, /^paxmesh: unknown action a\\u001b\[2J\n {2}paxmesh:/);
});

test('standard input is stored as its author meant it, or refused with the cause', async () => {
  const { kv, run } = await startNode();
  await run('kv put a', '\ufeff{"amount":50}\r\n');
  assert.deepEqual(await kv.get('a'), { amount: 50 });
  const utf16 = Buffer.from('\ufeff{}', 'utf16le');
  assert.match((await run('kv put a', utf16)).stderr, /the value is UTF-16.*add --bytes/);
  await run('kv put a --bytes', utf16);
  assert.deepEqual(Buffer.from((await kv.get('a')) as Uint8Array), utf16);
  assert.equal((await run('streams append s --text', '[draft')).status, 0);
  assert.match((await run('kv put a 100 --max 10')).stderr, /--max is only for kv add/);
});

test('a backup only replaces a backup', async () => {
  const { run } = await startNode();
  const [notes, backup] = [join(scratchDirectory(), 'notes'), join(scratchDirectory(), 'backup')];
  writeFileSync(notes, 'mine');
  assert.match((await run(`backup ${notes}`)).stderr, /exists, and is not a backup/);
  assert.equal(readFileSync(notes, 'utf8'), 'mine');
  writeFileSync(backup, '');
  assert.deepEqual([(await run(`backup ${backup}`)).status, (await run(`backup ${backup}`)).status], [0, 0]);
});
