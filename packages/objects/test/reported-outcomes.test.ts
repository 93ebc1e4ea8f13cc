import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../src/core/random.js';
import { SimulatedServers } from './simulated-servers.js';

test('a server reads its own change after an update, even if another node has reported the outcome', async () => {
  const [server] = new SimulatedServers(3, new Random(1)).servers;
  assert.ok(server !== undefined);
  const counter = server.objects.shared('counter', { n: 0 });
  for (let n = 1; n <= 20; n++) {
    await server.update(() => {
      counter.n += 1;
    });
    assert.equal(counter.n, n);
  }
});
