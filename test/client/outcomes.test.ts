// A failed write must only have the outcome `none` if no attempt was or can still be applied.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { exchange } from '../../packages/client/src/exchange.js';
import { Paxmesh } from '../../packages/client/src/index.js';
import { answerOf } from '../../src/engine/group/proposals/answers.js';
import { PaxmeshError, problemLine } from '../../src/http/schemas/problem.js';
import { type NotApplied, refused } from '../../src/state/outcome.js';

const urls = 'http://127.0.0.1:1';

test('a refusal in the log that leaves a given key undecided has an unknown outcome', async () => {
  const put = (code: NotApplied['code']) => {
    const refusal = answerOf({ instance: 4, index: 0, outcome: refused(code, 'no') }) as PaxmeshError;
    const fetch = async () => new Response(problemLine(refusal.forKey()));
    return new Paxmesh({ urls, fetch, timeoutMs: 500 }).kv.put('a', 1, { idempotencyKey: 'k' });
  };
  const undecided = ['overloaded', 'unknown-machine', 'needs-upgrade'] as const;
  await Promise.all(undecided.map((code) => assert.rejects(put(code), { code, outcome: 'unknown' })));
  await assert.rejects(put('precondition-failed'), { outcome: 'none' });
});

test('a write has an unknown outcome if its host becomes unreachable after it was sent', async () => {
  const send = (syscall: string) => {
    const cause = Object.assign(new Error(`${syscall} EHOSTUNREACH`), { code: 'EHOSTUNREACH', syscall });
    const fetch = () => Promise.reject(new TypeError('fetch failed', { cause }));
    return exchange(fetch, { url: urls, method: 'POST', headers: {}, timeoutMs: 1000 });
  };
  await assert.rejects(send('read'), { code: 'unreachable', outcome: 'unknown' });
  await assert.rejects(send('connect'), { code: 'unreachable', outcome: 'none' });
});

test("a node that is down doesn't hide why the others refuse a write", async () => {
  for (const code of ['store-unavailable', 'no-quorum'] as const) {
    let attempts = 0;
    const cause = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
    const fetch = async () => {
      if (++attempts > 1) throw new TypeError('fetch failed', { cause });
      return new Response(problemLine(new PaxmeshError(code, 'no')));
    };
    await assert.rejects(new Paxmesh({ urls, fetch, timeoutMs: 1000 }).kv.put('a', 1), { code, outcome: 'none' });
    assert.ok(attempts > 1);
  }
});

test('the outcome stays committed although later attempts get no answer', async () => {
  const line = { code: 'proposal-timeout', status: 504, detail: 'applied', outcome: 'committed', retryable: true };
  let attempts = 0;
  const fetch = async () => {
    if (++attempts > 1) throw new TypeError('fetch failed');
    return Response.json(line);
  };
  const proposing = new Paxmesh({ urls, fetch, timeoutMs: 500 }).machine('seats').propose({});
  await assert.rejects(proposing, { code: 'proposal-timeout', outcome: 'committed', message: 'applied' });
});
