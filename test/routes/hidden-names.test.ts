// In a cluster with tokens, /readyz, /metrics and refusals only reveal what the caller can see.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { ReadyCheck } from '../../src/engine/views.js';
import { tokenOf } from '../../src/http/access.js';
import { type ServedNode, serveNode } from './served-node.js';

const OPS = 'a-token-of-the-settings';
let served: ServedNode;
let acme: string;
let added: ReadyCheck = { name: 'process', ok: true, code: null, detail: 'ok' };

const ask = (url: string, token?: string, method: 'GET' | 'OPTIONS' | 'POST' | 'PUT' = 'GET', payload?: object) =>
  served.app.inject({
    method,
    url,
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    ...(payload && { payload }),
  });
const namesIn = (text: string) => ['acme', 'secretcorp', 'ledger'].filter((name) => text.includes(name));

before(async () => {
  const tokens = [{ ...tokenOf('ops', OPS), role: 'admin' as const }];
  served = await serveNode({ tokens, groups: ['main', 'acme', 'secretcorp'] });
  served.app.readiness.add(() => added);
  acme = (await ask('/v1/tokens', OPS, 'POST', { name: 'web', role: 'read', group: 'acme' })).json().token;
});
after(() => served.app.close());

test('/readyz names the groups that a token can see, and only main without a valid one', async () => {
  for (const [token, names] of [
    [undefined, []],
    ['wrong', []],
    [acme, ['acme']],
    [OPS, ['acme', 'secretcorp']],
  ] as const) {
    for (const method of ['GET', 'OPTIONS'] as const) {
      const { statusCode, body } = await ask('/readyz', token, method);
      assert.deepEqual([statusCode, namesIn(body)], [200, names]);
    }
  }
  const { checks } = (await ask('/readyz')).json<{ checks: readonly ReadyCheck[] }>();
  const stores = checks.map(({ name }) => name).filter((name) => name.endsWith('/store'));
  assert.deepEqual(stores.sort(), ['*/store', 'main/store']);
});

test('a failing check keeps its kind and its code, but only a token for all groups gets its details', async () => {
  for (const [name, shown] of [
    ['secretcorp/store', '*/store'],
    ['main/store', 'main/store'],
    ['pool/a', 'pool/a'],
    ['secretcorp/quorum', '*/quorum'],
  ] as const) {
    added = { name, ok: false, code: 'store-unavailable', detail: 'the stream ledger of secretcorp is too long' };
    for (const token of [undefined, acme]) {
      const answer = await ask('/readyz', token);
      assert.doesNotMatch(answer.body, /secretcorp|ledger/);
      const { code, detail } = answer.json();
      assert.deepEqual([answer.statusCode, code, detail.split(':')[0]], [503, 'store-unavailable', shown]);
    }
    assert.equal((await ask('/readyz', OPS)).json().detail, `${name}: ${added.detail}`);
  }
});

test('everybody can read why main has no majority', async () => {
  added = { name: 'main/quorum', ok: false, code: 'halted', detail: 'b and c are down' };
  assert.equal((await ask('/readyz')).json().detail, 'main/quorum: b and c are down');
});

test('without a token, /metrics has the longest lag in main instead of the names of consumers', async () => {
  await ask('/v1/groups/main/consumers/ledger-idle', OPS, 'PUT', { streamPrefix: 'other' });
  await ask('/v1/groups/main/consumers/ledger-late', OPS, 'PUT', { machines: ['log'] });
  await ask('/v1/groups/main/consumers/ledger-quiet', OPS, 'PUT', { streamPrefix: 'other' });
  await served.commit('1');
  const lags = async (token?: string) => (await ask('/metrics', token)).body.match(/^paxmesh_consumer_lag.*/gm) ?? [];
  assert.equal((await lags(OPS)).filter((line) => line.includes('consumer="ledger-')).length, 3);
  const [longest = '', ...others] = await lags();
  assert.deepEqual(others, []);
  assert.ok(Number(/^\w+\{group="main"\} (.*)/.exec(longest)?.[1]) > 0, longest);
  assert.equal((await ask('/metrics', 'wrong')).statusCode, 401);
});

test('a new metric cannot show a new kind of name without a token', async () => {
  for (const type of ['gauge', 'counter'] as const)
    served.app.metrics.add({ name: `new_${type}`, type, help: 'New', read: () => [[{ topic: 'ledger' }, 1]] });
  assert.deepEqual(namesIn((await ask('/metrics')).body), []);
  assert.equal((await ask('/metrics', OPS)).body.match(/^new_\w+\{topic="ledger"\} 1$/gm)?.length, 2);
});

test('a refusal does not reveal whether the group exists, or anything about it', async () => {
  for (const token of [undefined, acme]) {
    for (const method of ['GET', 'POST'] as const) {
      const refusalFor = async (group: string) => {
        const answer = await ask(`/v1/groups/${group}/${method === 'GET' ? 'master' : 'commands'}`, token, method);
        return [answer.body, Object.keys(answer.headers)];
      };
      assert.deepEqual(await refusalFor('secretcorp'), await refusalFor('unknown'));
    }
  }
});

test('a read whose token is removed while it waits learns nothing about the group', async () => {
  const { token } = (await ask('/v1/tokens', OPS, 'POST', { name: 'leaving', role: 'read' })).json();
  const waiting = ask('/v1/groups/main/kv?minInstance=1000000&timeoutMs=500', token).then((answer) => answer);
  const headers = { authorization: `Bearer ${OPS}` };
  await served.app.inject({ method: 'DELETE', url: '/v1/tokens?name=leaving', headers });
  const refusal = await waiting;
  assert.deepEqual([refusal.statusCode, refusal.headers['paxmesh-instance']], [401, undefined]);
});
