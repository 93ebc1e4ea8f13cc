// Runs the suites of `paxmesh/test` on the example's own store and network, and then a cluster with them.
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import Fastify from 'fastify';
import { FileStore } from '../../examples/ports/file-store.js';
import { LocalNetwork } from '../../examples/ports/local-network.js';
import { paxmesh } from '../../src/index.js';
import { logStoreSuite, transportSuite } from '../../src/test.js';
import { scratchDirectory } from '../scratch.js';

describe('a store of your own', () => {
  logStoreSuite(test, async () => {
    const directory = scratchDirectory();
    return { store: () => new FileStore(directory), destroy: () => rm(directory, { recursive: true }) };
  });
});

describe('a network of your own', () => {
  transportSuite(test, async () => {
    const nodes = new Set<LocalNetwork>();
    return {
      node: async (id) => ({ transport: new LocalNetwork(nodes), address: { id, url: '' }, store: `store of ${id}` }),
      until: async (_what, condition) => {
        while (!condition()) await turn();
      },
      deliverAll: async () => {
        for (let count = 0; count < 10; count++) await turn();
      },
      end: async () => {
        for (const node of nodes) await node.close();
      },
    };
  });
});

test('a cluster with its own store and network keeps its values when all nodes are started again', async () => {
  const directory = scratchDirectory();
  const ids = ['a', 'b', 'c'];
  const members = ids.map((id) => ({ id, url: `http://${id}.test` }));
  const start = async () => {
    const nodes = new Set<LocalNetwork>();
    const open = async (id: string) => {
      const app = Fastify();
      const store = new FileStore(join(directory, id));
      await app.register(paxmesh, { node: id, members, store, network: new LocalNetwork(nodes), insecure: true });
      await app.ready();
      return app;
    };
    const apps = await Promise.all(ids.map(open));
    await Promise.all(apps.map((app) => app.paxmesh.whenReady()));
    return apps;
  };
  const first = await start();
  await first[0]?.paxmesh.kv.put('color', 'green');
  await Promise.all(first.map((app) => app.close()));
  const second = await start();
  assert.equal(await second[2]?.paxmesh.kv.get('color'), 'green');
  await Promise.all(second.map((app) => app.close()));
});
