// Runs the program of packages/jobs/docs/jobs.md that works on an old queue in Redis until it is empty.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { Queue, withBackend } from 'bullmq';
import { watched } from '../../../../test/children.js';
import { Cluster } from '../../../../test/cluster/cluster.js';
import { eventually } from '../../../../test/cluster/node-process.js';
import { RedisServer } from '../../../../test/redis-server.js';
import { createPaxmeshBackend } from '../../src/index.js';

const RECIPES = join(import.meta.dirname, '../../recipes');

test('the jobs of the old queue and of the new one are done, and the old schedule ends', async () => {
  const redis = await RedisServer.start();
  const cluster = await Cluster.start({ nodes: 1 });
  const program = join(RECIPES, 'two-queues-here.js');
  try {
    const old = new Queue('mails', { connection: { host: '127.0.0.1', port: redis.port } });
    await old.add('welcome', { to: 'ada' });
    await old.add('welcome', { to: 'bob' }, { delay: 2000 });
    await old.upsertJobScheduler('digest', { every: 3_600_000 }, { data: { to: 'all' } });
    const mails = new (withBackend(createPaxmeshBackend).Queue)('mails', { connection: { urls: cluster.urls } });
    await mails.add('welcome', { to: 'eve' });

    const text = await readFile(join(RECIPES, 'two-queues.js'), 'utf8');
    await writeFile(
      program,
      text.replace('6379', String(redis.port)).replace('http://127.0.0.1:7001', cluster.urls.join()),
    );
    const child = watched(spawn(process.execPath, [program], { stdio: ['ignore', 'pipe', 'inherit'] }));
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (piece) => {
      output += piece;
    });
    await eventually('the old queue is empty', () => output.includes('the old queue is empty\n'));
    child.kill();
    const lines = output.trim().split('\n').sort();
    assert.deepEqual(
      lines.filter((line) => !line.includes('all')),
      [...['mail to ada', 'mail to bob', 'mail to eve', 'the old queue is empty']],
    );
    assert.equal(await old.getJobSchedulersCount(), 0);
    await Promise.all([old.close(), mails.close()]);
  } finally {
    await rm(program, { force: true });
    await cluster.close();
    await redis.stop();
  }
});
