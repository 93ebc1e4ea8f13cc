// only in test:all
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';
import Fastify from 'fastify';
import { paxmesh } from 'paxmesh';
import { Incidents } from '../../plugins/incidents.js';
import type { ReadyCheck } from '../../src/engine/views.js';

test("a node's problem is logged once, however many groups it affects and however often it recurs", () => {
  const lines: string[] = [];
  const logAt = (level: string) => (_: unknown, text: string) => void lines.push(`${level} ${text}`);
  const incidents = new Incidents({ info: logAt('info'), warn: logAt('warn'), error: logAt('error') } as never);
  const down = ['main', 'orders'].map((group): ReadyCheck => {
    return { name: `${group}/quorum`, ok: false, code: 'no-quorum', detail: 'b and c are down; start one of them' };
  });
  const full: ReadyCheck = { name: 'main/store', ok: true, code: 'store-unavailable', detail: 'add space' };
  let now = 0;
  const pass = (seconds: number, checks: readonly ReadyCheck[]) => {
    for (const end = now + seconds * 1000; now < end; now += 1000) incidents.update(checks, now);
  };
  pass(3, down);
  pass(10, []);
  assert.deepEqual(lines, [], 'an election is no incident');
  pass(60, down);
  pass(10, []);
  pass(60, down);
  assert.deepEqual(lines.splice(0), ['error b and c are down; start one of them']);
  pass(6, [{ name: 'main/store', ok: false, code: 'catching-up', detail: 'the log is being read' }]);
  assert.deepEqual(lines.splice(0), ['warn the log is being read']);
  pass(70, [full]);
  assert.deepEqual(lines.splice(0), ['warn add space', 'warn no-quorum is over', 'warn catching-up is over']);
  incidents.expect('no-quorum');
  pass(10, down);
  assert.deepEqual(lines, [], 'a process that stops with all others expects to lose them');
});

test('an app without a logger still says on stderr what is wrong', async () => {
  const program = `
    import Fastify from 'fastify';
    import { paxmesh } from 'paxmesh';
    const app = Fastify();
    const members = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3';
    await app.register(paxmesh, { node: 'a', store: 'memory:', allowUnsafeStore: true, members });
    await app.listen({ port: 0, host: '127.0.0.1' });
  `;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let text = '';
  for await (const piece of child.stderr) {
    text += piece;
    if (text.includes('no-quorum')) child.kill();
  }
  assert.match(text, /paxmesh .* error no-quorum .*b and c are down; start them/);
});

const SERVERS = {
  attach: `
    import { createServer } from 'node:http';
    import { attach } from 'paxmesh';
    const server = createServer().listen(0, '127.0.0.1');
    const node = await attach(server, options);`,
  'Fastify that handles the signal itself': `
    import Fastify from 'fastify';
    import { paxmesh } from 'paxmesh';
    const app = Fastify();
    process.once('SIGTERM', () => app.close());
    await app.register(paxmesh, options);
    await app.listen({ port: 0, host: '127.0.0.1' });
    const node = app.paxmesh;`,
};

for (const [name, server] of Object.entries(SERVERS)) {
  test(`a server that is told to stop while it waits for the others ends without an error: ${name}`, async () => {
    const program = `
      const members = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3';
      const options = { node: 'a', store: 'memory:', allowUnsafeStore: true, members, drainMs: 0 };
      ${server}
      setTimeout(() => console.log('waiting'));
      await node.whenReady();
    `;
    const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const ended = once(child, 'exit');
    const errors = text(child.stderr);
    child.stdout.once('data', () => child.kill());
    assert.deepEqual(await ended, [0, null], await errors);
    assert.doesNotMatch(await errors, /Error|Warning/);
  });
}

test('an app whose Redis does not answer learns which option to correct', async () => {
  const app = Fastify({ pluginTimeout: 600_000 });
  await app.register(paxmesh, { store: 'redis://127.0.0.1:1' });
  const ready = (async () => app.ready())();
  await assert.rejects(ready, /^StoreUnusable: Redis at redis:.*127\.0\.0\.1:1: start it, or correct store;/);
  await app.close();
});

test('the log of an app names options instead of environment variables', async () => {
  const log = new URL('../../src/embed/log.js', import.meta.url);
  const program = `import { createLog } from '${log}'; createLog().warn('set the same PAXMESH_CLUSTER_SECRET');`;
  const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  assert.match(stderr, /set the same clusterSecret\n/);
});
