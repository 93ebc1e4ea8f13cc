// Runs `paxmesh kv` and `paxmesh status --wait` against one node.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { host } from '../embed/hosts.js';
import { freePort, freePorts } from '../free-port.js';
import { paxmesh } from './command.js';

test('kv returns each value byte for byte, and lists JSON as it was written', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const kv = (...args: string[]) => paxmesh(['kv', ...args], { env: { PAXMESH_URL: url } });
  const values = ['{"id":9007199254740993,"price":0.10,"a":1,"a":2}', 'text without an end', '\ufeffa mark\n'];
  for (const value of values) {
    assert.equal((await kv('put', 'value', value)).status, 0);
    assert.equal((await kv('get', 'value')).stdout, value);
  }
  await kv('put', 'value', values[0] ?? '');
  assert.equal((await kv('list')).stdout, `value ${values[0]}\n`);
  assert.match((await kv('list', '--json')).stdout, /"value":\{"id":9007199254740993,"price":0\.10,"a":1,"a":2\}/);
  const refused = await kv('put', 'value', '[INFO] started');
  assert.equal(refused.status, 2);
  assert.match(refused.stderr, /add --text/);
  assert.equal((await kv('put', '--text', 'value', '[INFO] started')).status, 0);
  assert.equal((await kv('get', 'value')).stdout, '[INFO] started');
});

test('kv get tells a missing key from a cluster that does not answer by its exit status', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const statusOf = async (node: string, ...args: string[]) =>
    (await paxmesh(['kv', ...args], { env: { PAXMESH_URL: node }, input: '' })).status;
  assert.equal(await statusOf(url, 'put', 'flag', 'true'), 0);
  assert.equal(await statusOf(url, 'get', 'flag'), 0);
  assert.equal(await statusOf(url, 'get', 'flat'), 3);
  assert.equal(await statusOf('http://127.0.0.1:1', 'get', 'flag'), 1);
  assert.equal(await statusOf(url, 'add', 'seats', '1', '--max', '1'), 0);
  assert.equal(await statusOf(url, 'add', 'seats', '1', '--max', '1'), 1);
  assert.equal(await statusOf(url, 'add', 'seats', 'one'), 2);
});

test('a negative number is an argument, and JSON is printed on one line', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const run = (args: string[], input = '') => paxmesh(args, { env: { PAXMESH_URL: url }, input });
  assert.equal((await run(['kv', 'add', 'stock', '-2'])).stdout, '-2\n');
  const proposed = await run(['propose', '--json'], '{\n  "order": 17\n}\n');
  const { instanceId } = JSON.parse(proposed.stdout) as { instanceId: number };
  const { stdout } = await run(['get', '--json', String(instanceId)]);
  assert.match(stdout, /"value":\{ {3}"order": 17 \} \}.*\n$/);
  assert.equal(stdout.split('\n').length, 2);
});

test('status --wait waits for a node that does not answer yet', async () => {
  const port = await freePort();
  const waiting = paxmesh(['status', '--wait', '2m'], { env: { PAXMESH_URL: `http://127.0.0.1:${port}` } });
  const app = await host({ members: `a=http://127.0.0.1:${port}` }, { forceCloseConnections: true });
  await app.listen({ port, host: '127.0.0.1' });
  const { status, stdout, stderr } = await waiting;
  assert.equal(status, 0, stderr);
  assert.match(stdout, /^node a at /);
});

test('status --wait --others waits while another node is down, but not on a node that cannot serve itself', async () => {
  const port = await freePorts(3);
  const names = ['a', 'b', 'c'];
  const members = names.map((node, index) => `${node}=http://127.0.0.1:${port + index}`).join();
  const apps = await Promise.all(names.map((node) => host({ node, members }, { forceCloseConnections: true })));
  await Promise.all(apps.map((app, index) => app.listen({ port: port + index, host: '127.0.0.1' })));
  await Promise.all(apps.map((app) => app.paxmesh.whenReady()));
  const mayStop = (wait: string) =>
    paxmesh(['status', '--wait', wait, '--others'], { env: { PAXMESH_URL: `http://127.0.0.1:${port}` } });
  assert.equal((await mayStop('2m')).status, 0);
  await apps[2]?.close();
  assert.match((await mayStop('1ms')).stderr, /c is down/);
  await apps[1]?.close();
  const { status, stderr } = await mayStop('2m');
  assert.equal(status, 0, stderr);
});
