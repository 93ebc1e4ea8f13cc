// What clients and operators get from any process of a pool, with or without a node.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { WebSocket } from 'ws';
import { DEV_NODE } from '../../src/node/config/dev-node.js';
import { freePorts } from '../free-port.js';
import { answerTo, UPGRADE } from '../raw-path.js';
import { paxmesh } from './command.js';
import { post } from './load.js';
import { CLI, cleanEnvironment, eventually } from './node-process.js';
import { feedOf, poolOf } from './pool.js';

const ORIGIN = 'https://shop.example';
const JSON_BODY = { 'content-type': 'application/json' };

test('a process without a node enforces tokens and their limits, and has metrics', async (t) => {
  const pool = await poolOf(t, 1);
  const settings = { PAXMESH_TOKENS: 'app:read:secret', PAXMESH_QUOTA_PER_MINUTE: '2', PAXMESH_CONNECTIONS_MAX: '20' };
  await pool.start(1, settings);
  const [{ url } = assert.fail()] = await pool.start(1, settings);
  const statusOf = async (method: string, token: string) =>
    (await fetch(`${url}/v1/groups/main`, { method, headers: { authorization: `Bearer ${token}` } })).status;
  assert.deepEqual([await statusOf('GET', 'wrong'), await statusOf('DELETE', 'secret')], [401, 403]);
  assert.equal((await fetch(`${url}/v1/node`, { headers: { 'paxmesh-hops': '2' } })).status, 401);
  assert.doesNotMatch(await (await fetch(`${url}/pool/report`)).text(), /"gid"/);
  await eventually('the quota is used up', async () => (await statusOf('GET', 'secret')) === 429);
  const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/socket`);
  const [, refusal] = await once(socket, 'unexpected-response');
  assert.equal(JSON.parse(await text(refusal)).code, 'unauthenticated');

  const idle = Array.from({ length: 30 }, () => connect(Number(new URL(url).port), '127.0.0.1').resume());
  t.after(() => idle.map((each) => each.destroy()));
  await Promise.all(idle.map((each) => once(each, 'connect')));
  await eventually('idle connections make way', async () => {
    await statusOf('GET', 'wrong').catch(() => null);
    return idle.filter(({ destroyed }) => destroyed).length >= 10;
  });
  const metrics = await (await fetch(`${url}/metrics`)).text();
  for (const line of [/^paxmesh_pool_holder{node="a"} 0$/m, /^paxmesh_pool_passed_requests_total{status="403"} 1$/m])
    assert.match(metrics, line);
  const documented = readFileSync('docs/operations/without-disks.md', 'utf8').match(/paxmesh_\w+/g) ?? [];
  for (const name of [...documented, 'process_cpu_seconds_total']) assert.ok(metrics.includes(`# TYPE ${name} `), name);
});

test('without tokens, a process without a node only passes on the rights of its own user', async (t) => {
  const pool = await poolOf(t, 1);
  await pool.start(1, { [DEV_NODE]: '' });
  const [{ url } = assert.fail()] = await pool.start(1, { [DEV_NODE]: '' });
  assert.equal((await paxmesh(['kv', 'put', 'seat', 'ada', '--url', url])).status, 0);
  assert.equal((await fetch(`${url}/v1/backup`, { headers: { 'paxmesh-pool-local': 'guessed' } })).status, 401);
});

test('a process without a node treats all spellings of a path alike, and never passes a peer on', async (t) => {
  const pool = await poolOf(t, 1);
  const [holder = assert.fail()] = await pool.start(1);
  const [spare = assert.fail()] = await pool.start(1);
  for (const path of ['/mesh', '/%6desh', '/mesh#', `${spare.url}/mesh`]) {
    assert.equal((await answerTo(holder.url, path, UPGRADE))[0], 101, path);
    assert.equal((await answerTo(spare.url, path, UPGRADE))[0], 503, path);
  }
  assert.notEqual((await answerTo(spare.url, '*mesh', UPGRADE))[0], 101);
  assert.match((await answerTo(spare.url, '/%6detrics'))[1], /^paxmesh_pool_holder{node="a"} 0$/m);
  assert.doesNotMatch((await answerTo(spare.url, '/%72eadyz'))[1], /main\/store/);
  assert.equal((await answerTo(spare.url, '/pool/%72eport'))[0], 404);
});

test('a web page can send metadata in UTF-8 through a process without a node', async (t) => {
  const pool = await poolOf(t, 1);
  const settings = { PAXMESH_ORIGINS: ORIGIN };
  await pool.start(1, settings);
  const [spare = assert.fail()] = await pool.start(1, settings);
  const url = `${spare.url}/v1/groups/main/streams/cart`;
  const asked = { 'access-control-request-method': 'POST', 'access-control-request-headers': 'paxmesh-metadata' };
  const preflight = await fetch(url, { method: 'OPTIONS', headers: { origin: ORIGIN, ...asked } });
  assert.equal(preflight.headers.get('access-control-allow-headers'), 'paxmesh-metadata');
  const headers = {
    ...JSON_BODY,
    origin: ORIGIN,
    'paxmesh-metadata': Buffer.from('{"city":"Zürich"}').toString('latin1'),
  };
  assert.equal((await fetch(url, { method: 'POST', headers, body: '1' })).status, 201);
  assert.match(await (await fetch(url)).text(), /"metadata":{"city":"Zürich"}/);
});

test('the answers of a pool only name a tenant to a token that can see it', async (t) => {
  const pool = await poolOf(t, 1);
  const tokens = { PAXMESH_TOKENS: 'ops:admin:secret' };
  const ops = { authorization: 'Bearer secret' };
  const [holder = assert.fail()] = await pool.start(1, { ...(await pool.withMachine()), ...tokens });
  const send = (path: string, body: string, headers: object) =>
    fetch(`${holder.url}/v1/groups${path}`, { method: 'POST', body, headers: { ...ops, ...headers } });
  assert.ok((await send('', '{"name":"secretcorp"}', JSON_BODY)).ok);
  assert.ok((await send('/secretcorp/proposals', 'x', { 'paxmesh-machine': 'odd' })).ok);
  // This process lacks the machine, so it can't take over, and its check says which group needs it.
  const misconfigured = await pool.launch({ ...tokens, PAXMESH_TIMEOUT_MS: '100' });
  const namesTenant = async (url: string, path: string, headers = {}) =>
    (await answerTo(url, path, headers))[1].includes('secretcorp');
  await eventually('the check fails', () => namesTenant(misconfigured.url, '/readyz', ops).catch(() => false));
  assert.deepEqual(
    [await namesTenant(holder.url, '/readyz', ops), await namesTenant(holder.url, '/readyz')],
    [true, false],
  );
  assert.match((await answerTo(misconfigured.url, '/readyz'))[1], /^(?!.*secretcorp).*process\/settings/);
  // Its refusals give that reason from when a request to a frozen process has failed until a probe has too, so this can take several tries.
  const read = '/v1/groups/main/kv?timeoutMs=100';
  await eventually('the process refuses a request with that reason', async () => {
    await holder.freeze();
    // The process would otherwise take the node when the claim expires.
    await pool.onClaim('a', 'PERSIST');
    await answerTo(misconfigured.url, read);
    const [toOperator, toAnybody] = await Promise.all([
      namesTenant(misconfigured.url, read, ops),
      namesTenant(misconfigured.url, read),
    ]);
    assert.equal(toAnybody, false);
    holder.thaw();
    await eventually('the check fails again', () => namesTenant(misconfigured.url, '/readyz', ops));
    return toOperator;
  });
});

test('feeds that are passed on end with a reason, and web pages can read why no node answers', async (t) => {
  const pool = await poolOf(t, 1);
  const [holder = assert.fail()] = await pool.start(1);
  const [leaving = assert.fail(), staying = assert.fail()] = await pool.start(2, {
    PAXMESH_ORIGINS: ORIGIN,
    PAXMESH_TIMEOUT_MS: '100',
  });
  const feeds = await Promise.all([feedOf(leaving), feedOf(staying)]);
  await leaving.stop();
  await pool.servers[0]?.kill();
  await holder.kill();
  assert.deepEqual(await Promise.all(feeds.map(({ closed }) => closed)), [1001, 1013]);
  const ask = async (method: string) => {
    const { status, headers } = await fetch(`${staying.url}/v1/groups/main/proposals`, {
      method,
      headers: { origin: ORIGIN },
    });
    return [status, headers.get('access-control-allow-origin')];
  };
  assert.deepEqual(await ask('OPTIONS'), [204, ORIGIN]);
  assert.deepEqual(await ask('POST'), [503, ORIGIN]);
  const outcomes = [await post(staying.url, '1', null), await post(staying.url, '1', 'key')];
  assert.deepEqual(
    outcomes.map(({ type }) => type),
    ['none', 'unknown'],
  );
  const cancelled = await fetch(`${staying.url}/v1/groups/main/proposals?key=key`, { method: 'DELETE' });
  assert.match(await cancelled.text(), /"outcome":"unknown"/);
});

test('a process without a node drops the requests that arrived during a long pause', async (t) => {
  const pool = await poolOf(t, 1);
  await pool.start(1);
  const jump = "process.on('SIGUSR2',()=>{const{now}=Date;Date.now=()=>now()+1e5;console.error('woken')})";
  const [spare = assert.fail()] = await pool.start(1, { NODE_OPTIONS: `--import="data:text/javascript,${jump}"` });
  const socket = connect(Number(new URL(spare.url).port), '127.0.0.1').on('error', () => socket.destroy());
  socket.write('GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await once(socket, 'data');
  spare.signal('SIGUSR2');
  await eventually('its clock has jumped', () => spare.stderr.includes('woken'));
  socket.write('GET /v1/node HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
  assert.equal(await text(socket).catch(() => ''), '');
  await spare.untilReady();
});

test("a process that has dropped too many pipelined writes doesn't wait for them when it stops", async (t) => {
  const pool = await poolOf(t, 1);
  const timeoutMs = 60_000;
  const settings = { PAXMESH_TIMEOUT_MS: String(timeoutMs) };
  await pool.start(1, settings);
  const [spare = assert.fail()] = await pool.start(1, settings);
  const socket = connect(Number(new URL(spare.url).port), '127.0.0.1').on('error', () => undefined);
  socket.resume().write('DELETE /v1/groups/main/kv/k HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n'.repeat(150));
  await eventually('the connection is closed', () => socket.destroyed);
  const stoppedAt = performance.now();
  await spare.stop();
  // This isn't about speed: a process that still counted them would wait for its whole timeout.
  assert.ok(performance.now() - stoppedAt < timeoutMs);
});

test('a pool refuses other members', async (t) => {
  const pool = await poolOf(t, 1);
  const [holder = assert.fail()] = await pool.start(1);
  const members = `${holder.url}/v1/groups/main/members`;
  for (const [method, path, body] of [
    ['POST', '', { id: 'b', url: 'http://127.0.0.1:9' }],
    ['PATCH', '', { voters: 3 }],
    ['PATCH', '/a', { url: 'http://127.0.0.1:9' }],
    ['POST', '/a/replace', { id: 'b', url: 'http://127.0.0.1:9' }],
    ['DELETE', '/a', undefined],
  ] as const) {
    const answer = await fetch(members + path, {
      method,
      ...(body && { headers: JSON_BODY, body: JSON.stringify(body) }),
    });
    assert.match(await answer.text(), /"status":403.*a pool has one member for each address/);
  }
  await pool.launch({ PAXMESH_NODE: 'b', PAXMESH_SEEDS: holder.url }, ['--join']);
  await eventually('the node is refused', () => holder.log.includes('only its own processes can join a pool'));
  assert.doesNotMatch(await (await fetch(members)).text(), /"id":"b"/);
});

test('a group that is removed leaves no key in Redis', async (t) => {
  const pool = await poolOf(t, 1);
  const [{ url } = assert.fail()] = await pool.start(1);
  const keys = async () => (await pool.servers[0]?.call('KEYS', '*')) as string[];
  const ofGroup = async () => (await keys()).filter((key) => /orders|checkpoints/.test(key));
  await fetch(`${url}/v1/groups`, { method: 'POST', headers: JSON_BODY, body: '{"name":"orders"}' });
  assert.equal((await post(url, '1', null, 20_000, 30_000, { group: 'orders' })).type, 'acknowledged');
  await fetch(`${url}/v1/groups/orders/checkpoints`, { method: 'POST' });
  await eventually('its value is shown', async () => (await keys()).includes('paxmesh:{main/a}:entries:orders'));
  assert.match((await ofGroup()).join(), /checkpoints/);
  await fetch(`${url}/v1/groups/orders?confirm=orders`, { method: 'DELETE' });
  await eventually('its keys are gone', async () => (await ofGroup()).length === 0);
});

test('the commands in the documentation start a pool, deploy it, and read it in Redis', async (t) => {
  const { directory } = await poolOf(t, 0);
  const blocks = (page: string, heading: string) => {
    const [section = ''] =
      readFileSync(`docs/operations/${page}.md`, 'utf8').split(`## ${heading}\n`)[1]?.split('\n## ') ?? [];
    return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, commands]) => commands).join('');
  };
  const first = await freePorts(5);
  const script = `set -e
    trap 'kill -9 $(jobs -p); redis-cli -p 8001 shutdown' EXIT
    ${blocks('without-disks', 'Try it')}
    curl -H "authorization: Bearer $PAXMESH_TOKEN" http://127.0.0.1:8084/v1/groups/main/retention
    until redis-cli -p 8001 KEYS '*' | grep -q 'a}:entries'; do sleep 0.1; done
    ${blocks('redis', 'Read it with redis-cli')}`
    .replace(/\b80(01|8\d)\b/g, (port) => String(first + (port === '8001' ? 0 : Number(port) - 8080)))
    .replace(/\bpaxmesh (?=serve|status)/g, `'${process.execPath}' '${CLI}' `)
    .replace(/^ *redis-server/m, process.env['REDIS_SERVER'] ?? '$&');
  const { stdout } = await promisify(execFile)('bash', ['-c', script], { cwd: directory, env: cleanEnvironment() });
  assert.match(stdout, /"items":.*hello.*"members":.*\nvalue\n[^\n]*hello.*\nstate\nready\n/s);
  assert.ok(stdout.includes(`"keepBytes":${Math.floor(2 ** 30 / 4 / 3)}`), 'the nodes divide a quarter of maxmemory');
  assert.doesNotMatch(stdout, /single failure domain/);
});
