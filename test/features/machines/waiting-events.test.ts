// In protocol 1, this build appends a machine's events a little later than 260645b4 did, which must not look like edited rules.
import assert from 'node:assert/strict';
import { defineMachine } from 'paxmesh';
import { ProcessCluster } from '../../cluster/cluster.js';
import { inWorld } from '../../world/tests.js';
import { Admin } from './admin.js';

const { simulation, test } = inWorld();

const MEGABYTE = 1024 * 1024;

const shop = defineMachine({
  name: 'shop',
  initial: () => ({ orders: 0 }),
  apply(state, _order: number, { append }) {
    append('orders', ++state.orders);
  },
  query: ({ orders }) => orders,
});

test('a node that had no space to record its outcomes starts from a log that ends with waiting events', async () => {
  simulation.nodes.definitionsFor = () => [shop];
  simulation.nodes.protocolsFor = () => ({ oldest: 1, newest: 1 });
  const cluster = await ProcessCluster.start();
  try {
    const c = cluster.node('c');
    Object.assign(simulation.nodes.diskOf(c), { capacity: 256 * MEGABYTE, foreignBytes: 244 * MEGABYTE });
    await c.kill();
    c.start();
    await c.untilReady();
    const admin = new Admin(cluster.node('a').url, 'shop');
    for (const order of [1, 2]) await admin.propose(order);
    for (let count = 0; count < 5; count++) await admin.send('POST /proposals', {}, JSON.stringify('x'.repeat(1000)));
    await c.kill();
    simulation.nodes.diskOf(c).foreignBytes = 0;
    c.start();
    await c.untilReady();
    assert.equal(await new Admin(c.url, 'shop').query(), 2);
  } finally {
    await cluster.close();
  }
});
