// Nodes of a user without a home, as in a container with --user.
// only in test:all
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { watched } from '../children.js';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { ProcessCluster } from './cluster.js';
import { CLI, cleanEnvironment, eventually } from './node-process.js';

const NO_HOME = { TEST_HOME: '/dev/null/home' };

test('the nodes of paxmesh dev form a cluster', async (t) => {
  const port = await freePorts(3);
  const args = [CLI, 'dev', '--nodes', '2', '--port', String(port), '--data', scratchDirectory()];
  const dev = watched(spawn(process.execPath, args, { env: cleanEnvironment(NO_HOME), stdio: 'ignore' }));
  const ended = once(dev, 'exit');
  t.after(() => dev.kill() && ended);
  const isReady = async () => (await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => null))?.ok === true;
  await eventually('the cluster is ready', isReady);
});

test('another node says why its peers will refuse it', async (t) => {
  const cluster = await ProcessCluster.make({ nodes: 2, env: NO_HOME });
  t.after(() => cluster.close());
  const node = cluster.node('a');
  node.start();
  await eventually('it names the cause', () => /no home directory.*PAXMESH_CLUSTER_SECRET/.test(node.log));
});
