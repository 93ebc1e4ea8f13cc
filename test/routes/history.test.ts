// `?gid=`: positions belong to one history of the group, so a request that names another one is refused.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, it } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

const G = '/v1/groups/main';

describe('the history of a group', () => {
  let served: ServedNode;
  let app: ServedNode['app'];
  before(async () => {
    served = await serveNode({ stopsTime: true });
    ({ app } = served);
  });
  beforeEach(() => served.renew());
  after(() => app.close());

  const REQUESTS = [
    ['GET', '/kv?key=a'],
    ['GET', '/kv?watch=true&prefix=a'],
    ['PUT', '/kv/a'],
    ['GET', '/events?from=5'],
    ['GET', '/instances'],
    ['POST', '/proposals'],
    ['POST', '/commands'],
    ['POST', '/reads'],
    ['GET', '/members'],
    ['DELETE', '/master'],
    ['GET', ''],
  ] as const;

  it('every request that names another one is refused with the current one, and changes nothing', async () => {
    for (const [method, path] of REQUESTS) {
      const url = `${G}${path}${path.includes('?') ? '&' : '?'}gid=old`;
      const headers = { 'content-type': 'application/json', 'idempotency-key': 'k' };
      const answer = await app.inject({ method, url, headers, ...(method === 'GET' ? {} : { payload: '1' }) });
      const { code, outcome, gid } = answer.json();
      // An earlier attempt with the key may have reached the former history.
      const expected = method === 'GET' || path === '/reads' ? 'none' : 'unknown';
      assert.deepEqual(
        [answer.statusCode, code, outcome, gid],
        [412, 'precondition-failed', expected, served.main.gid],
        path,
      );
      assert.equal(answer.headers['paxmesh-gid'], served.main.gid);
    }
    assert.ok(served.isUnchanged);
  });

  it('a request that names the current one is served', async () => {
    const put = await app.inject({ method: 'PUT', url: `${G}/kv?key=a&gid=${served.main.gid}`, payload: '1' });
    assert.deepEqual([put.statusCode, put.headers['paxmesh-gid']], [201, served.main.gid]);
    assert.equal((await app.inject(`${G}?gid=${served.main.gid}`)).statusCode, 200);
  });

  it('a group that is not created yet takes nothing that was meant for an earlier one', async (t) => {
    const url = `${G}/kv?key=a&gid=${served.main.gid}`;
    t.mock.getter(served.main, 'gid', () => null);
    const answer = await app.inject({ method: 'PUT', url, payload: '1' });
    assert.deepEqual([answer.statusCode, answer.json().code, served.submitted.length], [503, 'catching-up', 0]);
  });
});
