// only in test:all
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { paxmesh } from '../cluster/command.js';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';

test('when a node refuses to start, dev prints the reason and nothing about stopping', async () => {
  const data = scratchDirectory();
  const port = String(await freePorts(2));
  const args = ['dev', '--nodes', '1', '--port', port, '--data', data, '--machines', '/none/seats.js'];
  const { status, stdout, stderr } = await paxmesh(args);
  assert.equal(status, 1);
  assert.match(stdout, /^Paxmesh: [^\n]*\n+$/);
  assert.match(stderr, /^paxmesh: [^\n]*seats\.js: there is no such file\n$/);
});

test('dev refuses a setting that it chooses for its nodes, and says what to use', async () => {
  const { status, stderr } = await paxmesh(['dev'], { env: { PAXMESH_LISTEN: '127.0.0.1:8000' } });
  assert.equal(status, 1);
  assert.equal(stderr, 'paxmesh: paxmesh dev does not support PAXMESH_LISTEN: use --port\n');
});

test("dev and an app refuse each other's data", async () => {
  const program = `
import { createServer } from 'node:http';
import { attach } from '${import.meta.resolve('../../src/index.js')}';
const node = await attach(createServer());
await node.close();`;
  const app = ['app.mjs'];
  const afterApp = scratchDirectory();
  const afterDev = scratchDirectory();
  for (const project of [afterApp, afterDev]) {
    writeFileSync(join(project, 'package.json'), '{}');
    writeFileSync(join(project, 'app.mjs'), program);
  }
  const first = spawnSync(process.execPath, app, { cwd: afterApp, encoding: 'utf8' });
  assert.match(first.stderr, /new-store: the store in \/.*\/\.paxmesh\/a is empty, so this node founds a new cluster/);
  const port = String(await freePorts(2));
  const dev = ['dev', '--nodes', '1', '--port', port, '--machines', '/none/seats.js'];
  const { stderr } = await paxmesh(dev, { cwd: afterApp });
  assert.equal(stderr, 'paxmesh: .paxmesh/a has the data of an app; choose another directory with --data\n');

  await paxmesh(dev, { cwd: afterDev });
  const refused = spawnSync(process.execPath, app, { cwd: afterDev, encoding: 'utf8' });
  assert.match(
    refused.stderr,
    /ConfigError: paxmesh: the folder .*\.paxmesh has the data of paxmesh dev; set the option store/,
  );
});
