// only in test:all
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, constants, createReadStream, openSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { LogOutput } from '../../src/node/log-output.js';
import { eventually, NodeProcess } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';

const directory = scratchDirectory();

test('lines that a pipe does not take are dropped and counted, and the others arrive whole and in order', async () => {
  const path = join(directory, 'pipe');
  execFileSync('mkfifo', [path]);
  const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  let reported = 0;
  const log = new LogOutput({ fd }, (dropped) => {
    reported += dropped;
  });
  const lines = Array.from({ length: 3000 }, (_, number) => `${number} ${'x'.repeat(1000)}\n`);
  for (const line of lines) log.write(line);
  assert.ok(log.dropped > 0);
  let text = '';
  const reader = createReadStream(path, 'utf8').on('data', (piece) => {
    text += piece;
  });
  await eventually('the loss is reported', () => reported === log.dropped);
  log.write('the last line\n');
  await eventually('the last line arrives', () => text.endsWith('the last line\n'));
  assert.equal(text, `${lines.slice(0, lines.length - log.dropped).join('')}the last line\n`);
  reader.destroy();
  closeSync(fd);
});

test('a node whose log is on a full disk serves, and ends when it is told to', async () => {
  const port = await freePort();
  for (const format of ['json', 'text']) {
    const node = new NodeProcess(format, port, directory, {
      PAXMESH_MEMBERS: `${format}=http://127.0.0.1:${port}`,
      PAXMESH_STORE: `embedded:${join(directory, format)}`,
      PAXMESH_LOG_FORMAT: format,
    });
    symlinkSync('/dev/full', node.logFile);
    try {
      node.start();
      await node.untilReady();
      assert.deepEqual(await node.stop(), { status: 0, signal: null });
    } finally {
      await node.kill();
    }
  }
});
