// `paxmesh jobs`
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { watched } from '../../../test/children.js';
import { CLI, cleanEnvironment } from '../../../test/cluster/node-process.js';
import { host } from '../../../test/embed/hosts.js';
import { endJob, takeJob } from '../../../test/worker-commands.js';

test('jobs are added, listed with the reason when they have failed, retried and deleted', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const env = cleanEnvironment({ PAXMESH_URL: url });
  const run = async (...args: string[]) => {
    const child = watched(spawn(process.execPath, [CLI, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] }));
    const [[status], output, errors] = await Promise.all([once(child, 'exit'), text(child.stdout), text(child.stderr)]);
    assert.deepEqual([status, errors], [0, '']);
    return output;
  };
  assert.equal(await run('jobs', 'add', 'mail', '{"to": "ada"}', '--id', 'm1'), 'm1\n');
  assert.equal(await run('jobs', 'add', 'mail', 'hello', '--id', 'm2'), 'm2\n');
  const jobs = app.paxmesh.machine('job');
  await jobs.propose(takeJob('mail'));
  await jobs.propose(endJob('mail', 'm1', ['failed', 'down']));
  const failed = 'm1 failed attempt 1 of 20 {"to":"ada"} (down)\n';
  assert.equal(await run('jobs', 'list', 'mail'), `m2 waiting "hello"\n${failed}`);
  assert.equal(await run('jobs', 'list', 'mail', '--state', 'failed'), failed);
  assert.equal(await run('jobs', 'retry', 'mail'), '1\n');
  assert.equal(await run('jobs', 'list'), 'mail 2 waiting, 0 delayed, 0 active, 0 failed\n');
  await assert.rejects(run('jobs', 'delete', 'mail', 'm1', '--state', 'failed'), /either the id of a job, or --state/);
  await run('jobs', 'delete', 'mail', 'm2');
  assert.equal(await run('jobs', 'list', 'mail'), 'm1 waiting {"to":"ada"}\n');
});
