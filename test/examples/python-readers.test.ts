// Python's usual libraries read the feed with their default settings, and docs/recipes/follow.py resumes.
// only in test:all
// needs: python libraries
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import Database from 'libsql';
import { watched } from '../children.js';
import { cleanEnvironment } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';
import { scratchDirectory } from '../scratch.js';
import { until } from '../until.js';

const PYTHON = process.env['PYTHON'] ?? 'python3';
const CONSUMER = fileURLToPath(new URL('docs/recipes/follow.py', import.meta.resolve('#package.json')));
const READERS = `
import asyncio, json, sys, aiohttp, httpx, requests, websockets
group = sys.argv[1] + "/v1/groups/main"
def add(values, text):
    values += [each["value"] for each in json.loads(text).get("values", [])]
    return values[-1:] == ["end"]
def from_lines(lines):
    values = []
    for line in lines:
        if line.startswith("data: ") and add(values, line[6:]): return values
async def from_socket(receive):
    values = []
    while not add(values, await receive()): pass
    return values
async def main():
    events, feed = group + "/events?from=0", "ws" + group[4:] + "/feed?from=0"
    found = {"requests": from_lines(requests.get(events, stream=True).iter_lines(decode_unicode=True))}
    with httpx.stream("GET", events, timeout=None) as response: found["httpx"] = from_lines(response.iter_lines())
    async with websockets.connect(feed) as socket: found["websockets"] = await from_socket(socket.recv)
    async with aiohttp.ClientSession() as session, session.ws_connect(feed) as socket:
        found["aiohttp"] = await from_socket(socket.receive_str)
    print(json.dumps(found))
asyncio.run(main())
`;

const values = [
  'José',
  'done ✅',
  'one\u2028two\u0085',
  ...Array.from({ length: 2000 }, (_, at) => `${at} ${'x'.repeat(600)}`),
  'end',
];

/** Starts a node that has the values, and returns its address. */
async function startNode(): Promise<string> {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  // One request, so that they share an instance of more than 1 MiB.
  const body = values.map((value) => JSON.stringify({ value })).join('\n');
  const headers = { 'content-type': 'application/x-ndjson' };
  await (await fetch(`${url}/v1/groups/main/commands?timeoutMs=60000`, { method: 'POST', headers, body })).text();
  return url;
}

test('requests, httpx, websockets and aiohttp get every value unchanged', async () => {
  const { stdout } = await promisify(execFile)(PYTHON, ['-c', READERS, await startNode()], { maxBuffer: 2 ** 26 });
  assert.deepEqual(JSON.parse(stdout), { requests: values, httpx: values, websockets: values, aiohttp: values });
});

test('the consumer has each value once after kill -9, and refuses to continue in another history', async () => {
  const url = await startNode();
  const cwd = scratchDirectory();
  const env = cleanEnvironment({ PAXMESH_URL: `http://127.0.0.1:9,${url}` });
  const db = new Database(join(cwd, 'copy.db'));
  db.exec('pragma busy_timeout = 60000; create table copies (instance, value)');
  const copies = () =>
    (db.prepare('select value from copies order by rowid').all() as { value: string }[]).map(({ value }) =>
      JSON.parse(value),
    );
  const expected: unknown[] = [...values];
  for (const value of ['x'.repeat(2_000_000), 1, 2]) {
    const consumer = watched(spawn(PYTHON, [CONSUMER], { cwd, env, stdio: 'ignore' }));
    await (
      await fetch(`${url}/v1/groups/main/proposals`, {
        method: 'POST',
        body: JSON.stringify(value),
        headers: { 'content-type': 'application/json' },
      })
    ).text();
    expected.push(value);
    await until('the consumer has caught up', () => copies().length >= expected.length);
    consumer.kill('SIGKILL');
    await once(consumer, 'exit');
  }
  assert.deepEqual(copies(), expected);
  db.exec("update position set gid = '0123456789abcdef'");
  await assert.rejects(promisify(execFile)(PYTHON, [CONSUMER], { cwd, env }), { code: 1, stderr: /gid/ });
  db.close();
});
