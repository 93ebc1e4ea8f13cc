import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type Lock, Paxmesh } from '../../packages/client/src/index.js';
import { host } from '../embed/hosts.js';
import { inWorld } from '../world/tests.js';

const { test } = inWorld();

test('a client that knows the cluster waits for the end of an outage before it leads', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const urls = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  let isDown = false;
  const paxmesh = new Paxmesh({
    urls,
    timeoutMs: 1000,
    fetch: async (...request) => {
      if (isDown) throw new TypeError('fetch failed');
      return fetch(...request);
    },
  });
  await paxmesh.kv.put('k', 1);
  isDown = true;
  const led = paxmesh.lead('billing', () => 'led');
  await assert.rejects(paxmesh.kv.get('k', { timeoutMs: 2000 }), { code: 'unreachable' });
  isDown = false;
  assert.equal(await led, 'led');
  await paxmesh.close();
  await app.close();
});

test('a job that returns because its client is closed is taken over', async () => {
  const app = await host({}, { forceCloseConnections: true });
  const urls = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const paxmesh = new Paxmesh({ urls });
  const stopEarly = (term?: Lock) => Promise.all([once(term?.signal ?? assert.fail(), 'abort'), paxmesh.close()]);
  assert.equal(await paxmesh.once('report', stopEarly, { takeOver: true }), false);
  assert.equal(await app.paxmesh.once('report', () => undefined, { takeOver: true }), true);
  await app.close();
});
