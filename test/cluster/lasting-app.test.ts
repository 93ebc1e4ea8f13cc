// The app of the README, with a leader and busy keys, on stores that are much smaller than what it writes.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Paxmesh } from '../../packages/client/src/index.js';
import type { GroupStatus } from '../../src/engine/views.js';
import { send } from '../main-group.js';
import { keeper } from './keeper.js';
import { eventually, optimizeProcesses } from './node-process.js';
import { RedisCluster } from './redis-cluster.js';

const MEGABYTE = 1024 * 1024;
const STORE_MEGABYTES = 32;
/** How many times the size of a store is written in keys. The soak sets this to 10. */
const FACTOR = Number(process.env['KEY_LOAD_FACTOR'] ?? 2);
const KEY_BYTES = 20_000;
const KEYS_PER_EVENT = 8;
const ACCOUNTS = 10;

optimizeProcesses();
const keep = keeper(after);

test('an app with streams, a consumer and a leader keeps all its events while its keys overwrite a small Redis', async (t) => {
  const { cluster } = keep(await RedisCluster.start({}, 3, { maxmemory: `${STORE_MEGABYTES}mb` }));
  const paxmesh = new Paxmesh({ urls: cluster.urls });
  const stop = new AbortController();
  const options = { signal: stop.signal, onError: (error: unknown) => errors.push(error) };
  const errors: unknown[] = [];
  let terms = 0;
  const loops = [
    paxmesh.consume<{ amount: number }>('balances', { streamPrefix: 'account/', ...options }, (events, transaction) => {
      for (const { stream, value, deleted } of events) if (!deleted) transaction.add(`balance/${stream}`, value.amount);
    }),
    paxmesh.lead(
      'billing',
      async (term) => {
        for (terms++; !term.signal.aborted; await sleep(100)) await paxmesh.kv.put('billed', Date.now());
      },
      options,
    ),
  ];

  const events: string[] = [];
  try {
    while (events.length * KEYS_PER_EVENT * KEY_BYTES < FACTOR * STORE_MEGABYTES * MEGABYTE) {
      const stream = `account/${events.length % ACCOUNTS}`;
      const { instanceId, revision } = await paxmesh.stream(stream).append({ amount: 1 });
      events.push(`${instanceId} ${stream} ${revision}`);
      const text = String(instanceId).padEnd(KEY_BYTES, 'x');
      await Promise.all(Array.from({ length: KEYS_PER_EVENT }, (_, key) => paxmesh.kv.put(`busy/${key}`, text)));
    }
    const balance = async (account: number) => Number(await paxmesh.kv.get(`balance/account/${account}`));
    await eventually('the consumer has counted each event once', async () => {
      const balances = await Promise.all(Array.from({ length: ACCOUNTS }, (_, account) => balance(account)));
      return balances.reduce((sum, each) => sum + each, 0) === events.length;
    });
  } finally {
    stop.abort();
    await Promise.allSettled(loops);
  }
  assert.deepEqual([errors, terms], [[], 1]);

  for (const { url, log } of cluster.nodes) {
    const found: string[] = [];
    for await (const { instanceId, values } of new Paxmesh({ urls: url }).follow({
      from: 'earliest',
      streamPrefix: 'account/',
    })) {
      if (found.push(...values.map(({ stream, revision }) => `${instanceId} ${stream} ${revision}`)) >= events.length)
        break;
    }
    assert.deepEqual(found, events);
    const { keptBytes, movedBytes, heldBy, store } = JSON.parse(await send(url, 'GET', '')) as GroupStatus;
    assert.deepEqual([heldBy, store.warnings, movedBytes > 0], [null, [], true]);
    assert.doesNotMatch(log, /log-shortened|move-failed/);
    t.diagnostic(`${events.length} events; the log has ${keptBytes} bytes, ${movedBytes} of them in pages`);
  }
});
