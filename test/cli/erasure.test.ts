// `paxmesh compact` and `paxmesh restore --erase-stream`, checked against the files of real stores.
// only in test:all
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import Fastify, { type FastifyInstance } from 'fastify';
import { paxmesh } from 'paxmesh';
import { Paxmesh } from '../../packages/client/src/index.js';
import { paxmesh as command } from '../cluster/command.js';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';

const SECRET = '12 St James';

function hasSecret(directory: string): boolean {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.some(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(SECRET));
}

/** Runs a cluster of one node until the test ends. */
async function serve(context: TestContext, directory: string, port: number): Promise<{ url: string; client: Paxmesh }> {
  const url = `http://127.0.0.1:${port}`;
  const app = Fastify() as unknown as FastifyInstance;
  await app.register(paxmesh, {
    node: 'a',
    members: [`a=${url}`],
    store: `embedded:${directory}`,
    prefix: '',
    insecure: true,
  });
  await app.listen({ host: '127.0.0.1', port });
  const client = new Paxmesh({ urls: url });
  context.after(async () => {
    await client.close();
    await app.close();
  });
  await app.paxmesh.whenReady({ timeoutMs: 60_000 });
  return { url, client };
}

test('compact removes a removed group from the files, and fails if one of its nodes is down', async (context) => {
  const [directory, port] = [scratchDirectory(), await freePorts(2)];
  const { url, client } = await serve(context, directory, port);
  await command(['groups', 'add', 'acme', '--url', url]);
  await client.group('acme').stream('customer/17').append(SECRET);
  await client.stream('kept').append(1);
  await command(['groups', 'remove', 'acme', '--confirm', 'acme', '--url', url]);
  assert.equal(hasSecret(directory), true);
  const { stdout, stderr } = await command(['compact', '--url', `http://127.0.0.1:${port + 1},${url}`]);
  assert.equal(stdout, 'node a: trimmed values and removed groups have left its files\n');
  assert.match(stderr, /the compaction failed on 1 of 2 nodes/);
  assert.equal(hasSecret(directory), false);
  assert.equal((await client.stream('kept').read()).values[0]?.value, 1);
});

test('a restore erases the named streams and nothing else, and refuses a name that is unknown or ambiguous', async (context) => {
  const [directory, port] = [scratchDirectory(), await freePorts(2)];
  const { url, client } = await serve(context, join(directory, 'old'), port);
  await command(['groups', 'add', 'acme', '--url', url]);
  const long = 'x'.repeat(5000);
  await client
    .transact()
    .append('person/17', `${SECRET}${long}`)
    .append('person/18', long, { metadata: { type: 'Moved' } })
    .put('last', long)
    .commit();
  for (let count = 0; count < 20; count++)
    await client.stream('person/17').append({ address: SECRET }, { metadata: { address: SECRET } });
  await client.group('acme').stream('person/17').append('another person');
  await client.stream('deleted').append(SECRET);
  await client.stream('deleted').delete();
  const [backup, store] = [join(directory, 'backup'), join(directory, 'new')];
  await command(['backup', backup, '--url', url]);
  const settings = ['--node', 'a', '--store', `embedded:${store}`, '--members', `a=http://127.0.0.1:${port + 1}`];
  const restore = (options: string) => command(['restore', backup, ...settings, ...options.split(' ')]);

  assert.match(
    (await restore('--erase-stream deleetd')).stderr,
    /no values of a stream deleetd \(did you mean deleted\?\)/,
  );
  assert.match((await restore('--erase-stream person/17')).stderr, /each have a stream person\/17; choose/);
  assert.match((await restore('--erase-stream person/17 --erase-in amce')).stderr, /no group amce/);
  assert.equal(existsSync(store), false);

  const { stdout } = await restore('--erase-stream person/17 --erase-stream deleted --erase-in main');
  assert.match(stdout, /ERASED 21 values of stream person\/17\n.*ERASED 1 value of stream deleted\n/);
  assert.equal(hasSecret(store), false);
  const { client: restored } = await serve(context, store, port + 1);
  const valuesOf = async (group: string, name: string) =>
    (await restored.group(group).stream(name).read()).values.map(({ value }) => value);
  assert.deepEqual(await valuesOf('main', 'person/17'), Array(21).fill(null));
  assert.deepEqual(await valuesOf('main', 'person/18'), [long]);
  assert.deepEqual((await restored.stream('person/18').read()).values[0]?.metadata, { type: 'Moved' });
  assert.deepEqual(await valuesOf('acme', 'person/17'), ['another person']);
  assert.equal(await restored.kv.get('last'), long);
});
