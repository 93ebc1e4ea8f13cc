// Tests the client with answers that are lost or foreign, requests that arrive late, and nodes that are slow or refuse it.
// only in test:all
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { Paxmesh, type PaxmeshError } from '../../packages/client/src/index.js';
import { defineMachine, reject } from '../../src/index.js';
import { keeper } from '../cluster/keeper.js';
import { host } from '../embed/hosts.js';
import { inWorld } from '../world/tests.js';
import { FaultProxy } from './fault-proxy.js';

const { after, test } = inWorld();
const keep = keeper(after);

/** `paxmesh` goes through the proxy first and then to the node itself, `other` only to the node. */
async function world() {
  const app = await host({}, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const proxy = keep(await FaultProxy.start(url));
  return { proxy, paxmesh: new Paxmesh({ urls: [proxy.url, url] }), other: new Paxmesh({ urls: url }), url };
}

test('a write whose answer is lost is applied once, and returns its result', async () => {
  const { proxy, paxmesh } = await world();
  proxy.next('lose-answer', 'lose-answer');
  assert.equal(await paxmesh.kv.add('invoice', 1), 1);
  assert.equal(await paxmesh.kv.add('invoice', 1), 2);
});

test('a closed client cannot lead', async () => {
  const { other } = await world();
  await other.close();
  await assert.rejects(async () => other.lead('boss', () => undefined), { code: 'aborted' });
});

test('a write that was refused has no effect even if an earlier copy of it arrives late', async () => {
  const { proxy, paxmesh, other } = await world();
  const holder = await other.lock('printer');
  proxy.next('hold-request');
  await assert.rejects(paxmesh.lock('printer'), { code: 'lock-held', outcome: 'none' });
  await holder.release();
  await proxy.deliver();
  await using next = await other.lock('printer');
  assert.ok(next.isHeld);
});

test('a write is applied once when a gateway replaces its answer, and unknown when no node can tell', async () => {
  const { proxy, paxmesh, other } = await world();
  proxy.next('replace-answer');
  assert.equal(await paxmesh.kv.add('invoice', 1), 1);
  const behind = new Paxmesh({ urls: proxy.url, timeoutMs: 1000 });
  proxy.next(...Array.from({ length: 100 }, () => 'replace-answer' as const));
  await assert.rejects(behind.kv.put('order', 'paid'), { code: 'internal', outcome: 'unknown', status: 504 });
  assert.equal(await other.kv.get('order'), 'paid');
});

test('a rejection has its details even if the client had to ask for its outcome', async () => {
  const closed = defineMachine({ name: 'closed', initial: () => ({}), apply: () => reject('closed', { opensAt: 9 }) });
  const app = await host({ machines: [closed] }, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.stream('orders').append('first');
  const losingAnswers: typeof fetch = async (input, init) => {
    const response = await fetch(input, init);
    return init?.method === 'POST' ? new Response('bad gateway', { status: 502 }) : response;
  };
  const paxmesh = new Paxmesh({ urls: url, fetch: losingAnswers });
  await paxmesh.kv.get('any');
  const failure = (call: Promise<unknown>) =>
    call.then(
      () => assert.fail('accepted'),
      (error: PaxmeshError) => error,
    );

  const conflict = await failure(paxmesh.stream('orders').append('second', { ifRevision: 0 }));
  assert.deepEqual([conflict.code, conflict.outcome, conflict.details['revision']], ['precondition-failed', 'none', 1]);
  const rejection = await failure(paxmesh.machine('closed').propose('open'));
  assert.deepEqual([rejection.code, rejection.outcome, rejection.details['opensAt']], ['command-rejected', 'none', 9]);
});

test('a write whose result is missing is only committed if the node is sure of that', async () => {
  const { url } = await world();
  const missing = { state: 'applied', instanceId: 4, index: 0, result: null, code: 'result-not-kept' };
  for (const outcome of ['unknown', undefined]) {
    const settling: typeof fetch = async (input, init) => {
      if (init?.method === 'POST') return new Response('bad gateway', { status: 502 });
      const response = await fetch(input, init);
      if (init?.method !== 'DELETE') return response;
      return Response.json({ ...missing, outcome }, { headers: response.headers });
    };
    const proposed = new Paxmesh({ urls: url, fetch: settling }).propose(1);
    await assert.rejects(proposed, { code: 'result-not-kept', outcome: outcome ?? 'committed' });
  }
});

test('keys of writes that were answered are released with the next write', async () => {
  const { proxy, paxmesh, url } = await world();
  await paxmesh.propose(1);
  await paxmesh.propose(2);
  const [first = '', second = ''] = proxy.seen;
  const { idempotencyKey } = JSON.parse(first);
  assert.equal(JSON.parse(second).release, JSON.parse(second).idempotencyKey);
  const known = await fetch(`${url}/v1/groups/main/proposals/${encodeURIComponent(idempotencyKey)}`);
  assert.equal(known.status, 404);
});

test('a write is applied once when a proxy has sent it twice, because the first copy was slow', async () => {
  const { proxy, paxmesh } = await world();
  proxy.next('send-copy');
  assert.equal(await paxmesh.kv.add('invoice', 1), 1);
  assert.equal(await paxmesh.kv.add('invoice', 1), 2);
  await proxy.deliver();
  assert.equal(await paxmesh.kv.add('invoice', 1), 3);
});

test('a request that waits in line for a lock is pending until it has the lock', async () => {
  const { other, url } = await world();
  const state = async () => {
    const answer = await fetch(`${url}/v1/groups/main/proposals/mine`);
    return ((await answer.json()) as { readonly state?: string }).state;
  };
  const holder = await other.lock('printer');
  const waiting = fetch(`${url}/v1/groups/main/locks/printer?waitMs=60000`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json', 'idempotency-key': 'mine' },
    body: '{"owner":"ada","ttlMs":60000}',
  });
  await setTimeout(1000);
  assert.equal(await state(), 'pending');
  await holder.release();
  assert.equal((await waiting).status, 200);
  assert.equal(await state(), 'applied');
});

test('concurrent calls are batched into few requests, and each gets its own answer', async () => {
  const { proxy, paxmesh } = await world();
  const all = [
    ...Array.from({ length: 2000 }, (_, n) => paxmesh.kv.put(`burst/${n}`, n)),
    ...Array.from({ length: 2000 }, () => paxmesh.kv.add('burst', 1)),
  ];
  const refused = paxmesh.kv.put('burst/0', 'other', { ifAbsent: true });
  await assert.rejects(refused, { code: 'precondition-failed', outcome: 'none' });
  const numbers = (await Promise.all(all)).slice(2000) as number[];
  assert.equal(new Set(numbers).size, 2000);
  assert.ok(proxy.seen.length < 20, `${proxy.seen.length} requests`);
  let next = 0;
  for await (const { key, value } of paxmesh.kv.list<number>('burst/')) {
    assert.equal(key, `burst/${value}`);
    next += 1;
  }
  assert.equal(next, 2000);
});

test('no lock is lost while the nodes are overloaded', async () => {
  const { url } = await world();
  const commandMs = 8;
  let busyUntil = 0;
  const slow: typeof fetch = async (input, init) => {
    const lines = String(init?.body ?? '').split('\n').length;
    busyUntil = Math.max(busyUntil, performance.now()) + lines * commandMs;
    await setTimeout(busyUntil - performance.now(), null, { signal: init?.signal as AbortSignal });
    return fetch(input, init);
  };
  const paxmesh = new Paxmesh({ urls: url, fetch: slow, timeoutMs: 60_000 });
  const locks = await Promise.all(Array.from({ length: 500 }, (_, n) => paxmesh.lock(`lock-${n}`)));
  await Promise.all(Array.from({ length: 2000 }, (_, n) => paxmesh.kv.put(`burst/${n}`, n)));
  assert.equal(locks.filter(({ isHeld }) => isHeld).length, 500);
});

test('a node that does not know the token or the group is skipped', async () => {
  const token = 'the-new-token-of-the-shop';
  const group = 'shop';
  const apps = [
    await host({ groups: 'shop', tokens: 'shop:write:the-old-token-of-the-shop' }, { forceCloseConnections: true }),
    await host({}, { forceCloseConnections: true }),
    await host({ groups: 'shop', tokens: `shop:write:${token}` }, { forceCloseConnections: true }),
  ];
  const urls = await Promise.all(apps.map((app) => app.listen({ port: 0, host: '127.0.0.1' })));
  await Promise.all(apps.map((app) => app.paxmesh.whenReady()));
  const paxmesh = new Paxmesh({ urls, token, group });
  await paxmesh.kv.put('a', 1);
  assert.equal(await new Paxmesh({ urls, token, group }).kv.get('a'), 1);
  for await (const change of new Paxmesh({ urls, token, group }).kv.watch('a')) if (change.type === 'ready') break;
  await assert.rejects(new Paxmesh({ urls, token: 'unknown', group }).kv.put('a', 2), { code: 'unauthenticated' });
});
